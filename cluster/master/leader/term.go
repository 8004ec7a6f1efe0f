package leader

import (
	"time"

	"raftmaster/cluster/internal/timers"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// term owns the parts of the leader for one period of leadership; the package comment says what each is for. Only the
// Core holds a term. A part is given the parts that it uses, all of which are listed above it.
//
// A deposed leader drops its term as a whole. The timers of an ended term never run, and its network callbacks are
// ignored, so the parts need no reset and no checks for a change of leadership.
type term struct {
	number uint64

	clock      *termClock
	leadership *leadership
	budget     *budgetTracker
	dates      *reportDates
	net        *messenger
	raft       *proposer
	workers    *workerTable
	apps       *appTable
	releaseMix *releaseMix
	parked     *parkReminder
	planner    *planner

	claims    *claimArbiter
	refusals  *refusalChecker
	dials     *dialChecker
	prober    *prober
	announcer *announcer
	removals  *removalNotifier

	driverMonitor *driverMonitor
	workerMonitor *workerMonitor
	launcher      *launcher
	appMonitor    *appMonitor
	releases      *releaseFinder
	unrunnable    *unrunnableMonitor

	workerRegistry *workerRegistry
	appRegistry    *appRegistry
	driverRegistry *driverRegistry
	executors      *executorHandler
	reconciler     *reconciler

	effects   *effectSender
	takeover  *takeover
	isolation *isolationMonitor
	scanner   *scanner
}

// newTerm creates the parts and connects them, from the bottom up.
func newTerm(c *Core, number uint64) *term {
	t := &term{number: number}
	t.wireBasics(c)
	t.wireContact(c)
	t.wireMonitors(c)
	t.wireHandlers(c)
	t.wireCoordinators(c)
	return t
}

// wireBasics creates the parts that nearly all others use.
func (t *term) wireBasics(c *Core) {
	t.clock = newTermClock(c.deps.Clock, c.clockOffset)
	t.leadership = &leadership{log: c.log, lease: c.deps.Lease, askMajority: c.deps.Confirm, serving: &c.serving}
	t.budget = newBudgetTracker(c.deps.View)
	t.dates = &reportDates{cfg: &c.cfg, term: t.number, last: &c.reportDate, elected: c.reportDate}
	t.net = &messenger{cfg: &c.cfg, log: c.log, network: c.deps.Network, leadership: t.leadership, dates: t.dates}
	t.raft = &proposer{
		cfg: &c.cfg, log: c.log, observer: c.deps.Observer, raftLog: c.deps.Proposer,
		clock: t.clock, leadership: t.leadership, budget: t.budget,
		termNumber: t.number, requestSeq: &c.requestSeq, pending: map[string]proposal{},
	}
	t.workers = &workerTable{
		clock: t.clock, net: t.net,
		sessions: map[string]*workerSession{}, releaseRetries: map[*workerSession]*timers.Timer{},
	}
	t.apps = &appTable{clock: t.clock, net: t.net, sessions: map[string]*appSession{}, driverConns: c.driverConns}
	t.releaseMix = &releaseMix{mixed: map[fsm.WireVersionSet]bool{}}
	t.parked = &parkReminder{view: c.view, clock: t.clock, apps: t.apps, next: map[fsm.ExecutorKey]*timers.Timer{}}
	t.planner = &planner{
		cfg: &c.cfg, log: c.log, observer: c.deps.Observer, view: c.view,
		clock: t.clock, leadership: t.leadership, raft: t.raft,
		workers: t.workers, apps: t.apps, releaseMix: t.releaseMix,
		unschedulableApps: map[string]bool{}, unschedulableDrivers: map[string]bool{},
	}
}

// wireContact creates the parts that establish and keep contact with peers.
func (t *term) wireContact(c *Core) {
	t.claims = &claimArbiter{
		log: c.log, view: c.view, reach: c.reach,
		clock: t.clock, budget: t.budget, net: t.net, workers: t.workers,
		busy: map[claimKey]bool{}, inviting: map[sparkmsg.Address]bool{}, invited: map[uint64]invitation{},
	}
	t.refusals = &refusalChecker{log: c.log, standbys: c.deps.Standbys, clock: t.clock, leadership: t.leadership}
	t.dials = &dialChecker{
		view: c.view, reach: c.reach, clock: t.clock, net: t.net, failures: map[sparkmsg.Address]int{},
	}
	t.prober = &prober{
		view: c.view, reach: c.reach,
		clock: t.clock, leadership: t.leadership, net: t.net, raft: t.raft, refusals: t.refusals, dials: t.dials,
		pacer: newPacer(t.clock, t.workers.backlog), active: map[*session]bool{},
	}
	t.announcer = &announcer{
		cfg: &c.cfg, view: c.view,
		clock: t.clock, leadership: t.leadership, net: t.net,
		workers: t.workers, apps: t.apps, claims: t.claims, prober: t.prober,
	}
	t.removals = &removalNotifier{
		cfg: &c.cfg, view: c.view, reach: c.reach,
		clock: t.clock, net: t.net, apps: t.apps, claims: t.claims, prober: t.prober,
		pending: map[sparkmsg.Address]*pendingRemovalNotice{}, driverGone: map[string]bool{},
	}
}

// wireMonitors creates the parts that follow peers and processes over time.
func (t *term) wireMonitors(c *Core) {
	t.driverMonitor = &driverMonitor{
		cfg: &c.cfg, log: c.log, view: c.view, pages: c.deps.WorkerPages,
		clock: t.clock, leadership: t.leadership, raft: t.raft, workers: t.workers, replan: t.planner.request,
		// This is the only call from a part to one that is created later.
		requeue:   func(w *workerSession, driverID string) { t.reconciler.requeueDriver(w, driverID) },
		resolving: map[string]*fsm.Driver{}, exiting: map[string]bool{}, explaining: map[string]func(string){},
	}
	t.workerMonitor = &workerMonitor{
		cfg: &c.cfg, log: c.log, view: c.view, reach: c.reach,
		clock: t.clock, net: t.net, raft: t.raft, workers: t.workers, replan: t.planner.request,
		claims: t.claims, prober: t.prober, announcer: t.announcer, driverMonitor: t.driverMonitor,
		strayed: map[string]time.Time{},
	}
	t.launcher = &launcher{
		cfg: &c.cfg, log: c.log, view: c.view, dates: t.dates,
		clock: t.clock, leadership: t.leadership, net: t.net, raft: t.raft, workers: t.workers, apps: t.apps,
		replan: t.planner.request, replanIfOverBudget: t.planner.requestIfOverBudget,
		announcer: t.announcer, driverMonitor: t.driverMonitor, workerMonitor: t.workerMonitor,
		batch: map[string][]*launch{},
	}
	t.appMonitor = &appMonitor{
		cfg: &c.cfg, log: c.log, view: c.view, reach: c.reach, buffer: c.buffer,
		clock: t.clock, net: t.net, raft: t.raft, apps: t.apps, replan: t.planner.request,
		prober: t.prober, announcer: t.announcer, removals: t.removals, launcher: t.launcher,
	}
	t.releases = &releaseFinder{
		cfg: &c.cfg, log: c.log, view: c.view, fetcher: c.deps.Releases,
		clock: t.clock, leadership: t.leadership, net: t.net, raft: t.raft,
		workers: t.workers, releaseMix: t.releaseMix, replan: t.planner.request, appMonitor: t.appMonitor,
		pacer: newPacer(t.clock, t.workers.backlog),
	}
	t.unrunnable = &unrunnableMonitor{
		cfg: &c.cfg, log: c.log,
		clock: t.clock, raft: t.raft, apps: t.apps, replan: t.planner.request, appMonitor: t.appMonitor,
		waited: map[string]time.Duration{},
	}
}

// wireHandlers creates the parts that turn the requests and reports of peers into commands.
func (t *term) wireHandlers(c *Core) {
	t.workerRegistry = &workerRegistry{
		cfg: &c.cfg, log: c.log, view: c.view, reach: c.reach, dates: t.dates,
		clock: t.clock, budget: t.budget, net: t.net, raft: t.raft, workers: t.workers, replan: t.planner.request,
		claims: t.claims, prober: t.prober, announcer: t.announcer,
		driverMonitor: t.driverMonitor, workerMonitor: t.workerMonitor, releases: t.releases,
	}
	t.appRegistry = &appRegistry{
		cfg: &c.cfg, log: c.log, view: c.view, buffer: c.buffer,
		clock: t.clock, leadership: t.leadership, budget: t.budget, net: t.net, raft: t.raft,
		apps: t.apps, replan: t.planner.request,
		claims: t.claims, prober: t.prober, announcer: t.announcer, removals: t.removals,
		appMonitor: t.appMonitor, releases: t.releases, parked: t.parked,
		confirming: map[string]bool{},
	}
	t.driverRegistry = &driverRegistry{
		log: c.log, view: c.view,
		clock: t.clock, budget: t.budget, net: t.net, raft: t.raft, workers: t.workers, replan: t.planner.request,
		announcer:   t.announcer,
		submissions: map[submissionKey]*submission{}, kills: map[killKey]string{}, killSentAt: map[string]time.Time{},
	}
	t.executors = &executorHandler{
		cfg: &c.cfg, log: c.log, view: c.view,
		budget: t.budget, net: t.net, raft: t.raft, workers: t.workers, replan: t.planner.request,
		claims: t.claims, removals: t.removals, appMonitor: t.appMonitor, launcher: t.launcher,
		touch: t.appRegistry.touch,
	}
	t.reconciler = &reconciler{
		cfg: &c.cfg, log: c.log, view: c.view, dates: t.dates,
		clock: t.clock, net: t.net, raft: t.raft, workers: t.workers, replan: t.planner.request,
		claims: t.claims, prober: t.prober, announcer: t.announcer,
		driverMonitor: t.driverMonitor, workerMonitor: t.workerMonitor, releases: t.releases, launcher: t.launcher,
		identify: t.workerRegistry.identify,
		// A restored snapshot advances the state without a call of Applied, so start from the state's index.
		appliedIndex: c.view().Index(),
	}
}

// wireCoordinators creates the parts that drive the others after a commit, after an election and periodically.
func (t *term) wireCoordinators(c *Core) {
	t.effects = &effectSender{
		log: c.log, workers: t.workers, apps: t.apps,
		removals: t.removals, appMonitor: t.appMonitor, launcher: t.launcher, parked: t.parked,
	}
	t.takeover = &takeover{
		cfg: &c.cfg, log: c.log, view: c.view,
		clock: t.clock, workers: t.workers, apps: t.apps,
		claims: t.claims, announcer: t.announcer, removals: t.removals,
		workerMonitor: t.workerMonitor, appMonitor: t.appMonitor, releases: t.releases,
		driverRegistry: t.driverRegistry, parked: t.parked,
	}
	t.isolation = &isolationMonitor{
		cfg: &c.cfg, log: c.log, reach: c.reach, standbys: c.deps.Standbys,
		clock: t.clock, net: t.net, raft: t.raft, workers: t.workers, apps: t.apps,
	}
	t.scanner = &scanner{
		cfg: &c.cfg, log: c.log, view: c.view,
		clock: t.clock, leadership: t.leadership, claims: t.claims,
		workerMonitor: t.workerMonitor, appMonitor: t.appMonitor, driverRegistry: t.driverRegistry,
		unrunnable: t.unrunnable, takeover: t.takeover, isolation: t.isolation, termNumber: t.number,
	}
}
