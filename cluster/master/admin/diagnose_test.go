package admin

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// scene is a cluster with a clock, whose work is placed by the real planner.
type scene struct {
	t      *testing.T
	n      *fakeNode
	b      *Backend
	now    int64
	apps   int
	log    bytes.Buffer
	warned map[string]bool
}

func newScene(t *testing.T) *scene {
	s := &scene{t: t, n: newNode(), now: 1_000_000}
	s.b = newBackend(s.n, leader.Status{})
	s.b.cfg.Now = func() time.Time { return time.UnixMilli(s.now) }
	s.n.apply(t, fsm.LeaderElected{Meta: s.meta(), NodeID: "n1", Settings: fsm.DefaultSettings()})
	return s
}

func (s *scene) meta() fsm.Meta { return fsm.Meta{NowMillis: s.now, Stamp: "20261130120000"} }

// pass advances the clock and runs a round of Watch.
func (s *scene) pass(d time.Duration) {
	s.now += d.Milliseconds()
	s.warned = s.b.inspect(hclog.New(&hclog.LoggerOptions{Output: &s.log}), s.warned)
}

func (s *scene) worker(id string, cores, memoryMB int, gpus ...string) {
	r := fsm.RegisterWorker{Meta: s.meta(), ID: id, Host: id, Port: 9, Address: fsm.Address{Host: id, Port: 9},
		Cores: cores, MemoryMB: memoryMB, Source: "192.0.2.1"}
	if gpus != nil {
		r.Resources = []fsm.Resource{{Name: "gpu", Addresses: gpus}}
	}
	s.n.apply(s.t, r)
	s.n.apply(s.t, fsm.SetRelease{Meta: s.meta(), WorkerID: id, Release: "4.3.0"})
}

// app registers an application from the workers' address, without a core limit, and schedules.
func (s *scene) app(cores, memoryMB int, changes ...func(*fsm.RegisterApplication)) string {
	s.apps++
	r := fsm.RegisterApplication{Meta: s.meta(), Name: fmt.Sprint("job", s.apps), Source: "192.0.2.1",
		Driver: fsm.Address{Host: "d", Port: s.apps}, DefaultCores: fsm.UnlimitedCores, Payload: []byte{1},
		DefaultProfile: fsm.Profile{Cores: &cores, MemoryMB: memoryMB}}
	for _, change := range changes {
		change(&r)
	}
	defer s.schedule()
	return s.n.apply(s.t, r).(fsm.RegisterApplicationResult).AppID
}

func maxCores(n int) func(*fsm.RegisterApplication) {
	return func(r *fsm.RegisterApplication) { r.MaxCores = &n }
}

func gpus(n int) func(*fsm.RegisterApplication) {
	return func(r *fsm.RegisterApplication) {
		r.DefaultProfile.Resources = []fsm.ResourceAmount{{Name: "gpu", Amount: n}}
	}
}

func (s *scene) driver(cores, memoryMB int) string {
	defer s.schedule()
	return s.n.apply(s.t, fsm.SubmitDriver{Meta: s.meta(), Cores: cores, MemoryMB: memoryMB, MainClass: "Main",
		Payload: []byte{1}}).(fsm.SubmitDriverResult).ID
}

func (s *scene) schedule() {
	plan := s.b.newForecast(s.b.local()).plan()
	if len(plan.Park)+len(plan.Evict) > 0 {
		s.n.apply(s.t, fsm.ReclaimExecutors{Meta: s.meta(), Park: plan.Park, Evict: plan.Evict})
	}
	if len(plan.Drivers) > 0 {
		s.n.apply(s.t, fsm.PlaceDrivers{Meta: s.meta(), Placements: plan.Drivers})
	}
	if len(plan.Placements) > 0 {
		s.n.apply(s.t, fsm.PlaceExecutors{Meta: s.meta(), Placements: plan.Placements})
	}
}

