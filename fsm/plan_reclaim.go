package fsm

import (
	"cmp"
	"slices"
)

// The rule of reclaiming is: an executor is taken only if its owner keeps its share and the tenant for which it is
// taken then fits on that worker. There are two exceptions for a tenant that is starved, with at most half of its
// share.
//
//   - An executor without a fixed size can be cut: it is parked, and its owner gets a smaller one in its place.
//   - Shares are computed as if the cluster were one machine, so they may not all fit: executors leave remainders on
//     their workers, applications opt out, and releases differ. An owner may then fall below its share, as long as it
//     keeps more cores than the starved tenant has.
//
// Each reclaim thus raises a tenant towards its share and leaves every owner better off than that tenant was, so there
// is no cycle. The planner keeps nothing between passes. While a tenant waits for an eviction, each pass finds the
// same room again and keeps others out of it.

// reclaimMethod says which means a search for room may use.
type reclaimMethod struct {
	park       bool // take executors that are in service
	cut        bool
	evict      bool // count on the memory and custom resources of parked executors
	belowShare bool
}

// reclaimMethods are tried in order, the least harmful first.
var reclaimMethods = [...]reclaimMethod{
	{park: true},
	{park: true, cut: true},
	{evict: true},
	{park: true, evict: true},
	{park: true, cut: true, evict: true},
	{park: true, belowShare: true},
	{park: true, cut: true, belowShare: true},
	{park: true, evict: true, belowShare: true},
	{park: true, cut: true, evict: true, belowShare: true},
}

// reclaimer makes room for tenants that are below their shares.
type reclaimer struct {
	*sharePass
	owners []*tenant // those from which executors can be taken, by descending surplus; nil until needed
	sites  map[string]*site
	// withParked holds the ids of the workers that have parked executors and may have cores to go with them.
	withParked  []string
	withVictims map[reclaimMethod][]string // results of findVictims
	unmet       [len(reclaimMethods)]unmetCache
}

func newReclaimer(s *sharePass) *reclaimer {
	return &reclaimer{sharePass: s, sites: map[string]*site{}, withParked: freeWorkersWithParked(s.view),
		withVictims: map[reclaimMethod][]string{}}
}

// freeWorkersWithParked returns the ids of the workers that have both free cores and parked executors.
func freeWorkersWithParked(v View) []string {
	if v.Totals().ExecutorsParked == 0 {
		return nil
	}
	var ids []string
	v.state().tables.free.scan(anyKey, func(w *Worker) bool {
		if w.ParkedCount > 0 {
			ids = append(ids, w.ID)
		}
		return true
	})
	return ids
}

// serve makes room for as much of the tenant's share as it can.
func (r *reclaimer) serve(t *tenant) {
	class, cacheable := t.compatClass(r.params.NowMillis)
	heldBefore := t.cores
	for i, method := range reclaimMethods {
		if !r.applies(method, t) || r.unmet[i].has(class, &t.need) {
			continue
		}
		for _, workerID := range r.candidates(method, t) {
			r.serveOn(method, t, workerID)
			if !r.applies(method, t) {
				break
			}
		}
		// The tenants that follow hold no less, so they have no better case.
		if cacheable && t.cores == heldBefore {
			r.unmet[i].add(class, &t.need)
		}
	}
}

// serveOn makes room for as many processes on one worker as the method allows.
func (r *reclaimer) serveOn(method reclaimMethod, t *tenant, workerID string) {
	s := r.site(workerID)
	for s != nil && r.applies(method, t) {
		if !r.makeRoom(method, t, s) {
			return
		}
	}
}

// compatClass returns what decides on which workers the tenant can run, and false if that does not say it all.
func (t *tenant) compatClass(nowMillis int64) (compatClass, bool) {
	if t.driver != nil {
		return compatClass{ownerDriver, t.driver.WireVersions, t.driver.Release}, true
	}
	a := &t.member.app
	return compatClass{ownerApp, a.WireVersions, a.Release}, len(a.ExcludedWorkers) == 0 && a.Avoids(nowMillis) == ""
}

// applies reports whether the method may be used for the tenant now.
func (r *reclaimer) applies(method reclaimMethod, t *tenant) bool {
	switch {
	case r.result.More || t.missing() == 0:
		return false
	case method.evict && r.sharing.GraceMillis == GraceNever:
		return false
	case method.cut && method.belowShare && t.cores > 0:
		return false // two tenants could otherwise cut each other's executors in turn
	case (method.cut || method.belowShare) && !t.starved():
		return false
	case method.park:
		return r.sharing.On && r.mayReclaim(t)
	}
	return true
}

func (r *reclaimer) mayReclaim(t *tenant) bool { return !r.params.NoReclaims && r.mayLaunch(t) }

