package fsm_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

const grace = 15_000

type fleet struct{ workers, cores, memoryMB, gpus int }

func TestNothingIsTakenWhileThereIsRoom(t *testing.T) {
	for name, tc := range map[string]struct {
		fleet fleet
		jobs  []job
		want  []int
	}{
		"a notebook and a visitor":       {fleet{1, 2, 2 * gib, 0}, []job{{}, {}}, []int{2, 2}},
		"as many as the factor":          {fleet{2, 8, 4 * gib, 0}, []job{{}, {}, {}, {}}, []int{16, 16, 16, 16}},
		"fixed sizes":                    {fleet{4, 8, 64 * gib, 0}, []job{{cores: 4}, {cores: 2}}, []int{32, 32}},
		"tasks that need a whole worker": {fleet{1, 4, 8 * gib, 0}, []job{{taskCores: 4}, {}}, []int{4, 4}},
		"limits of the applications": {
			fleet{2, 8, 64 * gib, 0}, []job{{}, {maxCores: 2}, {cores: 2, target: 1}}, []int{16, 2, 2}},
		"executors that leave remainders": {fleet{10, 7, 64 * gib, 0}, []job{{cores: 4}, {cores: 4}}, []int{40, 40}},
		"an application that fits nowhere": {
			fleet{2, 8, 16 * gib, 0}, []job{{}, {memoryMB: 17 * gib}, {cores: 9}, {taskCores: 9}}, []int{16, 0, 0, 0}},
		"room for only one executor": {fleet{1, 1, gib, 0}, []job{{user: "ann"}, {user: "bob"}}, []int{1, 0}},
		"an application opts out":    {fleet{2, 8, 16 * gib, 0}, []job{{neverReclaim: true}, {}}, []int{16, 0}},
		"the others share the cores that it has left": {
			fleet{2, 8, 16 * gib, 0}, []job{{neverReclaim: true, cores: 4, maxCores: 12}, {}, {}}, []int{12, 4, 4}},
		"a newcomer opts out": {
			fleet{2, 8, 16 * gib, 0}, []job{{}, {neverReclaim: true}, {}}, []int{16, 16, 16}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, fsm.DefaultOvercommit)
			c.addWorkers(tc.fleet.workers, tc.fleet.cores, tc.fleet.memoryMB, tc.fleet.gpus)
			for _, j := range tc.jobs {
				c.start(j)
			}
			c.wantCores(tc.want...)
			c.settle()
			c.wantReclaims(0, 0)
		})
	}
}

// Memory is ample, so only the factor of 2 limits the applications. The newcomer need not wait for an eviction.
func TestSharesAtTheLimit(t *testing.T) {
	for name, tc := range map[string]struct {
		fleet fleet
		jobs  []job
		want  []int
	}{
		"default settings": {fleet{3, 8, 64 * gib, 0}, []job{{}, {}, {}}, []int{16, 16, 16}},
		"whole executors":  {fleet{2, 8, 64 * gib, 0}, []job{{}, {}, {}}, []int{16, 8, 8}},
		"a small demand is met in full": {
			fleet{2, 8, 64 * gib, 0}, []job{{cores: 1}, {cores: 1}, {maxCores: 2}}, []int{15, 15, 2}},
		"users come before applications": {
			fleet{3, 8, 64 * gib, 0},
			[]job{{user: "ann", cores: 1}, {user: "ann", cores: 1}, {user: "ann", cores: 1}, {user: "bob", cores: 1}},
			[]int{8, 8, 8, 24}},
		"more applications than executors wait in turn": {
			fleet{1, 4, 64 * gib, 0}, []job{{}, {}, {}}, []int{4, 4, 0}},
		"a user who has none gets the last executor of an application": {
			fleet{1, 4, 64 * gib, 0}, []job{{user: "ann"}, {user: "ann"}, {user: "bob"}}, []int{4, 0, 4}},
		"no user loses the last executor": {
			fleet{1, 4, 64 * gib, 0}, []job{{user: "ann"}, {user: "bob"}, {user: "eve"}}, []int{4, 4, 0}},
		"a user who has one gets no application's last": {
			fleet{2, 4, 64 * gib, 0},
			[]job{{user: "ann"}, {user: "ann"}, {user: "ann"}, {user: "ann"}, {user: "bob"}}, []int{4, 4, 4, 0, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, 2)
			c.addWorkers(tc.fleet.workers, tc.fleet.cores, tc.fleet.memoryMB, tc.fleet.gpus)
			for _, j := range tc.jobs {
				c.start(j)
			}
			c.wantCores(tc.want...)
			c.settle()
			c.wantCores(tc.want...)
			c.wantReclaims(c.parks, c.parks)
		})
	}
}

