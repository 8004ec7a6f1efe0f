package admin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func user(name string) func(*fsm.RegisterApplication) {
	return func(r *fsm.RegisterApplication) { r.User = name }
}

func optOut(r *fsm.RegisterApplication) { r.NeverReclaim = true }

// defaultSize leaves spark.executor.cores unset, and sets spark.task.cpus.
func defaultSize(taskCores int) func(*fsm.RegisterApplication) {
	return func(r *fsm.RegisterApplication) {
		r.DefaultProfile.Cores = nil
		r.DefaultProfile.TaskCores = taskCores
	}
}

// newFinalizedScene returns a scene with the current protocol version. That of newScene cannot overcommit cores.
func newFinalizedScene(t *testing.T) *scene {
	s := newScene(t)
	s.n.apply(t, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	return s
}

// share changes the setting, but does not schedule.
func (s *scene) share(on bool, grace string) adminapi.SharingChange {
	s.t.Helper()
	s.b.cfg.Leader.(*fakeLeader).t = s.t
	change, err := s.b.SetSharing(s.t.Context(), adminapi.SharingRequest{On: on, Grace: grace})
	require.NoError(s.t, err)
	return change
}

func (s *scene) expectNoAdviceToShare(id string) {
	s.t.Helper()
	why, _ := s.b.WhyWaiting(id)
	assert.NotContains(s.t, why.Next, "run raftctl sharing on", why.Text)
}

// A cluster of an earlier release has stored that release's default grace period, even if sharing was never on.
func TestTurningSharingOnTakesNothing(t *testing.T) {
	for _, stored := range []int64{0, 15_000, 60_000, fsm.GraceNever} {
		t.Run(fmt.Sprint(stored), func(t *testing.T) {
			s := newFinalizedScene(t)
			s.n.apply(t, fsm.SetSharing{Meta: s.meta(), Sharing: fsm.Sharing{GraceMillis: stored}})
			s.worker("w1", 1, 1024)
			s.worker("w2", 1, 1024)
			s.app(1, 1024)
			visitor := s.app(1, 1024)
			advice := []string{"--memory 2g", "raftctl sharing on --grace 15s", "any job with a shuffle",
				"spark.stage.maxConsecutiveAttempts"}
			s.expect(visitor, adminapi.LimitCores, "", advice...)
			s.expectNoAdviceToShare(visitor)

			require.Empty(t, s.share(true, "").Reclaims, "reclaims in the response")
			s.schedule()
			require.Zero(t, s.n.View().Totals().ExecutorsParked, "parked executors")
			s.expect(visitor, adminapi.LimitMemory, "", append(advice, "evictions are off")...)
		})
	}
}

func TestEvictionIsOfferedToARunningApplicationBelowItsShare(t *testing.T) {
	s := newFinalizedScene(t)
	s.worker("w", 4, 4096)
	s.share(true, "")
	s.app(1, 1024, maxCores(3))
	s.expect(s.app(1, 1024), adminapi.LimitMemory, "", "holds 1 of the 2 cores of its share", "evictions are off",
		"raftctl sharing on --grace 15s", "any job with a shuffle")
}

func TestSharingKeepsItsGracePeriodUntilItIsTurnedOnAgain(t *testing.T) {
	s := newScene(t)
	for _, step := range []struct {
		on      bool
		grace   string
		want    int64
		changed bool
	}{
		{true, "5m", 300_000, true}, {true, "", 300_000, false}, {false, "", 300_000, true},
		{true, "", fsm.GraceNever, true}, {true, "0s", 0, true}, {true, "never", fsm.GraceNever, true},
	} {
		change := s.share(step.on, step.grace)
		got := s.n.View().Sharing()
		assert.Equal(t, step.on, got.On, "%+v", step)
		assert.Equal(t, step.want, got.GraceMillis, "%+v", step)
		assert.Equal(t, step.changed, change.Changed, "%+v", step)
	}
	for _, grace := range []string{"60", "-1s", "soon", "721h"} {
		_, err := s.b.SetSharing(t.Context(), adminapi.SharingRequest{On: true, Grace: grace})
		assert.Equal(t, adminapi.CodeBadRequest, adminapi.ErrorCode(err), "grace %q: %v", grace, err)
	}
}

func TestOvercommitNeedsAFinalizedUpgrade(t *testing.T) {
	s := newScene(t)
	s.worker("w", 2, 4096)
	s.share(true, "")
	s.app(0, 1024, defaultSize(0))
	second := s.app(0, 1024, defaultSize(0))
	s.expect(second, adminapi.LimitCores, "", "run raftctl upgrade finalize")
	set := func(factor int) string {
		_, err := s.b.SetSharing(t.Context(), adminapi.SharingRequest{On: true, Overcommit: factor})
		status := s.b.Sharing()
		return fmt.Sprint(status.Overcommit, " ", status.Note == overcommitAwaitsUpgrade, " ", adminapi.ErrorCode(err))
	}
	got := []string{set(0), set(1)}
	s.n.apply(t, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	got = append(got, set(0), set(2), set(0), set(-1), set(fsm.MaxOvercommit+1))
	want := []string{
		"1 true ", "1 true bad_request", "4 false ", "2 false ", "2 false ", "2 false bad_request", "2 false bad_request",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("factor, note and error (-want +got):\n%s", diff)
	}
}

func TestOvercommittedCoresAreShownAsSuch(t *testing.T) {
	s := newFinalizedScene(t)
	s.worker("full", 2, 4096)
	s.share(true, "")
	first := s.app(0, 1024, defaultSize(1))
	s.expect(first, adminapi.LimitCores, "", "the cluster is full", "No action is needed")
	s.app(0, 1024, defaultSize(1))
	s.worker("idle", 2, 4096)
	w, _ := s.b.Worker("full")
	counts := s.b.Status().Counts
	got := []int{w.Worker.CoresUsed, w.Worker.CoresOvercommitted, counts.CoresUsed, counts.CoresOvercommitted}
	if diff := cmp.Diff([]int{2, 2, 2, 2}, got); diff != "" {
		t.Errorf("used and overcommitted cores of the worker and the cluster (-want +got):\n%s", diff)
	}
}

func TestAdviceNamesTheSettingThatWouldHelp(t *testing.T) {
	const moreMemory = "--memory 2g (SPARK_WORKER_MEMORY=2g), or spark.executor.memory=512m in every job"
	for name, tc := range map[string]struct {
		workers, memoryMB, holders int
		on                         bool
		grace, limit, advice       string
	}{
		"sharing is off":         {1, 2048, 1, false, "", adminapi.LimitCores, "now: run raftctl sharing on"},
		"room for one executor":  {1, 1024, 1, true, "", adminapi.LimitMemory, moreMemory + "."},
		"the same, sharing off":  {1, 1024, 1, false, "", adminapi.LimitCores, moreMemory + ", and fair sharing"},
		"room for a smaller one": {1, 1536, 1, true, "", adminapi.LimitMemory, "spark.executor.memory=512m it would"},
		"the factor":             {1, 8192, 4, true, "", adminapi.LimitCores, "now with raftctl sharing on --overcommit 5"},
		"memory and the factor": {1, 4096, 4, true, "", adminapi.LimitCores, "=5g), or spark.executor.memory=819m in " +
			"every job, and a higher overcommit factor"},
		"the factor before evictions": {2, 8192, 4, true, "", adminapi.LimitCores, "raftctl sharing on --overcommit 5"},
		"evictions would not help":    {1, 1024, 1, true, "15s", adminapi.LimitMemory, moreMemory + "."},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFinalizedScene(t)
			for i := range tc.workers {
				s.worker(fmt.Sprint("w", i), 1, tc.memoryMB)
			}
			s.share(tc.on, tc.grace)
			for range tc.holders {
				s.app(0, 1024, defaultSize(1))
			}
			s.expect(s.app(0, 1024, defaultSize(1)), tc.limit, "", tc.advice)
		})
	}
}

