package fsm_test

import (
	"slices"
	"strings"
	"testing"

	"raftmaster/fsm"
)

const grace = fsm.DefaultGraceMillis

func TestSharesAtOnce(t *testing.T) {
	type fleet struct{ workers, cores, memoryMB, gpus int }
	for name, tc := range map[string]struct {
		fleet fleet
		jobs  []job
		want  []int
	}{
		"default settings on one worker":  {fleet{1, 8, 16 * gib, 0}, []job{{}, {}}, []int{4, 4}},
		"default settings on two workers": {fleet{2, 8, 16 * gib, 0}, []job{{}, {}}, []int{8, 8}},
		"fixed sizes":                     {fleet{4, 8, 64 * gib, 0}, []job{{cores: 4}, {cores: 2}}, []int{16, 16}},
		"a small demand is met in full":   {fleet{2, 8, 64 * gib, 0}, []job{{cores: 1}, {maxCores: 2}}, []int{14, 2}},
		"a target limits the demand": {
			fleet{2, 8, 64 * gib, 0}, []job{{cores: 2}, {cores: 2, target: 1}}, []int{14, 2}},
		"users come before applications": {
			fleet{3, 8, 64 * gib, 0},
			[]job{{user: "ann", cores: 1}, {user: "ann", cores: 1}, {user: "ann", cores: 1}, {user: "bob", cores: 1}},
			[]int{4, 4, 4, 12}},
		"what one application does not want stays with its user": {
			fleet{3, 8, 64 * gib, 0},
			[]job{{user: "ann", cores: 1}, {user: "ann", cores: 1, maxCores: 2}, {user: "bob", cores: 1}},
			[]int{10, 2, 12}},
		"an executor larger than half of the cluster": {
			fleet{1, 8, 16 * gib, 0}, []job{{}, {cores: 6}}, []int{2, 6}},
		"an application that fits nowhere has no share": {
			fleet{2, 8, 16 * gib, 0}, []job{{}, {memoryMB: 17 * gib}}, []int{16, 0}},
		"more applications than executors wait in turn": {
			fleet{2, 4, 16 * gib, 0}, []job{{cores: 4}, {cores: 4}, {cores: 4}}, []int{4, 4, 0}},
		"executors that leave remainders on their workers": {
			fleet{10, 7, 64 * gib, 0}, []job{{cores: 4}, {cores: 4}}, []int{20, 20}},
		"an application opts out": {
			fleet{2, 8, 16 * gib, 0}, []job{{neverReclaim: true}, {}}, []int{16, 0}},
		"the others share what an application that opts out has left": {
			fleet{2, 8, 16 * gib, 0}, []job{{neverReclaim: true, cores: 4, maxCores: 12}, {}, {}}, []int{12, 2, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, grace)
			c.addWorkers(tc.fleet.workers, tc.fleet.cores, tc.fleet.memoryMB, tc.fleet.gpus)
			for _, j := range tc.jobs {
				c.start(j)
			}
			c.wantCores(tc.want...)
			c.settle()
			c.wantCores(tc.want...)
			c.wantReclaims(c.parks, 0)
		})
	}
}

// The example of the paper on dominant resource fairness.
func TestSharesFollowTheDominantResource(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 9, 18*gib, 0)
	c.register(job{user: "ann", cores: 1, memoryMB: 4 * gib})
	c.register(job{user: "bob", cores: 3, memoryMB: 1 * gib})
	c.settle()
	c.wantCores(3, 6)
	c.wantReclaims(0, 0)
}

func TestCoresReturnWhenTheNewcomerEnds(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(2, 8, 16*gib, 0)
	c.start(job{})
	c.finish(c.start(job{}))
	c.wantCores(16)
	c.settle()
	c.wantReclaims(1, 0)
}

