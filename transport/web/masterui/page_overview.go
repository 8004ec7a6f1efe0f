package masterui

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
)

const (
	// overviewRows is the length of the overview's lists, chosen so that it fits on one screen.
	overviewRows = 5
	// recentFailure is how long a failure stays on the overview.
	recentFailure = time.Hour
)

// chartSpans holds the values of the overview's parameter "span".
var chartSpans = map[string]time.Duration{"15m": 15 * time.Minute, "1h": time.Hour, "24h": 24 * time.Hour}

type overview struct {
	Attention attention
	Span      string
	Axis      timeAxis
	Charts    []chart
	Failovers []failoverMark
	Largest   []adminapi.App
}

// attention lists the objects that need an operator. Lists of ended objects are newest first.
type attention struct {
	Masters     []adminapi.Peer
	DeadWorkers []adminapi.Worker
	// Apps holds the active applications by their Attention.
	Apps                          map[string][]adminapi.App
	FailedApps                    []adminapi.App
	WaitingDrivers, FailedDrivers []adminapi.Driver
}

func (h *Handler) overviewPage(r *http.Request, v *view) (page, error) {
	o := overview{Attention: needsAttention(v, h.opts.Now()), Span: cmp.Or(r.URL.Query().Get("span"), "1h")}
	span, ok := chartSpans[o.Span]
	if !ok {
		return page{}, badRequest("span must be 15m, 1h or 24h, not %q", o.Span)
	}
	samples, interval := h.opts.Usage.Samples(span)
	samples = append(samples, v.usage)
	o.Axis = newTimeAxis(time.UnixMilli(v.usage.TimeMillis), span, interval)
	o.Failovers = failoverMarks(o.Axis, v.Status.LeaderChanges)
	o.Charts = []chart{
		newChart("Cores", o.Axis, samples, func(s Sample) Amount { return s.Cores }),
		newChart("Memory", o.Axis, samples, func(s Sample) Amount { return s.MemoryMB }),
	}
	if gpus := newChart("GPUs", o.Axis, samples, func(s Sample) Amount { return s.GPUs }); gpus.Max > 0 {
		o.Charts = append(o.Charts, gpus)
	}
	o.Largest = matching(v.Apps, func(a *adminapi.App) bool { return a.Active && a.Cores > 0 })
	slices.SortStableFunc(o.Largest, func(a, b adminapi.App) int { return b.Cores - a.Cores })
	o.Largest = o.Largest[:min(len(o.Largest), overviewRows)]
	return page{Template: "overview", Data: o, Section: "/"}, nil
}

func needsAttention(v *view, now time.Time) attention {
	since := now.Add(-recentFailure).UnixMilli()
	a := attention{
		Masters:     matching(v.Status.Quorum.Peers, func(p *adminapi.Peer) bool { return p.Member && !p.InSync() }),
		DeadWorkers: matching(v.Workers, func(w *adminapi.Worker) bool { return w.State == "DEAD" }),
		Apps:        map[string][]adminapi.App{},
		FailedApps: matching(v.Apps, func(a *adminapi.App) bool {
			return a.State == "FAILED" && a.EndMillis > since
		}),
		WaitingDrivers: matching(v.Drivers, func(d *adminapi.Driver) bool { return d.Active && d.Attention != "" }),
		FailedDrivers: matching(v.Drivers, func(d *adminapi.Driver) bool {
			return (d.State == "FAILED" || d.State == "ERROR") && d.EndedMillis > since
		}),
	}
	for _, app := range matching(v.Apps, func(a *adminapi.App) bool { return a.Active && a.Attention != "" }) {
		a.Apps[app.Attention] = append(a.Apps[app.Attention], app)
	}
	slices.SortStableFunc(a.DeadWorkers, func(x, y adminapi.Worker) int {
		return cmp.Compare(y.DiedMillis, x.DiedMillis)
	})
	slices.Reverse(a.FailedApps)
	slices.Reverse(a.FailedDrivers)
	return a
}

// matching returns a new slice with the elements that match.
func matching[T any](list []T, match func(*T) bool) (out []T) {
	for i := range list {
		if match(&list[i]) {
			out = append(out, list[i])
		}
	}
	return out
}
