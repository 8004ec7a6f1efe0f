package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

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
		if m.fatal != nil {
			c.t.Errorf("%s: %v", m.addr, m.fatal)
		}
		m.mu.Unlock()
		if got := m.node.View().ProtocolVersion(); got > fsm.CurrentProtocolVersion {
			c.t.Errorf("%s uses protocol version %d", m.addr, got)
		}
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
		if err := c.tryFinalize(); !errors.Is(err, ErrProtocolVersion) {
			t.Errorf("finalizing before the last upgrade = %v, want ErrProtocolVersion", err)
		}
		c.propose()
	}
	c.checkNothingNewer()
	c.finalize()
	c.awaitVersion(nextVersion)
	if err := c.tryFinalize(); err != nil {
		t.Errorf("finalizing again: %v", err)
	}
	c.converge()
	for _, p := range c.leader().node.Status().Peers {
		if p.ProtocolVersion != nextVersion {
			t.Errorf("protocol version %d in the status of %s", p.ProtocolVersion, p.Address)
		}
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
	if err := c.leader().node.TakeSnapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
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
	if got := c.leader().node.View().ProtocolVersion(); got != nextVersion {
		t.Errorf("protocol version %d, want %d", got, nextVersion)
	}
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
		if _, ok := errors.AsType[*fsm.ProtocolVersionError](err); !ok || strings.Contains(err.Error(), "discard") {
			t.Fatalf("Start() = %v, want a ProtocolVersionError without the advice to discard", err)
		}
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
	if err := c.tryFinalize(); !errors.Is(err, ErrProtocolVersion) ||
		!strings.Contains(err.Error(), old.addr) {
		t.Errorf("while a member is down: %v", err)
	}
	for _, m := range c.members[:2] {
		m.kill()
		m.start()
	}
	c.propose()
	if err := c.tryFinalize(); !errors.Is(err, ErrProtocolVersion) ||
		!strings.Contains(err.Error(), old.addr) {
		t.Errorf("after a restart of the others: %v", err)
	}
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
	if err := os.CopyFS(outdated, os.DirFS(victim.dir)); err != nil {
		t.Fatal(err)
	}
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
	if err := m.Snapshot().Write(&b); err != nil {
		t.Fatal(err)
	}
	for _, known := range []fsm.ProtocolVersion{fsm.FirstProtocolVersion, nextVersion} {
		a := newOfflineFSM()
		a.maxVersion = known
		err := a.Restore(io.NopCloser(bytes.NewReader(b.Bytes())))
		_, halted := errors.AsType[*fsm.ProtocolVersionError](a.err())
		if want := known < nextVersion; halted != want || (err != nil) != want {
			t.Errorf("version %d: Restore() = %v, halted with %v", known, err, a.err())
		}
	}
}

// A snapshot that needs the newer version can be restored as soon as all masters support it, and not before.
func TestR10_RestoreRequiresVersionOfSnapshot(t *testing.T) {
	t.Parallel()
	m := fsm.NewMachine()
	m.Apply(1, 1, fsm.RaiseProtocolVersion{Version: nextVersion})
	var b bytes.Buffer
	if err := m.Snapshot().Write(&b); err != nil {
		t.Fatal(err)
	}
	if err := startAll(t, 1, nextRelease).leader().node.CheckRestore(b.Bytes()); err != nil {
		t.Errorf("right after the election: %v", err)
	}
	err := startAll(t, 1, nil).leader().node.CheckRestore(b.Bytes())
	if _, ok := errors.AsType[*fsm.ProtocolVersionError](err); !ok {
		t.Errorf("on an older release: %v, want a ProtocolVersionError", err)
	}
}

// An older release that starts on newer data fails with the reason, instead of falling back to an older snapshot.
func TestR10_OlderReleaseDoesNotStartOnNewerData(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, func(cfg *Config) { smallSnapshots(cfg); nextRelease(cfg) })
	c.awaitVersion(nextVersion)
	m := c.leader()
	for range 2 {
		c.propose()
		if err := m.node.TakeSnapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	m.stop()
	m.supportVersion(fsm.CurrentProtocolVersion)
	if err, tooNew := m.tryStart(), new(*fsm.ProtocolVersionError); !errors.As(err, tooNew) {
		t.Errorf("Start() = %v, want a ProtocolVersionError", err)
	}
	m.supportVersion(nextVersion)
	m.start()
	c.propose()
}
