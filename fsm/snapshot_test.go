package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// kindCase is a state that exercises one kind of record.
type kindCase struct {
	name     string
	commands []fsm.Command
}

func kindCases() []kindCase {
	meta := fsm.Meta{NowMillis: 5, Stamp: "20260102030405"}
	const app = "app-20260102030405-0000"
	worker := benchWorker(1)
	worker.Resources = []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
	worker.WireVersions = 3
	register := fsm.RegisterApplication{Meta: meta, Name: "n", User: "u", UIURL: "http://d",
		Driver:   fsm.Address{Host: "d", Port: 1},
		MaxCores: ref(4), InitialExecutorLimit: ref(2), WireVersions: 2, Payload: []byte("payload"),
		DefaultProfile: fsm.Profile{
			Cores: ref(1), MemoryMB: 64, Resources: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}},
		}}
	place := fsm.PlaceExecutors{Meta: meta,
		Placements: []fsm.Placement{{AppID: app, WorkerID: worker.ID, Cores: 1, MemoryMB: 64,
			Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"1"}}}}}}
	exited := fsm.ExecutorChanged{
		Meta: meta, AppID: app, ExecID: 0, WorkerID: worker.ID, State: fsm.ExecutorExited, Message: ref("m"),
		ExitStatus: ref(3),
	}
	return []kindCase{
		{"Empty", nil},
		{"Globals", []fsm.Command{fsm.LeaderElected{Meta: meta, NodeID: "n", Reason: "r",
			Settings: fsm.Settings{
				MaxExecutorRetries: -1, RetainedApplications: 1, RetainedDrivers: 2, RetainedExecutors: 3,
				LeaderHistory: 4,
			}}}},
		{"Worker", []fsm.Command{worker, fsm.SetRelease{WorkerID: worker.ID, Release: "4.3.0"}}},
		{"DeadWorker", []fsm.Command{worker, fsm.RemoveWorker{Meta: meta, ID: worker.ID, Reason: "r"}}},
		{"Application", []fsm.Command{register, fsm.ConfirmApplication{AppID: app}, worker,
			fsm.ExcludeWorker{AppID: app, ExecID: -1, WorkerID: worker.ID}}},
		{"CompletedApplication",
			[]fsm.Command{register, fsm.FinishApplication{Meta: meta, AppID: app, State: fsm.AppFailed, Reason: "r"}}},
		{"Executor", []fsm.Command{worker, register, place}},
		{"DecommissionedExecutor",
			[]fsm.Command{worker, register, place, fsm.DecommissionWorkers{IDs: []string{worker.ID}}}},
		{"RemovedExecutor", []fsm.Command{worker, register, place, exited}},
		{"Drivers", driverLife()},
	}
}

func machineOf(t testing.TB, commands []fsm.Command) *fsm.Machine {
	t.Helper()
	m := fsm.NewMachine()
	for i, cmd := range commands {
		require.NoError(t, m.Apply(uint64(i+1), 7, cmd).Err, "command %d, %T", i, cmd)
	}
	return m
}

func snapshotOf(t testing.TB, m *fsm.Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&b))
	return b.Bytes()
}

func TestSnapshotRoundTripPerKind(t *testing.T) {
	for _, c := range kindCases() {
		t.Run(c.name, func(t *testing.T) {
			m := machineOf(t, c.commands)
			data := snapshotOf(t, m)
			restored, err := fsm.Restore(iotest.OneByteReader(bytes.NewReader(data)))
			require.NoError(t, err)
			before, after := m.View(), restored.View()
			assert.Equal(t, before.Index(), after.Index())
			assert.Equal(t, before.Term(), after.Term())
			assert.Equal(t, before.Totals(), after.Totals())
			assert.Equal(t, before.Digest(), after.Digest(), "the digest differs")
			assert.Equal(t, before.Digest(), fsm.RecomputeDigest(after))
			if diff := cmp.Diff(everything(before), everything(after), cmp.Exporter(exportAll)); diff != "" {
				t.Errorf("entities differ:\n%s", diff)
			}
			assert.Equal(t, data, snapshotOf(t, restored), "the second snapshot differs from the first")
		})
	}
}

// Only a payload's checksum is part of the digest, so the payload itself is verified here.
func TestPayloadSurvivesRestore(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchApp(0, 1, []byte("the payload"))})
	restored, err := fsm.Restore(bytes.NewReader(snapshotOf(t, m)))
	require.NoError(t, err)
	a, ok := restored.View().Application("app-20260102030405-0000")
	require.True(t, ok, "the application is missing")
	assert.Equal(t, "the payload", string(a.Payload))
}

func TestDamagedSnapshots(t *testing.T) {
	var all []fsm.Command
	for _, c := range kindCases() {
		if c.name == "Executor" || c.name == "Globals" || c.name == "Drivers" {
			all = append(all, c.commands...)
		}
	}
	data := snapshotOf(t, machineOf(t, all))
	t.Run("EveryBit", func(t *testing.T) {
		for i := range data {
			damaged := bytes.Clone(data)
			damaged[i] ^= 1 << (i % 8)
			_, err := fsm.Restore(bytes.NewReader(damaged))
			require.ErrorIs(t, err, fsm.ErrSnapshot, "byte %d of %d", i, len(data))
		}
	})
	t.Run("EveryLength", func(t *testing.T) {
		for i := range data {
			_, err := fsm.Restore(bytes.NewReader(data[:i]))
			require.ErrorIs(t, err, fsm.ErrSnapshot, "%d bytes of %d", i, len(data))
		}
	})
	t.Run("MoreBytes", func(t *testing.T) {
		_, err := fsm.Restore(bytes.NewReader(append(bytes.Clone(data), 0)))
		require.ErrorIs(t, err, fsm.ErrSnapshot)
	})
	t.Run("ReadError", func(t *testing.T) {
		broken := errors.New("disk on fire")
		_, err := fsm.Restore(io.MultiReader(bytes.NewReader(data[:100]), iotest.ErrReader(broken)))
		require.ErrorIs(t, err, broken)
		require.NotErrorIs(t, err, fsm.ErrSnapshot)
	})
}

