package raftnet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func simulate(t *testing.T, test func(c *simCluster, leader, follower *simNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t)
		leader, follower := c.roles()
		test(c, leader, follower)
	})
}

// needSnapshot makes a follower miss 1 MiB of entries that the leader then compacts. The follower stays unreachable.
func (c *simCluster) needSnapshot(leader, follower *simNode) {
	follower.refusing.Store(true)
	c.write(1, 1)
	time.Sleep(time.Second)
	c.write(16, 64<<10)
	c.compact(leader)
}

// awaitTransfer waits until a follower has received a part of the snapshot.
func (c *simCluster) awaitTransfer(follower *simNode) {
	c.t.Helper()
	start := follower.received.Load()
	c.within(time.Minute, "the start of the transfer", func() bool { return follower.received.Load() > start+100<<10 })
}

// Raft by itself waits up to 10 s between attempts.
func TestReplicationResumesAtOnce(t *testing.T) {
	for name, fault := range map[string]func(*simNode) *atomic.Bool{
		"down":        func(n *simNode) *atomic.Bool { return &n.refusing },
		"partitioned": func(n *simNode) *atomic.Bool { return &n.cut },
		"disk full":   func(n *simNode) *atomic.Bool { return &n.diskFull },
	} {
		t.Run(name+" with entries", func(t *testing.T) {
			simulate(t, func(c *simCluster, _, follower *simNode) {
				for _, outage := range []time.Duration{25 * time.Second, 47 * time.Second} {
					fault(follower).Store(true)
					c.write(300, 100)
					time.Sleep(outage)
					fault(follower).Store(false)
					c.catchesUp(follower, 400*time.Millisecond)
				}
			})
		})
		t.Run(name+" during a snapshot", func(t *testing.T) {
			simulate(t, func(c *simCluster, leader, follower *simNode) {
				c.needSnapshot(leader, follower)
				follower.rate.Store(1 << 20)
				follower.diskFull.Store(fault(follower) == &follower.diskFull)
				follower.refusing.Store(false)
				if !follower.diskFull.Load() {
					c.awaitTransfer(follower)
				}
				fault(follower).Store(true)
				time.Sleep(47 * time.Second)
				follower.rate.Store(0)
				fault(follower).Store(false)
				c.catchesUp(follower, 400*time.Millisecond)
			})
		})
	}
}

func TestLargeEntriesCrossSlowLinkOnce(t *testing.T) {
	for name, tc := range map[string]struct{ count, size, rate int64 }{
		"300 of 100 kB at 50 Mbit/s":      {300, 100_000, 50e6 / 8},
		"one takes longer than a timeout": {3, 640 << 10, 64 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(c *simCluster, _, follower *simNode) {
				follower.refusing.Store(true)
				c.write(int(tc.count), int(tc.size))
				follower.rate.Store(tc.rate)
				follower.refusing.Store(false)
				total := tc.count * tc.size * 11 / 10
				c.catchesUp(follower, time.Second+time.Duration(total*int64(time.Second)/tc.rate))
				assert.LessOrEqual(c.t, follower.received.Load(), total, "bytes that the follower received")
			})
		})
	}
}

// A leader that depends on a slow follower must not look as if it could not commit.
func TestCommitIndexAdvancesWithinLargeBatch(t *testing.T) {
	simulate(t, func(c *simCluster, leader, _ *simNode) {
		for _, n := range c.nodes {
			n.rate.Store(1 << 20)
		}
		for range 100 {
			leader.raft.Apply(make([]byte, 100_000), 0)
		}
		for leader.state.Load() < 100*100_000 {
			commit := leader.raft.CommitIndex()
			c.within(time.Second, "the next commit", func() bool { return leader.raft.CommitIndex() > commit })
		}
	})
}

func TestSlowSnapshotIsSentOnce(t *testing.T) {
	simulate(t, func(c *simCluster, leader, follower *simNode) {
		c.needSnapshot(leader, follower)
		follower.rate.Store(32 << 10) // the whole snapshot waits in the buffer for half a minute
		follower.diskTime.Store(int64(10 * simTimeout))
		follower.refusing.Store(false)
		c.catchesUp(follower, 80*time.Second)
		assert.EqualValues(c.t, 1, follower.restores.Load(), "snapshots restored")
	})
}