func TestExecutorThatStaysParkedIsExplained(t *testing.T) {
	s := newFinalizedScene(t)
	s.worker("w", 2, 2048)
	s.share(true, "15s")
	first := s.app(1, 1024)
	s.app(1, 1024)
	s.share(false, "never")
	s.expect(first, adminapi.LimitMemory, "", "End them with raftctl sharing on --grace", "any job with a shuffle")
}

func TestExecutorsThatCannotRunATaskAreReported(t *testing.T) {
	s := newFinalizedScene(t)
	s.worker("w", 4, 16384)
	s.app(2, 1024, maxCores(2))
	tooSmall := s.app(0, 1024, defaultSize(4))
	s.expect(tooSmall, adminapi.LimitTaskCPUs, adminapi.AttentionStuck, "spark.task.cpus is 4", "spark.executor.cores")

	s.share(true, "")
	s.expect(s.app(0, 1024, defaultSize(8)), adminapi.LimitTooLarge, adminapi.AttentionStuck, "spark.task.cpus=4")
	s.expect(s.app(0, 1024, defaultSize(4), maxCores(2)), adminapi.LimitMaxCores, adminapi.AttentionStuck)
	unknown := s.expect(s.app(0, 1024, defaultSize(0)), adminapi.LimitCores, "", "spark.task.cpus")
	assert.NotContains(t, unknown.Next, "No action", "advice when the size of the tasks is unknown")
}

