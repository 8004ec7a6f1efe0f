package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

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

// newerCommand returns a command that requires nextVersion.
func newerCommand() fsm.Command {
	return fsm.RaiseProtocolVersion{Meta: command().Header(), Version: nextVersion}
}

// tryPropose proposes a command until a leader gives a definite result, and returns that.
func (c *cluster) tryPropose(newCommand func() fsm.Command) (err error) {
	c.t.Helper()
	eventually.True(c.t, "a result", func() bool {
		_, err = c.leader().node.commit(c.t.Context(), newCommand())
		return err == nil || errors.Is(err, ErrProtocolVersion)
	})
	return err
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
		m.kill()
		m.supportVersion(nextVersion)
		m.start()
		c.propose()
		eventually.True(t, "watch connections", c.connected)
		if i == len(c.members)-1 {
			break
		}
		c.transferTo(m)
		if err := c.tryPropose(newerCommand); !errors.Is(err, ErrProtocolVersion) {
			t.Errorf("a newer command before the last upgrade = %v, want ErrProtocolVersion", err)
		}
		c.propose()
	}
	c.awaitVersion(nextVersion)
	if err := c.tryPropose(newerCommand); err != nil {
		t.Errorf("after the last upgrade: %v", err)
	}
	c.converge()
	for _, p := range c.leader().node.Status().Peers {
		if p.ProtocolVersion != nextVersion {
			t.Errorf("protocol version %d in the status of %s", p.ProtocolVersion, p.Address)
		}
	}
}

// A member that is down counts with its last announced version, or with the first if it has never connected.
func TestR10_UnreachableMemberHoldsVersionDown(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	old := c.members[2]
	for _, m := range c.members {
		if m != old {
			m.supportVersion(nextVersion)
		}
		m.start()
	}
	c.propose()
	eventually.True(t, "watch connections", c.connected)
	old.kill()
	if err := c.tryPropose(newerCommand); !errors.Is(err, ErrProtocolVersion) ||
		!strings.Contains(err.Error(), old.addr) {
		t.Errorf("while the old release is down: %v", err)
	}
	for _, m := range c.members[:2] {
		m.kill()
		m.start()
	}
	c.propose()
	if err := c.tryPropose(newerCommand); !errors.Is(err, ErrProtocolVersion) ||
		!strings.Contains(err.Error(), "has not connected") {
		t.Errorf("after a restart of the others: %v", err)
	}
	c.checkNothingNewer()
	old.supportVersion(nextVersion)
	old.start()
	c.awaitVersion(nextVersion)
}

// A downgraded master is refused, with its data or without. The others are not affected.
func TestR10_DowngradeIsRefused(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nextRelease)
	c.propose()
	c.awaitVersion(nextVersion)
	victim := c.followers()[0]
	victim.kill()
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

// Events are not appended while a master of the first release is a member.
func TestR10_EventsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	old := c.members[2]
	old.supportVersion(fsm.FirstProtocolVersion)
	for _, m := range c.members {
		m.start()
	}
	action := func() fsm.Command { return EventCommand(fsm.Event{Kind: fsm.EventOperator}) }
	if err := c.tryPropose(action); !errors.Is(err, ErrProtocolVersion) {
		t.Errorf("before the upgrade: %v", err)
	}
	old.kill()
	old.supportVersion(fsm.CurrentProtocolVersion)
	old.start()
	c.awaitVersion(fsm.CurrentProtocolVersion)
	if err := c.tryPropose(action); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}
