package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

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
				if m.node.ClusterID() != l.node.ClusterID() || m.node.ClusterID() == "" {
					t.Errorf("%s is in cluster %q, the leader in %q", m.addr, m.node.ClusterID(), l.node.ClusterID())
				}
			}
			st := l.node.Status()
			for _, p := range st.Peers {
				if !p.Voter || !p.Member || p.WebURL != "http://"+p.Address+"/web" || p.RESTURL == "" ||
					p.Version != "test" {
					t.Errorf("peer in status: %+v", p)
				}
			}
			if len(st.Peers) != 3 || st.Leader.Address != l.addr || st.Role != RoleLeader {
				t.Errorf("status: %+v", st)
			}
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
		if st := m.node.Status(); st.ClusterID != "" || st.Role != RoleFresh || m.node.LeaseValid() {
			t.Errorf("%s: cluster %q, role %s", m.addr, st.ClusterID, st.Role)
		}
	}
}

func TestBootstrapNamesAReasonBeforeTheFirstDialEnds(t *testing.T) {
	n := &Node{env: env{cfg: Config{Self: "a", Cluster: []string{"a", "b"}}}}
	_, waiting := n.bootstrapServers()
	if want := []string{"b (no response)"}; !slices.Equal(waiting, want) {
		t.Errorf("waiting for %q, want %q", waiting, want)
	}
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
		if m.node.ClusterID() != "" {
			t.Errorf("%s joined cluster %s", m.addr, m.node.ClusterID())
		}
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
		if m.node.LeaseValid() || m != survivor && m.node.ClusterID() != "" {
			t.Errorf("%s leads, or has joined cluster %q", m.addr, m.node.ClusterID())
		}
	}
	if st := survivor.node.Status(); st.LastLogIndex == 0 || st.ClusterID != clusterID {
		t.Errorf("status of the survivor: %+v", st)
	}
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
	if err != nil {
		t.Fatal(err)
	}
	if err := s.JoinCluster("c0ffee", []raftstore.Server{{ID: s.Identity().NodeID, Address: m.addr}}); err != nil {
		t.Fatal(err)
	}
	if err := s.Stable().SetUint64([]byte(raftstore.KeyCurrentTerm), savedTerm); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	m.start()
	c.propose()
	if id := m.node.ClusterID(); id != "c0ffee" {
		t.Errorf("cluster ID = %q, want c0ffee", id)
	}
	if _, err := os.Stat(filepath.Join(m.dir, "raft.db")); err != nil {
		t.Error(err)
	}
}