// The shares add up to more executors than fit.
func TestRemaindersOfMemoryAreSharedEvenly(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(10, 4, 15*gib, 0)
	c.start(job{memoryMB: 8 * gib})
	c.start(job{memoryMB: 8 * gib})
	c.settle()
	c.wantCores(20, 20)
}

func TestUnbookedCoresAreUsedFirst(t *testing.T) {
	for policy := range fsm.WorkerID + 1 {
		for _, spreadOut := range []bool{true, false} {
			c := newSharedCluster(t, fsm.DefaultOvercommit)
			c.params = fsm.PlanParams{Policy: policy, SpreadOutApps: spreadOut, SpreadOutDrivers: spreadOut}
			c.addWorkers(1, 4, 16*gib, 0)
			c.start(job{maxCores: 4})
			c.addWorkers(1, 8, 16*gib, 0)
			c.submitDriver(1, gib)
			c.wantExecutors(c.start(job{cores: 2, target: 1}), "w1:2")
			c.wantExecutors(c.start(job{maxCores: 4}), "w1:4")
			assert.Zero(t, c.view().Totals().CoresOvercommitted, "%s: overcommitted cores\n%s", policy, c)
			c.wantExecutors(c.start(job{}), "w0:4", "w1:8") // the one free core makes no executor of its own
		}
	}
}

func TestSingleExecutorGoesToTheLargestBookedWorker(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(1, 16, 64*gib, 0)
	c.addWorkers(1, 2, 64*gib, 0)
	c.start(job{})
	c.wantExecutors(c.start(job{target: 1}), "w0:16")
}

func TestExecutorsHoldWholeTasks(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(2, 4, 16*gib, 0)
	spread := job{taskCores: 4, maxCores: 4}
	c.params.Sharing = &fsm.Sharing{}
	underSpark := c.start(spread)
	c.wantExecutors(underSpark, "w0:2", "w1:2")
	c.params.Sharing = nil
	second := c.start(job{taskCores: 2})
	c.wantExecutors(second, "w0:2", "w1:2")
	c.finish(second)
	c.finish(underSpark)
	c.wantExecutors(c.start(spread), "w1:4")
	c.submitDriver(1, gib)
	c.wantExecutors(c.start(job{taskCores: 2}), "w0:2")
}

