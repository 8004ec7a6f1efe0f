package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// nextVersion stands for a future release.
const nextVersion = fsm.CurrentProtocolVersion + 1

func nextRelease(cfg *Config) { cfg.Faults.maxVersion = nextVersion }

// supportVersion makes the member's next start simulate a release with this protocol version.
func (m *member) supportVersion(v fsm.ProtocolVersion) {
	m.edit = func(cfg *Config) { cfg.Faults.maxVersion = v }
}

// tryFinalize finalizes an upgrade until a leader gives a definite result, and returns that.
func (c *cluster) tryFinalize() (err error) {
	c.t.Helper()
	eventually.True(c.t, "a result", func() bool {
		_, err = c.leader().node.FinalizeUpgrade(c.t.Context())
		return err == nil || errors.Is(err, ErrProtocolVersion)
	})
	return err
}

// finalize finalizes an upgrade, once the leader has connected to all members.
func (c *cluster) finalize() {
	c.t.Helper()
	c.asLeader("finalizing the upgrade", func(n *Node) error {
		_, err := n.FinalizeUpgrade(c.t.Context())
		return err
	})
}

// restartWith restarts the member as a release with this protocol version.
func (m *member) restartWith(v fsm.ProtocolVersion) {
	m.kill()
	m.supportVersion(v)
	m.start()
}

// checkNothingNewer fails if a master has applied a command that requires more than the current version.
func (c *cluster) checkNothingNewer() {
	c.t.Helper()
	for _, m := range c.running() {
		m.mu.Lock()
		for _, a := range m.applied {
			if fsm.RequiredVersion(a.Cmd) > fsm.CurrentProtocolVersion {
				c.t.Errorf("%s has applied %s at entry %d", m.addr, fsm.TypeOf(a.Cmd), a.Index)
			}
		}
		assert.NoError(c.t, m.fatal, m.addr)
		m.mu.Unlock()
		assert.LessOrEqual(c.t, m.node.View().ProtocolVersion(), fsm.CurrentProtocolVersion,
			"protocol version of %s", m.addr)
	}
}

// awaitVersion waits until every running master uses a protocol version.
func (c *cluster) awaitVersion(v fsm.ProtocolVersion) {
	c.t.Helper()
	eventually.True(c.t, "the protocol version", func() bool {
		for _, m := range c.running() {
			if m.node.View().ProtocolVersion() != v {
				return false
			}
		}
		return true
	})
}

// During a rolling upgrade, no command is appended that the oldest member does not support, even if an upgraded master
// leads.
func TestR10_RollingUpgradeRaisesVersionLast(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	for i, m := range c.members {
		c.checkNothingNewer()
		m.restartWith(nextVersion)
		c.propose()
		eventually.True(t, "watch connections", c.connected)
		if i == len(c.members)-1 {
			break
		}
		c.transferTo(m)
		assert.ErrorIs(t, c.tryFinalize(), ErrProtocolVersion, "finalizing before the last upgrade")
		c.propose()
	}
	c.checkNothingNewer()
	c.finalize()
	c.awaitVersion(nextVersion)
	assert.NoError(t, c.tryFinalize(), "finalizing again")
	c.converge()
	for _, p := range c.leader().node.Status().Peers {
		assert.Equal(t, nextVersion, p.ProtocolVersion, "protocol version of %s", p.Address)
	}
}

// Upgraded masters keep the cluster's version through elections and snapshots, so all of them can be rolled back.
func TestUpgradeCanBeRolledBackUntilItIsFinalized(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	for _, m := range c.members {
		m.restartWith(nextVersion)
		c.propose()
	}
	eventually.True(t, "watch connections", c.connected)
	c.transferTo(c.followers()[0])
	c.propose()
	require.NoError(t, c.leader().node.TakeSnapshot(t.Context()))
	c.checkNothingNewer()

	for _, m := range c.members {
		m.kill()
	}
	for _, m := range c.members {
		m.supportVersion(fsm.CurrentProtocolVersion)
		m.start()
	}
	c.propose()
	c.converge()
	c.checkNothingNewer()
}

func TestNewClusterHasTheVersionOfItsMasters(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nextRelease)
	c.propose()
	assert.Equal(t, nextVersion, c.leader().node.View().ProtocolVersion(), "protocol version")
}

// The finalization is in the log only. The older release must not wait for a leader to tell it so, and must not advise
// discarding a valid log.
func TestOlderReleaseDoesNotStartOnFinalizedLog(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nextRelease)
	c.finalize()
	c.awaitVersion(nextVersion)
	for _, m := range c.members {
		m.kill()
	}
	for _, m := range c.members {
		m.supportVersion(fsm.CurrentProtocolVersion)
		err := m.tryStart()
		require.ErrorAs(t, err, new(*fsm.ProtocolVersionError))
		require.NotContains(t, err.Error(), "discard")
	}
	for _, m := range c.members {
		m.supportVersion(nextVersion)
		m.start()
	}
	c.propose()
}

