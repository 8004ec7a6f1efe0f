package fsm_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

var randomClusters = flag.Uint64("clusters", 10_000, "number of clusters in TestSharingOnRandomClusters")

// TestSharingOnRandomClusters changes random clusters step by step. sharedCluster itself fails the test if a plan does
// not settle or overbooks a worker.
func TestSharingOnRandomClusters(t *testing.T) {
	clusters := *randomClusters
	if testing.Short() || underRace() {
		clusters = 200
	}
	if underRace() {
		t.Log("LEFT OUT under -race: most of the clusters, because the planner starts no goroutine")
	}
	var parks, evictions, steps int
	for seed := range clusters {
		r := rand.New(rand.NewPCG(seed, 0))
		c := newSharedCluster(seededTB{t, seed}, pick(r, 1, 2, 2, fsm.DefaultOvercommit))
		c.setGrace(pick[int64](r, grace, grace, 0, fsm.GraceNever))
		c.params.SpreadOutApps = r.IntN(4) > 0
		c.onPlan = func(v fsm.View, plan fsm.PlanResult) {
			checkLastExecutors(c, v, plan)
			checkParksAreForced(c, v, plan)
			checkPlacements(c, v, plan)
		}
		for range 1 + r.IntN(2) {
			addRandomWorkers(r, c)
		}
		for range 2 + r.IntN(5) {
			changeAtRandom(r, c)
			steps++
			if r.IntN(4) == 0 { // the next change comes within the grace period
				c.planNow()
				c.now += r.Int64N(grace)
				continue
			}
			checkNobodyStarves(c, c.settle())
			require.Zero(c.tb, c.view().Totals().ExecutorsParked, "an executor outlasts its grace period\n%s", c)
		}
		require.NoError(c.tb, fsm.Check(c.view()))
		if c.view().Sharing().GraceMillis == fsm.GraceNever {
			require.Zero(c.tb, c.parks, "executors parked although the grace period is never")
		}
		parks += c.parks
		evictions += c.evictions
	}
	t.Logf("%d changes caused %d parks and %d evictions", steps, parks, evictions)
	assert.NotZero(t, parks, "the clusters do not exercise reclaims")
	assert.NotZero(t, evictions)
}

func underRace() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// seededTB names the seed in a failure.
type seededTB struct {
	testing.TB
	seed uint64
}

func (s seededTB) Helper() {}

func (s seededTB) Errorf(format string, args ...any) {
	s.TB.Errorf("seed %d: %s", s.seed, fmt.Sprintf(format, args...))
}