func TestEvictionWaitsForTheGracePeriod(t *testing.T) {
	for name, j := range map[string]job{"memory": {cores: 2, memoryMB: 6 * gib}, "GPU": {cores: 2, gpus: 1}} {
		t.Run(name, func(t *testing.T) {
			c := newSharedCluster(t, grace)
			c.addWorkers(2, 4, 12*gib, 2)
			c.start(j)
			parkedAt := c.now
			second := c.start(j)
			c.wantCores(4, 0)
			plan := c.plan()
			share := shareOf(plan, second)
			if share.Outlook != fsm.ShareAwaitsGrace || share.UntilMillis != parkedAt+grace || len(plan.EvictLater) != 2 {
				t.Errorf("the plan is %+v", plan)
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
	c := newSharedCluster(t, fsm.GraceNever)
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{memoryMB: 3 * gib})
	needsMemory := c.start(job{memoryMB: 3 * gib})
	if share := shareOf(c.settle(), needsMemory); share.Outlook != fsm.ShareBlocked {
		t.Errorf("the share is %+v", share)
	}
	c.wantReclaims(0, 0)
	c.finish(needsMemory)
	c.start(job{memoryMB: 1 * gib})
	c.wantCores(4, 4)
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
			c := newSharedCluster(t, grace)
			c.addWorkers(tc.workers, 4, tc.memoryMB, 0)
			c.start(tc.job)
			for range 30 {
				short := c.start(tc.job)
				for a, _ := c.view().Application(short); a.ExecutorCount == 0; a, _ = c.view().Application(short) {
					wakeAt := c.plan().WakeAtMillis
					if wakeAt == 0 {
						t.Fatalf("%s does not start\n%s", short, c)
					}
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
	c := newSharedCluster(t, grace)
	c.addWorkers(2, 4, 32*gib, 0)
	c.start(job{})
	c.submitDriver(1, gib)
	c.planNow()
	c.wantCores(7)
	c.start(job{})
	c.wantCores(4, 3)

	for range 10 {
		c.submitDriver(1, gib)
	}
	plan := c.settle()
	if got := c.view().Totals().DriversRunning; got != 4 {
		t.Errorf("%d drivers run, want them to hold half of the 8 cores\n%s", got, c)
	}
	if last := plan.Shares[len(plan.Shares)-1]; last.Outlook != fsm.ShareDriverLimit {
		t.Errorf("the last driver has %+v", last)
	}
}

// The driver's application would need the whole worker too, so neither could ever finish.
func TestDriverDoesNotTakeTheLastExecutor(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 32*gib, 0)
	c.start(job{cores: 4})
	c.submitDriver(1, gib)
	c.settle()
	c.wantReclaims(0, 0)
}

func TestSharingBetweenProfiles(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(2, 8, 64*gib, 1)
	first := c.start(job{cores: 2})
	c.start(job{cores: 2})
	c.apply(fsm.SetTargets{Meta: c.meta(), AppID: first, Targets: []fsm.ProfileTarget{
		{Profile: job{cores: 2}.profile(0), Total: 0}, {Profile: job{cores: 2, gpus: 1}.profile(1), Total: 2},
	}})
	wantGPUExecutors := func(want int) {
		t.Helper()
		c.settle()
		a, _ := c.view().Application(first)
		if ps, _ := a.Profile(1); ps.Executors != want {
			t.Fatalf("the stage that needs GPUs has %d executors, want %d\n%s", ps.Executors, want, c)
		}
	}
	wantGPUExecutors(1) // in place of one of the previous stage
	c.wantCores(8, 8)
	c.apply(fsm.KillExecutors{AppID: first, IDs: []int{0, 1, 2}}) // those have stayed idle
	wantGPUExecutors(2)
}

func TestNothingIsReclaimedOnADrainedHost(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(2, 8, 16*gib, 0)
	first := c.start(job{})
	c.apply(fsm.DrainHost{Meta: c.meta(), Host: "w0", On: true})
	c.start(job{})
	c.wantCores(8, 8)
	if w, _ := c.view().Worker("w0"); w.ParkedCount != 0 {
		t.Errorf("%s lost its executor on the drained host", first)
	}
}

func TestSilentDriversNeitherGiveNorLoseTheirRoom(t *testing.T) {
	c := newSharedCluster(t, grace)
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
	c.wantReclaims(1, 0)
	silent = ""
	c.planNow()
	c.wantCores(4, 4)
}

func TestParkedMemoryReturnsAfterSharingIsTurnedOff(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{memoryMB: 3 * gib})
	second := c.start(job{})
	c.apply(fsm.SetSharing{Sharing: fsm.Sharing{GraceMillis: grace}})
	c.start(job{cores: 4, memoryMB: 4 * gib})
	c.finish(second)
	c.wantCores(4, 0)
	c.settle()
	c.wantCores(8, 0)
	c.wantReclaims(1, 1)
}

func TestDryRunChangesNothing(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.apply(fsm.SetSharing{})
	c.addWorkers(2, 4, 4*gib, 0)
	c.start(job{})
	second := c.start(job{})
	c.wantCores(8, 0)
	c.params.Sharing = &fsm.Sharing{On: true}
	plan := c.plan()
	if len(plan.Park) != 1 || plan.Park[0].For != second {
		t.Fatalf("the plan is %+v", plan)
	}
	if dropped := c.apply(fsm.ReclaimExecutors{Park: plan.Park}).Value; dropped != 1 {
		t.Errorf("an executor was parked while sharing is off")
	}
}

func TestReclaimMessagesAndEvents(t *testing.T) {
	c := newSharedCluster(t, grace)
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
	if got := describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Evict: reclaim})); got != "" {
		t.Errorf("evicting an executor in service causes:\n%s", got)
	}
	if got := describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Park: reclaim})); got != parked+"\nparked "+reason {
		t.Errorf("parking causes:\n%s", got)
	}
	if got := describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Park: reclaim, Evict: reclaim})); got != "" {
		t.Errorf("parking again and evicting early cause:\n%s", got)
	}
	c.now += grace
	want := strings.Join([]string{
		parked,
		`driver:1: ExecutorUpdated 0 KILLED message "evicted ` + reason + `" exit 56 host -`,
		"w0:1: KillExecutor " + first + "/0",
		"evicted " + reason,
	}, "\n")
	if got := describe(c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Evict: reclaim})); got != want {
		t.Errorf("evicting causes:\n%s", got)
	}
}

