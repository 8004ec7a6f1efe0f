package fsm

import (
	"cmp"
	"slices"
)

// An executor is taken only for a tenant of another application that is below its share and has found no free room, and
// only if that tenant then fits on the executor's worker. Each reclaim leaves the owner its share, leaves it better off
// than the tenant was, or gives one more user an executor, so there is no cycle.
//
// The planner keeps nothing between passes. It parks executors and launches nothing in their place: each later pass
// finds the same room again and keeps others out of it, until the tenant fits there.

// reclaimRule says which executors may be taken. Each rule includes the ones before it, which are tried first.
type reclaimRule uint8

const (
	// takeNothing counts only on the executors that are parked already.
	takeNothing reclaimRule = iota
	// takeSurplus leaves an owner its share, and at least one executor.
	takeSurplus
	// takeBelowShare leaves an owner more cores than the tenant's application has. It is for a tenant that is starved.
	// Shares are computed as if the cluster were one machine, so they may not all fit: executors leave remainders on
	// their workers, applications opt out, and releases differ.
	takeBelowShare
	// takeLast takes an owner's last executor, but not its user's. It is for a user who has none.
	takeLast

	reclaimRules
)

// allows reports whether the rule lets a tenant that has the given cores take an executor from its owner. Room that
// the owner only waits for does not count: in the next pass the owner would go first, and take back what it has given.
func (rule reclaimRule) allows(tenantCores int, owner *tenant, executorCores int) bool {
	kept := owner.cores - owner.awaited - executorCores
	switch {
	case kept <= 0:
		return rule == takeLast && owner.user.cores-owner.user.awaited > executorCores
	case kept >= owner.share:
		return rule >= takeSurplus
	}
	return rule >= takeBelowShare && kept > tenantCores
}

// reclaimer makes room for tenants that are below their shares.
type reclaimer struct {
	*sharePass
	sites      map[string]*site
	candidates map[reclaimRule][]*Worker // results of findCandidates
	unmet      [reclaimRules]unmetCache
	// roomForApplication means that the drivers leave room for one executor of every application that has some, and of
	// one more with default settings. Otherwise a waiting driver would take an executor only to wait for another.
	roomForApplication bool
}

func newReclaimer(s *sharePass) *reclaimer {
	s.awaitedBy = map[string]string{}
	least := s.capacity.ofDemand(Demand{Cores: 1, MemoryMB: sparkDefaultMemoryMB})
	for _, t := range s.tenants {
		least.add(t.size, min(t.executors, 1))
	}
	return &reclaimer{sharePass: s, sites: map[string]*site{}, candidates: make(map[reclaimRule][]*Worker),
		roomForApplication: s.capacity.total.covers(least, coresAt)}
}

// serve makes room for as much of the tenant's share as it can.
func (r *reclaimer) serve(t *tenant) {
	for rule := range reclaimRules {
		if rule == takeSurplus && r.applies(rule, t) && r.defers(t) {
			return
		}
		if !r.applies(rule, t) || r.unmet[rule].has(t.compatClass(), &t.need) {
			continue
		}
		// The tenants that follow hold no less, so they have no better case.
		if hopeless := r.serveBy(rule, t); hopeless {
			r.unmet[rule].add(t.compatClass(), &t.need)
		}
	}
}

// defers reports whether reclaims for the tenant must wait, and notes until when. Dynamic allocation raises its target
// for every stage, and an executor that is parked for a short one ends for nothing.
func (r *reclaimer) defers(t *tenant) bool {
	if t.driver != nil || t.cores == 0 {
		return false
	}
	until := t.member.app.RaisedAtMillis + r.sharing.GraceMillis
	if t.member.app.RaisedAtMillis == 0 || until <= r.params.NowMillis {
		return false
	}
	r.wakeAt(until)
	if t.outlook == ShareHeld {
		t.outlook = ShareRaisedRecently
		t.untilMillis = until
	}
	return true
}

// serveBy applies one rule. It returns true if it found no room, for no reason that is particular to the tenant.
func (r *reclaimer) serveBy(rule reclaimRule, t *tenant) (hopeless bool) {
	if _, known := r.candidates[rule]; !known {
		r.candidates[rule] = r.findCandidates(rule)
	}
	hopeless = t.allCores() == t.cores
	for _, w := range r.candidates[rule] {
		s := r.site(w)
		if s == nil || !r.suits(t, w) {
			continue
		}
		if r.mostCores(t, s) < t.need.Cores && s.coresShared >= t.need.Cores {
			hopeless = false
		}
		for r.makeRoom(rule, t, s) {
			hopeless = false
			if !r.applies(rule, t) {
				return false
			}
		}
	}
	return hopeless
}

