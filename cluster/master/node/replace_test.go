package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

func autoReplace(cfg *Config) { cfg.AutoReplace = true }

// restartEmpty restarts a master on a new data directory, and waits until it and the leader hear each other.
func (m *member) restartEmpty() {
	m.t.Helper()
	m.kill()
	m.dir = m.t.TempDir()
	m.start()
	m.awaitHeard()
}

func (m *member) awaitHeard() {
	m.t.Helper()
	eventually.True(m.t, "the leader and "+m.addr+" to hear each other", func() bool {
		leader := m.c.leader().node
		p := leader.peers.byID(m.node.NodeID())
		return p.reportIsRecent() && slices.Contains(p.report.Hears, leader.NodeID())
	})
}

// advanceTo takes the steps of a replacement until the given one is due.
func (c *cluster) advanceTo(want replacementStep) {
	c.t.Helper()
	c.asLeader(fmt.Sprint("step ", want), func(n *Node) error {
		step, _ := n.nextReplacementStep()
		if step == want {
			return nil
		}
		if step != stepNone {
			if err := n.AdvanceReplacement(c.t.Context()); err != nil {
				return err
			}
		}
		return fmt.Errorf("step %d was due", step)
	})
}

// advanceThrough is like advanceTo, but takes the given step too.
func (c *cluster) advanceThrough(step replacementStep) {
	c.t.Helper()
	c.advanceTo(step)
	// A call does nothing while a report is late, and an error may leave its outcome unknown.
	state := func(n *Node) string { return fmt.Sprint(n.members(), n.View().Actions()) }
	before := state(c.leader().node)
	c.asLeader(fmt.Sprint("step ", step), func(n *Node) error {
		if state(n) != before {
			return nil
		}
		return errors.Join(errors.New("nothing has changed"), n.AdvanceReplacement(c.t.Context()))
	})
}

func (c *cluster) requireNoStep() {
	c.t.Helper()
	step, p := c.leader().node.nextReplacementStep()
	require.Equal(c.t, stepNone, step, "step for %s", p.Address)
}

func (c *cluster) requireAllVote() {
	c.t.Helper()
	var want []string
	for _, m := range c.members {
		want = append(want, m.node.NodeID())
	}
	require.ElementsMatch(c.t, want, c.leader().node.members().voters().ids(), "voters")
	require.False(c.t, c.leader().alarmed(AlarmReplacementPending), "alarm")
}

func (c *cluster) requireActions(want ...string) {
	c.t.Helper()
	var got []string
	for _, e := range c.leader().node.View().Actions() {
		got = append(got, e.Message)
	}
	require.Equal(c.t, want, got, "retained events")
}

func TestReplacementSurvivesAChangeOfLeaderAfterEachStep(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, autoReplace)
	id := c.propose()
	c.converge()
	lost, others := c.members[2], c.members[:2]
	c.transferTo(others[1])
	lost.restartEmpty()
	for i, step := range []replacementStep{stepStart, stepRemove, stepAdd, stepPromote} {
		c.advanceThrough(step)
		c.transferTo(others[i%2])
		require.True(t, c.leader().alarmed(AlarmReplacementPending, lost.addr), "leader's alarm after step %d", step)
		if step == stepRemove || step == stepAdd {
			require.True(t, others[1-i%2].alarmed(AlarmReplacementPending), "follower's alarm after step %d", step)
		}
	}
	c.advanceThrough(stepFinish)
	c.requireAllVote()
	c.requireActions(replacementStarted, replacementFinished)
	c.converge()
	require.True(t, lost.has(id), "the new voter has the earlier entry")
}

// The texts are spelled out because they are a format (ADR 0052).
func TestFormatOfReplacementEvents(t *testing.T) {
	t.Parallel()
	n := startAll(t, 1, nil).leader().node
	const lost = "node 0a1b has lost its data of cluster "
	for _, e := range []struct {
		message, reason string
		pending         bool
	}{
		{"replacement started", lost + n.ClusterID(), true},
		{"replacement finished", "", false},
		{"replacement started", lost + n.ClusterID(), true},
		{"replacement canceled", "", false},
		{"replacement started", lost + "2c3d", false},
	} {
		require.NoError(t, n.recordReplacement(t.Context(), e.message, "m2:7077", e.reason))
		old, pending := n.pendingReplacement()
		require.Equal(t, e.pending, pending, "pending after %s: %s", e.message, e.reason)
		if pending {
			require.Equal(t, Peer{NodeID: "0a1b", Address: "m2:7077"}, old)
		}
	}
}

