package httpserver

import (
	"context"
	"io"
	"net/http"
)

// MaxBodyBytes limits the body of every request, unless its route calls AllowBody. Forms and the requests of the API
// have a few hundred bytes.
const MaxBodyBytes = 16 << 10

type bodyKey struct{}

// limitedBody is a request body whose limit can be changed until the first read.
type limitedBody struct {
	io.ReadCloser
	w       http.ResponseWriter
	max     int64
	limited io.Reader // nil before the first read
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.limited == nil {
		b.limited = http.MaxBytesReader(b.w, b.ReadCloser, b.max)
	}
	return b.limited.Read(p)
}

// LimitBodies returns a handler in which reading more than MaxBodyBytes of a body fails with *http.MaxBytesError. Start
// applies it to every handler.
func LimitBodies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := &limitedBody{ReadCloser: r.Body, w: w, max: MaxBodyBytes}
		// This copies the request, as it must: net/http inspects the body of the original.
		r = r.WithContext(context.WithValue(r.Context(), bodyKey{}, body))
		r.Body = body
		next.ServeHTTP(w, r)
	})
}

// AllowBody replaces the limit of LimitBodies for one request. Call it after authorization and before the first read.
func AllowBody(r *http.Request, maxBytes int64) {
	if body, ok := r.Context().Value(bodyKey{}).(*limitedBody); ok {
		body.max = maxBytes
	}
}
