package node

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

func TestElectedAndDeposedAlternate(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	for range 3 {
		var l *member
		var tr Transfer
		eventually.True(t, "a transfer", func() bool {
			l = c.leader()
			var err error
			if tr, err = l.node.TransferLeadership(ctx, ""); err != nil {
				t.Logf("transfer: %v", err) // a slow disk can exceed the election timeout
			}
			return err == nil
		})
		now := c.leader()
		require.Equal(t, tr.LeaderID, now.node.NodeID())
		require.Equal(t, tr.LeaderAddress, now.addr)
		require.NotEqual(t, l.addr, now.addr, "the leader did not change")
	}
	for _, m := range c.members {
		m.mu.Lock()
		for i, term := range m.deposed {
			assert.Equal(t, m.elected[i], term, "%s: elected %v, deposed %v", m.addr, m.elected, m.deposed)
			if i > 0 {
				assert.Greater(t, m.elected[i], m.elected[i-1], "%s: elected %v", m.addr, m.elected)
			}
		}
		assert.LessOrEqual(t, len(m.elected)-len(m.deposed), 1,
			"%s: elected %v, deposed %v", m.addr, m.elected, m.deposed)
		m.mu.Unlock()
	}
}

func TestShutdownTransfersLeadership(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l := c.leader()
	c.propose()
	l.stop()
	c.leader()
	for _, m := range c.running() {
		eventually.True(t, "the announcement at "+m.addr, func() bool { return m.logged("peer is shutting down") })
		assert.False(t, m.emitted(EventFailover), "%s took the shutdown for a crash", m.addr)
	}
}

// A TimeoutNow request counts only if it comes from the leader and that leader is transferring to this node.
func TestTimeoutNowMustBeConfirmed(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l, f := c.leader(), c.followers()[0]
	term := l.node.Status().Term
	eventually.True(t, "the follower to know the leader", func() bool {
		id, _ := f.node.Leader()
		return id == l.node.NodeID()
	})
	for name, tc := range map[string]struct {
		from, target string
		want         error
	}{
		"not the leader": {"other", f.node.NodeID(), errStaleTransfer},
		"no transfer":    {l.node.NodeID(), "", errStaleTransfer},
		"another target": {l.node.NodeID(), "other", errStaleTransfer},
		"confirmed":      {l.node.NodeID(), f.node.NodeID(), nil},
	} {
		l.node.transfers.target.Store(tc.target)
		request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ID: []byte(tc.from)}}
		assert.ErrorIs(t, f.node.workarounds.inspect(f.node.instance.Load(), request), tc.want, name)
	}
	l.node.transfers.target.Store("")
	c.propose()
	assert.Equal(t, term, c.leader().node.Status().Term, "term")
}

// A TimeoutNow request that a paused process finds when it resumes, along with old heartbeats, must not depose the
// leader.
func TestDelayedTimeoutNowIsHarmless(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	l, f := c.leader(), c.followers()[0]
	hold, held := make(chan struct{}), make(chan struct{}, 8)
	c.net.onDeliver(f.addr, func(kind string) error {
		if kind == "TimeoutNow" {
			held <- struct{}{}
			<-hold
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	tr, err := l.node.TransferLeadership(ctx, f.node.NodeID())
	require.Error(t, err, "the transfer to a paused target succeeded: %+v", tr)
	<-held
	eventually.True(t, "the lease to resume", l.node.LeaseValid)
	term := l.node.Status().Term
	close(hold)
	time.Sleep(time.Second) // the request would start an election at once
	assert.Equal(t, term, l.node.Status().Term, "term")
	assert.True(t, l.node.LeaseValid(), "the leader lost its lease")
	c.net.onDeliver(f.addr, nil)
	c.propose()
	c.transferTo(f)
}

// The lease comes back at once if the target does not catch up, so a TimeoutNow request from an earlier transfer must
// not be confirmed meanwhile.
func TestTransferIsNotConfirmedDuringCatchUp(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l, f := c.leader(), c.followers()[0]
	c.net.onDeliver(f.addr, func(kind string) error {
		if kind == "AppendEntries" {
			return errCut
		}
		return nil
	})
	c.propose()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err := l.node.TransferLeadership(ctx, f.addr)
		assert.Error(t, err, "the transfer to a target that lacks entries succeeded")
	}()
	for {
		select {
		case <-done:
			return
		case <-time.After(10 * time.Millisecond):
		}
		active := l.node.transfers.active.Load()
		assert.Empty(t, l.node.hello().TransferTo, "the leader confirms the transfer")
		if active {
			cancel()
		}
	}
}

// Peers do not confirm the transfers of a master that has announced its shutdown, so it must never hold a lease again.
func TestFollowerThatHasLeftGetsNoLease(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.leader()
	f := c.followers()[0]
	require.NoError(t, f.node.Leave(t.Context()))
	assert.True(t, f.node.transfers.suspendsLease(), "the follower would hold a lease if it were elected")
}

func TestTransferPrefersHealthyDisk(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	l, followers := c.leader(), c.followers()
	setProblem := func(m *member, problem string) {
		l.node.peers.update(m.addr, func(p *peer) { p.hello.Disk.Problem = problem })
	}
	for i, slow := range followers {
		healthy := followers[1-i]
		eventually.True(t, "the target "+healthy.addr, func() bool {
			setProblem(slow, "slow")
			setProblem(healthy, "")
			to, err := l.node.transfers.chooseTarget("")
			return err == nil && string(to.ID) == healthy.node.NodeID()
		})
	}
}
