package masterui

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
)

// eventRow is a single event, or the newest one of a burst.
type eventRow struct {
	*adminapi.Event
	Burst   adminapi.Burst
	details Details
}

// Hosts returns the names of the hosts that the event mentions.
func (r eventRow) Hosts() adminapi.HostNames {
	return adminapi.HostNamesIn([]*adminapi.Event{r.Event}, r.details.HostName)
}

// Folded reports whether the row stands for several events.
func (r eventRow) Folded() bool { return len(r.Burst) > 1 }

// Range returns the value of the parameter "burst" that lists the row's events.
func (r eventRow) Range() string { return fmt.Sprintf("%d-%d", r.Burst[0].Seq, r.Seq) }

// ExecutorID returns the number of the executor that the event is about.
func (r eventRow) ExecutorID() string { return strings.TrimPrefix(r.Subject, r.JobID()+"/") }

// foldEvents returns the rows for events that are in order of Seq, newest first.
func (h *Handler) foldEvents(events []*adminapi.Event) (rows []eventRow) {
	for _, b := range slices.Backward(adminapi.Fold(events)) {
		rows = append(rows, eventRow{b.Last(), b, h.opts.Details})
	}
	return rows
}

// Events returns the newest n rows for the template "eventList", of the events that mention subject.
func (f *frame) Events(n int, subject string) []eventRow {
	events, _ := f.h.selectEvents(url.Values{"subject": {subject}}) // the query is valid
	rows := f.h.foldEvents(events)
	return rows[:min(n, len(rows))]
}

// Failures returns the rows of the failures of the last 24 hours, newest first.
func (f *frame) Failures() []eventRow {
	events, _ := f.h.selectEvents(url.Values{"failed": {"true"}, "since": {"24h"}}) // the query is valid
	return f.h.foldEvents(events)
}

// eventsPage serves /events/. With ?burst=FIRST-LAST it lists, without folding them, the events in that range of
// Seq that are like the last.
func (h *Handler) eventsPage(r *http.Request, _ *view) (page, error) {
	q := h.eventQuery(r)
	if q.Has("sort") {
		return page{}, badRequest("the timeline is always sorted by time")
	}
	events, err := h.selectEvents(q, "burst", "page", "limit")
	if err != nil {
		return page{}, err
	}
	rows, err := h.eventRows(events, q.Get("burst"))
	if err != nil {
		return page{}, err
	}
	p, err := selectRows(h, r, adminapi.Table[eventRow]{}, rows,
		"burst", "kind", "subject", "q", "actor", "failed", "since", "until")
	return page{Template: "events", Data: p, Title: "Events", Section: "/events/"}, err
}

// eventRows returns the rows of the timeline, newest first: the events of a burst or, without one, all events folded.
func (h *Handler) eventRows(events []*adminapi.Event, burst string) ([]eventRow, error) {
	if burst == "" {
		return h.foldEvents(events), nil
	}
	var first, last uint64
	if _, err := fmt.Sscanf(burst, "%d-%d", &first, &last); err != nil {
		return nil, badRequest("burst must be a range such as 7-12, not %q", burst)
	}
	var rows []eventRow
	for _, e := range slices.Backward(events) {
		if e.Seq < first || e.Seq > last {
			continue
		}
		if len(rows) == 0 || adminapi.Alike(e, rows[0].Event) {
			rows = append(rows, eventRow{e, adminapi.Burst{e}, h.opts.Details})
		}
	}
	return rows, nil
}
