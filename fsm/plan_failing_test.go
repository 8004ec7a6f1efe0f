package fsm_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// Worker 0 has 16 cores and comes first in Spark's order; worker 1 has 2.
func TestFailingWorkersComeLastB177(t *testing.T) {
	type end struct {
		worker    int
		state     fsm.ExecutorState
		exit      int
		ranMillis int64
	}
	crash := func(worker int) end { return end{worker, fsm.ExecutorExited, 1, 0} }
	killed, clean := end{0, fsm.ExecutorKilled, 143, 0}, end{0, fsm.ExecutorExited, 0, 0}
	for name, c := range map[string]struct {
		ends []end
		want []int // the worker of each subsequent placement
	}{
		"one failure may be chance":          {[]end{crash(1), crash(1), crash(0)}, []int{0}},
		"two failures in total are ignored":  {[]end{crash(0), crash(0)}, []int{0}},
		"third failure demotes":              {[]end{crash(0), crash(1), {0, fsm.ExecutorFailed, 1, 0}}, []int{1}},
		"clean exits in between":             {[]end{crash(0), clean, crash(1), crash(0)}, []int{1}},
		"failing worker gets the overflow":   {[]end{crash(0), crash(0), crash(0)}, []int{1, 1, 0}},
		"all workers failing":                {[]end{crash(0), crash(0), crash(1), crash(1)}, []int{0, 1}},
		"kills and clean exits do not count": {[]end{killed, killed, killed, clean, clean}, []int{0}},
		"a long run resets": {[]end{crash(0), crash(0), {1, fsm.ExecutorExited, 0, 60_000}, crash(0),
			crash(1), crash(1)}, []int{0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			workers := []fsm.RegisterWorker{benchWorker(0), benchWorker(1)}
			workers[1].Cores = 2
			app, target := benchApp(0, 100, nil), len(c.want)
			app.InitialExecutorLimit = &target
			log, now := []fsm.Command{workers[0], workers[1], app}, int64(1)
			for i, e := range c.ends {
				report := fsm.ExecutorChanged{Meta: fsm.Meta{NowMillis: now}, AppID: benchAppID(0), ExecID: i,
					WorkerID: workers[e.worker].ID, State: fsm.ExecutorRunning}
				log = append(log,
					fsm.PlaceExecutors{Placements: []fsm.Placement{{AppID: report.AppID, WorkerID: report.WorkerID,
						Cores: 1, MemoryMB: 1024}}}, report)
				now += e.ranMillis
				report.NowMillis, report.State, report.ExitStatus = now, e.state, &e.exit
				log = append(log, report)
			}
			plan := fsm.Plan(machineOf(t, log).View(), fsm.PlanParams{
				SpreadOutApps: true, FailingWorkersLast: true, NowMillis: now + 60_000,
			})
			var got []int
			for _, p := range plan.Placements {
				got = append(got, slices.IndexFunc(workers, func(w fsm.RegisterWorker) bool {
					return w.ID == p.WorkerID
				}))
			}
			assert.Equal(t, c.want, got)
			assert.Empty(t, plan.UnschedulableApps)
		})
	}
}

// Of three equal workers, number 2 comes first.
func TestResubmittedDriverTriesAnotherWorkerB172(t *testing.T) {
	for name, c := range map[string]struct {
		end                    fsm.DriverState
		ranMillis, pauseMillis int64
		want                   []int
	}{
		"could not start":         {fsm.DriverStateError, 10, 1000, []int{2, 1, 0, 2, 1}},
		"failed at once":          {fsm.DriverStateFailed, 10, 300_000, []int{2, 1}},
		"failed after a long run": {fsm.DriverStateFailed, 60_000, 1000, []int{2, 2}},
		"finished":                {fsm.DriverStateFinished, 10, 1000, []int{2, 2}},
		"failed long ago":         {fsm.DriverStateError, 10, 3_600_000, []int{2, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			log, now := []fsm.Command{benchWorker(0), benchWorker(1), benchWorker(2)}, int64(1)
			for i, worker := range c.want {
				log = append(log, fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Cores: 1})
				plan := fsm.Plan(machineOf(t, log).View(), fsm.PlanParams{
					SpreadOutDrivers: true, FailingWorkersLast: true, NowMillis: now,
				})
				want := fsm.DriverPlacement{DriverID: driverNumbered(i), WorkerID: benchWorker(worker).ID}
				require.Equal(t, []fsm.DriverPlacement{want}, plan.Drivers)
				log = append(log, fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: now}, Placements: plan.Drivers},
					fsm.DriverChanged{
						Meta: fsm.Meta{NowMillis: now + c.ranMillis}, DriverID: want.DriverID,
						WorkerID: want.WorkerID, State: c.end,
					})
				now += c.ranMillis + c.pauseMillis
			}
		})
	}
}

func TestBadJobDoesNotDisableSpreadingB172(t *testing.T) {
	const tries, good = 3, 16
	log := []fsm.Command{benchWorker(0), benchWorker(1), benchWorker(2), benchWorker(3)}
	for i := range tries + good {
		log = append(log, fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Cores: 1})
		placed := fsm.Plan(machineOf(t, log).View(),
			fsm.PlanParams{SpreadOutDrivers: true, FailingWorkersLast: true}).Drivers
		log = append(log, fsm.PlaceDrivers{Placements: placed})
		if i < tries {
			log = append(log, fsm.DriverChanged{
				DriverID: placed[0].DriverID, WorkerID: placed[0].WorkerID, State: fsm.DriverStateFailed,
			})
		}
	}
	machineOf(t, log).View().Workers(func(w *fsm.Worker) bool {
		assert.GreaterOrEqual(t, w.DriverCount, 3, "drivers on %s", w.ID)
		assert.LessOrEqual(t, w.DriverCount, 5, "drivers on %s", w.ID)
		return true
	})
}