// The state is empty before a cluster forms, but also while it awaits a restore, or has restarted without a quorum.
func TestSharingGivesNoAdviceFromAnEmptyState(t *testing.T) {
	b := newBackend(newNode(), leader.Status{})
	assert.Empty(t, b.Sharing().Note, "note")
}

func TestSharingNotesAPropertyThatDisagrees(t *testing.T) {
	s := newFinalizedScene(t)
	s.share(true, "")
	assert.Empty(t, s.b.Sharing().Note, "without the property")
	s.b.cfg.Sharing = new(true)
	assert.Empty(t, s.b.Sharing().Note, "with a property that agrees")
	s.share(false, "")
	assert.Contains(t, s.b.Sharing().Note, "is off, because spark.raftmaster.sharing=true", "note")
	log := hclog.New(&hclog.LoggerOptions{Output: &s.log})
	s.b.logSharingNote(log, s.b.logSharingNote(log, ""))
	assert.Equal(t, 1, strings.Count(s.log.String(), "has no effect"), "warnings: %s", &s.log)
}

func TestSharesAndParkedExecutorsAreShown(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 16384)
	first := s.app(1, 1024, user("ann"))
	second := s.app(1, 1024, user("bob"))
	s.expect(second, adminapi.LimitCores, "", "would make room for it")
	s.expectNoAdviceToShare(first)

	before := s.n.View().Digest()
	preview, err := s.b.PreviewSharing(adminapi.SharingRequest{On: true, Grace: "60s"})
	require.NoError(t, err)
	require.Len(t, preview.Reclaims, 4)
	require.Equal(t, before, s.n.View().Digest())
	r := preview.Reclaims[0]
	assert.Equal(t, "park now", r.Step())
	assert.Equal(t, "job1", r.AppName)
	assert.Equal(t, second, r.ForID)
	assert.Equal(t, 1, r.Executor.Cores)

	s.share(true, "60s")
	s.expect(second, adminapi.LimitNone, "", "fair sharing is making room")
	s.schedule()
	s.expect(second, adminapi.LimitNone, "", startsShortly)
	s.schedule()
	s.expect(first, adminapi.LimitShare, "", "holds 2 cores and wants more, but its share is 2 cores")
	ann := s.b.Sharing().Users[0]
	assert.Equal(t, adminapi.Share{Cores: 2, MemoryMB: 2048}, *ann.Share)
	assert.Equal(t, 2, ann.Cores)
	assert.Equal(t, 4096, ann.MemoryMB)
	assert.Equal(t, 2, ann.ParkedExecutors)
	assert.Equal(t, first, ann.Apps[0].ID)

	w, _ := s.b.Worker("w")
	var sum adminapi.Share
	for _, e := range w.Executors {
		sum.Cores += e.Cores
		sum.MemoryMB += e.MemoryMB
	}
	assert.Equal(t, w.Worker.CoresUsed, sum.Cores)
	assert.Equal(t, w.Worker.MemoryUsedMB, sum.MemoryMB)
	assert.Equal(t, 2, w.Worker.ParkedExecutors)
	_, err = s.b.Drain(t.Context(), adminapi.DrainRequest{Worker: "w", On: true, IdleOnly: true})
	assert.ErrorContains(t, err, "6 executors (2 parked)", "drain")
}

func TestLoneApplicationIsToldThatTheClusterIsFull(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 16384)
	s.share(true, "")
	s.expect(s.app(1, 1024), adminapi.LimitCores, "", "has 4 executors and wants more, but the cluster is full")
}

