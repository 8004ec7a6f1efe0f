package debug

import (
	"time"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// eventPrinter writes events as text, under a heading for each day.
type eventPrinter struct {
	day   string // the last heading
	hosts adminapi.HostNames
}

// print writes the last limit lines for events, or all if limit is 0.
func (p *eventPrinter) print(t *ctl.Table, events []adminapi.Event, limit int) {
	rows := make([]*adminapi.Event, len(events))
	for i := range events {
		rows[i] = &events[i]
	}
	lines := adminapi.Fold(rows)
	shown := last(lines, limit)
	for _, b := range shown {
		e := b.Last()
		at := time.UnixMilli(e.TimeMillis)
		if day := at.Format("Monday 2006-01-02 (MST)"); day != p.day {
			if p.day != "" {
				t.Row()
			}
			t.Linef("%s", day)
			p.day = day
		}
		subject := p.hosts.Label(e.Subject)
		if len(b) > 1 {
			subject = b.Count()
		}
		t.Row(at.Format(time.TimeOnly), e.Kind, subject, p.describeBurst(b))
	}
	if len(shown) < len(lines) {
		t.Notef("the last %d of %d lines shown", len(shown), len(lines))
	}
}

// describeBurst keeps everything on one line, so that grep finds the cause together with the name.
func (p *eventPrinter) describeBurst(b adminapi.Burst) string {
	e := b.Last()
	text := e.Message
	if e.Actor != "" {
		text += " by " + e.Actor
	}
	if len(b) > 1 {
		text += " within " + ctl.Duration(e.TimeMillis-b[0].TimeMillis)
	}
	if jobs := b.Jobs(); jobs != "" {
		text += ": " + jobs
	}
	switch {
	case e.Reason != "" && len(b) > 1:
		text += " (the last: " + p.hosts.Replace(e.Reason) + ")"
	case e.Reason != "" && e.Reason != e.Name:
		text += " (" + p.hosts.Replace(e.Reason) + ")"
	}
	if e.Diagnosis != "" {
		text += ": " + e.Diagnosis
	}
	if e.Next != "" {
		text += " | Next: " + e.Next
	}
	if e.Remote != "" && len(b) == 1 {
		text += " from " + p.hosts.Label(e.Remote)
	}
	if e.Node != "" {
		text += " [on " + e.Node + "]"
	}
	return text
}

// last returns the last n items, or all if n is 0.
func last[T any](items []T, n int) []T {
	if n == 0 {
		return items
	}
	return items[max(0, len(items)-n):]
}
