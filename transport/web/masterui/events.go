package masterui

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"raftmaster/transport/adminapi"
)

const (
	maxEventsPerResponse = 1000
	// followLifetime limits an event stream, so that dead clients are noticed. Live ones reconnect with ?after=.
	followLifetime = 10 * time.Minute
	// followKeepAlive is the interval of the blank lines that show both sides that the other is alive.
	followKeepAlive = 10 * time.Second
	// followWriteTimeout is the time that a client has to read one batch of events.
	followWriteTimeout = time.Minute
)

// serveEvents serves /v1/events?after=SEQ: the events with a higher sequence number, oldest first, filtered as in
// adminapi.SelectEvents. With &follow it streams one JSON object per line. A client may continue on any master.
func (h *Handler) serveEvents(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	_, err := uintParam(r, "after", 0)
	events, queryErr := h.selectEvents(q, "after", "follow")
	if err := cmp.Or(err, queryErr); err != nil {
		h.writeError(w, r, err)
		return
	}
	if q.Has("follow") && q.Get("follow") != "false" && q.Get("follow") != "0" {
		h.followers.Wrap(0, h.followEvents, h.serveBusy)(w, r)
		return
	}
	h.list(h.value(func() any {
		response := adminapi.EventsResponse{Node: h.opts.State.Brief().Address, Events: []adminapi.Event{}}
		for _, e := range events[:min(len(events), maxEventsPerResponse)] {
			response.Events = append(response.Events, *e)
		}
		return response
	}))(w, r)
}

// followEvents streams events until the client disconnects, its token is revoked or followLifetime is over.
func (h *Handler) followEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson;charset=utf-8")
	if r.Method == http.MethodHead {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), followLifetime)
	defer cancel()
	q, enc, keepAlive := r.URL.Query(), json.NewEncoder(w), time.Tick(followKeepAlive)
	for {
		events, more := h.opts.Events.Since(0, math.MaxInt)
		if !h.auth.MayRead(r) {
			return // the client reconnects and gets the reason
		}
		setWriteTimeout(w, followWriteTimeout)
		// serveEvents has checked the query.
		page, _ := adminapi.SelectEvents(events, q, h.opts.Now(), "after", "follow", "limit", "page", "sort")
		for _, e := range page.Rows {
			if enc.Encode(e) != nil {
				return
			}
			q.Set("after", fmt.Sprint(e.Seq))
		}
		if http.NewResponseController(w).Flush() != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-more:
		case <-keepAlive:
			if _, err := io.WriteString(w, "\n"); err != nil {
				return
			}
		}
	}
}