// exit lets all executors of an application run for a time and then exit. It schedules their replacements.
func (s *scene) exit(app string, after time.Duration, status int) {
	executors := s.b.Executors(app)
	report := func(state fsm.ExecutorState, status *int) {
		for _, e := range executors {
			s.n.apply(s.t, fsm.ExecutorChanged{Meta: s.meta(), AppID: app, ExecID: e.ID, WorkerID: e.WorkerID,
				State: state, ExitStatus: status})
		}
	}
	report(fsm.ExecutorRunning, nil)
	s.pass(after)
	report(fsm.ExecutorExited, &status)
	if a, _ := s.n.View().Application(app); a.NotBeforeMillis > s.now {
		s.now = a.NotBeforeMillis
	}
	s.schedule()
}

// expect checks the diagnosis, whose text or advice must contain each phrase, and that the lists agree with it.
func (s *scene) expect(id, limit, attention string, phrases ...string) adminapi.WhyWaiting {
	s.t.Helper()
	why, _ := s.b.WhyWaiting(id)
	assert.Equal(s.t, limit, why.Limit, why.Text)
	assert.Equal(s.t, attention, why.Attention, why.Text)
	for _, phrase := range phrases {
		assert.Contains(s.t, why.Text+" "+why.Next, phrase)
	}
	want := adminapi.Wait{WhyWaiting: why.Text, QueuePosition: why.QueuePosition, Attention: why.Attention}
	if got, listed := s.b.Explain()[id]; listed || why.Waiting {
		assert.Equal(s.t, want, got, "what the lists show")
	}
	return why
}

func (s *scene) expectAlarm(want bool) {
	s.t.Helper()
	alarms := s.b.Brief().Alarms
	raised := len(alarms) == 1 && alarms[0].Code == adminapi.AlarmDriversHoldCluster
	assert.Equal(s.t, want, raised, "whether %s is the only alarm in %v", adminapi.AlarmDriversHoldCluster, alarms)
}

func TestRequestThatFitsNoWorkerGetsSettingsThatFit(t *testing.T) {
	s := newScene(t)
	s.worker("many-cores", 16, 2048)
	s.worker("much-memory", 4, 16384, "0")
	for id, advice := range map[string]string{
		s.app(32, 1024):         "submit it with spark.executor.cores=16, or",
		s.app(1, 20000):         "submit it with spark.executor.memory=16g, or",
		s.app(5, 8192):          "submit it with spark.executor.cores=4, or", // each part fits, on different workers
		s.app(5, 20000):         "with spark.executor.cores=4 and spark.executor.memory=16g, or",
		s.app(1, 1024, gpus(2)): "with spark.executor.resource.gpu.amount=1, or",
		s.driver(1, 65536):      "with spark.driver.memory=16g, or",
	} {
		s.expect(id, adminapi.LimitTooLarge, adminapi.AttentionStuck, advice, "the best has ")
	}
	fpga := s.app(1, 1024, func(r *fsm.RegisterApplication) {
		r.DefaultProfile.Resources = []fsm.ResourceAmount{{Name: "fpga", Amount: 1}}
	})
	s.expect(fpga, adminapi.LimitTooLarge, adminapi.AttentionStuck, "1 fpga fits no worker", "add a larger worker")
	s.expect(s.app(2, 1024, maxCores(1)), adminapi.LimitMaxCores, adminapi.AttentionStuck, "spark.cores.max")
	old := s.app(64, 1024)
	s.n.apply(t, fsm.SetRelease{Meta: s.meta(), AppID: old, Release: "3.5.9"})
	s.expect(old, adminapi.LimitRelease, adminapi.AttentionStuck,
		"no worker has Spark 3.5.9; the workers have Spark 4.3.0")
}

func TestHoldersAreNamedLargestFirst(t *testing.T) {
	s := newFinalizedScene(t)
	s.worker("w", 12, 65536)
	driver, limited := s.driver(1, 1024), s.app(1, 1024, maxCores(3))
	greedy := s.app(2, 1024)
	waiting := s.app(1, 1024)
	s.expect(waiting, adminapi.LimitCores, "")
	s.pass(graceMillis * time.Millisecond)
	why := s.expect(waiting, adminapi.LimitCores, adminapi.AttentionWaiting,
		greedy+" (job2) holds the most: 8 cores, 4 GiB", "run raftctl sharing on")
	var ids []string
	for _, h := range why.Holders {
		ids = append(ids, h.ID)
	}
	assert.Equal(t, []string{greedy, limited, driver}, ids, "holders")
	assert.Equal(t, 2, why.QueuePosition)
	s.expect(greedy, adminapi.LimitCores, "", "No action is needed")
	s.expectAlarm(false)
}

