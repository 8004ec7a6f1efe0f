package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// G-49: when all free workers run another Spark release, a pass checks them once per release, not once per waiting
// application or driver.
func TestG49_CompatibilityCheckedOncePerRelease(t *testing.T) {
	m, index := fsm.NewMachine(), uint64(0)
	apply := func(cmd fsm.Command) {
		t.Helper()
		index++
		require.NoError(t, m.Apply(index, 1, cmd).Err)
	}
	const workers, waiting = 100, 50
	for i := range workers {
		w := benchWorker(i)
		w.WireVersions = 1
		apply(w)
	}
	for i := range waiting {
		app := benchApp(i, 1, nil)
		app.WireVersions = 2 + fsm.WireVersionSet(i%2)
		app.DefaultProfile.MemoryMB = 1024 + i
		apply(app)
		apply(fsm.SubmitDriver{
			Meta: fsm.Meta{Stamp: "20260102030405"}, Cores: 1, MemoryMB: 1024 + i, WireVersions: 2 + fsm.WireVersionSet(i%2),
		})
	}
	var apps, drivers int
	params := fsm.PlanParams{SpreadOutApps: true, SpreadOutDrivers: true,
		Compatible: func(a *fsm.Application, w *fsm.Worker) bool {
			apps++
			return a.WireVersions == w.WireVersions
		},
		DriverCompatible: func(d *fsm.Driver, w *fsm.Worker) bool {
			drivers++
			return d.WireVersions == w.WireVersions
		}}
	plan := fsm.Plan(m.View(), params)
	require.Empty(t, plan.Placements)
	require.Empty(t, plan.Drivers)
	assert.Equal(t, 2*workers, apps, "compatibility checks for applications")
	assert.Equal(t, 2*workers, drivers, "compatibility checks for drivers")
}

// G-49: the cost of a pass follows the placements it makes. It skips satisfied applications and reads only as many
// workers as it needs.
func TestG49_PassCostFollowsPlacements(t *testing.T) {
	m, index := fsm.NewMachine(), uint64(0)
	apply := func(cmd fsm.Command) fsm.Result {
		t.Helper()
		index++
		r := m.Apply(index, 1, cmd)
		require.NoError(t, r.Err)
		return r
	}
	const workers, apps = 1000, 300
	for i := range workers {
		apply(benchWorker(i))
	}
	for i := range apps {
		apply(benchApp(i, 2, []byte("a payload")))
	}
	examined := map[string]int{}
	asked := map[string]bool{}
	params := fsm.PlanParams{SpreadOutApps: true,
		Usable:     func(w *fsm.Worker) bool { examined[w.ID]++; return true },
		Compatible: func(a *fsm.Application, _ *fsm.Worker) bool { asked[a.ID] = true; return true }}
	for {
		plan := fsm.Plan(m.View(), params)
		if len(plan.Placements) == 0 {
			break
		}
		apply(fsm.PlaceExecutors{Placements: plan.Placements})
	}
	require.Equal(t, 2*apps, m.View().Totals().ExecutorsLaunching, "executors")
	clear(examined)
	clear(asked)
	assert.Empty(t, fsm.Plan(m.View(), params).Placements, "idle pass")
	assert.Empty(t, examined)
	assert.Empty(t, asked)
	// One executor exits, so one application needs a replacement.
	var gone *fsm.Executor
	m.View().ExecutorsOfApp(benchAppID(7), func(e *fsm.Executor) bool { gone = e; return false })
	code := 0
	apply(fsm.ExecutorChanged{
		AppID: gone.AppID, ExecID: gone.ID, WorkerID: gone.WorkerID, State: fsm.ExecutorExited, ExitStatus: &code,
	})
	plan := fsm.Plan(m.View(), params)
	assert.Len(t, plan.Placements, 1)
	require.Len(t, asked, 1)
	assert.True(t, asked[benchAppID(7)], "another application was examined: %v", asked)
	assert.LessOrEqual(t, len(examined), 8, "workers examined for one executor")
}

func TestG49_PassCostFollowsDrivers(t *testing.T) {
	var commands []fsm.Command
	for i := range 100 {
		commands = append(commands, benchWorker(i))
	}
	submit := fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Cores: 1, MemoryMB: 1}
	examined := 0
	plan := fsm.Plan(machineOf(t, append(commands, submit, submit)).View(), fsm.PlanParams{
		SpreadOutDrivers: true, Usable: func(*fsm.Worker) bool { examined++; return true },
	})
	assert.Len(t, plan.Drivers, 2)
	assert.LessOrEqual(t, examined, 8, "workers examined")
}

// B-133: driver states have Spark's names and ordinals, and six of them are final.
func TestB133_DriverStatesMatchSpark(t *testing.T) {
	names := []string{"SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED", "FAILED", "ERROR"}
	final := map[string]bool{"FINISHED": true, "KILLED": true, "FAILED": true, "ERROR": true, "RELAUNCHING": true,
		"UNKNOWN": true}
	for i, name := range names {
		s := fsm.DriverState(i)
		assert.Equal(t, name, s.String(), "state %d", i)
		assert.Equal(t, final[name], s.Finished(), "state %d", i)
	}
}
