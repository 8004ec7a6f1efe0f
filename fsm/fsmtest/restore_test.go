package fsmtest_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftmaster/fsm"
	"raftmaster/fsm/fsmtest"
)

// applyRandom applies up to 60 random commands.
func applyRandom(t *rapid.T, m *fsm.Machine, label string) {
	for range rapid.IntRange(0, 60).Draw(t, label) {
		applyNext(m, fsmtest.Command(m.View()).Draw(t, "command"))
	}
}

func applyNext(m *fsm.Machine, cmd fsm.Command) fsm.Result {
	return m.Apply(m.View().Index()+1, 1, cmd)
}

// newCluster returns an empty cluster with the current protocol version.
func newCluster() *fsm.Machine {
	m := fsm.NewMachine()
	applyNext(m, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	return m
}

// emptyingCommands returns the commands that end all applications and drivers and remove all workers.
func emptyingCommands(v fsm.View) []fsm.Command {
	cmds := []fsm.Command{fsm.KillAllDrivers{}}
	v.ActiveApplications(func(a *fsm.Application) bool {
		cmds = append(cmds, fsm.FinishApplication{AppID: a.ID, State: fsm.AppKilled})
		return true
	})
	v.Workers(func(w *fsm.Worker) bool {
		cmds = append(cmds, fsm.RemoveWorker{ID: w.ID})
		return true
	})
	return cmds
}

func isEmpty(v fsm.View) bool {
	n := v.Totals()
	return n.Workers.Alive+n.Workers.Decommissioned+n.AppsWaiting+n.AppsRunning+n.DriversWaiting+n.DriversRunning == 0
}

const restoreMillis = 5_000_000

// stageAndCommit restores data in small chunks. It verifies that staging leaves the rest of the state alone, that a
// replica which starts from a snapshot taken during staging agrees, and that CheckRestore predicts the result.
func stageAndCommit(t *rapid.T, m *fsm.Machine, data []byte) error {
	before, chunks := m.View().Digest(), 0
	for chunk := range slices.Chunk(data, rapid.IntRange(64, 4096).Draw(t, "chunk size")) {
		require.NoError(t, applyNext(m, fsm.StageRestore{RestoreID: "r", Seq: chunks, Data: chunk}).Err)
		chunks++
	}
	v := m.Snapshot().WithoutStaged().View()
	require.Equal(t, before, v.Digest(), "staging changed the rest of the state")
	require.Equal(t, m.View().Index(), v.Index())
	replica := fork(t, m)
	predicted := fsm.CheckRestore(m.View(), bytes.NewReader(data))
	commit := fsm.CommitRestore{Meta: fsm.Meta{NowMillis: restoreMillis}, RestoreID: "r", Chunks: chunks}
	err, replicaErr := applyNext(m, commit).Err, applyNext(replica, commit).Err
	require.Equal(t, replicaErr == nil, err == nil, "replicas diverged: %v, %v", err, replicaErr)
	require.Equal(t, replica.View().Digest(), m.View().Digest(), "replicas diverged: %v, %v", err, replicaErr)
	require.Equal(t, predicted == nil, err == nil, "CheckRestore returned %v, CommitRestore %v", predicted, err)
	return err
}

// TestRestoreIntoEmptyCluster restores into a new cluster, or one whose workload has ended. The result has the contents
// of the snapshot, and its counters skip every id that either cluster may have assigned.
func TestRestoreIntoEmptyCluster(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		lost, m := fsm.NewMachine(), newCluster()
		applyRandom(t, lost, "lost")
		applyRandom(t, m, "new")
		for _, cmd := range emptyingCommands(m.View()) {
			applyNext(m, cmd)
		}
		before := m.View()
		require.NoError(t, stageAndCommit(t, m, snapshot(t, lost)))
		after := m.View()
		require.NoError(t, fsm.Check(after))
		got, want := after.Totals(), lost.View().Totals()
		want.DriversWaiting, want.DriversCompleted, want.DriverPayloadBytes = 0, got.DriversCompleted, got.DriverPayloadBytes
		want.HeapBytes = got.HeapBytes // Check has verified it
		require.Equal(t, want, got)
		require.Equal(t, after.Digest(), fsm.RecomputeDigest(after))
		require.Equal(t, before.Settings(), after.Settings(), "settings")
		checkIDsSkipped(t, lost.View(), after)
		checkIDsSkipped(t, before, after)
		for old := range lost.View().Drivers {
			d, ok := after.Driver(old.ID)
			if ok && d.State != fsm.DriverStateUnknown {
				const msg = "a driver that may have run since the snapshot can be started again: %+v"
				require.Equal(t, fsm.DriverStateRunning, d.State, msg, d)
				require.True(t, d.Delivered, msg, d)
			}
		}
	})
}

func checkIDsSkipped(t *rapid.T, earlier, after fsm.View) {
	const gap = 1000
	oldApps, oldDrivers := earlier.Counters()
	apps, drivers := after.Counters()
	require.GreaterOrEqual(t, apps, oldApps+gap)
	require.GreaterOrEqual(t, drivers, oldDrivers+gap)
	after.ActiveApplications(func(a *fsm.Application) bool {
		if old, ok := earlier.Application(a.ID); ok {
			require.GreaterOrEqual(t, a.NextExecutorID, old.NextExecutorID+gap, "next executor ID of %s", a.ID)
		}
		return true
	})
}

