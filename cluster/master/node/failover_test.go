package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
)

// A killed leader is replaced without waiting for the heartbeat timeout.
func TestFastFailover(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	id := c.propose()
	for range 3 {
		old := c.leader()
		eventually.True(t, "watch connections", c.connected)
		c.converge()
		term, start := old.node.Status().Term, time.Now()
		killed := old.killAsync()
		l := c.leader()
		t.Logf("kill to lease: %v", time.Since(start))
		<-killed
		assert.True(t, l.logged("starting fast failover", old.addr, fmt.Sprint("term=", term)),
			"the new leader was not elected by fast failover")
		assert.True(t, l.has(id), "the new leader has not applied a committed entry")
		old.start()
		id = c.propose()
	}
}

// Fast failover relies on voters that have just heard from their leader, and would refuse an ordinary candidate.
func TestCampaignWinsWhileVotersFollowLeader(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	n := c.followers()[0].node
	eventually.True(t, "the follower to win", func() bool {
		if leader, _ := n.Leader(); leader != "" && leader != n.nodeID {
			n.campaign(n.raft().CurrentTerm() + 1)
		}
		return n.LeaseValid()
	})
}

// R13: a follower that was cut off rejoins without causing an election.
func TestIsolatedFollowerRejoinsWithoutElection(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	l, f := c.leader(), c.followers()[0]
	term := l.node.Status().Term
	c.net.isolate(f.addr)
	eventually.True(t, "the follower to become a candidate", func() bool {
		return f.node.raft().State() == raft.Candidate
	})
	c.propose()
	time.Sleep(2 * f.node.cfg.FailoverTimeout) // without pre-vote, its term would grow
	c.net.isolate()
	c.propose()
	c.converge()
	now := c.leader()
	assert.Equal(t, l.addr, now.addr, "leader")
	assert.Equal(t, term, now.node.Status().Term, "term")
	// The same, but the leader dies just as the follower returns.
	c.net.isolate(f.addr)
	eventually.True(t, "the follower to become a candidate", func() bool {
		return f.node.raft().State() == raft.Candidate
	})
	c.net.isolate()
	l.kill()
	c.propose()
}
