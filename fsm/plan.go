package fsm

import "slices"

// SelectionPolicy is spark.deploy.workerSelectionPolicy, the order in which workers are offered to an application
// (B-177). The zero value is Spark's default.
type SelectionPolicy uint8

// Selection policies. Each descending order is the exact reverse of the ascending one, including ties, which are broken
// by worker id.
const (
	CoresFreeDesc SelectionPolicy = iota
	CoresFreeAsc
	MemoryFreeDesc
	MemoryFreeAsc
	WorkerID
)

var policyNames = []string{"CORES_FREE_DESC", "CORES_FREE_ASC", "MEMORY_FREE_DESC", "MEMORY_FREE_ASC", "WORKER_ID"}

// String returns Spark's name.
func (p SelectionPolicy) String() string { return enumName(p, policyNames...) }

// ParseSelectionPolicy returns the policy with the given Spark name, which must be in upper case.
func ParseSelectionPolicy(name string) (SelectionPolicy, bool) {
	i := slices.Index(policyNames, name)
	return SelectionPolicy(max(i, 0)), i >= 0
}

// PlanParams holds the leader's settings and its unreplicated knowledge. A nil function counts as returning true. The
// functions must return the same result for the same arguments throughout a pass.
type PlanParams struct {
	// SpreadOutApps is spark.deploy.spreadOutApps (B-184): true spreads an application over many workers.
	SpreadOutApps bool
	Policy        SelectionPolicy
	// FailingWorkersLast moves workers with recent failures to the end of the order; see plan_failing.go.
	FailingWorkersLast bool
	// NowMillis is the leader's clock, which is compared with NotBeforeMillis.
	NowMillis int64
	// SpreadOutDrivers is spark.deploy.spreadOutDrivers: round-robin when true (B-172), first fit when false (B-174).
	SpreadOutDrivers bool
	// MaxDrivers is spark.deploy.maxDrivers (B-173); 0 means no limit.
	MaxDrivers int
	// Usable reports whether a worker is connected and reconciled, and may therefore get new work.
	Usable func(*Worker) bool
	// Ready reports whether an application may get executors now. Others are skipped.
	Ready func(*Application) bool
	// Compatible reports whether a worker can run an application's executors. It must depend only on the application's
	// WireVersions and Release, because the result is reused for applications that share them. Plan applies exclusions
	// itself.
	Compatible func(*Application, *Worker) bool
	// DriverCompatible is the same for a driver.
	DriverCompatible func(*Driver, *Worker) bool
	// Sharing, if not nil, is used in place of the state's setting, to find out what another setting would do.
	Sharing *Sharing
	// NoReclaims keeps the pass from parking and evicting, because workers that are not Usable yet may have room.
	NoReclaims bool
}

// suitsApp calls Compatible, which may be nil.
func (p *PlanParams) suitsApp(a *Application, w *Worker) bool {
	return p.Compatible == nil || p.Compatible(a, w)
}

// suitsDriver calls DriverCompatible, which may be nil.
func (p *PlanParams) suitsDriver(d *Driver, w *Worker) bool {
	return p.DriverCompatible == nil || p.DriverCompatible(d, w)
}

// PlanResult is the outcome of a planning pass.
type PlanResult struct {
	// Park and Evict fit into one ReclaimExecutors command, which must be proposed before the other two.
	Park, Evict []Reclaim
	// ParkLater and EvictLater are for information: later passes will decide on them if nothing changes.
	ParkLater, EvictLater []Reclaim
	// Shares holds those of the unfinished applications and of the drivers that wait for room. It is nil if sharing is
	// off, or if the drivers of the pass fill their command.
	Shares []Share
	// Drivers fit into one PlaceDrivers command, which must be proposed before the PlaceExecutors of Placements.
	Drivers []DriverPlacement
	// Placements fit into one PlaceExecutors command. Executors get their ids in this order.
	Placements []Placement
	// More means that another pass should follow once the commands are applied: one of them is full, has filled a quota
	// of the Budget, or reclaims executors.
	More bool
	// UnschedulableApps holds the application for which Spark would warn: the only active one, without executors, that
	// fits on no worker (B-178).
	UnschedulableApps []string
	// UnschedulableDrivers holds the waiting drivers that would fit on no ALIVE worker even if it were idle (G-56).
	UnschedulableDrivers []string
	// OverBudgetApps holds the applications whose source has no room in the Budget for another executor.
	OverBudgetApps []string
	// DriversOverLimit counts the waiting drivers that MaxDrivers holds back.
	DriversOverLimit int
	// WakeAtMillis is the earliest time at which a back-off or a grace period that matters expires, or 0.
	WakeAtMillis int64
}

