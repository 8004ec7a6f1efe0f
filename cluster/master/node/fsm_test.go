package node

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// A command that was corrupted after it was proposed is not applied. The master halts and names the entry.
func TestDamagedCommandHaltsStateMachine(t *testing.T) {
	t.Parallel()
	data, err := fsm.EncodeCommand(command())
	require.NoError(t, err)
	good := raftstore.AddChecksum(data)
	machine := newOfflineFSM()
	machine.Apply(&raft.Log{Index: 6, Term: 1, Type: raft.LogCommand, Data: good})
	bad := bytes.Clone(good)
	bad[len(bad)/2] ^= 0x20
	machine.Apply(&raft.Log{Index: 7, Term: 1, Type: raft.LogCommand, Data: bad})
	machine.Apply(&raft.Log{Index: 8, Term: 1, Type: raft.LogCommand, Data: good})
	err = machine.err()
	assert.ErrorIs(t, err, raftstore.ErrDamaged)
	assert.ErrorContains(t, err, "log entry 7")
	assert.ErrorContains(t, err, "backup.md#discard-the-end-of-the-log")
	assert.EqualValues(t, 6, machine.view.Load().Index(), "applied index")
}

func TestUnknownEntryHalts(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	before := m.node.View().Index()
	require.NoError(t, m.node.raft().Apply(raftstore.AddChecksum([]byte{0x7F, 1, 0x80}), 0).Error())
	assert.ErrorContains(t, m.fatalError(), "install a release")
	assert.ErrorContains(t, m.fatalError(), "--discard-from")
	_, err := m.node.commit(t.Context(), command())
	assert.ErrorIs(t, err, ErrUnknownOutcome, "commit after the halt")
	assert.False(t, m.node.LeaseValid(), "the halted master has a lease")
	assert.Equal(t, before, m.node.View().Index(), "the state machine advanced after it halted")
}

// commandLogs returns log entries of term 1 with the indexes 1 to count.
func commandLogs(t *testing.T, count uint64) (logs []*raft.Log) {
	t.Helper()
	for i := range count {
		data, err := fsm.EncodeCommand(command())
		require.NoError(t, err)
		logs = append(logs, &raft.Log{Index: i + 1, Term: 1, Type: raft.LogCommand, Data: raftstore.AddChecksum(data)})
	}
	return logs
}

// Raft labels a snapshot with the last index that it has passed to the state machine. After a restart within the
// process it replays the log, while the state machine keeps its newer state.
func TestNoSnapshotWhileReplayIsBehindState(t *testing.T) {
	t.Parallel()
	logs, machine := commandLogs(t, 1307), newOfflineFSM()
	machine.ApplyBatch(logs)
	machine.ApplyBatch(logs[:257])
	_, err := machine.Snapshot()
	assert.ErrorIs(t, err, raft.ErrNothingNewToSnapshot, "Snapshot() at entry 257 with the state of 1307")
	machine.ApplyBatch(logs[257:])
	s, err := machine.Snapshot()
	require.NoError(t, err)
	assert.EqualValues(t, 1307, s.(fsmSnapshot).state.View().Index(), "Snapshot() after the replay")
}

func TestPanicInStateMachineNamesEntry(t *testing.T) {
	t.Parallel()
	machine := fsm.NewMachine()
	_, err := applyEntries(machine, []fsm.Entry{
		{Index: 6, Term: 1, Cmd: command()}, {Index: 7, Term: 1}, {Index: 8, Term: 1, Cmd: command()},
	})
	assert.ErrorIs(t, err, ErrBadEntry)
	assert.ErrorContains(t, err, "raftctl recover --discard-from 7")
	assert.EqualValues(t, 6, machine.View().Index(), "applied index")
}
