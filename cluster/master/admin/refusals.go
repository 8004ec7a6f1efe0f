package admin

import (
	"slices"
	"strings"
	"sync"
	"time"

	"raftmaster/transport/adminapi"
)

// Any host that reaches the cluster port can cause refusals, so their number and rate are bounded.
const (
	maxRefusals          = 32
	maxRefusalsPerSource = 8
	maxRefusalText       = 512
	// refusalInterval is the minimum time between two events for one entry, and before an entry is replaced.
	refusalInterval  = time.Minute
	refusalRetention = time.Hour
)

// Refusals holds the recent refusals of connections and messages. Spark's peers often cannot be sent the reason, and
// show only "All masters are unresponsive". The zero value is ready to use, and safe for concurrent use.
type Refusals struct {
	mu      sync.Mutex
	entries []refusal // in the order of their last event
}

type refusal struct {
	adminapi.Refusal
	reported time.Time
}

// Add counts a refusal, and reports whether it is due to be recorded as an event.
func (r *Refusals) Add(source, reason string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	reason = strings.Clone(reason[:min(len(reason), maxRefusalText)])
	entry := refusal{adminapi.Refusal{Source: source, Reason: reason, Count: 1, LastMillis: now.UnixMilli()}, now}
	replace, oldestOfSource, ofSource := -1, -1, 0
	for i := range slices.Backward(r.entries) {
		if e := &r.entries[i]; e.Source == source {
			if oldestOfSource, ofSource = i, ofSource+1; e.Reason == reason {
				e.Count, e.LastMillis = e.Count+1, entry.LastMillis
				replace, entry.Count = i, e.Count
			}
		}
	}
	switch {
	case replace >= 0:
	case ofSource >= maxRefusalsPerSource:
		replace = oldestOfSource
	case len(r.entries) >= maxRefusals:
		replace = 0
	}
	if replace >= 0 {
		if now.Sub(r.entries[replace].reported) < refusalInterval {
			return false
		}
		r.entries = slices.Delete(r.entries, replace, replace+1)
	}
	r.entries = append(r.entries, entry)
	return true
}

// Recent returns the value of adminapi.Status.Refusals.
func (r *Refusals) Recent(now time.Time) (out []adminapi.Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if now.Sub(time.UnixMilli(e.LastMillis)) < refusalRetention {
			out = append(out, e.Refusal)
		}
	}
	return out
}
