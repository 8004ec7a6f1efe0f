package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/wait"
)

var errFenced = errors.New("the cluster was recovered or restored without this master")

// fencedHint is the advice of "If lost masters return" in docs/operations/backup.md.
const fencedHint = "if that was a mistake, stop the new masters and restart the fenced ones; " +
	"otherwise, to rejoin this master, " + rejoinHint

// cannotServe returns the reason why this master would serve nothing as the leader although its Raft works, or nil.
// Such a master raises AlarmCannotServe, is not in sync, and gives way; see stallMonitor.giveWay.
func (n *Node) cannotServe() error {
	if n.admission.isFenced() {
		return fmt.Errorf("it is fenced, because %w; %s", errFenced, fencedHint)
	}
	return n.cfg.CheckService()
}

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
				term = in.raft.CurrentTerm()
				barrier = result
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
	n.admission.standing.set(standingServed)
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
	if err := n.haltIfAddressIsWrong(); err != nil {
		return err
	}
	// Raft rejects the barrier during a leadership transfer. That may be about to end, or be stuck.
	deadline := time.Now().Add(2 * n.cfg.FailoverTimeout)
	for in.ctx.Err() == nil {
		err := in.wait(context.Background(), in.raft.Barrier(0))
		if n.admission.isFenced() { // checked last, because a voter that has just started may still be dialing
			return errFenced
		}
		if err == nil {
			n.setInitialVersion(in)
			return nil
		}
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		if time.Now().After(deadline) {
			n.workarounds.clearStuckTransfer(in)
			return err
		}
		wait.Sleep(in.ctx, n.cfg.FailoverTimeout/20)
	}
	return ErrStopped
}

// RecordedLeader returns the address of the last leader in the replicated history, or "" if that is not a member.
func (n *Node) RecordedLeader() string {
	history := n.View().LeaderHistory()
	if len(history) == 0 {
		return ""
	}
	last := n.members().find(history[len(history)-1].NodeID)
	if last.ID == "" {
		return ""
	}
	return n.addressOf(last)
}