func TestEmptyMastersAreReplacedOneAtATime(t *testing.T) {
	t.Parallel()
	c := startAll(t, 5, autoReplace)
	for _, m := range c.followers()[:2] {
		m.restartEmpty()
	}
	c.advanceThrough(stepFinish)
	c.advanceThrough(stepFinish)
	c.requireAllVote()
	c.requireActions(replacementStarted, replacementFinished, replacementStarted, replacementFinished)
}

func TestReplacementVotesOnlyOnceItHasCaughtUp(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, autoReplace)
	lost := c.followers()[0]
	lost.edit = func(cfg *Config) {
		autoReplace(cfg)
		cfg.Faults.network = func(op any, _ string) error {
			if _, receives := op.(receiveOp); receives {
				return ErrStopped
			}
			return nil
		}
	}
	lost.restartEmpty()
	c.advanceThrough(stepAdd)
	c.leader().node.Check(t.Context())
	c.requireNoStep()

	// The non-voter loses its data too.
	lost.edit = autoReplace
	lost.restartEmpty()
	c.advanceThrough(stepFinish)
	c.requireAllVote()
}

func TestMasterIsNotReplaced(t *testing.T) {
	t.Parallel()
	remove := func(c *cluster, m *member) {
		c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(c.t.Context(), m.node.NodeID(), false) })
	}
	for name, prepare := range map[string]func(*cluster, *member){
		"down": func(c *cluster, m *member) {
			m.restartEmpty()
			m.kill()
			eventually.True(c.t, "the disconnection", func() bool { return c.leader().node.peers.get(m.addr).conn == nil })
		},
		"data of another cluster": func(c *cluster, m *member) {
			m.kill()
			m.dir = c.t.TempDir()
			m.edit = func(cfg *Config) {
				autoReplace(cfg)
				cfg.Cluster = []string{m.addr}
			}
			m.start()
			eventually.True(c.t, "the alarm", func() bool { return c.anyAlarm(AlarmPeerOtherCluster) })
			c.members = slices.DeleteFunc(c.members, func(other *member) bool { return other == m }) // it leads too
			c.t.Cleanup(m.kill)
		},
		"awaits a restore": func(_ *cluster, m *member) {
			m.edit = func(cfg *Config) {
				autoReplace(cfg)
				cfg.AwaitRestore = true
			}
			m.restartEmpty()
		},
		"turned off there, or an older release": func(_ *cluster, m *member) {
			m.edit = nil
			m.restartEmpty()
		},
		"removed before": func(c *cluster, m *member) {
			remove(c, m)
			m.restartEmpty()
		},
		"removed during its replacement": func(c *cluster, m *member) {
			m.restartEmpty()
			c.advanceTo(stepPromote)
			remove(c, m)
			m.restartEmpty()
			c.requireActions(replacementStarted, replacementCanceled)
		},
		"non-voter": func(c *cluster, m *member) {
			remove(c, m)
			c.asLeader("the addition", func(n *Node) error {
				return n.AddPeer(c.t.Context(), m.node.NodeID(), m.addr, false)
			})
			eventually.True(c.t, "it to catch up", func() bool { return c.leader().peer(m.addr).OutOfSync == "" })
			c.requireNoStep()
			m.restartEmpty()
		},
		"its disk is back in time": func(c *cluster, m *member) {
			dir := m.dir
			m.restartEmpty()
			c.advanceThrough(stepStart)
			m.kill()
			m.dir = dir
			m.start()
			m.awaitHeard()
			c.advanceThrough(stepCancel)
			c.requireAllVote()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startAll(t, 3, autoReplace)
			prepare(c, c.followers()[0])
			c.requireNoStep()
		})
	}
}