func TestApplyEnforcesTheFactor(t *testing.T) {
	c := newFirstVersionCluster(t)
	c.addWorkers(1, 4, 16*gib, 0)
	place := func() int {
		p := fsm.Placement{AppID: c.register(job{}), WorkerID: "w0", Cores: 4, MemoryMB: gib}
		return len(c.apply(fsm.PlaceExecutors{Placements: []fsm.Placement{p}}).Value.(fsm.PlaceResult).Placed)
	}
	got := []int{place(), place()}
	c.apply(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	got = append(got, place())
	c.apply(fsm.SetSharing{})
	got = append(got, place())
	c.apply(fsm.SetSharing{Sharing: fsm.Sharing{On: true, Overcommit: 3}})
	got = append(got, place(), place())
	if diff := cmp.Diff([]int{1, 0, 1, 0, 1, 0}, got); diff != "" {
		t.Errorf("placed executors (-want +got):\n%s", diff)
	}
	totals := c.view().Totals()
	if diff := cmp.Diff([]int{4, 8}, []int{totals.CoresUsed, totals.CoresOvercommitted}); diff != "" {
		t.Errorf("used and overcommitted cores (-want +got):\n%s", diff)
	}
}

func TestFinalizingAnUpgradeStartsOvercommitment(t *testing.T) {
	c := newFirstVersionCluster(t)
	c.addWorkers(2, 4, 16*gib, 0)
	c.start(job{})
	c.start(job{})
	c.settle()
	c.wantCores(4, 4)
	c.wantReclaims(1, 1)
	c.apply(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	c.planNow()
	c.wantCores(8, 8)
}

// The example of the paper on dominant resource fairness.
func TestSharesFollowTheDominantResource(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 9, 18*gib, 0)
	c.register(job{user: "ann", cores: 1, memoryMB: 4 * gib})
	c.register(job{user: "bob", cores: 3, memoryMB: 1 * gib})
	c.settle()
	c.wantCores(3, 6)
	c.wantReclaims(0, 0)
}

// The most common workers hold one default executor each.
func TestVisitorOnTheSmallestWorkers(t *testing.T) {
	for name, stays := range map[string]bool{"it runs": true, "it ends within the grace period": false} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, fsm.DefaultOvercommit)
			c.addWorkers(2, 1, gib, 0)
			first := c.start(job{})
			visitor := c.start(job{})
			c.wantCores(1, 0)
			if stays {
				c.settle()
				c.wantCores(1, 1)
			}
			c.finish(visitor)
			c.settle()
			c.wantExecutors(first, "w0:1", "w1:1")
			c.wantReclaims(1, 1)
		})
	}
}

func TestEvictionWaitsForTheGracePeriod(t *testing.T) {
	for name, j := range map[string]job{"memory": {cores: 2, memoryMB: 6 * gib}, "GPU": {cores: 2, gpus: 1}} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, fsm.DefaultOvercommit)
			c.addWorkers(2, 4, 12*gib, 2)
			c.start(j)
			parkedAt := c.now
			second := c.start(j)
			c.wantCores(4, 0)
			share := shareOf(c.plan(), second)
			want := fsm.Share{ID: second, Cores: 4, MemoryMB: share.MemoryMB, Outlook: fsm.ShareAwaitsGrace,
				UntilMillis: parkedAt + grace}
			if diff := cmp.Diff(want, share); diff != "" {
				t.Errorf("share (-want +got):\n%s", diff)
			}
			c.now = parkedAt + grace - 1
			c.planNow()
			c.wantReclaims(2, 0)
			c.settle()
			c.wantCores(4, 4)
			c.wantReclaims(2, 2)
		})
	}
}

func TestGraceNever(t *testing.T) {
	c := newSharedCluster(t, 2)
	c.setGrace(fsm.GraceNever)
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{memoryMB: 3 * gib})
	needsMemory := c.start(job{memoryMB: 3 * gib})
	assert.Equal(t, fsm.ShareBlocked, shareOf(c.settle(), needsMemory).Outlook)
	c.finish(needsMemory)
	c.start(job{memoryMB: gib / 2})
	c.start(job{memoryMB: gib / 2}) // needs only cores
	c.settle()
	c.wantCores(8, 8, 0)
	c.wantReclaims(0, 0)
}

