package sim

import (
	"bytes"

	"raftmaster/fsm"
)

// disk is the last snapshot of a master, which survives a restart. The log is shared by all masters.
type disk struct {
	snapshot []byte
	index    int // number of entries that the snapshot covers
}

// saveSnapshot saves a snapshot with probability Options.Snapshots.
func (m *masterNode) saveSnapshot() {
	s := m.s
	if m.applied == 0 || !s.chance(s.opt.Snapshots) {
		return
	}
	s.disks[m.number] = &disk{snapshot: m.snapshot(), index: m.applied}
	m.tracef("saves a snapshot at index %d", m.applied)
}

func (m *masterNode) snapshot() []byte {
	var b bytes.Buffer
	if err := m.machine.Snapshot().Write(&b); err != nil {
		m.s.fail("%s cannot write a snapshot: %v", m.name, err)
	}
	return b.Bytes()
}

// restore loads a snapshot and checks it against the state that the log had at that index.
func (m *masterNode) restore(snapshot []byte, index int) {
	machine, err := fsm.Restore(bytes.NewReader(snapshot))
	if err != nil {
		m.s.fail("%s cannot restore the snapshot at index %d: %v", m.name, index, err)
		return
	}
	if m.s.opt.Plant.StaleSnapshot && index > 1 {
		index--
	}
	m.machine, m.applied = machine, index
	m.tracef("restores the snapshot at index %d", index)
	view := machine.View()
	want := m.s.check.digests[index-1]
	if view.Digest() != want || fsm.RecomputeDigest(view) != want {
		m.s.fail("%s has a different digest after restoring a snapshot at index %d", m.name, index)
	}
	if err := fsm.Check(view); err != nil {
		m.s.fail("%s has an invalid state after restoring a snapshot at index %d: %v", m.name, index, err)
	}
}

// installSnapshot sometimes gives a lagging follower the leader's state instead of the log.
func (m *masterNode) installSnapshot() {
	leader := m.s.raft.leader
	if leader == nil || leader == m || leader.applied-m.applied < 5 || !m.s.chance(m.s.opt.Snapshots*4) {
		return
	}
	m.restore(leader.snapshot(), leader.applied)
}

// readEntry returns a command as the master reads it. After a restart, it is decoded from its bytes.
func (m *masterNode) readEntry(cmd fsm.Command) fsm.Command {
	if !m.restarted {
		return cmd
	}
	raw, err := fsm.EncodeCommand(cmd)
	if err != nil {
		m.s.fail("%T cannot be encoded: %v", cmd, err)
		return cmd
	}
	decoded, err := fsm.DecodeCommand(raw)
	if err != nil {
		m.s.fail("%T cannot be decoded: %v", cmd, err)
		return cmd
	}
	return decoded
}
