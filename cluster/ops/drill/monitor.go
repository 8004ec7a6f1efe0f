package drill

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// sampleInterval is the pause between two leader queries to one master, and so the resolution of the measurements.
	sampleInterval = 4 * time.Millisecond
	// sampleTimeout bounds one query; a paused master never responds.
	sampleTimeout = time.Second
	// logInterval is the pause between two fetches of new log entries.
	logInterval = 300 * time.Millisecond
)

// election records the progress of one leader change. A time is zero until the event is observed.
type election struct {
	start   time.Time
	old     Master
	oldTerm uint64

	// kept is when the last query was sent to which the old leader responded with a lease in the old term.
	kept time.Time

	gone, elected, alive time.Time
	leader               Master
	term                 uint64
}

// span is the log range (from, to].
type span struct{ from, to uint64 }

// monitor continuously asks every master for the leader and collects the log.
type monitor struct {
	client  Client
	members []*member
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu         sync.Mutex
	origin     time.Time // of the timeline; zero before the fault
	election   election
	timeline   []TimelineEntry
	leaseSince map[uint64]time.Time // by term: when its leader was first seen with a lease
	violations []string             // of the rule that only one master holds a lease
	entries    map[uint64]adminapi.DrillEntry
	covered    []span
}

// startMonitor starts polling. It collects the log entries after the given index.
func startMonitor(ctx context.Context, client Client, members []*member, after uint64) *monitor {
	ctx, cancel := context.WithCancel(ctx)
	w := &monitor{
		client: client, members: members, cancel: cancel,
		leaseSince: map[uint64]time.Time{}, entries: map[uint64]adminapi.DrillEntry{},
	}
	for _, m := range members {
		w.wg.Go(func() { w.sample(ctx, m.Master) })
		w.wg.Go(func() {
			for next := after; wait.Sleep(ctx, logInterval); {
				next = w.fetchLog(ctx, m.Master, next)
			}
		})
	}
	return w
}

// stop waits for the goroutines and sorts the timeline. Afterwards the fields may be read without the lock.
func (w *monitor) stop() {
	w.cancel()
	w.wg.Wait()
	slices.SortStableFunc(w.timeline, func(a, b TimelineEntry) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
}

// expectElection starts measuring a leader change away from old.
func (w *monitor) expectElection(start time.Time, old Master, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.origin.IsZero() {
		w.origin = start
	}
	w.election = election{start: start, old: old, oldTerm: term}
}

func (w *monitor) currentElection() election {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.election
}

// record adds an entry to the timeline, unless the fault has not begun.
func (w *monitor) record(at time.Time, master, event string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.origin.IsZero() {
		w.timeline = append(w.timeline, TimelineEntry{at.Sub(w.origin).Milliseconds(), master, event})
	}
}

// sample polls one master until ctx is canceled and records each change of its state.
func (w *monitor) sample(ctx context.Context, m Master) {
	for previous := ""; ; wait.Sleep(ctx, sampleInterval) {
		var resp adminapi.LeaderResponse
		sent := time.Now()
		reqCtx, cancel := context.WithTimeout(ctx, sampleTimeout)
		err := w.client.Get(reqCtx, m.WebURL, "/v1/leader", &resp)
		cancel()
		if ctx.Err() != nil {
			return
		}
		received := time.Now()
		state := "unreachable"
		if err == nil {
			state = describeState(resp)
			w.observe(m, resp, sent, received)
		}
		if state != previous && previous != "" {
			w.record(received, m.Address, state)
		}
		previous = state
	}
}

func describeState(r adminapi.LeaderResponse) string {
	if r.Role == adminapi.RoleCandidate {
		r.State = r.Role
	}
	state := fmt.Sprintf("%s, term %d, ", r.State, r.Term)
	switch {
	case r.IsLeader:
		return state + "leader"
	case r.Role == adminapi.RoleLeader:
		return state + "elected, not serving"
	case r.Leader == nil:
		return state + "no leader"
	}
	return state + "following " + r.Leader.Address
}

// observe advances the election with one response.
func (w *monitor) observe(m Master, r adminapi.LeaderResponse, sent, received time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.IsLeader {
		w.checkLease(m, r.Term, sent, received)
	}
	e := &w.election
	if e.start.IsZero() || sent.Before(e.start) {
		return
	}
	newTerm := r.Term > e.oldTerm
	followsOld := !newTerm && r.Leader != nil && r.Leader.NodeID == e.old.NodeID
	if m.NodeID != e.old.NodeID && !followsOld && e.gone.IsZero() {
		e.gone = received
	}
	if r.IsLeader && r.Term == e.oldTerm {
		e.kept = sent
	}
	if newTerm && r.Role == adminapi.RoleLeader && e.elected.IsZero() {
		e.elected = received
	}
	if newTerm && r.IsLeader && r.Term > e.term {
		e.leader = m
		e.term = r.Term
		if e.alive.IsZero() {
			e.alive = received
		}
	}
}

// checkLease detects two leaders at once: a master reports a lease in response to a request that was sent after the
// leader of a later term was seen with one.
func (w *monitor) checkLease(m Master, term uint64, sent, received time.Time) {
	for later, since := range w.leaseSince {
		if later > term && sent.After(since) {
			v := fmt.Sprintf("%s held a lease in term %d after the leader of term %d was ALIVE", m.Address, term, later)
			if !slices.Contains(w.violations, v) {
				w.violations = append(w.violations, v)
			}
			return
		}
	}
	if _, seen := w.leaseSince[term]; !seen {
		w.leaseSince[term] = received
	}
}

// fetchLog collects the entries that a master has applied after an index and returns the index to continue from.
func (w *monitor) fetchLog(ctx context.Context, m Master, after uint64) uint64 {
	for {
		log, err := get[adminapi.DrillLog](ctx, w.client, m.WebURL, fmt.Sprint("/v1/drill/log?after=", after))
		if err != nil || log.To <= after || log.From >= log.To {
			return after
		}
		w.mu.Lock()
		for _, e := range log.Entries {
			w.entries[e.Index] = e
		}
		w.covered = append(w.covered, span{log.From, log.To})
		w.mu.Unlock()
		after = log.To
	}
}

// log fetches the latest entries and returns all collected ones in order. complete reports whether they cover (from,
// to].
func (w *monitor) log(ctx context.Context, from, to uint64) (entries []adminapi.DrillEntry, complete bool) {
	wait.Each(w.members, func(_ int, m *member) { w.fetchLog(ctx, m.Master, from) })
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, index := range slices.Sorted(maps.Keys(w.entries)) {
		entries = append(entries, w.entries[index])
	}
	return entries, covers(w.covered, from, to)
}

// covers reports whether spans leave no gap in (from, to]. It sorts spans.
func covers(spans []span, from, to uint64) bool {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range spans {
		if s.from <= from {
			from = max(from, s.to)
		}
	}
	return from >= to
}
