package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
)

// succession finds a voter that would do better than a stalled leader, and has it take over (ADR 0033).
//
// The leader asks for offers. A follower makes one if a write to its disk, begun after the query, is quick. So if all
// disks are slow, or stall together, there are no offers and no election. Once a majority has offered, the leader
// resigns and names one of them, which campaigns at once, as in a fast failover.
//
// All three messages travel from the master that dialed the watch connection. That direction carries no reports, so it
// still works on a link that drops large packets.
type succession struct {
	*env
	cluster  *clusterState
	store    *raftstore.Store
	disk     *diskMonitor
	progress *progress
	watcher  *watcher

	testing atomic.Bool // a write test for an offer is running

	queries queries[struct{}]

	mu      sync.Mutex
	latest  *query[struct{}] // nil before the first stall
	askedAt time.Time
	offers  map[string]bool // for that query, by node ID
}

// find returns the successor of a leader whose writes have been held up for the given time, or "" if it should stay.
// It is called for each assessment, and asks for offers in time for the limit.
func (s *succession) find(now time.Time, waited time.Duration, term uint64) string {
	limit := s.cfg.successionTimeout()
	if waited < limit/3 {
		return ""
	}
	voters := s.cluster.members().voters()
	s.mu.Lock()
	defer s.mu.Unlock()
	age := now.Sub(s.askedAt)
	if age > min(waited, limit) { // the offers are from before this stall, or too old
		s.ask(now, voters.without(s.nodeID))
		return ""
	}
	// After a pause of this process, the wait seems long at once. The write then gets some more time.
	if left := max(limit-waited, limit/3-age); left > 0 {
		if left < assessInterval {
			time.AfterFunc(left, func() { signal(s.progress.changed) }) // writes must not wait for the next tick
		}
		return ""
	}
	for len(s.latest.responses) > 0 {
		offer := <-s.latest.responses
		s.offers[offer.from] = true
	}
	var offered int
	var best string
	var longest uint64
	last := s.cluster.raft().LastIndex()
	for _, voter := range voters {
		if !s.offers[string(voter.ID)] {
			continue
		}
		offered++
		if f, _ := s.progress.follower(voter.ID, term, last); f.match > longest {
			best = string(voter.ID)
			longest = f.match
		}
	}
	if offered <= len(voters)/2 {
		return ""
	}
	return best
}

// ask replaces the offers by a new query. The caller holds mu.
func (s *succession) ask(now time.Time, followers members) {
	if s.latest != nil {
		s.queries.end(s.latest)
	}
	s.latest = s.queries.begin(followers.ids()...)
	s.askedAt = now
	s.offers = make(map[string]bool)
	query := raftnet.WatchMessage{OfferQuery: s.latest.seq}
	for _, f := range followers {
		s.spawn(func() { s.watcher.send(string(f.ID), query) })
	}
}

// receiveQuery makes an offer to the leader if this node could replace it. It does not block.
func (s *succession) receiveQuery(from string, seq uint64) {
	// A disk that is known to be slow is spared the test, which would delay its next append.
	quick := s.cfg.quickWrite()
	if s.store.WriteTime() >= quick || !s.couldReplace(from) || s.testing.Swap(true) {
		return
	}
	s.spawn(func() {
		defer s.testing.Store(false)
		ctx, cancel := context.WithTimeout(s.ctx, quick)
		defer cancel()
		s.disk.testWrite(ctx)
		if ctx.Err() == nil && s.store.Health() == nil {
			s.watcher.send(from, raftnet.WatchMessage{Offer: seq})
		}
	})
}

// couldReplace reports whether this node follows the given leader, has no problem, and hears a majority without it.
func (s *succession) couldReplace(leader string) bool {
	own := s.progress.report.Load()
	if current, _ := s.cluster.leader(); current != leader || own.Problem != "" {
		return false
	}
	voters := s.cluster.members().voters()
	heard := 1 // this node
	for _, id := range own.Hears {
		if id != leader && voters.has(id) {
			heard++
		}
	}
	return heard > len(voters)/2
}

// appoint tells the successor that this node has resigned in the given term. Its lease must have ended.
func (s *succession) appoint(successor string, term uint64) {
	s.spawn(func() { s.watcher.send(successor, raftnet.WatchMessage{Resigned: term}) })
}

// receiveResignation starts an election if the sender is the leader of that term. A resignation is final for its term,
// so a late one does no harm.
func (s *succession) receiveResignation(from string, term uint64) {
	r := s.cluster.raft()
	leader, addr := s.cluster.leader()
	if leader != from || r.CurrentTerm() != term || r.State() != raft.Follower {
		return
	}
	s.log.Info("leader resigned, starting election", "leader", addr, "term", term)
	s.cluster.emit(EventFailover, addr, "the leader "+addr+" could not commit or serve, and resigned")
	s.spawn(func() { s.cluster.campaign(term + 1) })
}
