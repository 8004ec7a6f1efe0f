package node

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
)

// leaseRecheck is how soon ConfirmLeadership notices that this node has stepped down.
const leaseRecheck = 50 * time.Millisecond

// lease tracks when a majority last confirmed this node as the leader, and until when it may act on that.
//
// If a majority has accepted requests sent at time s or later, no later leader was elected before s. That holds in any
// network. Each of these followers also refuses ordinary votes until s plus its heartbeat timeout, which gives the
// lease. Fast failover does not wait for that. All times are on the boot clock.
type lease struct {
	timeout time.Duration               // this node's failover timeout
	expiry  atomic.Pointer[leaseExpiry] // read without mu

	mu       sync.Mutex
	term     uint64
	acks     map[raft.ServerID]ackState
	timeouts map[raft.ServerID]time.Duration // the failover timeouts of the nodes that this one has dialed
	isVoter  bool
	others   members // the other voters
}

// ackState summarizes a follower's acknowledgements in the current term.
type ackState struct {
	sent     time.Duration // when the newest acknowledged request was sent
	received time.Duration // when the last acknowledgement arrived
	match    uint64
}

type leaseExpiry struct {
	term      uint64
	confirmed time.Duration // a majority has accepted requests sent at this time or later
	length    time.Duration
	at        time.Duration
	replaced  chan struct{} // closed when there is a newer leaseExpiry
}

func newLease(timeout time.Duration) *lease {
	l := &lease{
		timeout: timeout, acks: make(map[raft.ServerID]ackState), timeouts: make(map[raft.ServerID]time.Duration),
	}
	l.expiry.Store(&leaseExpiry{replaced: make(chan struct{})})
	return l
}

// setTimeout records the failover timeout from a node's handshake, which precedes all its acknowledgements. A node that
// states none counts as having the smallest possible.
func (l *lease) setTimeout(id raft.ServerID, timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeouts[id] = max(timeout, minFailoverTimeout)
	l.update()
}

// timeoutOf returns the failover timeout of another node, or 0 if it has never been dialed.
func (l *lease) timeoutOf(id raft.ServerID) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.timeouts[id]
}

// setVoters applies a new configuration.
func (l *lease) setVoters(self string, all members) {
	l.mu.Lock()
	defer l.mu.Unlock()
	voters := all.voters()
	l.isVoter = voters.has(self)
	l.others = voters.without(self)
	l.update()
}

// beginTerm discards the acknowledgements of earlier terms.
func (l *lease) beginTerm(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(term)
	l.update()
}

// acked records an acknowledgement. One from an earlier term is ignored.
func (l *lease) acked(a raftnet.Ack, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(a.Term)
	if a.Term != l.term {
		return
	}
	old := l.acks[a.Peer]
	l.acks[a.Peer] = ackState{sent: max(old.sent, a.Sent), received: now, match: max(old.match, a.Match)}
	l.update()
}

// forget discards the acknowledgements of a follower whose process has been replaced.
func (l *lease) forget(id raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.acks, id)
	l.update()
}

func (l *lease) advance(term uint64) {
	if term > l.term {
		l.term = term
		clear(l.acks)
	}
}

// update recomputes the expiry. The lease is 5% shorter than the smallest timeout among the voters, to allow for clock
// drift. The caller holds mu.
func (l *lease) update() {
	var sent []time.Duration
	timeout := l.timeout
	for _, s := range l.others {
		if theirs, ok := l.timeouts[s.ID]; ok {
			timeout = min(timeout, theirs)
		}
		if ack, ok := l.acks[s.ID]; ok {
			sent = append(sent, ack.sent)
		}
	}
	expiry := leaseExpiry{term: l.term, length: timeout - timeout/20, replaced: make(chan struct{})}
	needed := (len(l.others) + 1) / 2 // a majority, not counting this node
	switch {
	case l.isVoter && needed == 0:
		expiry.confirmed = math.MaxInt64
		expiry.at = math.MaxInt64
	case l.isVoter && len(sent) >= needed:
		slices.Sort(sent)
		expiry.confirmed = sent[len(sent)-needed]
		expiry.at = expiry.confirmed + expiry.length
	}
	close(l.expiry.Swap(&expiry).replaced)
}

// remaining returns the time left on the lease for the given term. A sole voter always has the full length left.
func (l *lease) remaining(term uint64, now time.Duration) time.Duration {
	if e := l.expiry.Load(); e.term == term && e.at > now {
		return min(e.at-now, e.length)
	}
	return 0
}

// follower returns the acknowledgements of a follower, and false if there are none in this term.
func (l *lease) follower(id raft.ServerID) (ackState, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ack, ok := l.acks[id]
	return ack, ok
}

// inContact reports whether a follower has acknowledged a request from this leader recently.
func (l *lease) inContact(id raft.ServerID, now time.Duration) bool {
	ack, ok := l.follower(id)
	return ok && now-ack.received < 2*l.timeout
}

// ConfirmLeadership reports whether this node leads, holds the lease, and has had a majority accept requests that it
// sent after the call began. If so, View includes every write that any leader acknowledged before the call, in any
// network and across pauses. It takes one round trip, which concurrent calls share, and at most one lease.
func (n *Node) ConfirmLeadership() bool {
	start := n.now()
	term := n.leaderTerm.Load()
	for requested := false; ; requested = true {
		expiry := n.lease.expiry.Load()
		remaining := n.leaseRemaining()
		switch {
		case remaining == 0 || n.leaderTerm.Load() != term:
			return false
		case expiry.term == term && expiry.confirmed > start:
			return true
		case !requested:
			signal(n.heartbeatWanted)
		}
		select {
		case <-expiry.replaced:
		case <-time.After(min(remaining, leaseRecheck)):
		}
	}
}

// sendHeartbeats makes Raft send heartbeats at once whenever ConfirmLeadership waits for some. The result of
// VerifyLeader is of no use, because it counts non-voters, and responses to heartbeats that were sent earlier.
func (n *Node) sendHeartbeats() {
	for {
		select {
		case <-n.heartbeatWanted:
			in := n.instance.Load()
			_ = in.wait(n.ctx, in.raft.VerifyLeader())
		case <-n.ctx.Done():
			return
		}
	}
}

// LeaseValid reports whether this node holds the lease. It takes no lock and is meant to be called immediately before
// each write to a peer. It does not prove that there is no newer leader; ConfirmLeadership does.
func (n *Node) LeaseValid() bool { return n.leaseRemaining() > 0 }

func (n *Node) leaseRemaining() time.Duration {
	term := n.leaderTerm.Load()
	if term == 0 || !n.instance.Load().leadsIn(term) || n.stalls.resignedTerm.Load() == term {
		return 0
	}
	if n.transfers.suspendsLease() || n.stopping() || n.fsm.err() != nil {
		return 0
	}
	return n.lease.remaining(term, n.now())
}