func TestLongApplicationAndThirtyShortOnes(t *testing.T) {
	for name, tc := range map[string]struct {
		workers, memoryMB int
		job               job
	}{
		"room for one executor per worker": {2, 1 * gib, job{}},
		"room for two on one worker":       {1, 2 * gib, job{}},
		"room for three on one worker":     {1, 3 * gib, job{}},
		"room for two on each of three":    {3, 2 * gib, job{}},
		"fixed sizes with one to spare":    {2, 3 * gib, job{cores: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, fsm.DefaultOvercommit)
			c.addWorkers(tc.workers, 4, tc.memoryMB, 0)
			c.start(tc.job)
			for range 30 {
				short := c.start(tc.job)
				for a, _ := c.view().Application(short); a.ExecutorCount == 0; a, _ = c.view().Application(short) {
					wakeAt := c.plan().WakeAtMillis
					require.NotZero(t, wakeAt, "%s does not start\n%s", short, c)
					c.now = wakeAt
					c.planNow()
				}
				c.now += 5000
				c.finish(short)
				c.settle()
				c.wantCores(4 * tc.workers)
			}
		})
	}
}

func TestWaitingDriversGetRoom(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{cores: 1, maxCores: 6})
	c.submitDriver(2, gib)
	c.submitDriver(2, gib)
	c.planNow()
	c.wantReclaims(0, 0)

	for range 10 {
		c.submitDriver(1, gib)
	}
	plan := c.settle()
	c.wantCores(4)
	assert.Equal(t, 4, c.view().Totals().DriversRunning, "running drivers must hold half of the memory\n%s", c)
	assert.Equal(t, fsm.ShareDriverLimit, plan.Shares[len(plan.Shares)-1].Outlook)
}

// Their applications register only once they run, and would find no memory.
func TestBurstOfDriversLeavesRoomForExecutors(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(2, 4, 16*gib, 0)
	for range 100 {
		c.submitDriver(1, gib)
	}
	c.settle()
	c.wantExecutors(c.start(job{}), "w0:4", "w1:4")
}

func TestDriversThatFitNowhereKeepNoCoresFromLaterOnes(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.params.DriverCompatible = func(d *fsm.Driver, _ *fsm.Worker) bool { return d.Cores == 1 }
	c.addWorkers(1, 4, 16*gib, 0)
	for _, cores := range []int{4, 4, 1} {
		c.submitDriver(cores, gib)
	}
	c.settle()
	assert.Equal(t, 1, c.view().Totals().DriversRunning, "running drivers")
}

// The driver's application would need the whole worker too, so neither could ever finish.
func TestDriverDoesNotTakeTheLastExecutor(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 4, 32*gib, 0)
	c.start(job{cores: 4})
	c.submitDriver(1, gib)
	c.settle()
	c.wantReclaims(0, 0)
}

// As under Spark, a stage with another profile waits until the executors of the previous one are released.
func TestProfilesOfOneApplicationTakeNothingFromEachOther(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(2, 8, 64*gib, 1)
	c.start(job{cores: 2, target: 4})
	second := c.start(job{cores: 2, target: 4})
	c.apply(fsm.SetTargets{Meta: c.meta(), AppID: second, Targets: []fsm.ProfileTarget{
		{Profile: job{cores: 2}.profile(0), Total: 0}, {Profile: job{cores: 2, gpus: 1}.profile(1), Total: 2},
	}})
	c.settle()
	c.apply(fsm.KillExecutors{AppID: second, IDs: []int{0, 1, 2, 3}})
	c.settle()
	c.wantExecutors(second, "w0:2", "w1:2")
	c.wantReclaims(0, 0)
}

func TestNewcomerThatOptsOutDoesNotDisplaceTheFirst(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(2, 4, 64*gib, 0)
	first := c.start(job{})
	c.start(job{neverReclaim: true})
	c.apply(fsm.KillExecutors{AppID: first, IDs: []int{0, 1}})
	c.planNow()
	c.wantCores(8, 8)
}

func TestShortStagesTakeNothing(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(4, 2, gib, 0)
	c.start(job{})
	dynamic := c.start(job{target: 1})
	c.settle()
	want := func(executors int) {
		c.apply(fsm.SetTargets{Meta: c.meta(), AppID: dynamic, Targets: []fsm.ProfileTarget{{Total: executors}}})
		c.planNow()
	}
	for range 10 {
		want(2)
		c.now += grace - 1
		c.planNow()
		want(1)
	}
	c.wantReclaims(1, 1)
	want(2)
	c.settle()
	c.wantCores(4, 4)
}

