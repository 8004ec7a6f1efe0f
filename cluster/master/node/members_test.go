package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/race"
)

func TestPeersAreAddedAndRemoved(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	lost := c.followers()[0]
	oldID := lost.node.NodeID()
	lost.kill()
	lost.dir = t.TempDir()
	lost.start()
	newID := lost.node.NodeID()
	l := c.leader()
	assert.ErrorIs(t, l.node.AddPeer(ctx, newID, lost.addr, true), ErrUnsafe, "a second member at one address")
	assert.ErrorIs(t, l.node.RemovePeer(ctx, l.node.NodeID(), false), ErrUnsafe, "the leader removing itself")
	assert.ErrorIs(t, l.node.RemovePeer(ctx, "unknown", false), ErrUnknownPeer, "removing an unknown node")
	eventually.True(t, "watch connections", c.connected)
	c.propose()
	require.NoError(t, l.node.RemovePeer(ctx, oldID, false))
	require.NoError(t, l.node.AddPeer(ctx, newID, lost.addr, false))
	c.propose()
	c.converge()
	require.NoError(t, l.node.AddPeer(ctx, newID, lost.addr, true))
	c.converge()
	assert.Equal(t, l.node.ClusterID(), lost.node.ClusterID(), "cluster ID of the new member")
	voters := 0
	for _, p := range l.node.Status().Peers {
		if p.Voter {
			voters++
		}
	}
	assert.Equal(t, 3, voters, "voters among %+v", l.node.Status().Peers)
}

// R09: a master that has just started must not be reported as down by `raftctl peers add`, although the leader dials an
// unreachable address only once a second.
func TestR09_AwaitPeerFindsMasterThatJustStarted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	first, second := c.members[0], c.members[1]
	first.dir, _ = bootstrapAlone(t, first.addr)
	first.start()
	eventually.True(t, "the longest redial delay", func() bool {
		return first.peer(second.addr).ClosedFor > maxRedialDelay
	})
	// The new master cannot dial, so only the first one's redial can connect them.
	second.edit = func(cfg *Config) { cfg.Faults.network = func(any, string) error { return errCut } }
	second.start()
	first.node.AwaitPeer(t.Context(), second.node.NodeID(), second.addr)
	p := first.peer(second.addr)
	assert.True(t, p.Connected, "after AwaitPeer: Connected")
	assert.Zero(t, p.ClosedFor)
	assert.Equal(t, second.node.NodeID(), p.NodeID)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	first.node.AwaitPeer(ctx, "other", second.addr) // returns although that node never connects
	first.node.AwaitPeer(t.Context(), "other", "unlisted:7077")
}

// moveBehindFirewall restarts a follower at an address that the others do not list and cannot dial. It returns when
// each of them has failed three times.
func moveBehindFirewall(t *testing.T) (moved *member, others []*member, openFirewall func()) {
	t.Helper()
	addr := newHosts(1)[0]
	var open atomic.Bool
	c := newCluster(t, 3)
	failures := map[*member]*atomic.Int32{}
	for _, m := range c.members {
		failed := new(atomic.Int32)
		failures[m] = failed
		m.edit = func(cfg *Config) {
			cfg.Faults.network = func(op any, peer string) error {
				_, isDial := op.(dialOp)
				if !isDial || peer != addr || open.Load() {
					return nil
				}
				failed.Add(1)
				return errCut
			}
		}
		m.start()
	}
	c.awaitFormed()
	moved = c.followers()[0]
	moved.kill()
	others = c.running()
	moved.addr = addr
	moved.edit = withList(others[0].addr, others[1].addr, addr)
	moved.start()
	for _, m := range others {
		eventually.True(t, "repeated dials by "+m.addr, func() bool { return failures[m].Load() >= 3 })
	}
	return moved, others, func() { open.Store(true) }
}

func TestMovedMasterIsAdoptedAfterFailedDials(t *testing.T) {
	race.SkipAddressChange(t)
	t.Parallel()
	moved, _, openFirewall := moveBehindFirewall(t)
	openFirewall()
	eventually.True(t, "the new address in the configuration", func() bool {
		return slices.Contains(moved.c.leader().node.members().addresses(), moved.addr)
	})
	id := moved.c.propose()
	eventually.True(t, "the entry at the new address", func() bool { return moved.has(id) })
}

func TestUnlistedAddressIsForgottenWhenItsMasterStops(t *testing.T) {
	t.Parallel()
	moved, others, _ := moveBehindFirewall(t)
	moved.kill()
	for _, m := range others {
		eventually.True(t, m.addr+" to forget the address", func() bool {
			return !slices.ContainsFunc(m.node.peers.list(), func(p peer) bool { return p.addr == moved.addr })
		})
	}
}

// R08: masters restart with their data under new addresses.
func TestMastersMoveToOtherAddresses(t *testing.T) {
	race.SkipAddressChange(t)
	t.Parallel()
	c := startAll(t, 3, nil)
	id := c.propose()
	c.converge()
	for _, m := range c.members {
		m.kill()
	}
	c.list = newHosts(3)
	for i, m := range c.members {
		m.addr = c.list[i]
	}
	for _, m := range c.members {
		m.start()
	}
	c.propose()
	c.converge()
	assert.True(t, c.leader().has(id), "an entry was lost")
	eventually.True(t, "the new addresses in the configuration", func() bool {
		return slices.Equal(slices.Sorted(slices.Values(c.leader().node.members().addresses())),
			slices.Sorted(slices.Values(c.list)))
	})
}