func TestHoldersOfMemoryAndResources(t *testing.T) {
	s := newScene(t)
	s.worker("w", 16, 8192, "0")
	s.app(4, 512, maxCores(4))
	memory, gpu := s.app(1, 6144, maxCores(1)), s.app(1, 512, maxCores(1), gpus(1))
	s.expect(s.app(1, 2048), adminapi.LimitMemory, "", memory+" (job2) holds the most: 1 core, 6 GiB",
		"With spark.executor.memory=1g it would start now")
	why := s.expect(s.app(1, 512, gpus(1)), adminapi.LimitResources, "", gpu+" (job3) holds the most")
	assert.Len(t, why.Holders, 1)
	assert.NotContains(t, why.Next, "would start")
}

func TestDriversThatLeaveNoRoomAreADeadlock(t *testing.T) {
	for name, c := range map[string]struct{ workerCores, driverMB, executorCores, maxDrivers int }{
		"all cores":     {workerCores: 4, driverMB: 512, executorCores: 1},
		"all memory":    {workerCores: 32, driverMB: 2048, executorCores: 1},
		"too few cores": {workerCores: 5, driverMB: 512, executorCores: 2, maxDrivers: 4},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.b.cfg.Scheduling.MaxDrivers = c.maxDrivers
			s.worker("w", c.workerCores, 8192)
			var drivers []string
			for range 6 {
				drivers = append(drivers, s.driver(1, c.driverMB))
			}
			s.pass(time.Minute)
			s.expectAlarm(false) // the drivers may be starting, or need no executors
			app := s.app(c.executorCores, 1024)
			s.pass(time.Second)
			s.expectAlarm(false)
			s.expect(app, adminapi.LimitDrivers, "", "spark.deploy.maxDrivers")

			s.pass(graceMillis * time.Millisecond)
			s.expectAlarm(true)
			for _, id := range []string{app, drivers[5]} {
				s.expect(id, adminapi.LimitDrivers, adminapi.AttentionStuck, "never ends", "spark.deploy.maxDrivers=2")
			}

			s.n.apply(t, fsm.DriverChanged{
				Meta: s.meta(), DriverID: drivers[0], WorkerID: "w", State: fsm.DriverStateFailed,
			})
			s.schedule()
			s.pass(time.Second)
			s.expectAlarm(true) // the next driver has taken the place

			s.worker("w2", 8, 8192)
			s.schedule()
			s.pass(time.Second)
			s.expectAlarm(false)
		})
	}
}

func TestDriverWithExecutorsIsNoDeadlock(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	s.driver(1, 1024)
	working, large := s.app(1, 1024, maxCores(1)), s.app(4, 1024)
	s.pass(time.Minute)
	s.expectAlarm(false)
	s.expect(large, adminapi.LimitDrivers, adminapi.AttentionWaiting, "With spark.executor.cores=2 it would start")
	s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: working, State: fsm.AppFinished})
	s.pass(time.Second)
	s.expectAlarm(false) // its driver is about to exit
}

func TestClientModeApplicationBehindADriverIsNoDeadlock(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	s.driver(4, 1024)
	app := s.app(1, 1024, func(r *fsm.RegisterApplication) { r.Source = "192.0.2.99" })
	s.pass(time.Minute)
	s.expectAlarm(false)
	s.expect(app, adminapi.LimitDrivers, adminapi.AttentionWaiting)
}

