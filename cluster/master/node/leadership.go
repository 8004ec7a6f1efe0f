package node

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/wait"
)

var errFenced = errors.New("the cluster was recovered without this master")

// watchLeadership turns Raft's notifications into alternating calls of Hooks.Elected and Hooks.Deposed.
func (n *Node) watchLeadership(in *instance, notify <-chan bool) {
	defer close(in.leaderDone)
	defer n.stepDown()
	var term uint64
	var barrier chan error // nil unless a new leader is waiting for its barrier
	for {
		select {
		case isLeader := <-notify:
			n.stepDown()
			barrier = nil
			if isLeader {
				result := make(chan error, 1)
				term, barrier = in.raft.CurrentTerm(), result
				n.spawn(func() { result <- n.awaitBarrier(in) })
			}
		case err := <-barrier:
			if err != nil {
				n.log.Warn("elected, but cannot serve", "term", term, "error", err)
			} else if in.leadsIn(term) {
				n.stepUp(term)
			}
		case <-in.ctx.Done():
			return
		}
	}
}

func (in *instance) leadsIn(term uint64) bool {
	return in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term
}

func (n *Node) stepUp(term uint64) {
	n.lease.setVoters(n.nodeID, n.members())
	n.lease.beginTerm(term)
	n.transfers.active.Store(false)
	n.admission.hasServed.Store(true)
	n.leaderTerm.Store(term)
	n.log.Debug("leading", "term", term)
	n.cfg.OnEvent(Event{EventLeader, n.cfg.Self, term, "elected"})
	n.hooks.Elected(term)
}

func (n *Node) stepDown() {
	if term := n.leaderTerm.Swap(0); term != 0 {
		if term != n.transfers.term.Load() && !n.left.Load() {
			n.log.Warn("lost leadership without a transfer", "term", term)
		}
		n.cfg.OnEvent(Event{EventLeader, n.cfg.Self, term, "deposed"})
		n.hooks.Deposed(term)
	}
}

// awaitBarrier waits until this node may serve as the leader and has applied everything committed so far.
func (n *Node) awaitBarrier(in *instance) error {
	select {
	case <-n.admission.verified:
	case <-in.ctx.Done():
	}
	if n.admission.isFenced() {
		return errFenced
	}
	if err := n.haltIfAddressIsWrong(); err != nil {
		return err
	}
	// Raft rejects the barrier during a leadership transfer. That may be about to end, or be stuck.
	deadline := time.Now().Add(2 * n.cfg.FailoverTimeout)
	for ; in.ctx.Err() == nil; wait.Sleep(in.ctx, n.cfg.FailoverTimeout/20) {
		err := in.wait(context.Background(), in.raft.Barrier(0))
		if err == nil {
			n.setInitialVersion(in)
			return nil
		}
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		if time.Now().After(deadline) {
			n.guards.clearStuckTransfer(in)
			return err
		}
	}
	return ErrStopped
}

// leading returns the current instance if this node is the leader and has passed its barrier.
func (n *Node) leading() (*instance, error) {
	in := n.instance.Load()
	if !in.leadsIn(n.leaderTerm.Load()) {
		return nil, ErrNotLeader
	}
	return in, nil
}

// campaign starts an election at once. If term is not 0, it does so only if that is still the next term.
func (n *Node) campaign(term uint64) {
	if err := n.instance.Load().transport.InjectTimeoutNow(term); err != nil {
		n.log.Warn("failed to start an election early", "error", err)
	}
}

// campaignIfSoleVoter spares the only voter the wait for a heartbeat that cannot come.
func (n *Node) campaignIfSoleVoter() {
	if n.members().isSoleVoter(n.nodeID) {
		n.emit(EventSingleVoter, n.cfg.Self, "the only voter started")
		n.campaign(0)
	}
}

// RecordedLeader returns the address of the last leader in the replicated history, or "" if that is not a member.
func (n *Node) RecordedLeader() string {
	history := n.View().LeaderHistory()
	for _, s := range n.members() {
		if len(history) > 0 && string(s.ID) == history[len(history)-1].NodeID {
			return n.addressOf(s)
		}
	}
	return ""
}