// An application with spark.decommission.enabled ends a parked executor itself.
func TestExitOfAParkedExecutorIsNoFailure(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 4*gib, 0)
	first := c.start(job{})
	c.start(job{})
	r := c.apply(fsm.ExecutorChanged{Meta: c.meta(), AppID: first, WorkerID: "w0", State: fsm.ExecutorExited,
		ExitStatus: new(1)})
	a, _ := c.view().Application(first)
	failure := slices.ContainsFunc(r.Events, func(e fsm.Event) bool { return e.Failure })
	if a.RetryCount != 0 || a.ParkedCount != 0 || failure {
		t.Errorf("the application is %+v, with events %+v", a, r.Events)
	}
	c.wantCores(2, 2)
}

func TestOnlyTheFirstElectionSetsSharing(t *testing.T) {
	m := fsm.NewMachine()
	on := fsm.Sharing{On: true, GraceMillis: grace}
	m.Apply(1, 1, fsm.LeaderElected{NodeID: "a", Settings: fsm.DefaultSettings(), Sharing: on})
	m.Apply(2, 2, fsm.LeaderElected{NodeID: "b", Settings: fsm.DefaultSettings()})
	if got := m.View().Sharing(); got != on {
		t.Errorf("the setting is %+v", got)
	}
}

// A cluster that awaits a restore records its first election after it.
func TestRestoredSharingSurvivesTheFirstElection(t *testing.T) {
	for _, saved := range []fsm.Sharing{{On: true, GraceMillis: fsm.GraceNever}, {On: true}, {GraceMillis: grace}} {
		lost := machineOf(t, []fsm.Command{fsm.SetSharing{Sharing: saved}})
		m := restoredCluster(t, snapshotOf(t, lost))
		configured := fsm.Sharing{On: !saved.On, GraceMillis: grace}
		elected := fsm.LeaderElected{NodeID: "a", Settings: fsm.DefaultSettings(), Sharing: configured}
		if r := m.Apply(m.View().Index()+1, 1, elected); r.Err != nil {
			t.Fatal(r.Err)
		}
		if got := m.View().Sharing(); got != saved {
			t.Errorf("the setting is %+v, want %+v", got, saved)
		}
	}
}