func TestNothingIsTakenForADriverWhoseApplicationCouldNotStart(t *testing.T) {
	for workers, want := range map[int]int{2: 0, 3: 1} {
		c := newSharedCluster(t, fsm.DefaultOvercommit)
		c.addWorkers(workers, 1, gib, 0)
		c.start(job{})
		c.submitDriver(1, gib)
		c.settle()
		c.wantReclaims(want, want)
	}
}

// The first application has spread its four cores over executors that hold more memory than its share.
func TestSmallExecutorsAreNoReasonToReclaim(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(3, 16, 4*gib, 0)
	c.start(job{user: "bob", memoryMB: 4 * gib, maxCores: 4})
	c.start(job{user: "ann", cores: 4})
	c.settle()
	before := c.evictions
	c.start(job{user: "ann", target: 2})
	c.settle()
	assert.LessOrEqual(t, c.evictions-before, 2, "evictions to start at most two executors\n%s", c)
}

func TestNothingIsReclaimedOnADrainedHost(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(2, 8, 16*gib, 0)
	first := c.start(job{})
	c.apply(fsm.DrainHost{Meta: c.meta(), Host: "w0", On: true})
	c.start(job{})
	c.wantCores(8, 8)
	w, _ := c.view().Worker("w0")
	assert.Zero(t, w.ParkedCount, "%s lost its executor on the drained host", first)
}

func TestSilentDriversNeitherGiveNorLoseTheirRoom(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(2, 4, 4*gib, 0)
	large := job{memoryMB: 3 * gib}
	silent := c.start(large)
	c.params.Ready = func(a *fsm.Application) bool { return a.ID != silent }
	second := c.start(large)
	c.settle()
	c.wantReclaims(0, 0)

	silent = ""
	c.planNow()
	c.wantReclaims(1, 0)
	silent = second // as after a failover
	c.now += grace
	c.planNow()
	c.wantCores(4, 0)
	c.wantReclaims(1, 1)
	silent = ""
	c.planNow()
	c.wantCores(4, 4)
}

func TestTurningSharingOffKeepsRunningExecutorsAndEndsParkedOnes(t *testing.T) {
	c := newSharedCluster(t, 2)
	c.addWorkers(2, 4, 16*gib, 0)
	for range 3 {
		c.start(job{})
	}
	c.apply(fsm.SetSharing{Sharing: fsm.Sharing{GraceMillis: grace}})
	c.start(job{})
	c.settle()
	c.wantCores(8, 4, 4, 0)
	c.wantReclaims(1, 1)
}

func TestDryRunChangesNothing(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.apply(fsm.SetSharing{})
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{})
	second := c.start(job{})
	c.wantCores(8, 0)
	c.params.Sharing = &fsm.Sharing{On: true, Overcommit: 1}
	plan := c.plan()
	require.Len(t, plan.Park, 1)
	require.Equal(t, second, plan.Park[0].For)
	assert.Equal(t, 1, c.apply(fsm.ReclaimExecutors{Park: plan.Park}).Value,
		"an executor was parked while sharing is off")
}

func TestReclaimMessagesAndEvents(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(1, 4, 4*gib, 0)
	first := c.start(job{})
	second := c.register(job{user: "bob"})
	reclaim := []fsm.Reclaim{{Executor: fsm.ExecutorKey{AppID: first}, For: second}}
	describe := func(r fsm.Result) string {
		var lines []string
		for _, effect := range r.Effects {
			lines = append(lines, effectText(effect))
		}
		for _, e := range r.Events {
			lines = append(lines, e.Message+" "+e.Reason)
		}
		return strings.Join(lines, "\n")
	}
	const (
		parked = `driver:1: ExecutorUpdated 0 DECOMMISSIONED message "parked for fair sharing" exit - host -`
		reason = "for app-20260102030405-0001 (job, user bob)"
	)
	assert.Empty(t, describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Evict: reclaim})),
		"evicting an executor in service")
	got := describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Park: reclaim}))
	assert.Equal(t, parked+"\nparked "+reason, got, "parking")
	assert.Empty(t, describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Park: reclaim, Evict: reclaim})),
		"parking again and evicting early")
	c.now += grace
	want := strings.Join([]string{
		parked,
		`driver:1: ExecutorUpdated 0 KILLED message "evicted ` + reason + `" exit 56 host -`,
		"w0:1: KillExecutor " + first + "/0",
		"evicted " + reason,
	}, "\n")
	assert.Equal(t, want, describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Evict: reclaim})), "evicting")
}

