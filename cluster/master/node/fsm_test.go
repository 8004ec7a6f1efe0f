package node

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// A command that was corrupted after it was proposed is not applied. The master halts and names the entry.
func TestDamagedCommandHaltsStateMachine(t *testing.T) {
	t.Parallel()
	data, err := fsm.EncodeCommand(command())
	if err != nil {
		t.Fatal(err)
	}
	good := raftstore.AddChecksum(data)
	machine := newOfflineFSM()
	machine.Apply(&raft.Log{Index: 6, Term: 1, Type: raft.LogCommand, Data: good})
	bad := bytes.Clone(good)
	bad[len(bad)/2] ^= 0x20
	machine.Apply(&raft.Log{Index: 7, Term: 1, Type: raft.LogCommand, Data: bad})
	machine.Apply(&raft.Log{Index: 8, Term: 1, Type: raft.LogCommand, Data: good})
	err = machine.err()
	if !errors.Is(err, raftstore.ErrDamaged) || !containsAll(err.Error(), "log entry 7", "the leader replaces") {
		t.Errorf("halted with %v, want ErrDamaged for entry 7", err)
	}
	if index := machine.view.Load().Index(); index != 6 {
		t.Errorf("applied index = %d, want 6", index)
	}
}

func TestUnknownEntryHalts(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	before := m.node.View().Index()
	if err := m.node.raft().Apply(raftstore.AddChecksum([]byte{0x7F, 1, 0x80}), 0).Error(); err != nil {
		t.Fatal(err)
	}
	if err := m.fatalError(); err == nil || !containsAll(err.Error(), "install a release", "--discard-from") {
		t.Errorf("halted with %v", err)
	}
	if _, err := m.node.commit(t.Context(), command()); !errors.Is(err, ErrUnknownOutcome) || m.node.LeaseValid() {
		t.Errorf("commit after the halt = %v, lease valid: %t", err, m.node.LeaseValid())
	}
	if got := m.node.View().Index(); got != before {
		t.Errorf("the state machine advanced to entry %d after it halted at %d", got, before)
	}
}

// commandLogs returns log entries of term 1 with the indexes 1 to count.
func commandLogs(t *testing.T, count uint64) (logs []*raft.Log) {
	t.Helper()
	for i := range count {
		data, err := fsm.EncodeCommand(command())
		if err != nil {
			t.Fatal(err)
		}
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
	if _, err := machine.Snapshot(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		t.Errorf("Snapshot() at entry 257 with the state of 1307 = %v, want ErrNothingNewToSnapshot", err)
	}
	machine.ApplyBatch(logs[257:])
	if s, err := machine.Snapshot(); err != nil || s.(fsmSnapshot).state.View().Index() != 1307 {
		t.Errorf("Snapshot() after the replay = %v, want the state of 1307", err)
	}
}

func TestPanicInStateMachineNamesEntry(t *testing.T) {
	t.Parallel()
	machine := fsm.NewMachine()
	_, err := applyEntries(machine, []fsm.Entry{
		{Index: 6, Term: 1, Cmd: command()}, {Index: 7, Term: 1}, {Index: 8, Term: 1, Cmd: command()},
	})
	if !errors.Is(err, ErrBadEntry) || !strings.Contains(err.Error(), "raftctl recover --discard-from 7") {
		t.Errorf("applyEntries() = %v, want ErrBadEntry with the command that discards entry 7", err)
	}
	if index := machine.View().Index(); index != 6 {
		t.Errorf("applied index = %d, want 6", index)
	}
}