func TestWaitForAnEvictionIsExplained(t *testing.T) {
	s := newScene(t)
	s.worker("w", 2, 2048)
	first, second := s.app(1, 1024), s.app(1, 1024)
	s.expect(second, adminapi.LimitCores, "", "raftctl sharing on --grace 15s")
	s.share(true, "60s")
	s.schedule()
	s.pass(5 * time.Second)
	s.share(false, "")
	s.expect(second, adminapi.LimitMemory, "", "raftctl sharing on --grace 15s") // the room would return to the first
	s.share(true, "60s")
	why := s.expect(second, adminapi.LimitGrace, "", "its grace period ends in 55 s")
	assert.Equal(t, s.now+55_000, why.Profiles[0].UntilMillis)

	s.pass(55 * time.Second)
	s.expect(second, adminapi.LimitNone, adminapi.AttentionWaiting, "is making room")
	s.schedule()
	app, _ := s.b.App(first)
	require.Len(t, app.Removed, 1, "removed")
	assert.Equal(t, "EVICTED", app.Removed[0].Status())
	assert.False(t, app.Removed[0].Crashed(), "the eviction counts as a crash")
	w, _ := s.b.Worker("w")
	assert.Empty(t, w.Failures, "the eviction counts as a failure")
	assert.Nil(t, s.b.Suspects(first).Exits)
}

func TestSharingIsNotRecommendedIfItWouldNotHelp(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 16384)
	s.app(1, 1024, optOut)
	app, driver := s.app(1, 1024), s.driver(1, 1024)
	s.expectNoAdviceToShare(app)
	s.expectNoAdviceToShare(driver)
	s.share(true, "60s")
	s.expect(app, adminapi.LimitCores, "", "no executor that may be reclaimed", "RAFTMASTER_RECLAIM=never")
	s.expect(driver, adminapi.LimitCores, "", "no executor that may be reclaimed")
}

func TestDriversBeyondHalfOfTheClusterAreExplained(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 16384)
	s.app(1, 1024)
	first, second := s.driver(2, 1024), s.driver(1, 1024)
	s.expect(first, adminapi.LimitCores, "", "would make room for it")
	s.expectNoAdviceToShare(second)
	s.share(true, "60s")
	s.schedule()
	s.expect(first, adminapi.LimitNone, "", startsShortly)
	s.schedule()
	s.expect(second, adminapi.LimitCores, "", "more than half of the cluster")
}

func TestUserLabelsAreBounded(t *testing.T) {
	users := []adminapi.SharingUser{{Name: otherUsers, Cores: 1000}, {Name: "\xff", Cores: 1000}}
	total := 2000
	for i := range 100 {
		users = append(users, adminapi.SharingUser{Name: fmt.Sprint("user", i), Cores: i})
		total += i
	}
	totals := totalsByUser(users)
	for _, u := range totals {
		total -= u.held.Cores
	}
	require.LessOrEqual(t, len(totals), maxUsers+1)
	assert.Zero(t, total, "cores missing in %v", totals)
	assert.Equal(t, 99, totals["user99"].held.Cores)
	assert.Equal(t, 1000, totals["?"].held.Cores)
}

// disturb makes one random change to the scene, which may or may not be followed by a pass.
func (s *scene) disturb(r *rand.Rand, local *leader.Status) {
	view := s.n.View()
	worker := fmt.Sprint("w", r.IntN(3))
	apps := slices.Collect(view.ActiveApplications)
	switch n := r.IntN(12); {
	case n < 3 || len(apps) == 0:
		s.app(1+r.IntN(3), 1024<<r.IntN(3), user(fmt.Sprint("u", r.IntN(2))), func(a *fsm.RegisterApplication) {
			a.NeverReclaim = r.IntN(6) == 0
			if r.IntN(3) == 0 {
				a.MaxCores = new(1 + r.IntN(4))
			}
			if r.IntN(3) == 0 {
				a.DefaultProfile.Cores = nil
			}
		})
	case n == 3:
		s.driver(1+r.IntN(2), 1024)
	case n == 4:
		s.n.apply(s.t, fsm.FinishApplication{Meta: s.meta(), AppID: apps[r.IntN(len(apps))].ID, State: fsm.AppFinished})
	case n == 5:
		s.n.apply(s.t, fsm.DrainHost{Meta: s.meta(), Host: worker, On: !view.Drained(worker)})
	case n == 6:
		s.share(!view.Sharing().On, []string{"0s", "30s", "never"}[r.IntN(3)])
	case n == 7:
		local.WorkerNotes[worker] = []string{"", "shutting down"}[r.IntN(2)]
	case n == 8:
		clear(local.SilentApps)
		local.SilentApps[apps[r.IntN(len(apps))].ID] = leader.Silence{}
	case n == 9:
		s.failExecutor(apps[r.IntN(len(apps))], r.IntN(2) == 0)
	default:
		s.now += int64(r.IntN(20_000))
	}
}

