package masterui

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
)

// At least minBurst consecutive events that are alike, at most burstGapMillis apart, are shown as one row.
const (
	minBurst       = 4
	burstGapMillis = 60_000
)

// eventRow is a single event, or the newest one of a burst.
type eventRow struct {
	*adminapi.Event
	// Burst holds all events of the row, oldest first.
	Burst []*adminapi.Event
}

// AppID returns the application of the executor that the event is about.
func (r eventRow) AppID() string { return r.Subject[:max(0, strings.LastIndex(r.Subject, "/"))] }

// foldEvents returns the rows for events that are in order of Seq, newest first.
func foldEvents(events []*adminapi.Event, limit int) (rows []eventRow) {
	alike := func(a, b *adminapi.Event) bool {
		return a.Kind == b.Kind && a.Message == b.Message && a.Actor == b.Actor &&
			b.TimeMillis-a.TimeMillis <= burstGapMillis
	}
	for end := len(events); end > 0 && len(rows) < limit; {
		start := end - 1
		for start > 0 && alike(events[start-1], events[start]) {
			start--
		}
		if end-start < minBurst {
			start = end - 1
		}
		rows = append(rows, eventRow{events[end-1], events[start:end]})
		end = start
	}
	return rows
}

// Events returns the newest n rows for the template "eventList", of the events that mention subject.
func (f *frame) Events(n int, subject string) []eventRow {
	events, _ := f.h.selectEvents(url.Values{"subject": {subject}}) // the query is valid
	return foldEvents(events, n)
}

// eventsPage serves /events/. With ?burst=FIRST-LAST it lists the events in that range of Seq without folding them.
func (h *Handler) eventsPage(r *http.Request, _ *view) (page, error) {
	q := r.URL.Query()
	if q.Has("sort") {
		return page{}, badRequest("the timeline is always sorted by time")
	}
	events, err := h.selectEvents(q, "burst", "page", "limit")
	if err != nil {
		return page{}, err
	}
	rows, err := eventRows(events, q.Get("burst"))
	if err != nil {
		return page{}, err
	}
	p, err := selectRows(h, r, adminapi.Table[eventRow]{}, rows,
		"burst", "kind", "subject", "q", "actor", "failed", "since", "until")
	return page{Template: "events", Data: p, Title: "Events", Section: "/events/"}, err
}

// eventRows returns the rows of the timeline, newest first: the events of a burst or, without one, all events folded.
func eventRows(events []*adminapi.Event, burst string) ([]eventRow, error) {
	if burst == "" {
		return foldEvents(events, math.MaxInt), nil
	}
	var first, last uint64
	if _, err := fmt.Sscanf(burst, "%d-%d", &first, &last); err != nil {
		return nil, badRequest("burst must be a range such as 7-12, not %q", burst)
	}
	var rows []eventRow
	for _, e := range slices.Backward(events) {
		if first <= e.Seq && e.Seq <= last {
			rows = append(rows, eventRow{Event: e})
		}
	}
	return rows, nil
}