// applies reports whether the rule may be used for the tenant now.
func (r *reclaimer) applies(rule reclaimRule, t *tenant) bool {
	switch {
	case r.result.More || t.missing() == 0 || r.sharing.GraceMillis == GraceNever:
		return false
	case rule == takeNothing:
		return true
	case t.executors >= divideUp(t.share, t.usualCores):
		return false // its executors are small, but have the memory of its share
	case t.driver != nil && !r.roomForApplication:
		return false
	case rule == takeBelowShare && !t.starved():
		return false
	case rule == takeLast && (t.driver != nil || t.user.cores > 0):
		return false // a driver might wait for ever for the application that it has stopped
	}
	return !r.params.NoReclaims && r.mayLaunch(t)
}

func (t *tenant) compatClass() compatClass {
	if t.driver != nil {
		return compatClass{ownerDriver, t.driver.WireVersions, t.driver.Release}
	}
	return compatClass{ownerApp, t.member.app.WireVersions, t.member.app.Release}
}

// suits reports whether a worker is compatible with the tenant.
func (r *reclaimer) suits(t *tenant, w *Worker) bool {
	if t.driver != nil {
		return r.params.suitsDriver(t.driver, w)
	}
	return r.params.suitsApp(&t.member.app, w)
}

// mostCores returns the cores that the tenant could add on a site, however much were taken there.
func (r *reclaimer) mostCores(t *tenant, s *site) int {
	if t.driver != nil {
		return s.coresShared
	}
	a := &t.member.app
	if isExcluded(a, s.worker.ID) || a.Avoids(r.params.NowMillis) == s.worker.ID {
		return 0
	}
	return r.workers().notHeld(s.planWorker, a)
}

// findCandidates returns the workers on which the rule may give room to a tenant that holds nothing, and so has the
// best case. Those that need the fewest reclaims come first, and then those of the owners with the largest surplus.
func (r *reclaimer) findCandidates(rule reclaimRule) []*Worker {
	if rule == takeNothing {
		return workersWithParked(r.view)
	}
	owners := slices.DeleteFunc(slices.Clone(r.tenants), func(t *tenant) bool {
		return !t.member.reclaimable() || !rule.allows(0, t, t.need.Cores)
	})
	slices.Reverse(owners) // the newest has the least to lose
	slices.SortStableFunc(owners, func(a, b *tenant) int { return cmp.Compare(b.cores-b.share, a.cores-a.share) })
	var workers []*Worker
	seen := map[string]bool{}
	for _, owner := range owners {
		for _, e := range r.executorsOf(owner) {
			if !seen[e.WorkerID] && rule.allows(0, owner, e.Cores) {
				seen[e.WorkerID] = true
				w, _ := r.view.Worker(e.WorkerID)
				workers = append(workers, w)
			}
		}
	}
	slices.SortStableFunc(workers, func(a, b *Worker) int {
		return cmp.Or(cmp.Compare(b.ParkedCount, a.ParkedCount), cmp.Compare(b.MemoryFreeMB(), a.MemoryFreeMB()))
	})
	return workers
}

// reclaimable reports whether the application's executors may be parked. A driver that does not respond could notice
// the end of an executor before it reads the reason, and count the tasks as failed.
func (m *member) reclaimable() bool { return m.ready && !m.app.NeverReclaim }

// site is a worker on which a pass looks for room.
type site struct {
	*planWorker
	inService []*Executor // those that can be parked, newest first
	// later is what the parked executors will free and no tenant waits for yet, and laterMillis when the last ends.
	later       amounts
	laterMillis int64
}

// site returns the site of a worker, or nil if it takes no work.
func (r *reclaimer) site(w *Worker) *site {
	if s, known := r.sites[w.ID]; known {
		return s
	}
	if w.Fault != nil || !r.params.Offers(w) {
		r.sites[w.ID] = nil
		return nil
	}
	s := &site{planWorker: r.workers().lookup(w), later: make(amounts, len(r.capacity.total))}
	r.view.ExecutorsOfWorker(w.ID, func(e *Executor) bool {
		if e.State == ExecutorParked {
			s.later.add(r.capacity.ofExecutor(e), 1)
			at, _ := r.sharing.EvictableAt(e) // no site is needed if the grace period never ends
			s.laterMillis = max(s.laterMillis, at)
		} else if r.byID[e.AppID].reclaimable() {
			s.inService = append(s.inService, e)
		}
		return true
	})
	slices.Reverse(s.inService)
	slices.SortStableFunc(s.inService, func(a, b *Executor) int {
		return cmp.Compare(b.LaunchedAtMillis, a.LaunchedAtMillis)
	})
	r.sites[w.ID] = s
	return s
}

func (r *reclaimer) freeAt(s *site) amounts {
	return r.capacity.amountsOf(s.coresBookable, s.memoryFree, s.freeCount)
}