// Plan decides which drivers and executors to start now, by Spark's scheduling rules (B-160..B-184). It is a pure
// function. Applications are served in queue order, and one that cannot be served does not block the next (B-175). With
// sharing, they are first served up to their shares (plan_share.go).
//
// The cost depends on the applications that want executors and on the executors they get. Workers are read only as far
// as needed, unless nothing fits or a policy other than the default requires sorting them. Sharing reads every worker
// and application.
func Plan(v View, params PlanParams) PlanResult {
	p := &pass{params: params, view: v}
	sharing := v.Sharing()
	if params.Sharing != nil {
		sharing = *params.Sharing
	}
	drivers := p.planDrivers(sharing.On) // drivers take precedence over executors (B-171)
	if p.result.More {
		return p.result
	}
	if sharing.On {
		p.planShares(sharing, drivers)
	} else {
		p.planQueue(sharing, drivers)
	}
	if p.revisit || len(p.result.Park)+len(p.result.Evict) > 0 {
		p.result.More = true
	}
	if p.fleet != nil && p.fleet.trialAt != 0 {
		p.wakeAt(p.fleet.trialAt)
		p.result.UnschedulableApps = nil // it may fit on the suspended worker
	}
	return p.result
}

// planQueue serves the applications in queue order, as Spark does.
func (p *pass) planQueue(sharing Sharing, drivers *driverPass) {
	p.view.PendingApplications(func(a *Application) bool {
		p.planApplication(a)
		return !p.result.More
	})
	p.planEvictions(sharing, drivers)
}

// Fit returns how many executors Plan would start now for an application without limits whose executors have the given
// size, and on how many workers. Cores must be positive.
func Fit(v View, params PlanParams, cores, memoryMB int) (executors, workers int) {
	ps := &ProfileState{Profile: Profile{Cores: &cores, MemoryMB: memoryMB}, Target: UnlimitedExecutors}
	r := newRequest(ps, UnlimitedCores)
	usable := newFleet(v, params).usable(&Application{}, ps.Profile, r.maxNew, func(*Worker) bool { return true })
	r.assign(usable, params.SpreadOutApps)
	return r.planned, len(usable)
}

// pass is one planning pass.
type pass struct {
	params   PlanParams
	view     View
	fleet    *fleet  // nil until an application needs it
	surveyed *survey // nil until survey is called
	result   PlanResult
	bytes    int // estimated size of the command

	// charged holds the heap bytes of the planned executors by source, and chargedTotal their sum.
	charged      map[string]int
	chargedTotal int
	revisit      bool // the budget has cut an application short, which the next pass reports
}

// appPass is one application's progress within a pass.
type appPass struct {
	app       *Application
	coresLeft int
	held      int    // executors, including planned ones
	budget    Budget // including planned executors
	spreadOut bool
	// reserveOnly means that room is taken from the workers, but no executor is launched in it.
	reserveOnly bool
}

func (p *pass) newAppPass(a *Application) *appPass {
	return &appPass{app: a, coresLeft: a.CoresLeft(), held: a.ExecutorCount, budget: p.budgetOf(a),
		spreadOut: p.params.SpreadOutApps}
}

// budgetOf returns the budget of the application's source, including planned executors.
func (p *pass) budgetOf(a *Application) Budget {
	budget := p.view.Budget(a.Source)
	budget.Used += p.chargedTotal
	budget.Held += p.charged[a.Source]
	return budget
}

func (p *pass) planApplication(a *Application) {
	if paused(a.NotBeforeMillis, p.params.NowMillis, maxLoopDelayMillis) {
		p.wakeAt(a.NotBeforeMillis)
	}
	ap := p.newAppPass(a)
	hold := p.params.Hold(a, ap.budget)
	if hold == HeldByBudget {
		p.result.OverBudgetApps = append(p.result.OverBudgetApps, a.ID)
	}
	if hold != NotHeld {
		return
	}
	for i := range a.Profiles {
		ps := a.Profiles[i] // a copy that also counts planned executors
		if !profileOpen(&ps, ap.coresLeft) {
			continue
		}
		served := p.serveProfile(ap, &ps)
		if p.result.More {
			return
		}
		if !served {
			p.noteUnschedulable(ap)
		}
	}
}