func TestRejectedSnapshotDoesNotSaturateLink(t *testing.T) {
	simulate(t, func(c *simCluster, leader, follower *simNode) {
		c.needSnapshot(leader, follower)
		follower.noRoom.Store(true)
		follower.refusing.Store(false)
		time.Sleep(time.Minute)
		got := follower.received.Load() / leader.state.Load()
		assert.LessOrEqual(c.t, got, int64(20), "the snapshot was sent %d times in a minute", got)
		follower.noRoom.Store(false)
		c.catchesUp(follower, maxResendDelay+time.Second)
	})
}

func TestElectionDuringSnapshotTransfer(t *testing.T) {
	for name, stop := range map[string]func(leader *simNode){
		"sender is cut off": func(leader *simNode) { leader.cut.Store(true) },
		"sender trickles":   func(leader *simNode) { leader.raft.Shutdown() }, // which leaves the transfer running
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(c *simCluster, leader, follower *simNode) {
				c.needSnapshot(leader, follower)
				follower.rate.Store(32 << 10)
				follower.refusing.Store(false)
				c.awaitTransfer(follower)
				stop(leader)
				c.within(6*simFailoverTimeout, "the election", func() bool {
					_, id := follower.raft.LeaderWithID()
					return id != "" && id != leader.id
				})
				follower.rate.Store(0)
				c.catchesUp(follower, time.Second)
			})
		})
	}
}

// diverge cuts the leader off and lets it append a tail that is never committed.
func (c *simCluster) diverge(leader *simNode, count int) {
	leader.cut.Store(true)
	for range count {
		leader.raft.Apply([]byte("lost"), 0)
	}
	time.Sleep(2 * simTimeout)
}

// reelect makes the two connected nodes swap roles. A new leader starts to replicate at the end of its own log.
func (c *simCluster) reelect() {
	c.t.Helper()
	leader, follower := c.roles()
	require.NoError(c.t, leader.raft.LeadershipTransferToServer(follower.id, raft.ServerAddress(follower.id)).Error())
	time.Sleep(time.Second)
}

func TestLongDivergentLogTakesFewRoundTrips(t *testing.T) {
	simulate(t, func(c *simCluster, old, _ *simNode) {
		c.diverge(old, 2000)
		c.write(2000, 1)
		c.reelect()
		old.cut.Store(false)
		c.catchesUp(old, time.Second)
		assert.LessOrEqual(c.t, old.rejected.Load(), int64(20), "rejected appends should be about log2(2000)")
	})
}

// Raft looks for the previous entry only in the log, unless it is the last one. It would reject the entries that follow
// the snapshot, receive the snapshot, and reject them again.
func TestDivergenceRightAfterSnapshot(t *testing.T) {
	simulate(t, func(c *simCluster, old, _ *simNode) {
		c.write(10, 1)
		time.Sleep(time.Second)
		for _, n := range c.nodes {
			c.compact(n)
		}
		c.diverge(old, 100)
		c.write(100, 1)
		c.reelect()
		old.cut.Store(false)
		c.catchesUp(old, time.Second)
		assert.Zero(c.t, old.restores.Load(), "snapshots restored")
	})
}

// Raft commits up to the end of the follower's log, which may continue with entries that the leader does not have.
func TestFollowerCommitsOnlyMatchedEntries(t *testing.T) {
	a, b := newEndpoint(t, "a"), newEndpoint(t, "b")
	b.respond(t, func(request any) any {
		assert.EqualValues(t, 11, request.(*raft.AppendEntriesRequest).LeaderCommitIndex,
			"the commit index that Raft received")
		return &raft.AppendEntriesResponse{Success: true}
	})
	req := &raft.AppendEntriesRequest{PrevLogEntry: 10, Entries: []*raft.Log{{Index: 11}}, LeaderCommitIndex: 50}
	require.NoError(t, a.trans.AppendEntries("b", raft.ServerAddress(b.addr), req, &raft.AppendEntriesResponse{}))
}