// makeRoom finds room for one process of the tenant on the site and keeps it, or returns false.
func (r *reclaimer) makeRoom(rule reclaimRule, t *tenant, s *site) bool {
	most := min(r.mostCores(t, s), t.coresLeft())
	if most < t.need.Cores {
		return false
	}
	want := slices.Clone(t.size)
	if t.flexible {
		want[coresAt] = min(most, t.missing())
	}
	have := r.freeAt(s)
	have.add(s.later, 1)
	victims := r.chooseVictims(rule, t, s, have, want)
	if !have.covers(t.size, coresAt) {
		return false
	}
	for _, e := range victims {
		r.park(e, t, s)
	}
	if t.flexible {
		cores := min(most, have[coresAt])
		want[coresAt] = cores - cores%t.need.Cores
	}
	r.await(t, s, want)
	return true
}

// chooseVictims returns the executors that bring have closest to want, and adds them to it. It prefers the newest,
// which hold the least data, and includes none that makes no difference.
func (r *reclaimer) chooseVictims(rule reclaimRule, t *tenant, s *site, have, want amounts) []*Executor {
	var victims []*Executor
	for _, e := range s.inService {
		owner := r.ownerOf(e)
		if owner.member == t.member || !rule.allows(t.allCores(), owner, e.Cores) {
			continue
		}
		if size := r.capacity.ofExecutor(e); helps(size, have, want) {
			have.add(size, 1)
			owner.add(-e.Cores, -1) // for the owner's next executor; undone below
			victims = append(victims, e)
		}
	}
	for i, e := range slices.Backward(victims) {
		r.ownerOf(e).add(e.Cores, 1)
		size := r.capacity.ofExecutor(e)
		have.add(size, -1)
		if helps(size, have, want) {
			have.add(size, 1)
		} else {
			victims = slices.Delete(victims, i, i+1)
		}
	}
	return victims
}

// helps reports whether more has some of a resource of which have is short.
func helps(more, have, need amounts) bool {
	for i := range need {
		if more[i] > 0 && have[i] < need[i] {
			return true
		}
	}
	return false
}

func (r *reclaimer) park(e *Executor, t *tenant, s *site) {
	r.addReclaim(&r.result.Park, Reclaim{Executor: e.Key(), For: t.id()})
	r.ownerOf(e).add(-e.Cores, -1)
	s.inService = slices.DeleteFunc(s.inService, func(o *Executor) bool { return o == e })
	s.later.add(r.capacity.ofExecutor(e), 1)
	s.laterMillis = max(s.laterMillis, r.params.NowMillis+r.sharing.GraceMillis)
}

// await keeps room for one process of the tenant: first what becomes free later, and then what is free now.
func (r *reclaimer) await(t *tenant, s *site, need amounts) {
	if !r.freeAt(s).covers(need, memoryAt) {
		if r.awaitedBy[s.worker.ID] == "" {
			r.awaitedBy[s.worker.ID] = t.id()
		}
		if s.laterMillis > r.params.NowMillis {
			t.outlook = ShareAwaitsGrace
			t.untilMillis = max(t.untilMillis, s.laterMillis)
		}
	}
	now := make(amounts, len(need))
	for i := range need {
		later := min(need[i], s.later[i])
		s.later[i] -= later
		now[i] = need[i] - later
	}
	r.fleet.book(s.planWorker, now[coresAt], now[memoryAt])
	for i, name := range r.capacity.names {
		if amount := now[firstCustomAt+i]; amount > 0 {
			s.take([]ResourceAmount{{Name: name, Amount: amount}})
		}
	}
	if t.member != nil {
		r.fleet.hold(s.planWorker, &t.member.app, need[coresAt])
	}
	r.grant(t, need[coresAt], 1, false)
}

// planEvictions ends the parked executors whose grace period is over, whether sharing is still on or not.
func (p *pass) planEvictions() {
	for _, w := range workersWithParked(p.view) {
		p.view.ExecutorsOfWorker(w.ID, func(e *Executor) bool {
			if e.State == ExecutorParked {
				p.planEviction(e)
			}
			return true
		})
	}
}

func (p *pass) planEviction(e *Executor) {
	at, ever := p.sharing.EvictableAt(e)
	if !ever || p.params.NoReclaims {
		return
	}
	if at > p.params.NowMillis {
		p.wakeAt(at)
		return
	}
	reclaim := Reclaim{Executor: e.Key(), For: p.awaitedBy[e.WorkerID]}
	if reclaim.For == "" && p.view.ProtocolVersion() < OvercommitVersion {
		reclaim.For = e.AppID // that version evicts only for somebody
	}
	p.addReclaim(&p.result.Evict, reclaim)
}

// addReclaim appends to a list of the result, or ends the pass if their command is full.
func (p *pass) addReclaim(list *[]Reclaim, r Reclaim) {
	if len(p.result.Park)+len(p.result.Evict) >= maxReclaims {
		p.result.More = true
		return
	}
	*list = append(*list, r)
}

func workersWithParked(v View) []*Worker {
	if v.Totals().ExecutorsParked == 0 {
		return nil
	}
	var workers []*Worker
	for w := range v.Workers {
		if w.ParkedCount > 0 {
			workers = append(workers, w)
		}
	}
	return workers
}