// candidates returns the ids of the workers on which the method may have something to take for the tenant. Those with
// the most free cores come first: they need the fewest reclaims, and an earlier pass may have begun to make room there.
func (r *reclaimer) candidates(method reclaimMethod, t *tenant) []string {
	if !method.park {
		return r.withParked
	}
	canGive := func(owner *tenant) bool { return method.spare(owner, t) >= owner.need.Cores }
	if !slices.ContainsFunc(r.sortedOwners(), canGive) {
		return nil
	}
	method.evict = false // it makes no difference here
	if _, known := r.withVictims[method]; !known {
		r.withVictims[method] = r.findVictims(method)
	}
	return r.withVictims[method]
}

// findVictims is candidates for a tenant that holds nothing, and so has the best case.
func (r *reclaimer) findVictims(method reclaimMethod) []string {
	var workers []*Worker
	seen := map[string]bool{}
	for _, owner := range r.sortedOwners() {
		spare := method.spare(owner, &tenant{})
		if spare < owner.need.Cores {
			continue
		}
		for _, e := range r.executorsOf(owner) {
			takeable := spare >= e.Cores || (method.cut && owner.flexible)
			if takeable && !seen[e.WorkerID] {
				seen[e.WorkerID] = true
				w, _ := r.view.Worker(e.WorkerID)
				workers = append(workers, w)
			}
		}
	}
	slices.SortStableFunc(workers, func(a, b *Worker) int { return cmp.Compare(b.CoresFree(), a.CoresFree()) })
	ids := make([]string, len(workers))
	for i, w := range workers {
		ids[i] = w.ID
	}
	return ids
}

func (r *reclaimer) sortedOwners() []*tenant {
	if r.owners == nil {
		r.owners = slices.DeleteFunc(slices.Clone(r.tenants), func(t *tenant) bool { return !t.member.reclaimable() })
		slices.SortStableFunc(r.owners, func(a, b *tenant) int { return cmp.Compare(b.cores-b.share, a.cores-a.share) })
	}
	return r.owners
}

// reclaimable reports whether the application's executors may be parked and evicted. A driver that does not respond
// could notice the end of an executor before it reads the reason, and count the tasks as failed.
func (m *member) reclaimable() bool { return m.ready && !m.app.NeverReclaim }

// spare returns how many cores the owner can give to t. Room that the owner only waits for does not count: in the next
// pass the owner would hold less than t, go first, and take back what it has given.
func (method reclaimMethod) spare(owner, t *tenant) int {
	keep := owner.share
	if method.belowShare {
		keep = min(keep, t.cores+1)
	}
	if t.driver != nil {
		keep = max(keep, 1) // or the driver might wait for ever for the application that it has stopped
	}
	return owner.cores - owner.awaited - keep
}

// site is a worker on which a pass looks for room.
type site struct {
	*planWorker
	inService []*Executor // those that can be parked, newest first
	parked    []*Executor // those that can be evicted and are not spoken for; see chooseEvictions
	// later is what becomes free with the evictions that tenants wait for, beyond their own needs. The last of those
	// evictions is due at laterMillis.
	later       amounts
	laterMillis int64
}

// site returns the site of a worker, or nil if it takes no work.
func (r *reclaimer) site(workerID string) *site {
	if s, known := r.sites[workerID]; known {
		return s
	}
	w, _ := r.view.Worker(workerID)
	if w.Fault != nil || !r.params.Offers(w) {
		r.sites[workerID] = nil
		return nil
	}
	s := &site{planWorker: r.fleet.lookup(w), later: make(amounts, len(r.capacity.total))}
	r.view.ExecutorsOfWorker(workerID, func(e *Executor) bool {
		if !r.byID[e.AppID].reclaimable() {
			return true
		}
		if e.InService() {
			s.inService = append(s.inService, e)
		} else {
			s.parked = append(s.parked, e)
		}
		return true
	})
	slices.Reverse(s.inService)
	slices.SortStableFunc(s.inService, func(a, b *Executor) int {
		return cmp.Compare(b.LaunchedAtMillis, a.LaunchedAtMillis)
	})
	slices.SortStableFunc(s.parked, func(a, b *Executor) int {
		return cmp.Or(cmp.Compare(r.graceLeft(a), r.graceLeft(b)), cmp.Compare(b.LaunchedAtMillis, a.LaunchedAtMillis))
	})
	r.sites[workerID] = s
	return s
}

// graceLeft returns the milliseconds for which a parked executor is still safe.
func (r *reclaimer) graceLeft(e *Executor) int64 {
	at, _ := r.sharing.EvictableAt(e)
	return max(at-r.params.NowMillis, 0)
}

func (r *reclaimer) freeAt(s *site) amounts {
	return r.capacity.amountsOf(s.coresFree, s.memoryFree, s.freeCount)
}

// victim is an executor in service that is to be parked.
type victim struct {
	*Executor
	owner *tenant
	// kept is the number of cores that the owner gets back in a new executor, if this one is cut.
	kept int
}