func TestHugeWorkersAreDividedQuickly(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(4, fsm.UnlimitedCores, 4*gib, 0)
	for range 3 {
		c.start(job{})
	}
	c.settle()
	if got := c.view().Totals().AppsWaiting; got != 0 {
		t.Errorf("%d applications wait\n%s", got, c)
	}
}

// Each back-off would otherwise cost the first application another executor.
func TestCrashLoopOfTheNewcomerParksOnlyOnce(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 16*gib, 0)
	c.start(job{})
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
	c.wantReclaims(1, 0)
}

// Dynamic allocation lowers the target at the end of every stage, and releases executors only when they stay idle.
func TestFallingTargetParksNothingWithinTheShare(t *testing.T) {
	c := newSharedCluster(t, grace)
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
	c := newSharedCluster(t, grace)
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
	if got := c.view().Totals().DriversRunning; got != 32 {
		t.Errorf("%d drivers run on 32 cores that nobody else wants", got)
	}
}

func TestLargeDriverDoesNotHoldUpOthers(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 8, 32*gib, 0)
	c.start(job{cores: 1})
	for _, cores := range []int{1, 6, 1} {
		c.submitDriver(cores, gib)
	}
	c.settle()
	c.wantCores(6)
}

func TestEvictionSparesTheExecutorWithTheMostData(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 4*gib, 0)
	long := c.start(job{})
	for range 5 {
		c.now += 2 * grace
		c.finish(c.start(job{}))
	}
	if _, kept := c.view().Executor(fsm.ExecutorKey{AppID: long}); !kept || c.evictions == 0 {
		t.Errorf("the first executor is not kept through %d evictions\n%s", c.evictions, c)
	}
}

func TestIdleProfilesAreDroppedBesideParkedExecutors(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 16*gib, 0)
	first := c.start(job{})
	c.start(job{})
	for id := 1; id <= 2*fsm.MaxProfiles; id++ {
		c.apply(fsm.SetTargets{AppID: first, DropIdleProfiles: true, Targets: []fsm.ProfileTarget{
			{Profile: job{}.profile(id + 1), Total: 1}, {Profile: job{}.profile(id)},
		}})
	}
}

func TestIdlePassesIgnoreParkedExecutorsWhileSharingIsOff(t *testing.T) {
	c := newSharedCluster(t, grace)
	c.addWorkers(1, 4, 16*gib, 0)
	first := c.start(job{cores: 2})
	served := c.start(job{cores: 2, maxCores: 2})
	c.apply(fsm.SetSharing{})
	c.wantReclaims(1, 0)
	wantUnread := func(id, when string) {
		c.params.Ready = func(a *fsm.Application) bool {
			if a.ID == id {
				t.Errorf("%s, the pass reads an application that wants nothing", when)
			}
			return true
		}
		c.plan()
	}
	wantUnread(served, "with no free core")

	c.apply(fsm.SetTargets{AppID: first, Targets: []fsm.ProfileTarget{{Profile: job{cores: 2}.profile(0)}}})
	c.finish(served)
	wantUnread(first, "with nobody waiting")
}

func TestDriversBeyondTheHalfFollowTheOrderOfDrivers(t *testing.T) {
	c := newSharedCluster(t, grace)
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
	if want := []string{"w1", "w2", "w2"}; !slices.Equal(got, want) {
		t.Errorf("the drivers go to %v, want %v", got, want)
	}
}

func TestDriverBeyondTheHalfTriesAFaultyWorker(t *testing.T) {
	c := newSharedCluster(t, grace)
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
	if w, _ := c.view().Worker("w0"); w.Fault == nil || w.DriverCount == 0 {
		t.Errorf("the worker has the fault %+v and %d drivers", w.Fault, w.DriverCount)
	}
}