func (s seededTB) Fatalf(format string, args ...any) {
	s.TB.Fatalf("seed %d: %s", s.seed, fmt.Sprintf(format, args...))
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func addRandomWorkers(r *rand.Rand, c *sharedCluster) {
	cores := pick(r, 2, 4, 6, 7, 8)
	c.addWorkers(1+r.IntN(3), cores, cores*pick(r, gib/2, gib, 2*gib, 8*gib), pick(r, 0, 0, 1, 2))
}

func randomJob(r *rand.Rand) job {
	j := job{
		user: pick(r, "ann", "ann", "bob", "eve"), cores: pick(r, 0, 0, 0, 1, 2, 3, 4), memoryMB: pick(r, 1, 1, 2, 4) * gib,
		gpus: pick(r, 0, 0, 0, 0, 0, 1), maxCores: pick(r, 0, 0, 0, 2, 8), target: pick(r, 0, 0, 0, 0, 1, 3),
		neverReclaim: r.IntN(15) == 0,
	}
	if j.cores == 0 {
		j.taskCores = pick(r, 1, 1, 1, 2, 4)
	}
	return j
}

func changeAtRandom(r *rand.Rand, c *sharedCluster) {
	apps := slices.Collect(c.view().ActiveApplications)
	worker := fmt.Sprint("w", r.IntN(c.workers))
	kind := r.IntN(20)
	switch {
	case kind < 10 || len(apps) < 2:
		c.register(randomJob(r))
	case kind < 12:
		c.apply(fsm.FinishApplication{Meta: c.meta(), AppID: pick(r, apps...).ID, State: fsm.AppFinished})
	case kind < 15:
		target := fsm.ProfileTarget{Profile: randomJob(r).profile(r.IntN(2)), Total: r.IntN(5)}
		c.apply(fsm.SetTargets{Meta: c.meta(), AppID: pick(r, apps...).ID, Targets: []fsm.ProfileTarget{target}})
	case kind < 17:
		c.submitDriver(pick(r, 1, 2), pick(r, 1, 2)*gib)
	case kind < 18:
		c.apply(fsm.DrainHost{Meta: c.meta(), Host: worker, On: true})
	case kind < 19:
		c.apply(fsm.RemoveWorker{Meta: c.meta(), ID: worker})
	default:
		addRandomWorkers(r, c)
	}
}

// TestAmpleClustersTakeNothing runs no more applications than the factor allows, on workers that have the memory for
// all of them. Each must get at once as many cores as it would get alone.
func TestAmpleClustersTakeNothing(t *testing.T) {
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 1))
		factor := 2 + r.IntN(3)
		sizes := []int{pick(r, 1, 2, 4, 7), pick(r, 2, 4, 16), pick(r, 4, 6, 8)}[:1+r.IntN(3)]
		params := fsm.PlanParams{SpreadOutApps: r.IntN(2) == 0, Policy: fsm.SelectionPolicy(r.IntN(5))}
		newCluster := func() *sharedCluster {
			c := newSharedCluster(seededTB{t, seed}, factor)
			c.params = params
			for _, cores := range sizes {
				c.addWorkers(1, cores, factor*cores*4*gib, 0)
			}
			return c
		}
		c := newCluster()
		var want []int
		for range factor {
			j := randomJob(r)
			j.gpus = 0
			j.neverReclaim = false
			if j.cores == 0 {
				j.target = 0 // with one, it prefers a small worker with free cores to a large one without
			}
			alone := newCluster()
			alone.start(j)
			want = append(want, alone.view().Totals().CoresUsed)
			c.start(j)
			c.wantCores(want...)
		}
		c.settle()
		c.wantReclaims(0, 0)
	}
}

// checkLastExecutors verifies that an application loses its last executor only to a user who has none, and that no
// user loses the last.
func checkLastExecutors(c *sharedCluster, v fsm.View, plan fsm.PlanResult) {
	userOf := func(id string) string {
		a, _ := v.Application(id)
		return a.SharingUser()
	}
	ofApp, ofUser, ofUserBefore := map[string]int{}, map[string]int{}, map[string]int{}
	for a := range v.ActiveApplications {
		ofApp[a.ID] = a.ExecutorCount
		ofUser[a.SharingUser()] += a.ExecutorCount
		ofUserBefore[a.SharingUser()] += a.ExecutorCount
	}
	for _, p := range plan.Placements {
		ofApp[p.AppID]++
		ofUser[userOf(p.AppID)]++
	}
	for _, r := range plan.Park {
		id := r.Executor.AppID
		ofApp[id]--
		ofUser[userOf(id)]--
		_, forApp := v.Application(r.For)
		toUserWithNone := forApp && ofUserBefore[userOf(r.For)] == 0
		require.NotZero(c.tb, ofUser[userOf(id)], "the user of %s loses the last executor\nplan: %+v\n%s", id, plan, c)
		if !toUserWithNone {
			require.NotZero(c.tb, ofApp[id], "%s loses its last executor\nplan: %+v\n%s", id, plan, c)
		}
	}
}

// checkParksAreForced verifies that nothing is parked for an application that fits on some worker as it is.
func checkParksAreForced(c *sharedCluster, v fsm.View, plan fsm.PlanResult) {
	if len(plan.Drivers)+len(plan.Placements) > 0 || v.Totals().ExecutorsParked > 0 || len(plan.Park) == 0 {
		return // others have a claim on what is free
	}
	a, isApp := v.Application(plan.Park[0].For)
	if !isApp || len(a.Profiles) > 1 {
		return
	}
	need := v.Sharing().Demand(&a.Profiles[0].Profile)
	for w := range v.Workers {
		if w.State == fsm.WorkerAlive && !w.Draining {
			require.False(c.tb, fitsWithout(v, a, w, need, nil),
				"an executor is parked for %s, which fits on %s\nplan: %+v\n%s", a.ID, w.ID, plan, c)
		}
	}
}

