package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

const gib = 1024

// sharedCluster is a Machine with sharing on, and a leader that commits its plans.
type sharedCluster struct {
	tb      testing.TB
	machine *fsm.Machine
	now     int64
	params  fsm.PlanParams

	workers, apps    int
	parks, evictions int
	// onPlan, if not nil, sees each plan before it is committed.
	onPlan func(fsm.View, fsm.PlanResult)
}

// newSharedCluster returns a cluster with the given factor, and with evictions.
func newSharedCluster(tb testing.TB, overcommit int) *sharedCluster {
	c := newFirstVersionCluster(tb)
	c.apply(fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion})
	c.apply(fsm.SetSharing{Sharing: fsm.Sharing{On: true, GraceMillis: grace, Overcommit: overcommit}})
	return c
}

// newFirstVersionCluster returns a cluster whose upgrade has not been finalized.
func newFirstVersionCluster(tb testing.TB) *sharedCluster {
	c := &sharedCluster{tb: tb, machine: fsm.NewMachine(), now: 1000,
		params: fsm.PlanParams{SpreadOutApps: true, SpreadOutDrivers: true}}
	c.apply(fsm.SetSharing{Sharing: fsm.Sharing{On: true, GraceMillis: grace}})
	return c
}

func (c *sharedCluster) setGrace(millis int64) {
	sharing := c.view().Sharing()
	sharing.GraceMillis = millis
	c.apply(fsm.SetSharing{Sharing: sharing})
}

func (c *sharedCluster) view() fsm.View { return c.machine.View() }

func (c *sharedCluster) meta() fsm.Meta { return fsm.Meta{NowMillis: c.now, Stamp: "20260102030405"} }

func (c *sharedCluster) apply(cmd fsm.Command) fsm.Result {
	c.tb.Helper()
	r := c.machine.Apply(c.view().Index()+1, 1, cmd)
	require.NoError(c.tb, r.Err, "apply %T", cmd)
	return r
}

func (c *sharedCluster) addWorkers(n, cores, memoryMB, gpus int) {
	for range n {
		id := fmt.Sprint("w", c.workers)
		c.workers++
		cmd := fsm.RegisterWorker{Meta: c.meta(), ID: id, Host: id, Port: 1, Address: fsm.Address{Host: id, Port: 1},
			Cores: cores, MemoryMB: memoryMB}
		if gpus > 0 {
			cmd.Resources = []fsm.Resource{{Name: "gpu", Addresses: strings.Split("01234567", "")[:gpus]}}
		}
		c.apply(cmd)
	}
}

// job describes an application. Zero values mean Spark's defaults.
type job struct {
	user                  string
	cores, memoryMB, gpus int // of an executor
	maxCores, target      int
	taskCores             int
	neverReclaim          bool
}

func (j job) profile(id int) fsm.Profile {
	p := fsm.Profile{ID: id, MemoryMB: j.memoryMB, TaskCores: j.taskCores}
	if j.cores > 0 {
		p.Cores = &j.cores
	}
	if j.gpus > 0 {
		p.Resources = []fsm.ResourceAmount{{Name: "gpu", Amount: j.gpus}}
	}
	return p
}

func (c *sharedCluster) register(j job) string {
	c.apps++
	cmd := fsm.RegisterApplication{Meta: c.meta(), Name: "job", User: "spark", Submitter: j.user,
		Driver: fsm.Address{Host: "driver", Port: c.apps}, DefaultProfile: j.profile(0), NeverReclaim: j.neverReclaim}
	if j.maxCores > 0 {
		cmd.MaxCores = &j.maxCores
	}
	if j.target > 0 {
		cmd.InitialExecutorLimit = &j.target
	}
	return c.apply(cmd).Value.(fsm.RegisterApplicationResult).AppID
}

// start registers an application and plans as far as possible without letting time pass.
func (c *sharedCluster) start(j job) string {
	c.tb.Helper()
	id := c.register(j)
	c.planNow()
	return id
}

func (c *sharedCluster) finish(id string) {
	c.tb.Helper()
	c.apply(fsm.FinishApplication{Meta: c.meta(), AppID: id, State: fsm.AppFinished})
	c.planNow()
}

func (c *sharedCluster) submitDriver(cores, memoryMB int) {
	c.apply(fsm.SubmitDriver{Meta: c.meta(), Cores: cores, MemoryMB: memoryMB, MainClass: "Main"})
}

func (c *sharedCluster) plan() fsm.PlanResult {
	c.params.NowMillis = c.now
	return fsm.Plan(c.view(), c.params)
}