// A voter that was just killed still counts as in contact, but must not count toward the remaining quorum.
func TestRemovePeerIgnoresKilledVoter(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	l, dead, other := c.leader(), c.followers()[0], c.followers()[1]
	id, otherID := dead.node.NodeID(), other.node.NodeID()
	eventually.True(t, "contact", func() bool {
		inContact := func(id string) bool { return l.node.lease.inContact(raft.ServerID(id), l.node.now()) }
		return c.connected() && inContact(id) && inContact(otherID)
	})
	dead.kill()
	eventually.True(t, "the watch connection to close", func() bool { return l.node.peers.get(dead.addr).conn == nil })
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	assert.ErrorIs(t, l.node.RemovePeer(ctx, otherID, false), ErrUnsafe, "removing the last live follower")
	assert.NoError(t, l.node.RemovePeer(ctx, id, false), "removing the dead follower")
}

// A cluster of one grows to three, before or after the first master is restarted with the longer list.
func TestSingleMasterGrowsToThree(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"with its old list", "restarted with the new list"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			first := c.members[0]
			first.edit = withList(first.addr)
			first.start()
			id := c.propose()
			if how != "with its old list" {
				first.kill()
				first.edit = nil
				first.start()
				eventually.True(t, "leadership while the others are down", first.node.LeaseValid)
			}
			ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
			defer cancel()
			for _, m := range c.members[1:] {
				m.start()
				c.asLeader("a new learner", func(n *Node) error {
					return n.AddPeer(ctx, m.node.NodeID(), m.addr, false)
				})
				eventually.True(t, "the learner to catch up", func() bool {
					return m.node.ClusterID() == first.node.ClusterID() && m.has(id)
				})
				c.asLeader("a new voter", func(n *Node) error { return n.AddPeer(ctx, m.node.NodeID(), m.addr, true) })
			}
			c.propose()
			c.converge()
			eventually.True(t, "watch connections", c.connected)
			if how == "with its old list" {
				other := c.members[1]
				eventually.True(t, "the alarm", func() bool { return other.alarmed(AlarmPeerListMismatch) })
				first.kill()
				first.edit = nil
				first.start()
				eventually.True(t, "the alarm to clear", func() bool {
					return !other.alarmed(AlarmPeerListMismatch) && c.connected()
				})
			}
			for _, m := range c.members {
				eventually.True(t, "no peer alarm at "+m.addr, func() bool {
					return len(m.node.admission.conditions()) == 0
				})
			}
			c.propose()
		})
	}
}

// A sole voter can move to a new address if its list contains only that address.
func TestSingleMasterMoves(t *testing.T) {
	t.Parallel()
	hosts := newHosts(2)
	dir, clusterID := bootstrapAlone(t, hosts[0])
	c := newCluster(t, 1)
	m := c.members[0]
	m.dir, m.addr, c.list = dir, hosts[1], []string{hosts[1]}
	m.start()
	c.leader()
	assert.Equal(t, clusterID, m.node.ClusterID())
	eventually.True(t, "the new address in the configuration", func() bool {
		return slices.Equal(m.node.members().addresses(), c.list)
	})
}

// A voter has lost its disk. While the other two run, its old ID is removed and the new one added at the same address.
func TestLostVoterIsReplacedAtSameAddress(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	id := c.propose()
	lost := c.followers()[0]
	old := lost.node.NodeID()
	lost.kill()
	l := c.leader()
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(ctx, old, false) })
	lost.dir = t.TempDir()
	lost.start()
	eventually.True(t, "the alarms", func() bool {
		return l.alarmed(AlarmPeerNoData, lost.addr) && lost.alarmed(AlarmNotJoined)
	})
	c.asLeader("the new voter", func(n *Node) error { return n.AddPeer(ctx, lost.node.NodeID(), lost.addr, true) })
	eventually.True(t, "the new voter to catch up", func() bool { return lost.has(id) })
	for _, m := range c.members {
		eventually.True(t, "no alarm at "+m.addr, func() bool {
			return !m.alarmed(AlarmPeerNoData) && !m.alarmed(AlarmNotJoined)
		})
	}
	c.propose()
	c.converge()
	// The new voter and one other master form a majority.
	eventually.True(t, "watch connections", c.connected)
	for _, m := range c.followers() {
		if m != lost {
			m.kill()
			break
		}
	}
	c.propose()
	c.converge()
}

func TestIsSoleVoter(t *testing.T) {
	voter, learner := raft.Server{ID: "a", Suffrage: raft.Voter}, raft.Server{ID: "b", Suffrage: raft.Nonvoter}
	for _, c := range []struct {
		servers members
		want    bool
	}{
		{nil, false},
		{[]raft.Server{voter}, true},
		{[]raft.Server{voter, learner}, true},
		{[]raft.Server{learner}, false},
		{[]raft.Server{voter, {ID: "b", Suffrage: raft.Voter}}, false},
	} {
		assert.Equal(t, c.want, c.servers.isSoleVoter("a"), "%v", c.servers)
	}
}

func TestLastButOneVoterIsRemovedOnlyByForce(t *testing.T) {
	t.Parallel()
	c := startAll(t, 2, nil)
	remove := func(n *Node, force bool) error {
		return n.RemovePeer(t.Context(), string(n.members().without(n.nodeID)[0].ID), force)
	}
	var err error
	eventually.True(t, "a response from the leader", func() bool {
		err = remove(c.leader().node, false)
		return !errors.Is(err, ErrNotLeader)
	})
	require.ErrorIs(t, err, ErrUnsafe)
	require.ErrorContains(t, err, "single voter")
	c.asLeader("the forced removal", func(n *Node) error {
		if len(n.members()) == 1 {
			return nil
		}
		return remove(n, true)
	})
}