// serveProfile is serve for all workers, with those last on which the application keeps failing.
func (p *pass) serveProfile(ap *appPass, ps *ProfileState) bool {
	var failing map[string]bool
	if p.params.FailingWorkersLast && p.view.state().tables.free.len() > 0 {
		failing = failingWorkers(p.view, ap.app)
	}
	served := p.serve(ap, ps, func(w *Worker) bool { return !failing[w.ID] })
	if failing != nil && profileOpen(ps, ap.coresLeft) && !p.result.More {
		served = p.serve(ap, ps, func(w *Worker) bool { return failing[w.ID] }) || served
	}
	return served
}

// serve places executors of a profile on the workers selected by among and adds them to ps. It returns false if none of
// those workers has room.
func (p *pass) serve(ap *appPass, ps *ProfileState, among func(*Worker) bool) bool {
	if p.fleet == nil {
		p.fleet = newFleet(p.view, p.params)
	}
	r := newRequest(ps, ap.coresLeft)
	usable := p.fleet.usable(ap.app, ps.Profile, min(r.maxNew, r.coresLeft/r.perStep), among)
	if len(usable) == 0 {
		return false
	}
	r.assign(usable, ap.spreadOut)
	p.place(ap, ps.Profile, usable)
	ps.Executors += r.planned
	return true
}

// noteUnschedulable applies Spark's narrow condition for its "requires more resource" warning (B-178).
func (p *pass) noteUnschedulable(ap *appPass) {
	t := p.view.Totals()
	if ap.app.Avoids(p.params.NowMillis) != "" || ap.app.ParkedCount > 0 {
		return
	}
	if ap.held == 0 && t.AppsWaiting+t.AppsRunning == 1 && len(p.result.UnschedulableApps) == 0 {
		p.result.UnschedulableApps = append(p.result.UnschedulableApps, ap.app.ID)
	}
}

// place turns the cores assigned to each worker into executors (B-180), in worker order.
func (p *pass) place(ap *appPass, profile Profile, usable []*planWorker) {
	for _, w := range usable {
		if w.assignedCores == 0 {
			continue
		}
		n, cores := 1, w.assignedCores
		if profile.Cores != nil {
			cores = *profile.Cores
			n = w.assignedCores / cores
		}
		p.fleet.markChanged(w)
		if ap.reserveOnly {
			ap.book(w, profile, n, w.assignedCores)
			continue
		}
		for range n {
			if !ap.budget.FitsExecutor(ap.app) {
				p.revisit = true
				return
			}
			placement := Placement{AppID: ap.app.ID, ProfileID: profile.ID, WorkerID: w.worker.ID, Cores: cores,
				MemoryMB: profile.MemoryMB, Resources: ap.book(w, profile, 1, cores)}
			if p.full(placement) {
				p.result.More = true
				return
			}
			p.result.Placements = append(p.result.Placements, placement)
			p.charge(ap, placement)
		}
	}
}

// book takes the room for n executors, which have the given cores together. It returns the addresses of the last.
func (ap *appPass) book(w *planWorker, profile Profile, n, cores int) []Resource {
	w.coresFree -= cores
	w.memoryFree -= n * profile.MemoryMB
	ap.coresLeft -= cores
	ap.held += n
	var addresses []Resource
	for i := 0; i < n && len(profile.Resources) > 0; i++ {
		addresses = w.take(profile.Resources)
	}
	return addresses
}

// charge adds a planned executor to the budget.
func (p *pass) charge(ap *appPass, placement Placement) {
	e := Executor{AppID: placement.AppID, WorkerID: placement.WorkerID, Resources: placement.Resources}
	size := e.heapBytes(ap.app)
	if p.charged == nil {
		p.charged = map[string]int{}
	}
	p.charged[ap.app.Source] += size
	p.chargedTotal += size
	ap.budget = ap.budget.Add(size)
}

// full reports whether the command has no room for the placement. Otherwise it adds the placement's size.
func (p *pass) full(placement Placement) bool {
	const fixedBytes = 96 // field names and numbers
	size := fixedBytes + len(placement.AppID) + len(placement.WorkerID)
	for _, r := range placement.Resources {
		size += fixedBytes/2 + len(r.Name)
		for _, address := range r.Addresses {
			size += len(address) + 3
		}
	}
	if len(p.result.Placements) >= MaxPlacements || p.bytes+size > MaxCommandBytes-1024 {
		return true
	}
	p.bytes += size
	return false
}