// commit applies a plan, and fails the test if a part of it is dropped. It returns false if the plan is empty.
func (c *sharedCluster) commit(plan fsm.PlanResult) bool {
	c.tb.Helper()
	if len(plan.Park)+len(plan.Evict)+len(plan.Drivers)+len(plan.Placements) == 0 {
		return false
	}
	if c.onPlan != nil {
		c.onPlan(c.view(), plan)
	}
	c.parks += len(plan.Park)
	c.evictions += len(plan.Evict)
	reclaims := c.apply(fsm.ReclaimExecutors{Meta: c.meta(), Park: plan.Park, Evict: plan.Evict}).Value.(int)
	drivers := c.apply(fsm.PlaceDrivers{Meta: c.meta(), Placements: plan.Drivers}).Value.(fsm.PlaceDriversResult)
	executors := c.apply(fsm.PlaceExecutors{Meta: c.meta(), Placements: plan.Placements}).Value.(fsm.PlaceResult)
	require.Zero(c.tb, reclaims, "dropped reclaims of the plan %+v\n%s", plan, c)
	require.Empty(c.tb, drivers.Dropped, "dropped drivers of the plan %+v\n%s", plan, c)
	require.Empty(c.tb, executors.Dropped, "dropped executors of the plan %+v\n%s", plan, c)
	c.now++
	return true
}

// maxPasses is far more than any cluster of the tests needs.
const maxPasses = 300

// planNow commits plans until one is empty, and returns that one.
func (c *sharedCluster) planNow() fsm.PlanResult {
	c.tb.Helper()
	for range maxPasses {
		if plan := c.plan(); !c.commit(plan) {
			return plan
		}
	}
	c.tb.Fatalf("the plan does not settle\n%s", c)
	return fsm.PlanResult{}
}

// settle is planNow, but also lets grace periods pass.
func (c *sharedCluster) settle() fsm.PlanResult {
	c.tb.Helper()
	for range maxPasses {
		plan := c.planNow()
		if plan.WakeAtMillis == 0 {
			return plan
		}
		c.now = plan.WakeAtMillis
	}
	c.tb.Fatalf("the plan does not settle over time\n%s", c)
	return fsm.PlanResult{}
}

// wantCores checks the cores of the unfinished applications, in queue order.
func (c *sharedCluster) wantCores(want ...int) {
	c.tb.Helper()
	var got []int
	for a := range c.view().ActiveApplications {
		got = append(got, a.CoresGranted)
	}
	require.Equal(c.tb, want, got, "cores of the applications\n%s", c)
	require.NoError(c.tb, fsm.Check(c.view()))
}

// wantExecutors checks an application's executors, each as "worker:cores", in any order.
func (c *sharedCluster) wantExecutors(id string, want ...string) {
	c.tb.Helper()
	var got []string
	c.view().ExecutorsOfApp(id, func(e *fsm.Executor) bool {
		got = append(got, fmt.Sprint(e.WorkerID, ":", e.BookedCores()))
		return true
	})
	slices.Sort(got)
	require.Equal(c.tb, want, got, "executors of %s\n%s", id, c)
}

func (c *sharedCluster) wantReclaims(parks, evictions int) {
	c.tb.Helper()
	require.Equal(c.tb, parks, c.parks, "parked executors\n%s", c)
	require.Equal(c.tb, evictions, c.evictions, "evicted executors\n%s", c)
}

func shareOf(plan fsm.PlanResult, id string) fsm.Share {
	return plan.Shares[slices.IndexFunc(plan.Shares, func(s fsm.Share) bool { return s.ID == id })]
}

// String describes the workers and applications.
func (c *sharedCluster) String() string {
	var b strings.Builder
	view := c.view()
	for w := range view.Workers {
		fmt.Fprintf(&b, "%s: %d/%d cores, %d/%d MiB, %d GPUs, %d drivers, draining %t:", w.ID, w.CoresUsed, w.Cores,
			w.MemoryUsedMB, w.MemoryMB, w.AllAddresses("gpu"), w.DriverCount, w.Draining)
		view.ExecutorsOfWorker(w.ID, func(e *fsm.Executor) bool {
			fmt.Fprintf(&b, " %s/%d=%d", e.AppID[len(e.AppID)-2:], e.ID, e.BookedCores())
			return true
		})
		b.WriteString("\n")
	}
	plan := c.plan()
	for a := range view.ActiveApplications {
		fmt.Fprintf(&b, "%s of %q, never %t, holds %d of at most %d:", a.ID, a.Submitter, a.NeverReclaim,
			a.CoresGranted, a.RequestedCores)
		for _, p := range a.Profiles {
			fmt.Fprintf(&b, " %d x %v, fixed %t;", p.Target, p.Profile.Demand(), p.Profile.Cores != nil)
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "shares: %+v", plan.Shares)
	return b.String()
}
