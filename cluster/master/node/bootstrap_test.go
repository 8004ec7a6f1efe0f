package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
)

func TestBootstrapInAnyOrder(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	orders := [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}
	for _, order := range orders {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			for i, k := range order {
				if i == 2 {
					time.Sleep(20 * time.Millisecond) // the others may or may not have connected by now
				}
				c.members[k].start()
			}
			c.awaitFormed()
			l := c.leader()
			c.propose()
			c.converge()
			for _, m := range c.members {
				assert.Equal(t, l.node.ClusterID(), m.node.ClusterID(), "cluster ID of %s", m.addr)
				assert.NotEmpty(t, m.node.ClusterID(), "cluster ID of %s", m.addr)
			}
			st := l.node.Status()
			for _, p := range st.Peers {
				assert.True(t, p.Voter, "%s is not a voter", p.Address)
				assert.True(t, p.Member, "%s is not a member", p.Address)
				assert.Equal(t, "http://"+p.Address+"/web", p.WebURL)
				assert.NotEmpty(t, p.RESTURL, p.Address)
				assert.Equal(t, "test", p.Version, p.Address)
			}
			assert.Len(t, st.Peers, 3)
			assert.Equal(t, l.addr, st.Leader.Address)
			assert.Equal(t, RoleLeader, st.Role)
		})
	}
}

func TestBootstrapWaitsForAllMasters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.members[0].start()
	c.members[1].start()
	eventually.True(t, "a connection between the two", func() bool {
		return c.members[0].peer(c.members[1].addr).Connected
	})
	time.Sleep(time.Second) // a bootstrap waits for no timer
	for _, m := range c.running() {
		st := m.node.Status()
		assert.Empty(t, st.ClusterID, m.addr)
		assert.Equal(t, RoleFresh, st.Role, m.addr)
		assert.False(t, m.node.LeaseValid(), "%s has a lease", m.addr)
	}
}

func TestBootstrapNamesAReasonBeforeTheFirstDialEnds(t *testing.T) {
	n := &Node{env: env{cfg: Config{Self: "a", Cluster: []string{"a", "b"}}}}
	_, waiting := n.bootstrapServers()
	assert.Equal(t, []string{"b (no response)"}, waiting)
}

func TestBootstrapRequiresEqualLists(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	other := newHosts(1)[0]
	c.members[1].edit = func(cfg *Config) { cfg.Cluster = append(slices.Clone(cfg.Cluster), other) }
	for _, m := range c.members {
		m.start()
	}
	for _, m := range c.members {
		eventually.True(t, "a refusal in the log of "+m.addr, func() bool {
			return m.logged("the cluster lists differ", other)
		})
		assert.Empty(t, m.node.ClusterID(), "cluster ID of %s", m.addr)
	}
}

// R11: two masters that lost their data must not form a new cluster next to the one that still has it.
func TestWipedMastersDoNotBootstrap(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, autoReplace)
	c.propose()
	c.converge()
	clusterID := c.leader().node.ClusterID()
	for _, m := range c.members {
		m.kill()
	}
	survivor := c.members[2]
	for _, m := range c.members[:2] {
		m.dir = t.TempDir()
		m.start()
	}
	survivor.start()
	for _, m := range c.members[:2] {
		eventually.True(t, "the alarms about "+m.addr, func() bool {
			return m.alarmed(AlarmNotJoined, clusterID) && m.logged(string(AlarmNotJoined), clusterID) &&
				survivor.alarmed(AlarmPeerNoData, m.addr) && survivor.logged(string(AlarmPeerNoData), m.addr)
		})
	}
	for _, m := range c.members {
		assert.False(t, m.node.LeaseValid(), "%s has a lease", m.addr)
		if m != survivor {
			assert.Empty(t, m.node.ClusterID(), "cluster ID of %s", m.addr)
		}
	}
	st := survivor.node.Status()
	assert.NotZero(t, st.LastLogIndex, "status of the survivor")
	assert.Equal(t, clusterID, st.ClusterID)
}

func TestInterruptedBootstrapIsResumed(t *testing.T) {
	t.Parallel()
	t.Run("before the term", func(t *testing.T) { testInterruptedBootstrap(t, 0) })
	t.Run("after the term", func(t *testing.T) { testInterruptedBootstrap(t, 1) })
}

func testInterruptedBootstrap(t *testing.T, savedTerm uint64) {
	t.Parallel()
	c := newCluster(t, 1)
	m := c.members[0]
	// Simulate a crash after the identity was saved but before Raft's first entry.
	s, err := raftstore.Open(raftstore.Options{Dir: m.dir, Logger: m.config().Logger})
	require.NoError(t, err)
	require.NoError(t, s.JoinCluster("c0ffee", []raftstore.Server{{ID: s.Identity().NodeID, Address: m.addr}}))
	require.NoError(t, s.Stable().SetUint64([]byte(raftstore.KeyCurrentTerm), savedTerm))
	require.NoError(t, s.Close())
	m.start()
	c.propose()
	assert.Equal(t, "c0ffee", m.node.ClusterID(), "cluster ID")
	_, err = os.Stat(filepath.Join(m.dir, "raft.db"))
	assert.NoError(t, err)
}