func TestSnapshotWriteError(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1)})
	full := errors.New("disk full")
	require.ErrorIs(t, m.Snapshot().Write(failingWriter{full}), full)
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// A snapshot holds the state at the time it was taken, whatever is applied while it is written.
func TestSnapshotWhileApplying(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1), benchWorker(2)})
	taken, digest := m.Snapshot(), m.View().Digest()
	written := make(chan []byte)
	go func() {
		var b bytes.Buffer
		assert.NoError(t, taken.Write(&b))
		written <- b.Bytes()
	}()
	for i := range 200 {
		m.Apply(uint64(10+i), 8, benchWorker(i))
	}
	restored, err := fsm.Restore(bytes.NewReader(<-written))
	require.NoError(t, err)
	assert.Equal(t, digest, restored.View().Digest(), "the snapshot includes later changes")
	assert.EqualValues(t, 2, restored.View().Index())
}

// FuzzRestore checks that Restore never panics, and that an accepted snapshot satisfies the invariants and round-trips.
func FuzzRestore(f *testing.F) {
	for _, c := range kindCases() {
		f.Add(snapshotOf(f, machineOf(f, c.commands)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := fsm.Restore(bytes.NewReader(data))
		if err != nil {
			return
		}
		require.NoError(t, fsm.Check(m.View()))
		var b bytes.Buffer
		require.NoError(t, m.Snapshot().Write(&b))
		again, err := fsm.Restore(&b)
		require.NoError(t, err)
		require.Equal(t, m.View().Digest(), again.View().Digest(), "the digest differs")
	})
}

// TestGoldenSnapshots pins the snapshot format: the stored file must stay readable and be rewritten byte for byte.
func TestGoldenSnapshots(t *testing.T) {
	const file = "testdata/snapshots/format-1.snap"
	if !isReleased(t, file) {
		writeIfMissing(t, file, string(snapshotOf(t, machineOf(t, everyRecordKind()))))
	}
	golden, err := os.ReadFile(file)
	require.NoError(t, err)
	m, err := fsm.Restore(bytes.NewReader(golden))
	require.NoError(t, err, "restore %s; a new field of a record needs the tag omitempty", file)
	if diff := cmp.Diff(machineOf(t, everyRecordKind()).View().Totals(), m.View().Totals()); diff != "" {
		t.Errorf("totals (-want +got):\n%s", diff)
	}
	assert.Equal(t, golden, snapshotOf(t, m), "the snapshot encoding changed; that needs a new format version")
}

// everyRecordKind produces a state whose snapshot has records of every kind.
func everyRecordKind() []fsm.Command {
	placement := fsm.Placement{AppID: benchAppID(0), WorkerID: benchWorker(1).ID, Cores: 1, MemoryMB: 1024}
	return append(driverLife(),
		fsm.LeaderElected{NodeID: "node-1", Reason: "first election", Settings: fsm.DefaultSettings()},
		benchApp(0, 2, []byte("payload")), benchApp(1, 1, nil),
		fsm.FinishApplication{AppID: benchAppID(1), State: fsm.AppKilled, Reason: "killed"},
		fsm.PlaceExecutors{Placements: []fsm.Placement{placement, placement}},
		fsm.KillExecutors{AppID: benchAppID(0), IDs: []int{0}},
		fsm.DrainHost{Host: "node1", On: true},
		fsm.RecordEvent{Event: fsm.Event{Kind: fsm.EventOperator, Subject: "node1", Message: "drain", Actor: "ops"}},
		fsm.StageRestore{RestoreID: "restore-1", Data: []byte("chunk")})
}

// driverLife leaves drivers in every state: two waiting (one after a relaunch), two running (one with a kill request),
// and three completed.
func driverLife() []fsm.Command {
	meta := fsm.Meta{NowMillis: 5, Stamp: "20260102030405"}
	id := func(n int) string { return fmt.Sprintf("driver-20260102030405-%04d", n) }
	first, second := benchWorker(1), benchWorker(2)
	for _, w := range []*fsm.RegisterWorker{&first, &second} {
		w.Resources = []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1", "2"}}}
	}
	submit := fsm.SubmitDriver{Meta: meta, Cores: 1, MemoryMB: 64, MainClass: "Main", JarURL: "file:/a.jar",
		Payload:      []byte("payload"),
		ResourceReqs: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}, WireVersions: 3, Release: "4.3.0"}
	supervised := submit
	supervised.Supervise = true
	return []fsm.Command{first, second, submit, submit, submit, supervised, submit, submit,
		fsm.PlaceDrivers{Meta: meta, Placements: []fsm.DriverPlacement{{DriverID: id(0), WorkerID: first.ID},
			{DriverID: id(1), WorkerID: first.ID},
			{DriverID: id(2), WorkerID: first.ID}, {DriverID: id(3), WorkerID: second.ID}}},
		fsm.LaunchReceipts{Meta: meta, WorkerID: first.ID, Drivers: []string{id(0)}},
		fsm.RequestKillDriver{Meta: meta, DriverID: id(1)},
		fsm.DriverChanged{
			Meta: meta, DriverID: id(2), WorkerID: first.ID, State: fsm.DriverStateFailed, Exception: "boom",
		},
		fsm.RemoveWorker{Meta: meta, ID: second.ID, Reason: "gone"},
		fsm.RequestKillDriver{Meta: meta, DriverID: id(4)},
	}
}
