package node

import (
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

func configuration(voters ...string) (m members) {
	for _, id := range voters {
		m = append(m, voter(id, id))
	}
	return m
}

func TestLeaseExpiry(t *testing.T) {
	l := newLease(100 * time.Millisecond)
	length := 95 * time.Millisecond
	l.setVoters("a", configuration("a", "b", "c", "d", "e"))
	l.beginTerm(7)
	ms := time.Millisecond
	steps := []struct {
		ack  raftnet.Ack
		want time.Duration // expiry of the lease, 0 for none
	}{
		{raftnet.Ack{Peer: "b", Term: 7, Sent: 1000 * ms}, 0},
		{raftnet.Ack{Peer: "x", Term: 7, Sent: 1005 * ms}, 0},                // not a voter
		{raftnet.Ack{Peer: "c", Term: 6, Sent: 1010 * ms}, 0},                // an older term
		{raftnet.Ack{Peer: "c", Term: 7, Sent: 1010 * ms}, 1000*ms + length}, // b, c and this node are a majority
		{raftnet.Ack{Peer: "d", Term: 7, Sent: 1020 * ms}, 1010*ms + length},
		// arrives late, and must not shorten the lease
		{raftnet.Ack{Peer: "b", Term: 7, Sent: 990 * ms}, 1010*ms + length},
		{raftnet.Ack{Peer: "e", Term: 7, Sent: 1030 * ms}, 1020*ms + length},
		{raftnet.Ack{Peer: "b", Term: 8, Sent: 1040 * ms}, 0}, // a new term starts without a lease
	}
	for i, s := range steps {
		l.acked(s.ack, s.ack.Sent+ms)
		require.Equal(t, s.want, l.expiry.Load().at, "step %d", i)
	}
	assert.Zero(t, l.remaining(7, 0), "the lease of term 7 is still valid in term 8")
}

func TestLeaseOfSoleVoter(t *testing.T) {
	l := newLease(100 * time.Millisecond)
	l.setVoters("a", configuration("a"))
	l.beginTerm(3)
	assert.NotZero(t, l.remaining(3, time.Hour), "a sole voter has no lease")
	l.setVoters("a", configuration("b", "c"))
	assert.Zero(t, l.remaining(3, 0), "a non-voter has a lease")
	l.setVoters("a", configuration("a", "b"))
	assert.Zero(t, l.remaining(3, 0), "one of two voters has a lease without the other")
}

// A leader that is cut off loses its lease before another master gets one.
func TestLeasesNeverOverlap(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, shortFailover)
	stop, stopped := make(chan struct{}), make(chan struct{})
	nodes := make([]*Node, 0, 3)
	for _, m := range c.members {
		nodes = append(nodes, m.node)
	}
	var both atomic.Int32
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			case <-time.After(100 * time.Microsecond):
			}
			// A lease that is valid both before and after reading another one overlapped with it.
			for _, n := range nodes {
				if !n.LeaseValid() {
					continue
				}
				for _, other := range nodes {
					if other != n && other.LeaseValid() && n.LeaseValid() {
						both.Add(1)
					}
				}
			}
		}
	}()
	for range 3 {
		l := c.leader()
		c.net.isolate(l.addr)
		eventually.True(t, "the lease to expire", func() bool { return !l.node.LeaseValid() })
		eventually.True(t, "another leader", func() bool {
			for _, m := range c.members {
				if m != l && m.node.LeaseValid() {
					return true
				}
			}
			return false
		})
		c.net.isolate()
		c.propose()
		c.converge()
	}
	close(stop)
	<-stopped
	assert.Zero(t, both.Load(), "two masters had a lease at once")
}

// R20: the boot clock keeps running while a process is paused, so a leader that resumes has no lease.
func TestLeaseExpiresDuringPause(t *testing.T) {
	t.Parallel()
	var pause atomic.Int64
	c := startAll(t, 3, func(cfg *Config) {
		cfg.Faults.bootTime = func() time.Duration { return raftnet.BootTime() + time.Duration(pause.Load()) }
	})
	l := c.leader()
	c.net.isolate(l.addr) // a paused process sends nothing
	require.True(t, l.node.LeaseValid(), "the lease expired before the pause")
	pause.Add(int64(20 * time.Second))
	assert.False(t, l.node.LeaseValid(), "the lease is valid after a pause of 20s")
	c.net.isolate()
	c.propose()
}