// The other voter still acknowledges entries, so a removal would be committed. It would leave a single copy in sync.
func TestReplacementWaitsForTheQuorum(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]replacementStep{"stepStart": stepStart, "stepRemove": stepRemove} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var stuck [3]atomic.Bool
			c := newCluster(t, 3)
			for i, m := range c.members {
				m.edit = func(cfg *Config) {
					autoReplace(cfg)
					cfg.CheckService = func() error {
						if stuck[i].Load() {
							return errCut
						}
						return nil
					}
				}
				m.start()
			}
			c.awaitFormed()
			c.transferTo(c.members[0])
			c.members[2].restartEmpty()
			c.advanceTo(step)
			n := c.members[0].node
			stuck[1].Store(true)
			eventually.True(t, "the follower to fall out of sync", func() bool {
				return strings.Contains(c.members[0].peer(c.members[1].addr).OutOfSync, "cannot serve")
			})
			members, actions := n.members(), n.View().Actions()
			var err error
			eventually.True(t, "the outcome of the step", func() bool { // a call does nothing while a report is late
				err = n.AdvanceReplacement(t.Context())
				return err != nil || len(n.members()) != len(members) || len(n.View().Actions()) != len(actions)
			})
			require.Equal(t, members, n.members(), "AdvanceReplacement has passed the quorum check of %s", name)
			require.Equal(t, actions, n.View().Actions(), "AdvanceReplacement has passed the quorum check of %s", name)
			require.ErrorIs(t, err, ErrUnsafe)
		})
	}
}

func TestEmptyMasterMustBeAbleToJoin(t *testing.T) {
	t.Parallel()
	n := startAll(t, 1, autoReplace).leader().node
	const address = "m2:7077"
	require.True(t, n.peers.add(address))
	emptyMasterAfter := func(change func(*peer)) string {
		n.peers.update(address, func(p *peer) {
			p.conn = new(watchConn)
			p.hello = raftnet.Hello{NodeID: "empty", Address: address, AutoJoin: true}
			p.report = &raftnet.Report{Hears: []string{n.NodeID()}}
			p.heardAt = time.Now().Add(time.Hour) // recent, however slowly the test runs
			change(p)
		})
		defer n.peers.update(address, func(p *peer) { p.conn = nil })
		return n.emptyMasterAt(address)
	}
	require.Equal(t, "empty", emptyMasterAfter(func(*peer) {}))
	for name, change := range map[string]func(*peer){
		"has another address":      func(p *peer) { p.hello.Address = "m3:7077" },
		"has sent no report":       func(p *peer) { p.report = nil },
		"has fallen silent":        func(p *peer) { p.heardAt = time.Now().Add(-time.Hour) },
		"cannot write its log":     func(p *peer) { p.report.Problem = "the disk is full" },
		"does not hear the leader": func(p *peer) { p.report.Hears = nil },
	} {
		assert.Empty(t, emptyMasterAfter(change), "emptyMasterAt accepts a master that %s", name)
	}
}

func TestLeaderWithoutAutoReplaceReplacesNobody(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	lost := c.followers()[0]
	lost.edit = autoReplace
	lost.restartEmpty()
	c.requireNoStep()
}

func TestOldDiskOfAReplacedMasterDoesNoHarm(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, autoReplace)
	lost := c.leader()
	oldDir := lost.dir
	lost.restartEmpty()
	newDir := lost.dir
	c.advanceThrough(stepFinish)
	voters := c.leader().node.members().ids()

	lost.kill()
	lost.dir = oldDir
	lost.start()
	eventually.True(t, "the alarms", func() bool {
		return lost.alarmed(AlarmRemoved) && c.leader().alarmed(AlarmPeerNonMember, lost.addr)
	})
	id := c.propose()
	c.requireNoStep()
	require.Equal(t, voters, c.leader().node.members().ids(), "members")
	require.False(t, lost.has(id), "the old node has received an entry")
	require.False(t, lost.node.LeaseValid(), "the old node leads")

	lost.kill()
	lost.dir = newDir
	lost.start()
	c.converge()
	c.requireAllVote()
}