// failExecutor lets an executor of the application fail, if it has one.
func (s *scene) failExecutor(a *fsm.Application, workerFault bool) {
	executors := s.b.Executors(a.ID)
	if len(executors) == 0 {
		return
	}
	e := executors[len(executors)-1]
	s.n.apply(s.t, fsm.ExecutorChanged{Meta: s.meta(), AppID: a.ID, ExecID: e.ID, WorkerID: e.WorkerID,
		State: fsm.ExecutorFailed, Message: new("failed"), WorkerFault: workerFault})
}

func placesFor(plan fsm.PlanResult, id string) bool {
	return slices.ContainsFunc(plan.Placements, func(p fsm.Placement) bool { return p.AppID == id }) ||
		slices.ContainsFunc(plan.Drivers, func(p fsm.DriverPlacement) bool { return p.DriverID == id })
}

func getsRoom(plan fsm.PlanResult, id string) bool {
	return placesFor(plan, id) || slices.ContainsFunc(plan.Shares, func(x fsm.Share) bool {
		return x.ID == id && (x.Outlook == fsm.ShareStarting || x.Outlook == fsm.ShareAwaitsGrace)
	})
}

// In random clusters, an explanation promises a start exactly when the planner places something, and recommends sharing
// exactly when a dry run would give the subject more.
func TestExplanationsAgreeWithThePlanner(t *testing.T) {
	limits := map[string]int{}
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := newScene(t)
		if seed%2 == 0 {
			s = newFinalizedScene(t)
		}
		s.b.cfg.Scheduling = fsm.PlanParams{SpreadOutApps: r.IntN(2) == 0, MaxDrivers: r.IntN(3)}
		local := &s.b.cfg.Leader.(*fakeLeader).local
		local.WorkerNotes = map[string]string{}
		local.SilentApps = map[string]leader.Silence{}
		for i := range 3 {
			s.worker(fmt.Sprint("w", i), 1+r.IntN(6), 2048<<r.IntN(3))
		}
		for step := range 20 {
			s.disturb(r, local)
			if problems := s.disagreements(local, limits); len(problems) > 0 {
				t.Errorf("seed %d, step %d: %s", seed, step, problems[0])
				break
			}
		}
	}
	for _, limit := range []string{adminapi.LimitNone, adminapi.LimitQueue, adminapi.LimitShare, adminapi.LimitGrace,
		adminapi.LimitCores, adminapi.LimitSilent, adminapi.LimitMaxCores, adminapi.LimitWorkerFault} {
		assert.NotZero(t, limits[limit], "no cluster had the limit %s", limit)
	}
}

// disagreements compares each explanation with the planner's result, and counts the limits.
func (s *scene) disagreements(local *leader.Status, limits map[string]int) (problems []string) {
	view := s.n.View()
	params := local.PlanParams(s.b.cfg.Scheduling, time.UnixMilli(s.now))
	plan := fsm.Plan(view, params)
	params.Sharing = new(view.Sharing())
	params.Sharing.On = true
	params.Sharing.GraceMillis = fsm.GraceNever
	dryRun := fsm.Plan(view, params)
	params.Sharing.GraceMillis = 15_000
	evicting := fsm.Plan(view, params)
	var ids []string
	view.ActiveApplications(appendTo(&ids, func(a *fsm.Application) string { return a.ID }))
	view.WaitingDrivers(appendTo(&ids, func(d *fsm.Driver) string { return d.ID }))
	for _, id := range ids {
		why, _ := s.b.WhyWaiting(id)
		request := why.Driver
		if request == nil {
			request = &why.Profiles[0].WhyRequest
		}
		limits[request.Limit]++
		if strings.Contains(request.Text, "should start shortly") != placesFor(plan, id) {
			problems = append(problems, fmt.Sprintf("%s: %q, but the plan is %+v", id, request.Text, plan))
		}
		if strings.Contains(why.Next, "with evictions") && !getsRoom(evicting, id) {
			problems = append(problems, fmt.Sprintf("%s: %q; dry run with evictions: %+v", id, why.Next, evicting))
		}
		served := request.Limit == adminapi.LimitNone || request.Limit == adminapi.LimitGrace
		held := slices.Contains([]string{adminapi.LimitSilent, adminapi.LimitBackOff, adminapi.LimitExiting,
			adminapi.LimitReconcile}, why.Limit)
		want := !view.Sharing().On && getsRoom(dryRun, id) && !served && !held
		if strings.Contains(why.Next, "run raftctl sharing on") != want {
			problems = append(problems, fmt.Sprintf("%s: %q, %q; dry run: %+v", id, why.Text, why.Next, dryRun))
		}
	}
	return problems
}