func TestLeaseFollowsSmallestTimeoutOfVoters(t *testing.T) {
	l := newLease(2 * time.Second)
	l.setVoters("a", configuration("a", "b", "c"))
	l.acked(raftnet.Ack{Peer: "b", Term: 1, Sent: time.Hour}, time.Hour)
	for _, step := range []struct {
		id            raft.ServerID
		timeout, want time.Duration
	}{
		{"b", 4 * time.Second, 1900 * time.Millisecond},
		{"learner", time.Second, 1900 * time.Millisecond},
		{"c", 500 * time.Millisecond, 475 * time.Millisecond},
		{"c", 0, minFailoverTimeout * 95 / 100},
		{"c", 2 * time.Second, 1900 * time.Millisecond},
	} {
		l.setTimeout(step.id, step.timeout)
		assert.Equal(t, step.want, l.remaining(1, time.Hour), "lease after %s stated %v", step.id, step.timeout)
	}
}

// During a rolling change of the failover timeout, the masters with the old and the new value have the same lease.
func TestLeaseWithMixedTimeouts(t *testing.T) {
	t.Parallel()
	const short = time.Second
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.edit = func(cfg *Config) { cfg.FailoverTimeout = short }
	}
	slow := c.members[0]
	slow.edit = func(cfg *Config) { cfg.FailoverTimeout = 5 * short }
	for _, m := range c.members {
		m.start()
	}
	var remaining time.Duration
	eventually.True(t, "a lease of the master with the long timeout", func() bool {
		c.transferTo(slow)
		remaining = slow.node.leaseRemaining()
		return remaining > 0
	})
	assert.Less(t, remaining, short, "the lease outlasts the followers' timeout")
}

// A firewall that rejects connections makes a live leader look dead, so its successor does not wait for its lease.
func TestLeaderBehindRejectingFirewallIsNotConfirmed(t *testing.T) {
	t.Parallel()
	var rejected atomic.Value
	c := startAll(t, 3, func(cfg *Config) {
		self, next := cfg.Self, cfg.Faults.network
		cfg.Faults.network = func(op any, peer string) error {
			if addr := rejected.Load(); op == (dialOp{}) && (addr == self || addr == peer) {
				return syscall.ECONNREFUSED
			}
			return next(op, peer)
		}
	})
	eventually.True(t, "watch connections", c.connected)
	var old *member
	eventually.True(t, "a confirmed leader", func() bool {
		old = c.leader()
		return old.node.ConfirmLeadership()
	})
	rejected.Store(old.addr)
	c.net.isolate(old.addr)
	others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == old })
	for _, m := range others {
		if conn := m.node.peers.get(old.addr).conn; conn != nil {
			conn.conn.Close()
		}
	}
	eventually.True(t, "a confirmed successor", func() bool {
		return slices.ContainsFunc(others, func(m *member) bool { return m.node.ConfirmLeadership() })
	})
	assert.False(t, old.node.ConfirmLeadership(), "the old leader was confirmed after its successor")
}

// A response that arrives after the call proves nothing if its request was sent before.
func TestConfirmationIgnoresEarlierRequests(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l := c.leader()
	n, term := l.node, l.node.leaderTerm.Load()
	c.net.isolate(l.addr)
	sent := n.now()
	confirmed := make(chan bool)
	go func() { confirmed <- n.ConfirmLeadership() }()
	for {
		select {
		case ok := <-confirmed:
			assert.False(t, ok, "leadership was confirmed by requests that preceded the call")
			return
		case <-time.After(time.Millisecond):
			for _, s := range n.members().without(n.nodeID) {
				n.lease.acked(raftnet.Ack{Peer: s.ID, Term: term, Sent: sent}, n.now())
			}
		}
	}
}
