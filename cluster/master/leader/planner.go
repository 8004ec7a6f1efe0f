package leader

import (
	"fmt"
	"time"

	"raftmaster/cluster/internal/timers"
	"raftmaster/fsm"
)

// maxUnschedulableLogged bounds the unschedulable applications or drivers that one pass names. The loss of one worker
// can affect thousands, which would flush the event history.
const maxUnschedulableLogged = 20

// queueGrace is how long after an election an application that has not responded keeps its place in the queue.
const queueGrace = time.Second

// planner runs the scheduler, fsm.Plan, and proposes its placements. It coalesces any number of requests into one pass,
// and keeps at most one plan in flight.
type planner struct {
	cfg        *Config
	log        *logger
	observer   Observer
	view       func() stateView
	clock      *termClock
	leadership *leadership
	raft       *proposer
	workers    *workerTable
	apps       *appTable
	releaseMix *releaseMix

	requested bool
	inFlight  int           // commands of the last plan that are not applied yet
	wakeup    *timers.Timer // for placements that are delayed
	// noReclaimsUntil is set while a handover is being prepared.
	noReclaimsUntil time.Time

	// These record the conditions that have been logged, so that each is logged once.
	unschedulableApps, unschedulableDrivers map[string]bool
	overDriverLimit, overBudget             bool
}

// start requests the first pass of a term, and others for when it stops waiting for applications and for workers.
func (p *planner) start() {
	p.clock.after(queueGrace, p.request)
	p.clock.after(responseTimeout, p.request)
	p.request()
}

// request schedules a planning pass for the next call of Core.Tick.
func (p *planner) request() { p.requested = true }

// requestIfOverBudget is request for changes that free nothing but a part of the budget.
func (p *planner) requestIfOverBudget() {
	if p.overBudget {
		p.request()
	}
}

// run makes the requested pass, placing drivers before executors (B-160 to B-184).
func (p *planner) run() {
	if !p.requested || p.inFlight > 0 {
		return
	}
	// After a lease lapse the worker reports come first: a dropped kill leaves a worker busier than the state shows.
	if p.leadership.needsResync() || !p.leadership.hasLease() {
		return
	}
	view := p.view()
	start := p.clock.now()
	// A worker that is left out of this pass for now, for example until its report arrives, may have room for an
	// application that fits nowhere else. No application is called unschedulable while there is such a worker.
	workerLeftOut := false
	params := p.cfg.PlanParams()
	params.NowMillis = start.UnixMilli()
	params.NoReclaims = start.Before(p.noReclaimsUntil) || p.awaitsWorkers(view)
	params.Usable = func(entry *fsm.Worker) bool {
		w := p.workers.sessions[entry.ID]
		if w != nil && w.schedulable() {
			return true
		}
		if w == nil || w.release != releaseUnsupported {
			workerLeftOut = true
		}
		return false
	}
	params.Ready = p.readyApps(view)
	params.Offline = func(app *fsm.Application) bool {
		a := p.apps.sessions[app.ID]
		return a != nil && a.offline
	}
	params.DriverCompatible = func(d *fsm.Driver, entry *fsm.Worker) bool {
		w := p.workers.sessions[entry.ID]
		return DriverCompatible(d, entry) && (w == nil || !w.driverExclusions[d.WireVersions])
	}
	params.Compatible = Compatible
	plan := fsm.Plan(view.View, params)
	p.observer.Planned(p.clock.since(start))
	p.requested = plan.More

	if !workerLeftOut {
		p.unschedulableApps = p.logUnschedulable(fsm.EventApp, "App", plan.UnschedulableApps, p.unschedulableApps)
	}
	p.unschedulableDrivers = p.logUnschedulable(fsm.EventDriver, "Driver", plan.UnschedulableDrivers,
		p.unschedulableDrivers)
	p.logDriverLimit(plan.DriversOverLimit)
	p.logBudget(view, plan.OverBudgetApps)

	p.wakeup.Stop()
	if plan.WakeAtMillis > 0 { // A back-off or a grace period ends then.
		p.wakeup = p.clock.after(max(time.UnixMilli(plan.WakeAtMillis).Sub(p.clock.now()), time.Millisecond), p.request)
	}
	if len(plan.Park)+len(plan.Evict) > 0 {
		p.logReclaims(&plan)
		p.commit(fsm.ReclaimExecutors{Meta: p.raft.meta(), Park: plan.Park, Evict: plan.Evict})
	}
	if len(plan.Drivers) > 0 {
		p.commit(fsm.PlaceDrivers{Meta: p.raft.meta(), Placements: plan.Drivers})
	}
	if len(plan.Placements) > 0 {
		p.commit(fsm.PlaceExecutors{Meta: p.raft.meta(), Placements: plan.Placements})
	}
}