// checkPlacements verifies that each executor holds whole tasks, and that no application books a core twice.
func checkPlacements(c *sharedCluster, v fsm.View, plan fsm.PlanResult) {
	planned := map[[2]string]int{}
	for _, p := range plan.Placements {
		a, _ := v.Application(p.AppID)
		ps, _ := a.Profile(p.ProfileID)
		if ps.Profile.Cores == nil && p.Cores%ps.Profile.TaskCores != 0 {
			c.tb.Fatalf("%+v does not hold whole tasks\n%s", p, c)
		}
		w, _ := v.Worker(p.WorkerID)
		planned[[2]string{a.ID, w.ID}] += p.Cores
		require.LessOrEqual(c.tb, planned[[2]string{a.ID, w.ID}], coresOpenTo(v, a, w, nil),
			"%+v books cores that it holds, or that another keeps to itself\n%s", p, c)
	}
}

// coresOpenTo returns the cores of a worker that neither the application nor one that has opted out holds, if the
// executors in taken are gone.
func coresOpenTo(v fsm.View, a *fsm.Application, w *fsm.Worker, taken []*fsm.Executor) int {
	cores := w.Cores
	v.ExecutorsOfWorker(w.ID, func(e *fsm.Executor) bool {
		owner, _ := v.Application(e.AppID)
		exclusive := owner.NeverReclaim && !e.Overlaps
		if (owner == a || exclusive) && !slices.Contains(taken, e) {
			cores -= e.BookedCores()
		}
		return true
	})
	return cores
}

// fitsWithout reports whether an executor of the application would fit on a worker if those in taken were gone.
func fitsWithout(v fsm.View, a *fsm.Application, w *fsm.Worker, need fsm.Demand, taken []*fsm.Executor) bool {
	shared := coresOpenTo(v, nil, w, nil)
	cores := w.CoresFree() + (v.Sharing().Overcommit-1)*shared
	memoryMB := w.MemoryFreeMB()
	gpus := w.FreeAddresses("gpu")
	for _, e := range taken {
		cores += e.Cores
		memoryMB += e.MemoryMB
		gpus += len(e.Resources)
	}
	cores = min(cores, coresOpenTo(v, a, w, taken))
	return need.Short(cores, memoryMB, func(string) int { return gpus }) == fsm.Enough
}

// checkNobodyStarves verifies that an application with a share has an executor, unless no reclaim could make room.
func checkNobodyStarves(c *sharedCluster, plan fsm.PlanResult) {
	v := c.view()
	for a := range v.ActiveApplications {
		// The share of one of several profiles is not reported.
		if a.ExecutorCount > 0 || shareOf(plan, a.ID).Cores == 0 || len(a.Profiles) > 1 {
			continue
		}
		for w := range v.Workers {
			if w.State == fsm.WorkerAlive && !w.Draining {
				require.False(c.tb, couldMakeRoom(v, a, w),
					"%s has no executor, but could have one on %s\n%s", a.ID, w.ID, c)
			}
		}
	}
}

// couldMakeRoom tries every set of the worker's executors. Each of their owners must keep an executor of the profile.
func couldMakeRoom(v fsm.View, a *fsm.Application, w *fsm.Worker) bool {
	var executors []*fsm.Executor
	v.ExecutorsOfWorker(w.ID, func(e *fsm.Executor) bool {
		if owner, _ := v.Application(e.AppID); !owner.NeverReclaim && v.Sharing().GraceMillis != fsm.GraceNever {
			executors = append(executors, e)
		}
		return true
	})
	type tenant struct {
		app     string
		profile int
	}
	need := v.Sharing().Demand(&a.Profiles[0].Profile)
	for set := range 1 << min(len(executors), 12) {
		var taken []*fsm.Executor
		lost := map[tenant]int{}
		allowed := true
		for i, e := range executors {
			if set&(1<<i) == 0 {
				continue
			}
			taken = append(taken, e)
			owner, _ := v.Application(e.AppID)
			ps, _ := owner.Profile(e.ProfileID)
			lost[tenant{e.AppID, e.ProfileID}]++
			allowed = allowed && lost[tenant{e.AppID, e.ProfileID}] < ps.Executors
		}
		if allowed && fitsWithout(v, a, w, need, taken) {
			return true
		}
	}
	return false
}
