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
	replace := slices.IndexFunc(r.entries, func(e refusal) bool { return e.Source == source && e.Reason == reason })
	if replace >= 0 {
		same := &r.entries[replace]
		same.Count++
		same.LastMillis = entry.LastMillis
		entry.Count = same.Count
	} else {
		replace = r.displaced(source)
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

// displaced returns the index of the entry that must make room for a new one of source, or -1 if there is room.
func (r *Refusals) displaced(source string) int {
	var ofSource []int
	for i, e := range r.entries {
		if e.Source == source {
			ofSource = append(ofSource, i)
		}
	}
	switch {
	case len(ofSource) >= maxRefusalsPerSource:
		return ofSource[0]
	case len(r.entries) >= maxRefusals:
		return 0
	}
	return -1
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
