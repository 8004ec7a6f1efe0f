package node

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
	"raftmaster/transport/wait"
)

// silence replaces a silent leader shortly after one failover timeout, through Raft's ordinary pre-vote.
//
// Raft checks for contact only at random intervals of one to two timeouts, and a follower refuses pre-votes until its
// own check has failed. So every follower has Raft check exactly at the timeout. That removes the randomness that keeps
// votes from splitting, so the followers take turns with their first pre-vote, as in a fast failover.
type silence struct {
	*env
	cluster  *clusterState
	failover *failover

	mu      sync.Mutex
	contact time.Time   // the last contact with a leader before the silence that turn belongs to
	turn    func() bool // shared by the requests of one pre-vote
}

// run has Raft check for contact whenever the failover timeout has passed without any.
func (s *silence) run() {
	timeout := s.cfg.FailoverTimeout
	delay := timeout
	for {
		due := time.Now().Add(delay)
		if !wait.Sleep(s.ctx, delay) {
			return
		}
		// If this process was paused, heartbeats may be waiting to be read.
		paused := time.Since(due) > timeout/10
		if paused && !wait.Sleep(s.ctx, timeout/5) {
			return
		}
		in := s.cluster.instance.Load()
		r := in.raft
		delay = timeout - time.Since(r.LastContact())
		if delay > 0 {
			continue
		}
		delay = timeout
		if _, leader := r.LeaderWithID(); leader != "" && r.State() == raft.Follower {
			in.reloadMu.Lock()
			err := checkContactNow(r)
			in.reloadMu.Unlock()
			if err != nil {
				s.log.Warn("failed to start an election early", "error", err)
			}
		}
	}
}

// checkContactNow fires a follower's heartbeat timer, which Raft does when its timeout is lowered.
func checkContactNow(r *raft.Raft) error {
	config := r.ReloadableConfig()
	raised := config
	raised.HeartbeatTimeout++
	raised.ElectionTimeout++
	if err := r.ReloadConfig(raised); err != nil {
		return err
	}
	return r.ReloadConfig(config)
}

// awaitTurn delays the first pre-vote after a silence until it is this node's turn, and returns false if another node
// goes first. If the voters do not agree within half a timeout, the pre-vote goes ahead, as do all later ones, so
// elections never depend on the watch connections.
func (s *silence) awaitTurn() bool {
	in := s.cluster.instance.Load()
	if in == nil { // Raft can campaign before startRaft has returned
		return true
	}
	contact := in.raft.LastContact()
	deadline := contact.Add(s.cfg.FailoverTimeout * 3 / 2)
	if time.Now().After(deadline) {
		return true
	}
	s.mu.Lock()
	if !contact.Equal(s.contact) {
		s.contact = contact
		s.turn = sync.OnceValue(func() bool {
			state := s.failover.observe()
			if state.role == raft.Candidate && s.failover.announceCampaign(raftnet.Hello{}, state, deadline) {
				s.log.Info("leader is silent, requesting pre-votes", "term", state.term, "after", time.Since(contact))
				return true
			}
			return !s.failover.contested(state.term)
		})
	}
	turn := s.turn
	s.mu.Unlock()
	return turn()
}