// awaitsWorkers reports whether a worker may still be about to respond to this leader's takeover. A reclaim cannot be
// undone, so none is made while room may be hidden.
func (p *planner) awaitsWorkers(view stateView) bool {
	mayReclaim := view.Sharing().On || view.Totals().ExecutorsParked > 0
	if !mayReclaim || p.clock.sinceElection() >= responseTimeout {
		return false
	}
	for entry := range view.Workers {
		w := p.workers.sessions[entry.ID]
		if entry.State == fsm.WorkerAlive && (w == nil || !w.schedulable()) {
			return true
		}
	}
	return false
}

// readyApps returns fsm.PlanParams.Ready for one pass, which calls it in queue order. Right after an election, an
// application that has not responded yet also holds back those behind it, so that the queue order decides and not the
// order of the responses.
func (p *planner) readyApps(view stateView) func(*fsm.Application) bool {
	held := false
	return func(app *fsm.Application) bool {
		a := p.apps.sessions[app.ID]
		if a != nil && !a.seen() && p.clock.sinceElection() < queueGrace {
			held = true
		}
		return !held && a.schedulable() && !p.awaitsRelease(view, app, a)
	}
}

// awaitsRelease reports whether an application must wait for its release, because the result decides where it can run.
func (p *planner) awaitsRelease(view stateView, app *fsm.Application, a *appSession) bool {
	return app.Release == "" && a.release == releasePending && p.releaseMix.isMixed(view, app.WireVersions)
}

// commit proposes one command of a plan. The state machine drops placements that have become invalid since the pass.
func (p *planner) commit(cmd fsm.Command) {
	p.inFlight++
	p.raft.propose(cmd, func(result fsm.Result) {
		p.inFlight--
		executors, _ := result.Value.(fsm.PlaceResult)
		drivers, _ := result.Value.(fsm.PlaceDriversResult)
		if len(executors.Dropped)+len(drivers.Dropped) > 0 {
			p.log.Debug("stale placements dropped", "executors", executors.Dropped, "drivers", drivers.Dropped)
			p.request()
		}
	}, func(error) {
		p.inFlight--
		p.clock.after(retryDelay, p.request)
	})
}

// logUnschedulable logs those of ids that are not in logged, and returns ids as a set.
func (p *planner) logUnschedulable(kind, noun string, ids []string, logged map[string]bool) map[string]bool {
	current := make(map[string]bool, len(ids))
	added := 0
	for _, id := range ids {
		current[id] = true
		if logged[id] {
			continue
		}
		added++
		if added <= maxUnschedulableLogged {
			p.log.Warn(noun + " " + id + " requires more resource than any of Workers could have.")
			p.log.event(kind, id, "found no usable worker", "")
		}
	}
	if rest := added - maxUnschedulableLogged; rest > 0 {
		p.log.Warn(fmt.Sprintf("%d more %ss require more resource than any of Workers could have.", rest, kind))
	}
	return current
}

func (p *planner) logReclaims(plan *fsm.PlanResult) {
	for _, r := range plan.Park {
		p.log.Info("parking executor", "executor", r.Executor, "for", r.For)
	}
	for _, r := range plan.Evict {
		p.log.Info("evicting executor", "executor", r.Executor, "for", r.For)
	}
}

func (p *planner) logDriverLimit(waiting int) {
	if waiting > 0 && !p.overDriverLimit {
		p.log.Warn("drivers are waiting for spark.deploy.maxDrivers", "drivers", waiting, "limit", p.cfg.MaxDrivers)
		p.log.event(fsm.EventDriver, "", "waiting", fmt.Sprint("spark.deploy.maxDrivers is ", p.cfg.MaxDrivers))
	}
	p.overDriverLimit = waiting > 0
}

func (p *planner) logBudget(view stateView, appIDs []string) {
	if len(appIDs) > 0 && !p.overBudget {
		app := view.Application(appIDs[0])
		err := view.Budget(app.Source).Refusal()
		p.log.WarnThrottled("executors are waiting for the memory budget", "remote", app.Source, "app_id", app.ID,
			"error", err)
		p.log.event(EventRefused, app.Source, "executors of "+app.ID+": "+err.Error(), "")
	}
	p.overBudget = len(appIDs) > 0
}
