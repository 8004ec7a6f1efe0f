package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func importedWorker(id string, port int) fsm.ImportedWorker {
	return fsm.ImportedWorker{RegisterWorker: fsm.RegisterWorker{
		ID: id, Host: "h", Port: port, Address: fsm.Address{Host: "h", Port: port}, Cores: 8, MemoryMB: 4096,
		Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}},
	}}
}

func importedExecutor(worker string, id, profile int, gpus ...string) fsm.ImportedExecutor {
	return fsm.ImportedExecutor{WorkerID: worker, ReportedExecutor: fsm.ReportedExecutor{
		AppID: "app-0041", ExecID: id, ProfileID: profile, Cores: 1, State: fsm.ExecutorRunning,
		Resources: []fsm.Resource{{Name: "gpu", Addresses: gpus}},
	}}
}

// newImport returns an import with the workers w1 and w2, and an application that may have three cores.
func newImport() *fsm.Import {
	return &fsm.Import{
		Workers: []fsm.ImportedWorker{importedWorker("w1", 1), importedWorker("w2", 2)},
		Applications: []fsm.ImportedApplication{{ID: "app-0041", RegisterApplication: fsm.RegisterApplication{
			Meta: fsm.Meta{Stamp: "20260101000000"}, Driver: fsm.Address{Host: "d", Port: 1}, MaxCores: new(3),
		}}},
	}
}

// restoreImport returns the state of a cluster that has restored the import.
func restoreImport(t *testing.T, im *fsm.Import) *fsm.Machine {
	t.Helper()
	snapshot, err := im.Snapshot(1000)
	require.NoError(t, err)
	return restoreSnapshot(t, snapshot)
}

func restoreSnapshot(t *testing.T, snapshot fsm.Snapshot) *fsm.Machine {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, snapshot.Write(&file))
	return restoredCluster(t, file.Bytes())
}

// restoredCluster returns a new cluster after it has restored the snapshot in data.
func restoredCluster(t *testing.T, data []byte) *fsm.Machine {
	t.Helper()
	m := fsm.NewMachine()
	apply := func(c fsm.Command) {
		require.NoError(t, m.Apply(m.View().Index()+1, 1, c).Err)
	}
	apply(fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	chunks := 0
	for chunk := range slices.Chunk(data, fsm.MaxStageBytes) {
		apply(fsm.StageRestore{RestoreID: "r", Seq: chunks, Data: chunk})
		chunks++
	}
	apply(fsm.CommitRestore{Meta: fsm.Meta{NowMillis: 2000}, RestoreID: "r", Chunks: chunks})
	return m
}

func TestImportExecutors(t *testing.T) {
	type executors = []fsm.ImportedExecutor
	e := importedExecutor
	for name, c := range map[string]struct {
		executors executors
		edit      func(*fsm.Import)
		want      string // executors, then the targets of the profiles
	}{
		"duplicates, unknown worker": {executors{e("w1", 1, 0), e("w1", 1, 0), e("w9", 2, 0)}, nil, "1 [2147483647]"},
		"oldest beyond the cores": {
			executors{e("w1", 1, 0), e("w1", 2, 0), e("w2", 3, 0), e("w2", 4, 0)}, nil, "2 3 4 [2147483647]",
		},
		"GPU reassigned": {executors{e("w1", 1, 0, "1"), e("w1", 2, 0, "1")}, nil, "2 [2147483647]"},
		"decommissioned and replaced": {
			executors{e("w1", 1, 0), e("w2", 2, 0), e("w2", 3, 0), e("w2", 4, 0)},
			func(im *fsm.Import) { im.Workers[0].Decommissioned = true }, "1 2 3 4 [2147483647]",
		},
		"known target, other profile": {
			executors{e("w1", 1, 0), e("w1", 2, 7, "0"), e("w2", 3, 7, "0")},
			func(im *fsm.Import) { im.Applications[0].Target = new(9) }, "1 2 3 [9 2]",
		},
		"unknown target, one exit": {
			executors{e("w1", 1, 0), e("w1", 2, 0)},
			func(im *fsm.Import) {
				im.Applications[0].InitialExecutorLimit = new(0)
				im.ExecutorExits = []fsm.ExecutorChanged{
					{AppID: "app-0041", ExecID: 2, WorkerID: "w1", State: fsm.ExecutorExited},
				}
			}, "1 [2]",
		},
		"unknown target, none running": {
			nil, func(im *fsm.Import) { im.Applications[0].InitialExecutorLimit = new(0) }, "[1]",
		},
	} {
		im := newImport()
		if im.Executors = c.executors; c.edit != nil {
			c.edit(im)
		}
		view, got := restoreImport(t, im).View(), ""
		view.ExecutorsOfApp("app-0041", func(e *fsm.Executor) bool {
			got += fmt.Sprint(e.ID, " ")
			return true
		})
		app, _ := view.Application("app-0041")
		var targets []int
		for _, p := range app.Profiles {
			targets = append(targets, p.Target)
		}
		got += fmt.Sprint(targets)
		assert.Equal(t, c.want, got, name)
		assert.GreaterOrEqual(t, app.NextExecutorID, 1_000_000, name)
	}
}

func TestImportDrivers(t *testing.T) {
	im, gpu := newImport(), []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}
	submit := fsm.SubmitDriver{Meta: fsm.Meta{Stamp: "20260101000000"}, Cores: 1, MemoryMB: 1, ResourceReqs: gpu}
	im.Drivers = []fsm.ImportedDriver{
		{SubmitDriver: submit, ID: "queued-5000"},
		{SubmitDriver: submit, ID: "running", WorkerID: "w1", Resources: importedExecutor("", 0, 0, "1").Resources},
		{SubmitDriver: submit, ID: "unlisted", WorkerID: "w1"},
		{SubmitDriver: submit, ID: "exited", WorkerID: "w1"},
	}
	im.DriverExits = []fsm.DriverChanged{{DriverID: "exited", WorkerID: "w1", State: fsm.DriverStateFailed}}
	states := func(m *fsm.Machine) (list []string) {
		for _, imported := range im.Drivers {
			d, _ := m.View().Driver(imported.ID)
			list = append(list, d.State.String())
		}
		return list
	}
	m := restoreImport(t, im)
	assert.Equal(t, "[SUBMITTED RUNNING UNKNOWN FAILED]", fmt.Sprint(states(m)), "drivers")
	app, driver := m.View().Counters()
	assert.EqualValues(t, 1042, app)
	assert.EqualValues(t, 6004, driver)
	// A later backup is an ordinary one: its queued driver may have run since.
	assert.Equal(t, "UNKNOWN", states(restoreSnapshot(t, m.Snapshot()))[0], "the queued driver of a backup")
}

func TestImportNamesAnInvalidEntity(t *testing.T) {
	im := newImport()
	im.Applications[0].Driver.Port = 0
	_, err := im.Snapshot(0)
	assert.ErrorContains(t, err, "app-0041")
}
