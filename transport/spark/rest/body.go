package rest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/limit"
)

const (
	// DefaultBodyBytes is the default of Options.MaxBodyBytes.
	DefaultBodyBytes = 4 << 20
	// maxBodiesTotal bounds the request bodies held at one time, beyond the firstBodyBytes of each.
	// Decoding a body of very short strings takes up to twenty times its size.
	maxBodiesTotal = 16 << 20
	// maxBodiesPerIP is one address's quota: two bodies of the maximum size.
	maxBodiesPerIP = 8 << 20
	// firstBodyBytes is the initial buffer size, enough for nearly every submission.
	firstBodyBytes = 16 << 10
)

// reserveBody returns an empty reservation on h.bodies for the body of r. Its eviction interrupts the read in progress.
func (h *Handler) reserveBody(r *http.Request) *limit.Reservation {
	return h.bodies.Reserve(uibase.RemoteIP(r), limit.Active, func() {
		if body, ok := r.Body.(interruptibleBody); ok {
			_ = body.control.SetReadDeadline(time.Now()) // otherwise the server's read timeout ends the request
		}
	})
}

// interruptibleBody is a request body with access to its connection.
type interruptibleBody struct {
	io.ReadCloser
	control *http.ResponseController
}

// readBody reads the body within the limits, or returns an error response. The buffer grows as bytes arrive, for any
// declared length, and is charged to reservation. The first buffer is free, so an ordinary submission is never refused.
func (h *Handler) readBody(r *http.Request, reservation *limit.Reservation) ([]byte, *reply) {
	busy := func() *reply {
		return new(h.failure(http.StatusServiceUnavailable,
			"Too many submissions are being received. Please submit again."))
	}
	tooLarge := func() *reply {
		out := h.failure(http.StatusRequestEntityTooLarge,
			fmt.Sprintf("The request is larger than %d bytes (spark.master.rest.maxRequestBodySize).",
				h.opts.MaxBodyBytes))
		return &out
	}
	if r.ContentLength > h.opts.MaxBodyBytes {
		return nil, tooLarge()
	}
	var body []byte
	maxSize := h.opts.MaxBodyBytes + 1
	for want := min(firstBodyBytes, maxSize); ; want *= 2 {
		if 2*want > maxSize {
			want = maxSize // avoids a last step of one byte
		}
		if body != nil && !reservation.Grow(int(want)-cap(body)) {
			return nil, busy()
		}
		body = append(make([]byte, 0, want), body...)
		var err error
		for len(body) < cap(body) && err == nil {
			var n int
			n, err = r.Body.Read(body[len(body):cap(body)])
			body = body[:len(body)+n]
		}
		switch {
		case int64(len(body)) > h.opts.MaxBodyBytes:
			return nil, tooLarge()
		case err != nil && !reservation.Grow(0): // evicted
			return nil, busy()
		case errors.Is(err, io.EOF):
			reservation.SetState(limit.Pinned) // an eviction would no longer free anything
			return body, nil
		case err != nil:
			return nil, new(h.failure(http.StatusBadRequest, "Malformed request: the body is truncated."))
		}
	}
}