// An application with spark.decommission.enabled ends a parked executor itself.
func TestExitOfAParkedExecutorIsNoFailure(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(2, 4, 4*gib, 0)
	first := c.start(job{})
	c.start(job{})
	c.wantExecutors(first, "w0:0", "w1:4")
	r := c.apply(fsm.ExecutorChanged{Meta: c.meta(), AppID: first, ExecID: 1, WorkerID: "w0", State: fsm.ExecutorExited,
		ExitStatus: new(1)})
	a, _ := c.view().Application(first)
	failure := slices.ContainsFunc(r.Events, func(e fsm.Event) bool { return e.Failure })
	assert.Zero(t, a.RetryCount, "with events %+v", r.Events)
	assert.Zero(t, a.ParkedCount, "with events %+v", r.Events)
	assert.False(t, failure, "a failure is among the events %+v", r.Events)
	c.wantCores(4, 4)
}

func TestOnlyTheFirstElectionSetsSharing(t *testing.T) {
	m := fsm.NewMachine()
	on := fsm.Sharing{On: true, GraceMillis: grace}
	m.Apply(1, 1, fsm.LeaderElected{NodeID: "a", Settings: fsm.DefaultSettings(), Sharing: on})
	m.Apply(2, 2, fsm.LeaderElected{NodeID: "b", Settings: fsm.DefaultSettings()})
	assert.Equal(t, on, m.View().Sharing())
}

// A cluster that awaits a restore records its first election after it.
func TestRestoredSharingSurvivesTheFirstElection(t *testing.T) {
	for _, saved := range []fsm.Sharing{{On: true, GraceMillis: fsm.GraceNever}, {On: true}, {GraceMillis: grace}, {}} {
		lost := machineOf(t, []fsm.Command{fsm.SetSharing{Sharing: saved}})
		m := restoredCluster(t, snapshotOf(t, lost))
		configured := fsm.Sharing{On: !saved.On, GraceMillis: grace}
		elected := fsm.LeaderElected{NodeID: "a", Settings: fsm.DefaultSettings(), Sharing: configured}
		require.NoError(t, m.Apply(m.View().Index()+1, 1, elected).Err)
		saved.Overcommit = fsm.DefaultOvercommit
		assert.Equal(t, saved, m.View().Sharing())
	}
}

func TestHugeWorkersAreDividedQuickly(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(4, fsm.UnlimitedCores, 4*gib, 0)
	for range 3 {
		c.start(job{})
	}
	c.settle()
	assert.Zero(t, c.view().Totals().AppsWaiting, "waiting applications\n%s", c)
}

// Each back-off would otherwise cost the first application another executor.
func TestCrashLoopOfTheNewcomerParksOnlyOnce(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 4, 16*gib, 0)
	c.start(job{cores: 2})
	crashing := c.start(job{})
	for id := range 8 {
		report := fsm.ExecutorChanged{Meta: c.meta(), AppID: crashing, ExecID: id, WorkerID: "w0"}
		report.State = fsm.ExecutorRunning
		c.apply(report)
		report.State = fsm.ExecutorExited
		report.ExitStatus = new(1)
		c.apply(report)
		c.settle()
	}
	c.wantCores(2, 2)
	c.wantReclaims(1, 1)
}

