package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

const diskFull = "No space left on device"

// faultCluster is a machine with a clock, in which worker 0 cannot start anything while broken is set.
type faultCluster struct {
	t      *testing.T
	m      *fsm.Machine
	now    int64
	broken bool
	// crashes tells on which workers executors exit right after RUNNING.
	crashes func(workerID string) bool
	events  []string // of workers
	wakeAt  int64
}

func newFaultCluster(t *testing.T) *faultCluster {
	c := &faultCluster{t: t, m: fsm.NewMachine(), now: 1, broken: true, crashes: func(string) bool { return false }}
	c.apply(benchWorker(0))
	c.events = nil
	return c
}

func (c *faultCluster) meta() fsm.Meta { return fsm.Meta{NowMillis: c.now, Stamp: testStamp} }

func (c *faultCluster) apply(cmd fsm.Command) any {
	c.t.Helper()
	r := c.m.Apply(c.m.View().Index()+1, 1, cmd)
	require.NoError(c.t, r.Err)
	require.NoError(c.t, fsm.Check(c.m.View()))
	for _, e := range r.Events {
		if e.Kind == fsm.EventWorker {
			c.events = append(c.events, e.Message)
		}
	}
	return r.Value
}

func (c *faultCluster) addWorker(i, cores int) {
	w := benchWorker(i)
	w.Cores = cores
	c.apply(w)
}

// settle plans and plays the workers until nothing more is placed. It returns the number of launches.
func (c *faultCluster) settle() (launches int) {
	c.t.Helper()
	for range 100 {
		plan := fsm.Plan(c.m.View(), fsm.PlanParams{SpreadOutApps: true, FailingWorkersLast: true, NowMillis: c.now})
		c.wakeAt = plan.WakeAtMillis
		if len(plan.Drivers)+len(plan.Placements) == 0 {
			return launches
		}
		launches += len(plan.Drivers) + len(plan.Placements)
		c.apply(fsm.PlaceDrivers{Meta: c.meta(), Placements: plan.Drivers})
		placed := c.apply(fsm.PlaceExecutors{Meta: c.meta(), Placements: plan.Placements}).(fsm.PlaceResult).Placed
		for _, p := range plan.Drivers {
			if c.broken && p.WorkerID == benchWorker(0).ID {
				c.apply(fsm.DriverChanged{Meta: c.meta(), DriverID: p.DriverID, WorkerID: p.WorkerID,
					State: fsm.DriverStateRelaunching, Exception: diskFull, WorkerFault: true})
			}
		}
		for _, p := range placed {
			c.start(fsm.ExecutorChanged{Meta: c.meta(), AppID: p.Key.AppID, ExecID: p.Key.ExecID, WorkerID: p.WorkerID})
		}
	}
	c.t.Fatal("launches do not end")
	return 0
}

func (c *faultCluster) start(report fsm.ExecutorChanged) {
	if c.broken && report.WorkerID == benchWorker(0).ID {
		report.State = fsm.ExecutorFailed
		report.Message = new(diskFull)
		report.WorkerFault = true
		c.apply(report)
		return
	}
	report.State = fsm.ExecutorRunning
	c.apply(report)
	if c.crashes(report.WorkerID) {
		report.State = fsm.ExecutorExited
		report.ExitStatus = new(1)
		c.apply(report)
	}
}

// wake advances the clock to the time that the planner asked for, and settles.
func (c *faultCluster) wake() {
	c.t.Helper()
	require.Greater(c.t, c.wakeAt, c.now, "the planner asks for no later pass")
	c.now = c.wakeAt
	c.settle()
}

func (c *faultCluster) app() *fsm.Application {
	a, _ := c.m.View().Application(benchAppID(0))
	return a
}

func (c *faultCluster) fault() *fsm.WorkerFault {
	w, _ := c.m.View().Worker(benchWorker(0).ID)
	return w.Fault
}

func (c *faultCluster) driver(n int) *fsm.Driver {
	d, _ := c.m.View().CurrentDriver(driverNumbered(n))
	return d
}

func TestWorkerFaultIsNotChargedToTheApplication(t *testing.T) {
	c := newFaultCluster(t)
	c.apply(benchApp(0, 12, nil))
	c.settle()
	var delays []int64
	for range 12 {
		delays = append(delays, (c.wakeAt-c.now)/1000)
		c.wake()
	}
	assert.Equal(t, []int64{1, 2, 4, 8, 16, 32, 60, 60, 60, 60, 60, 60}, delays, "seconds between the attempts")
	a := c.app()
	require.Equal(t, fsm.AppWaiting, a.State)
	require.Zero(t, a.RetryCount)
	require.Equal(t, diskFull, c.fault().Reason)

	c.addWorker(1, 2)
	c.settle()
	assert.Equal(t, 2, c.app().RunningCount, "executors started at once on the new worker")

	c.broken = false
	c.wake()
	assert.Equal(t, 12, c.app().RunningCount, "after the repair")
	assert.Nil(t, c.fault())
	assert.Equal(t, []string{"cannot start processes", "registered", "repaired"}, c.events, "events")
}

func TestRegistrationClearsWorkerFault(t *testing.T) {
	c := newFaultCluster(t)
	c.apply(benchApp(0, 1, nil))
	c.settle()
	c.broken = false
	c.apply(benchWorker(0))
	assert.Nil(t, c.fault())
	assert.Equal(t, 1, c.settle(), "launches")
}