func TestRestoreIntoClusterInUseIsRejected(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := fsm.NewMachine()
		applyRandom(t, m, "before")
		data := snapshot(t, m)
		for isEmpty(m.View()) {
			applyNext(m, fsmtest.Command(m.View()).Draw(t, "command"))
		}
		before := m.View().Digest()
		require.ErrorIs(t, stageAndCommit(t, m, data), fsm.ErrNotEmpty)
		require.Equal(t, before, m.Snapshot().WithoutStaged().View().Digest(), "the rejected restore changed the state")
	})
}

// An uncommitted restore changes nothing, and the next restore or leader discards it.
func TestUncommittedRestore(t *testing.T) {
	m := fsm.NewMachine()
	index := uint64(0)
	apply := func(cmd fsm.Command) error {
		index++
		return m.Apply(index, 1, cmd).Err
	}
	elected := fsm.LeaderElected{NodeID: "n", Reason: "r", Settings: fsm.DefaultSettings()}
	rejected := func(name string, cmd fsm.Command) {
		t.Helper()
		before := m.View().Digest()
		assert.ErrorIs(t, apply(cmd), fsm.ErrInvalidCommand, name)
		assert.Equal(t, before, m.View().Digest(), "%s: the state changed", name)
	}
	require.NoError(t, apply(elected))
	rejected("second chunk first", fsm.StageRestore{RestoreID: "a", Seq: 1, Data: []byte("x")})
	rejected("negative chunk number", fsm.StageRestore{RestoreID: "a", Seq: -1, Data: []byte("x")})
	rejected("empty chunk", fsm.StageRestore{RestoreID: "a", Data: nil})
	rejected("oversized chunk", fsm.StageRestore{RestoreID: "a", Data: make([]byte, fsm.MaxStageBytes+1)})
	rejected("no id", fsm.StageRestore{Data: []byte("x")})
	rejected("nothing staged", fsm.CommitRestore{RestoreID: "a"})
	require.NoError(t, apply(fsm.StageRestore{RestoreID: "a", Data: []byte("x")}))
	rejected("chunk of another restore", fsm.StageRestore{RestoreID: "b", Seq: 1, Data: []byte("x")})
	rejected("wrong chunk count", fsm.CommitRestore{RestoreID: "a", Chunks: 2})
	rejected("not a snapshot", fsm.CommitRestore{RestoreID: "a", Chunks: 1})
	require.NoError(t, apply(fsm.StageRestore{RestoreID: "b", Data: []byte("y")}))
	rejected("superseded restore", fsm.CommitRestore{RestoreID: "a", Chunks: 1})
	require.NoError(t, apply(elected))
	rejected("previous leader's restore", fsm.CommitRestore{RestoreID: "b", Chunks: 1})
	assert.NoError(t, fsm.Check(m.View()))
	v := m.View()
	assert.Equal(t, v.Digest(), m.Snapshot().WithoutStaged().View().Digest(), "staged chunks remain")
	assert.Equal(t, v.Digest(), fsm.RecomputeDigest(v))
}

// A master that replays its log applies a restore in one batch with its neighbours. It must reach the same state as
// one that applied the entries singly.
func TestRestoreInsideBatch(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		single := fsm.NewMachine()
		var log []fsm.Entry
		apply := func(cmd fsm.Command) error {
			log = append(log, fsm.Entry{Index: uint64(len(log) + 1), Term: 1, Cmd: cmd})
			return applyNext(single, cmd).Err
		}
		applySome := func(label string) {
			for range rapid.IntRange(0, 40).Draw(t, label) {
				_ = apply(fsmtest.Command(single.View()).Draw(t, "command")) // rejected commands belong in the log too
			}
		}
		applySome("before")
		stage := fsm.StageRestore{RestoreID: "r", Data: snapshot(t, single)}
		for _, cmd := range append(emptyingCommands(single.View()), stage,
			fsm.CommitRestore{RestoreID: "r", Chunks: 1}) {
			require.NoError(t, apply(cmd))
		}
		applySome("after")
		batched := fsm.NewMachine()
		for rest := log; len(rest) > 0; {
			n := rapid.IntRange(1, len(rest)).Draw(t, "batch")
			batched.ApplyBatch(rest[:n])
			rest = rest[n:]
		}
		got, want := batched.View().Digest(), single.View().Digest()
		require.Equal(t, want, got, "digest")
		require.NoError(t, fsm.Check(batched.View()))
	})
}

// Chunks that were staged when the snapshot was taken do not reach the restored state.
func TestRestoreDropsStagedChunks(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		restore := func(from *fsm.Machine) fsm.View {
			m := newCluster()
			require.NoError(t, stageAndCommit(t, m, snapshot(t, from)))
			return m.View()
		}
		lost := newCluster()
		applyRandom(t, lost, "lost")
		without := restore(lost)
		applyNext(lost, fsm.StageRestore{RestoreID: "left", Data: []byte("x")})
		require.Equal(t, without.Digest(), restore(lost).Digest(), "the states differ")
	})
}
