package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func (m *budgetMachine) addWorkerAt(id, host string, port int) {
	m.apply(fsm.RegisterWorker{Meta: m.meta, Source: "192.0.2.9", ID: id, Host: host, Port: port,
		Address: fsm.Address{Host: host, Port: port}, Cores: 4, MemoryMB: 4})
}

// runOn launches one executor of the application on the worker, and kills it.
func (m *budgetMachine) runOn(appID, workerID string) {
	m.t.Helper()
	placement := fsm.Placement{AppID: appID, WorkerID: workerID, Cores: 1, MemoryMB: 1}
	placed := m.apply(fsm.PlaceExecutors{Placements: []fsm.Placement{placement}}).(fsm.PlaceResult).Placed
	require.Len(m.t, placed, 1, "no executor was placed on %s", workerID)
	m.apply(fsm.KillExecutors{AppID: appID, IDs: []int{placed[0].Key.ExecID}})
}

// finishAndList finishes an application and returns the sorted ids of the workers that are notified.
func finishAndList(t *testing.T, m *fsm.Machine, appID string, nowMillis int64) []string {
	t.Helper()
	cmd := fsm.FinishApplication{Meta: fsm.Meta{NowMillis: nowMillis}, AppID: appID, State: fsm.AppFinished}
	effects := m.Apply(m.View().Index()+1, 1, cmd).Effects
	require.NoError(t, fsm.Check(m.View()))
	var ids []string
	for _, w := range effects[len(effects)-1].(fsm.ApplicationFinished).Workers {
		ids = append(ids, w.ID)
	}
	slices.Sort(ids)
	return ids
}

func TestB113_OnlyWorkersOnTheApplicationsHostsAreNotified(t *testing.T) {
	m := newBudgetMachine(t, fsm.Settings{RetainedApplications: 10}) // retains no removed executors
	m.addWorkerAt("ran", "a", 1)
	m.addWorkerAt("neighbour", "A", 2)
	m.addWorkerAt("stopped", "b", 1)
	m.addWorkerAt("dead", "c", 1)
	m.addWorkerAt("elsewhere", "ab", 1)
	app, other, idle := m.addApp(0, "app", nil), m.addApp(1, "other", nil), m.addApp(2, "idle", nil)
	for _, id := range []string{"ran", "ran", "stopped", "dead"} {
		m.runOn(app, id)
	}
	m.runOn(other, "elsewhere")
	m.apply(fsm.RemoveWorker{ID: "dead"})
	m.apply(fsm.RemoveWorker{ID: "stopped"})
	m.apply(fsm.ReapWorkers{IDs: []string{"stopped"}})
	m.addWorkerAt("restarted", "b", 2)

	for id, want := range map[string][]string{
		app: {"dead", "neighbour", "ran", "restarted"}, other: {"elsewhere"}, idle: nil,
	} {
		assert.Equal(t, want, finishAndList(t, m.Machine, id, 1), id)
	}
}

// The application may have had executors that the state has never seen.
func TestB113_AllWorkersAreNotifiedAfterAnImportOrRestore(t *testing.T) {
	m := newBudgetMachine(t, fsm.DefaultSettings())
	m.addWorkerAt("w1", "a", 1)
	m.addWorkerAt("w2", "b", 1)
	app := m.addApp(0, "app", nil)
	m.runOn(app, "w1")
	for name, c := range map[string]struct {
		machine *fsm.Machine
		app     string
	}{
		"import":  {restoreImport(t, newImport()), "app-0041"},
		"restore": {restoreSnapshot(t, m.Snapshot()), app},
		"rewind":  {fsm.Rewind(m.View(), m.View().Index()+1, 1), app},
	} {
		assert.Equal(t, []string{"w1", "w2"}, finishAndList(t, c.machine, c.app, 1), name)
	}
}

func TestB113_AllWorkersAreNotifiedIfTheHostsDoNotFit(t *testing.T) {
	if testing.Short() {
		t.Skip("LEFT OUT under -short: a slow test")
	}
	for _, c := range []struct {
		name          string
		hosts, budget int
		want          int
	}{
		{"at the limit", 8192, 0, 8192},
		{"beyond the limit", 8193, 0, 8194},
		{"beyond the budget", 100, 256 << 10, 101},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := newBudgetMachine(t, fsm.Settings{RetainedApplications: 1, MaxStateBytes: c.budget})
			m.addWorkerAt("idle", "idle", 1)
			app := m.addApp(0, "app", nil)
			before := m.View().Budget(m.source).Held
			for n := range c.hosts {
				id := fmt.Sprint("w", n)
				m.addWorkerAt(id, id, 1)
				m.runOn(app, id)
			}
			assert.Equal(t, c.want == c.hosts, m.View().Budget(m.source).Held > before, "whether the hosts are charged")
			assert.Len(t, finishAndList(t, m.Machine, app, 1), c.want)
		})
	}
}

// A new leader needs the hosts for a minute. After that they must not displace the history.
func TestHostsOfCompletedApplicationsExpire(t *testing.T) {
	m := newBudgetMachine(t, fsm.DefaultSettings())
	m.addWorkerAt("w1", "a", 1)
	m.addWorkerAt("w2", "b", 1)
	var apps []string
	for n, minute := range []int64{0, 0, 9, 10} {
		apps = append(apps, m.addApp(n, "app", nil))
		m.runOn(apps[n], "w1")
		finishAndList(t, m.Machine, apps[n], minute*60_000)
	}
	for n, want := range []int{2, 2, 1, 1} {
		app, _ := m.View().Application(apps[n])
		assert.Len(t, m.View().WorkersToNotify(app), want, "application %d: workers to notify", n)
	}
}