func TestExitingExecutorsAreDiagnosedAndLoggedOnce(t *testing.T) {
	for _, life := range []time.Duration{2 * time.Second, 6 * time.Minute} {
		t.Run(life.String(), func(t *testing.T) {
			s := newScene(t)
			s.worker("w", 4, 8192)
			app := s.app(1, 1024, maxCores(2))
			s.exit(app, life, 1)
			s.expect(app, adminapi.LimitMaxCores, "") // two at once may be chance
			s.exit(app, life, 1)
			s.exit(app, life, 52)
			want := fmt.Sprintf("6 executors exited within %.0f s of starting, the last with exit code 52",
				life.Seconds()+1)
			why := s.expect(app, adminapi.LimitExiting, adminapi.AttentionFailing, want)
			require.Equal(t, "RUNNING", why.SubjectState)
			assert.Equal(t, 5, why.Exits.Last.ID)
			assert.NotEmpty(t, s.b.Explain()[app].Attention)
			s.pass(time.Second)
			assert.Equal(t, 1, strings.Count(s.log.String(), "[WARN]"), "warnings in:\n%s", &s.log)
			assert.Contains(t, s.log.String(), app)
			s.pass(life + 2*time.Minute)
			s.expect(app, adminapi.LimitMaxCores, "") // the replacements have survived
		})
	}
}

func TestExitsExplainAnApplicationThatHasEnded(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	app := s.app(1, 1024, maxCores(1))
	for range fsm.DefaultSettings().MaxExecutorRetries {
		s.exit(app, time.Second, 1)
	}
	s.pass(24 * time.Hour)
	why := s.expect(app, adminapi.LimitExiting, adminapi.AttentionFailing, "10 executors")
	assert.Equal(t, "FAILED", why.SubjectState, "state")
}

func TestOrdinaryExitsAreNotASeries(t *testing.T) {
	for status, life := range map[int]time.Duration{0: time.Second, terminated: time.Minute, 1: time.Hour} {
		s := newScene(t)
		s.worker("w", 4, 8192)
		app := s.app(1, 1024, maxCores(1))
		for range 4 {
			s.exit(app, life, status)
		}
		s.expect(app, adminapi.LimitMaxCores, "")
		assert.Empty(t, s.log.String(), "log after exit status %d", status)
	}
}

func TestFitAgreesWithThePlanner(t *testing.T) {
	s := newScene(t)
	s.worker("cores-bound", 5, 65536)
	s.worker("memory-bound", 16, 7000)
	s.worker("drained", 16, 65536)
	s.n.apply(t, fsm.DrainHost{Meta: s.meta(), Host: "drained", On: true})
	fit := s.b.Fit(2, 2048)
	assert.Equal(t, adminapi.Fit{Executors: 5, Workers: 2, Text: "5 executors would start now, on 2 workers."}, fit)
	assert.Len(t, s.b.Executors(s.app(2, 2048)), fit.Executors)
	fit = s.b.Fit(64, 1024)
	assert.Zero(t, fit.Executors)
	assert.Contains(t, fit.Text, "fits no worker")
}

func TestApplicationOfDriverIsNamedOnlyIfUnambiguous(t *testing.T) {
	s := newScene(t)
	s.worker("w", 16, 65536)
	expect := func(driver, app string) {
		t.Helper()
		d, _ := s.b.Driver(driver)
		assert.Equal(t, app, d.AppID, "the application of %s", driver)
	}
	first := s.driver(1, 1024)
	s.app(1, 1024, maxCores(1), func(r *fsm.RegisterApplication) { r.Source = "192.0.2.99" })
	expect(first, "")
	app := s.app(1, 1024, maxCores(1))
	s.pass(5 * time.Minute)
	second, third := s.driver(1, 1024), s.driver(1, 1024)
	s.app(1, 1024, maxCores(1))
	expect(first, app)
	expect(second, "")
	expect(third, "")
}

// A standby has no sessions, so only the state tells it why the leader leaves the free cores alone.
func TestStandbyPromisesNoExecutorToUnreachableDriver(t *testing.T) {
	s := newScene(t)
	s.worker("w", 1, 1024)
	app := s.app(1, 1024)
	s.n.apply(t, fsm.ExecutorChanged{Meta: s.meta(), AppID: app, WorkerID: "w", State: fsm.ExecutorKilled,
		Message: new("stopped because its driver was unreachable"), WorkerStopping: true})
	s.expect(app, adminapi.LimitSilent, adminapi.AttentionSilent, "its driver at d:1 was unreachable")

	s.schedule()
	s.expect(app, adminapi.LimitCores, "")
}