// A member that is down may come back with any release, whichever it ran last.
func TestR10_UnreachableMemberHoldsVersionDown(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := newCluster(t, 3)
	old := c.members[2]
	for _, m := range c.members {
		m.start()
	}
	c.propose()
	for _, m := range c.members {
		m.restartWith(nextVersion)
		c.propose()
	}
	eventually.True(t, "watch connections", c.connected)
	old.kill()
	eventually.True(t, "the lost connection", func() bool { return c.leader().node.peers.get(old.addr).conn == nil })
	err := c.tryFinalize()
	assert.ErrorIs(t, err, ErrProtocolVersion, "while a member is down")
	assert.ErrorContains(t, err, old.addr)
	for _, m := range c.members[:2] {
		m.kill()
		m.start()
	}
	c.propose()
	err = c.tryFinalize()
	assert.ErrorIs(t, err, ErrProtocolVersion, "after a restart of the others")
	assert.ErrorContains(t, err, old.addr)
	c.checkNothingNewer()
	old.start()
	c.finalize()
	c.awaitVersion(nextVersion)
}

// A master of an older release that lacks the finalization in its data, or has no data, is refused. The others are not
// affected.
func TestR10_DowngradeIsRefused(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	for _, m := range c.members {
		m.restartWith(nextVersion)
		c.propose()
	}
	victim := c.followers()[0]
	victim.kill()
	outdated := t.TempDir()
	require.NoError(t, os.CopyFS(outdated, os.DirFS(victim.dir)))
	victim.start()
	c.finalize()
	c.awaitVersion(nextVersion)
	victim.kill()
	victim.dir = outdated
	victim.supportVersion(fsm.CurrentProtocolVersion)
	refused := func() bool {
		return raftnet.CodeOf(c.leader().node.peers.get(victim.addr).err) == raftnet.RefusedVersion
	}
	victim.start()
	c.propose()
	eventually.True(t, "the refusal", refused)
	oldID := victim.node.NodeID()
	victim.kill()
	c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(t.Context(), oldID, true) })
	victim.dir = t.TempDir()
	victim.start()
	eventually.True(t, "the refusal of the empty master", func() bool {
		l := c.leader().node
		return l.peers.get(victim.addr).response.NodeID == victim.node.NodeID() &&
			errors.Is(l.AddPeer(t.Context(), victim.node.NodeID(), victim.addr, false), ErrProtocolVersion)
	})
	eventually.True(t, "the reason in its log", func() bool {
		return victim.logged(fmt.Sprint("supports protocol version ", nextVersion-1),
			fmt.Sprint("uses version ", nextVersion))
	})
	c.propose()
}

// An older release halts on a snapshot that needs a newer protocol version.
func TestR10_OlderReleaseRefusesTheSnapshot(t *testing.T) {
	m := fsm.NewMachine()
	m.Apply(1, 1, fsm.RaiseProtocolVersion{Version: nextVersion})
	var b bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&b))
	for _, known := range []fsm.ProtocolVersion{fsm.FirstProtocolVersion, nextVersion} {
		a := newOfflineFSM()
		a.maxVersion = known
		err := a.Restore(io.NopCloser(bytes.NewReader(b.Bytes())))
		if known < nextVersion {
			assert.Error(t, err)
			assert.ErrorAs(t, a.err(), new(*fsm.ProtocolVersionError))
		} else {
			assert.NoError(t, err)
			assert.NoError(t, a.err())
		}
	}
}

// A snapshot that needs the newer version can be restored as soon as all masters support it, and not before.
func TestR10_RestoreRequiresVersionOfSnapshot(t *testing.T) {
	t.Parallel()
	m := fsm.NewMachine()
	m.Apply(1, 1, fsm.RaiseProtocolVersion{Version: nextVersion})
	var b bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&b))
	assert.NoError(t, startAll(t, 1, nextRelease).leader().node.CheckRestore(b.Bytes()), "right after the election")
	err := startAll(t, 1, nil).leader().node.CheckRestore(b.Bytes())
	assert.ErrorAs(t, err, new(*fsm.ProtocolVersionError), "on an older release")
}

// An older release that starts on newer data fails with the reason, instead of falling back to an older snapshot.
func TestR10_OlderReleaseDoesNotStartOnNewerData(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, func(cfg *Config) { smallSnapshots(cfg); nextRelease(cfg) })
	c.awaitVersion(nextVersion)
	m := c.leader()
	for range 2 {
		c.propose()
		require.NoError(t, m.node.TakeSnapshot(t.Context()))
	}
	m.stop()
	m.supportVersion(fsm.CurrentProtocolVersion)
	assert.ErrorAs(t, m.tryStart(), new(*fsm.ProtocolVersionError))
	m.supportVersion(nextVersion)
	m.start()
	c.propose()
}
