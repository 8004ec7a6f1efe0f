package fsm_test

import (
	"testing"

	"raftmaster/fsm"
)

// G-49: when all free workers run another Spark release, a pass checks them once per release, not once per waiting
// application or driver.
func TestG49_CompatibilityCheckedOncePerRelease(t *testing.T) {
	m, index := fsm.NewMachine(), uint64(0)
	apply := func(cmd fsm.Command) {
		t.Helper()
		index++
		if r := m.Apply(index, 1, cmd); r.Err != nil {
			t.Fatal(r.Err)
		}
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
	if plan := fsm.Plan(m.View(), params); len(plan.Placements)+len(plan.Drivers) > 0 {
		t.Fatalf("planned %+v", plan)
	}
	if apps != 2*workers || drivers != 2*workers {
		t.Errorf("%d compatibility checks for applications and %d for drivers, want %d each", apps, drivers, 2*workers)
	}
}

// G-49: the cost of a pass follows the placements it makes. It skips satisfied applications and reads only as many
// workers as it needs.
func TestG49_PassCostFollowsPlacements(t *testing.T) {
	m, index := fsm.NewMachine(), uint64(0)
	apply := func(cmd fsm.Command) fsm.Result {
		t.Helper()
		index++
		r := m.Apply(index, 1, cmd)
		if r.Err != nil {
			t.Fatal(r.Err)
		}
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
	if n := m.View().Totals().ExecutorsLaunching; n != 2*apps {
		t.Fatalf("%d executors", n)
	}
	clear(examined)
	clear(asked)
	if plan := fsm.Plan(m.View(), params); len(plan.Placements) != 0 || len(examined) != 0 || len(asked) != 0 {
		t.Errorf("idle pass: %d placements, %d workers and %d applications examined",
			len(plan.Placements), len(examined), len(asked))
	}
	// One executor exits, so one application needs a replacement.
	var gone *fsm.Executor
	m.View().ExecutorsOfApp(benchAppID(7), func(e *fsm.Executor) bool { gone = e; return false })
	code := 0
	apply(fsm.ExecutorChanged{
		AppID: gone.AppID, ExecID: gone.ID, WorkerID: gone.WorkerID, State: fsm.ExecutorExited, ExitStatus: &code,
	})
	plan := fsm.Plan(m.View(), params)
	if len(plan.Placements) != 1 || len(asked) != 1 || !asked[benchAppID(7)] {
		t.Errorf("%d placements, applications examined: %v", len(plan.Placements), asked)
	}
	if len(examined) > 8 {
		t.Errorf("%d of %d workers examined for one executor", len(examined), workers)
	}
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
	if len(plan.Drivers) != 2 || examined > 8 {
		t.Errorf("%d workers examined for %d drivers", examined, len(plan.Drivers))
	}
}

// B-133: driver states have Spark's names and ordinals, and six of them are final.
func TestB133_DriverStatesMatchSpark(t *testing.T) {
	names := []string{"SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED", "FAILED", "ERROR"}
	final := map[string]bool{"FINISHED": true, "KILLED": true, "FAILED": true, "ERROR": true, "RELAUNCHING": true,
		"UNKNOWN": true}
	for i, name := range names {
		if s := fsm.DriverState(i); s.String() != name || s.Finished() != final[name] {
			t.Errorf("state %d is %s, finished %v", i, s, s.Finished())
		}
	}
}