// request holds the input and the running totals of Spark's core assignment (B-179) for one profile of one application.
type request struct {
	perStep   int  // cores assigned at a time
	multi     bool // true: several executors of perStep cores per worker; false: one executor that grows
	memoryMB  int
	resources []ResourceAmount
	coresLeft int
	maxNew    int // executors missing from the target
	toAssign  int
	planned   int
}

func newRequest(ps *ProfileState, coresLeft int) *request {
	return &request{perStep: coresPerExecutor(ps.Profile), multi: ps.Profile.Cores != nil,
		memoryMB:  ps.Profile.MemoryMB,
		resources: ps.Profile.Resources, coresLeft: coresLeft, maxNew: ps.Target - ps.Executors}
}

// assign distributes cores over the usable workers and stores the result in their assignedCores (B-179). When spreading
// out, each round gives every worker one step; otherwise workers are filled in turn. Identical rounds are applied at
// once, because their number depends on the cores that a worker offers and may be huge.
func (r *request) assign(usable []*planWorker, spreadOut bool) {
	total := 0
	for _, w := range usable {
		w.assignedCores = 0
		w.assignedExecutors = 0
		total += w.coresFree
	}
	r.toAssign = min(r.coresLeft, total)
	free := slices.Clone(usable)
	for len(free) > 0 && !r.done() {
		if spreadOut {
			r.giveEqually(free)
		}
		kept := free[:0]
		for _, w := range free {
			if r.canLaunch(w) {
				r.give(w, 1)
				if !spreadOut {
					r.giveEqually([]*planWorker{w})
				}
			}
			// Capacity only shrinks, so a worker that is full now stays full for this request.
			if r.canLaunch(w) {
				kept = append(kept, w)
			}
		}
		free = kept
	}
}

// giveEqually gives every worker the largest number of steps that all of them can take.
func (r *request) giveEqually(workers []*planWorker) {
	steps := r.toAssign / r.perStep / len(workers)
	if r.multi {
		steps = min(steps, (r.maxNew-r.planned)/len(workers))
	}
	for i := 0; i < len(workers) && steps > 0; i++ {
		steps = min(steps, r.stepsOn(workers[i]))
	}
	if steps < 1 {
		return
	}
	for _, w := range workers {
		r.give(w, steps)
	}
}

// stepsOn returns how many more steps a worker can take. It returns 0 for a growing executor that has not started yet,
// whose first step has further conditions.
func (r *request) stepsOn(w *planWorker) int {
	steps := (w.coresFree - w.assignedCores) / r.perStep
	if !r.multi {
		if w.assignedExecutors == 0 {
			return 0
		}
		return steps
	}
	if r.memoryMB > 0 {
		steps = min(steps, w.memoryFree/r.memoryMB-w.assignedExecutors)
	}
	for _, need := range r.resources {
		steps = min(steps, w.freeCount(need.Name)/need.Amount-w.assignedExecutors)
	}
	return steps
}

// done reports whether nothing more can be assigned.
func (r *request) done() bool {
	return r.toAssign < r.perStep || (r.multi && r.planned >= r.maxNew)
}

func (r *request) canLaunch(w *planWorker) bool {
	if r.toAssign < r.perStep || w.coresFree-w.assignedCores < r.perStep {
		return false
	}
	if !r.multi && w.assignedExecutors > 0 {
		return true // one more core for the executor already planned here
	}
	if r.planned >= r.maxNew || w.memoryFree-w.assignedExecutors*r.memoryMB < r.memoryMB {
		return false
	}
	for _, need := range r.resources {
		if w.freeCount(need.Name)-need.Amount*w.assignedExecutors < need.Amount {
			return false
		}
	}
	return true
}

// give assigns steps to a worker.
func (r *request) give(w *planWorker, steps int) {
	r.toAssign -= steps * r.perStep
	w.assignedCores += steps * r.perStep
	switch {
	case r.multi:
		w.assignedExecutors += steps
		r.planned += steps
	case w.assignedExecutors == 0:
		w.assignedExecutors++
		r.planned++
	}
}