func TestDriversAvoidFaultyWorker(t *testing.T) {
	c := newFaultCluster(t)
	c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 1})
	c.settle()
	for range 5 {
		c.wake()
	}
	d := c.driver(0)
	require.Equal(t, fsm.DriverStateSubmitted, d.State)
	require.False(t, d.Supervise, "the driver is supervised")

	c.now = c.wakeAt // the faulty worker may be tried, and is the first by its ID
	c.addWorker(1, 2)
	require.Equal(t, 1, c.settle())
	require.Equal(t, benchWorker(1).ID, c.driver(0).WorkerID)

	c.broken = false
	id := c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 8}).(fsm.SubmitDriverResult).ID
	c.settle()
	c.apply(fsm.DriverChanged{Meta: c.meta(), DriverID: id, WorkerID: benchWorker(0).ID,
		State: fsm.DriverStateFinished})
	assert.Nil(t, c.fault(), "a driver has run, but the fault remains")
}

// A jar that is larger than any disk looks like a fault of each worker in turn.
func TestDriverThatFindsFaultsEverywhereEnds(t *testing.T) {
	c := newFaultCluster(t)
	c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 1})
	for range 20 {
		c.settle()
		c.apply(benchWorker(0))
	}
	d := c.driver(0)
	assert.Equal(t, fsm.DriverStateError, d.State)
	assert.Equal(t, diskFull, d.Exception)
	assert.Nil(t, c.fault())
}

func TestCrashesOnOneWorkerDoNotDelayOthers(t *testing.T) {
	c := newFaultCluster(t)
	c.broken = false
	c.crashes = func(id string) bool { return id == benchWorker(0).ID }
	c.addWorker(1, 0) // busy
	c.apply(benchApp(0, 1, nil))
	c.settle()
	for range 15 {
		c.wake()
	}
	c.addWorker(1, 1)
	c.settle()
	a := c.app()
	assert.Equal(t, 1, a.RunningCount, "executors of the application, which is %s", a.State)
}

func TestBrokenApplicationFailsAndLeavesWorkersInService(t *testing.T) {
	c := newFaultCluster(t)
	c.broken = false
	c.crashes = func(string) bool { return true }
	c.addWorker(1, 16)
	c.apply(benchApp(0, 1, nil))
	launches := c.settle()
	assert.LessOrEqual(t, launches, 4, "launches before the first back-off")
	for i := 0; i < 20 && !c.app().State.Finished(); i++ {
		c.wake()
	}
	assert.Equal(t, fsm.AppFailed, c.app().State)
	assert.Nil(t, c.fault())
}

// run follows the planner's requests to be woken, for two hours at most.
func (c *faultCluster) run() {
	c.t.Helper()
	c.settle()
	for end := c.now + 2*3600_000; c.wakeAt != 0 && c.now < end; {
		c.wake()
	}
}

func TestCrashingApplicationThatFitsOneWorkerFails(t *testing.T) {
	c := newFaultCluster(t)
	c.broken = false
	c.crashes = func(string) bool { return true }
	c.addWorker(1, 0)
	c.apply(benchApp(0, 1, nil))
	c.run()
	a := c.app()
	assert.Equal(t, fsm.AppFailed, a.State, "application is %s after %d failures", a.State, a.RetryCount)
}

func TestDriverThatFitsOnlyAFaultyWorkerEnds(t *testing.T) {
	c := newFaultCluster(t)
	c.addWorker(1, 1)
	c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 2})
	c.run()
	d := c.driver(0)
	assert.Equal(t, fsm.DriverStateError, d.State, "at attempt %d", d.Attempt)
	assert.Equal(t, diskFull, d.Exception, "at attempt %d", d.Attempt)
}

func TestDriverKeepsItsLastAttemptForABusyWorker(t *testing.T) {
	c := newFaultCluster(t)
	healthy := benchWorker(1).ID
	c.addWorker(1, 2)
	first := c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 2}).(fsm.SubmitDriverResult).ID
	c.settle()
	running, _ := c.m.View().CurrentDriver(first)
	second := c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: 2}).(fsm.SubmitDriverResult).ID
	c.run()
	d, _ := c.m.View().CurrentDriver(second)
	assert.Equal(t, fsm.DriverStateSubmitted, d.State)
	assert.Less(t, d.Attempt, 10)

	c.apply(fsm.DriverChanged{Meta: c.meta(), DriverID: running.ID, WorkerID: healthy, State: fsm.DriverStateFinished})
	c.settle()
	d, _ = c.m.View().CurrentDriver(second)
	assert.Equal(t, fsm.DriverStateRunning, d.State)
	assert.Equal(t, healthy, d.WorkerID)
}

// Spark's worker fails every launch while it shuts down, which says nothing about the application.
func TestLaunchOnAStoppingWorkerIsNoFailure(t *testing.T) {
	c := newFaultCluster(t)
	id := c.apply(benchApp(0, 1, nil)).(fsm.RegisterApplicationResult).AppID
	c.apply(fsm.PlaceExecutors{Placements: fsm.Plan(c.m.View(), fsm.PlanParams{}).Placements})
	c.apply(fsm.ExecutorChanged{AppID: id, WorkerID: benchWorker(0).ID, State: fsm.ExecutorFailed, WorkerStopping: true})
	a, _ := c.m.View().Application(id)
	e, ok := c.m.View().LastRemovedExecutor(a)
	require.True(t, ok, "no executor was removed")
	assert.False(t, e.Failed(), "the executor counts as failed: %+v", e)
}