// Dynamic allocation lowers the target at the end of every stage, and releases executors only when they stay idle.
func TestFallingTargetParksNothingWithinTheShare(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(2, 4, 16*gib, 0)
	dynamic := job{cores: 2, target: 2}
	notebook := c.start(dynamic)
	c.start(job{})
	c.apply(fsm.SetTargets{Meta: c.meta(), AppID: notebook, Targets: []fsm.ProfileTarget{{Profile: dynamic.profile(0)}}})
	c.settle()
	c.wantCores(4, 4)
	c.wantReclaims(0, 0)
}

func TestQueuedDriversDoNotTakeTheRoomOfAnEviction(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(4, 8, 16*gib, 0)
	large := job{cores: 4, memoryMB: 6 * gib}
	c.start(large)
	c.start(large)
	for range 40 {
		c.submitDriver(1, gib/2)
	}
	c.settle()
	c.wantCores(8, 8)
	for a := range c.view().ActiveApplications {
		c.finish(a.ID)
	}
	assert.Equal(t, 32, c.view().Totals().DriversRunning, "drivers on 32 cores that nobody else wants")
}

func TestLargeDriverDoesNotHoldUpOthers(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 8, 32*gib, 0)
	c.start(job{cores: 1})
	for _, cores := range []int{1, 6, 1} {
		c.submitDriver(cores, gib)
	}
	c.settle()
	c.wantCores(6)
}

func TestOldestExecutorIsTakenLast(t *testing.T) {
	c := newSharedCluster(t, fsm.DefaultOvercommit)
	c.addWorkers(2, 4, 2*gib, 0)
	long := c.start(job{cores: 1})
	for range 5 {
		visitor := c.start(job{})
		c.settle()
		c.finish(visitor)
	}
	_, kept := c.view().Executor(fsm.ExecutorKey{AppID: long})
	require.True(t, kept, "the first executor is not kept through %d evictions\n%s", c.evictions, c)
	assert.NotZero(t, c.evictions)
}

func TestIdleProfilesAreDroppedBesideParkedExecutors(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 4, 16*gib, 0)
	first := c.start(job{cores: 2})
	c.start(job{})
	c.wantReclaims(1, 0)
	for id := 1; id <= 2*fsm.MaxProfiles; id++ {
		c.apply(fsm.SetTargets{AppID: first, DropIdleProfiles: true, Targets: []fsm.ProfileTarget{
			{Profile: job{}.profile(id + 1), Total: 1}, {Profile: job{}.profile(id)},
		}})
	}
}

func TestDriversBeyondTheHalfFollowTheOrderOfDrivers(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.params.SpreadOutDrivers = false
	c.addWorkers(3, 4, 16*gib, 0)
	c.register(job{cores: 1, maxCores: 3})
	for range 10 {
		c.submitDriver(1, gib)
	}
	var got []string
	for _, d := range c.plan().Drivers[6:] {
		got = append(got, d.WorkerID)
	}
	// The first six have filled w0 and half of w1, and the application has a core on w1 and two on w2.
	assert.Equal(t, []string{"w1", "w2", "w2"}, got)
}

func TestDriverBeyondTheHalfTriesAFaultyWorker(t *testing.T) {
	c := newSharedCluster(t, 1)
	c.addWorkers(1, 4, 16*gib, 0)
	c.submitDriver(1, gib)
	plan := c.plan()
	c.commit(plan)
	c.apply(fsm.DriverChanged{Meta: c.meta(), DriverID: plan.Drivers[0].DriverID, WorkerID: "w0",
		State: fsm.DriverStateRelaunching, Exception: diskFull, WorkerFault: true})
	c.addWorkers(1, 4, 16*gib, 0)
	for range 5 {
		c.submitDriver(1, gib)
	}
	c.settle()
	w, _ := c.view().Worker("w0")
	assert.NotNil(t, w.Fault)
	assert.NotZero(t, w.DriverCount)
}