// room is a way to fit one process of a tenant on a site.
type room struct {
	method  reclaimMethod
	tenant  *tenant
	want    int     // cores
	have    amounts // for the process, once the victims are taken
	victims []victim
}

// spare returns how many more cores the owner can give.
func (m *room) spare(owner *tenant) int {
	given := 0
	for _, v := range m.victims {
		if v.owner == owner {
			given += v.Cores - v.kept
		}
	}
	spare := m.method.spare(owner, m.tenant) - given
	if !m.method.belowShare {
		return spare
	}
	// Beyond the least that the process needs, the owner gives only until the two hold the same.
	least := m.tenant.need.Cores - m.have[coresAt]
	if least > 0 || !m.have.covers(m.tenant.size, memoryAt) {
		return spare
	}
	return min(spare, m.toEqual(owner, given))
}

// toEqual returns the cores that would leave the owner, which has given some, and the tenant with the same number.
func (m *room) toEqual(owner *tenant, given int) int {
	return (owner.cores - given - m.tenant.cores - m.have[coresAt]) / 2
}

func (m *room) takes(e *Executor) bool {
	return slices.ContainsFunc(m.victims, func(v victim) bool { return v.Executor == e })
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

// makeRoom finds room for one process of the tenant on the site and takes it, or returns false.
func (r *reclaimer) makeRoom(method reclaimMethod, t *tenant, s *site) bool {
	if !r.canRunOn(t, s.worker) {
		return false
	}
	m := &room{method: method, tenant: t, want: t.need.Cores, have: r.freeAt(s)}
	if t.flexible {
		m.want = t.missing()
	}
	if method.evict {
		m.have.add(s.later, 1)
		for _, e := range s.parked {
			m.have.add(r.capacity.freedByEviction(e), 1)
		}
	}
	if method.park {
		r.takeWhole(m, s)
	}
	if method.cut {
		r.takeCut(m, s)
	}
	if !m.have.covers(t.size, coresAt) {
		return false
	}
	r.start(t, s, min(m.want, m.have[coresAt]), m.victims)
	r.limitReclaims()
	return true
}

func (r *reclaimer) canRunOn(t *tenant, w *Worker) bool {
	if t.driver != nil {
		return r.params.suitsDriver(t.driver, w)
	}
	a := &t.member.app
	if isExcluded(a, w.ID) || a.Avoids(r.params.NowMillis) == w.ID {
		return false
	}
	return r.params.suitsApp(a, w)
}

// takeWhole adds the executors that their owners can do without, as far as they bring something that is missing.
func (r *reclaimer) takeWhole(m *room, s *site) {
	order := s.inService
	if m.method.belowShare { // the last resort, so an owner keeps its smallest executor rather than its oldest
		order = slices.Clone(order)
		slices.SortStableFunc(order, func(a, b *Executor) int { return cmp.Compare(b.Cores, a.Cores) })
	}
	for _, e := range order {
		owner := r.ownerOf(e)
		if m.spare(owner) < e.Cores {
			continue
		}
		gain := make(amounts, len(m.have))
		if m.method.evict {
			gain = r.capacity.freedByEviction(e)
		}
		gain[coresAt] = e.Cores
		if m.have[coresAt] < m.want || helps(gain, m.have, m.tenant.size) {
			m.have.add(gain, 1)
			m.victims = append(m.victims, victim{Executor: e, owner: owner})
		}
	}
}

// mayCut reports whether the owner could be given a smaller executor in place of one on the worker.
func (r *reclaimer) mayCut(owner *tenant, w *Worker) bool {
	ps := &owner.member.app.Profiles[owner.profile]
	return owner.flexible && ps.Executors <= ps.Target && r.mayLaunch(owner) && r.canRunOn(owner, w)
}

// takeCut adds a part of the cores of executors without a fixed size.
func (r *reclaimer) takeCut(m *room, s *site) {
	for _, e := range s.inService {
		owner := r.ownerOf(e)
		if m.takes(e) || !r.mayCut(owner, s.worker) {
			continue
		}
		cores := min(m.want-m.have[coresAt], m.spare(owner), e.Cores-1)
		if m.method.belowShare {
			cores = min(cores, max(m.toEqual(owner, 0), m.tenant.need.Cores-m.have[coresAt]))
		}
		if cores < 1 {
			continue
		}
		have := slices.Clone(m.have)
		have[coresAt] += cores
		// With an eviction, the owner's new executor can use the memory of the old one. Without, it needs its own.
		if !m.method.evict {
			have.add(r.capacity.freedByEviction(e), -1)
		}
		if have.covers(m.tenant.size, memoryAt) {
			m.have = have
			m.victims = append(m.victims, victim{Executor: e, owner: owner, kept: e.Cores - cores})
		}
	}
}
