package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// planWorker is a worker with the capacity that remains during a pass.
type planWorker struct {
	worker *Worker
	coreRoom
	memoryFree int
	taken      []Resource // addresses assigned in this pass

	// Sort keys for drivers; see driverOrder.
	driverLoad, failedStarts int

	// What the current request can get, and its progress.
	coresOffered, assignedCores, assignedExecutors int

	moved bool // no longer valid in fleet.base
	dirty bool // lost capacity since the fleet was last ordered
}

// freeCount returns the number of free addresses of a resource.
func (w *planWorker) freeCount(name string) int { return len(w.freeAddresses(name)) }

func (w *planWorker) freeAddresses(name string) []string {
	return without(freeAddresses(w.worker, name), addressesOf(w.taken, name))
}

// take assigns the first free addresses in lexicographic order, as Spark does (B-061).
func (w *planWorker) take(needs []ResourceAmount) []Resource {
	if len(needs) == 0 {
		return nil
	}
	out := make([]Resource, len(needs))
	for i, need := range needs {
		out[i] = Resource{Name: need.Name, Addresses: slices.Clone(w.freeAddresses(need.Name)[:need.Amount])}
	}
	w.taken = addResources(w.taken, out)
	return out
}

// maxUnmet bounds the cache of demands that no worker can meet.
const maxUnmet = 32

// unmetDemand is a demand that no worker compatible with the class can meet.
type unmetDemand struct {
	class compatClass
	need  Demand
}

// compatClass holds everything that determines which workers are compatible with an application or a driver. The zero
// value matches all workers.
type compatClass struct {
	owner        uint8
	wireVersions WireVersionSet
	release      string
}

const (
	ownerApp uint8 = iota + 1
	ownerDriver
)

// unmetCache holds demands for which a search has failed, so that it is not repeated for a larger one.
type unmetCache []unmetDemand

// has reports whether the demand is already known to fit on no worker.
func (c unmetCache) has(class compatClass, need *Demand) bool {
	return slices.ContainsFunc(c, func(r unmetDemand) bool {
		return (r.class == class || r.class == compatClass{}) && r.need.covers(need)
	})
}

// add caches a demand that no worker can meet, replacing entries that it implies.
func (c *unmetCache) add(class compatClass, need *Demand) {
	*c = slices.DeleteFunc(*c, func(r unmetDemand) bool {
		return (r.class == class || class == compatClass{}) && need.covers(&r.need)
	})
	if len(*c) < maxUnmet {
		*c = append(*c, unmetDemand{class, *need})
	}
}

// fleet yields the usable workers in the order of the policy. Capacities only shrink during a pass. An untouched worker
// stays in base; any other moves to changed, which is kept sorted. With the default policy, base is filled lazily from
// the state's index, so replacing one executor among ten thousand workers reads only a few.
type fleet struct {
	view    View
	params  PlanParams
	booking Booking
	base    []*planWorker  // sorted; includes workers that have moved
	more    func() *Worker // returns the next worker for base, or nil at the end
	changed []*planWorker  // sorted; only workers with cores to offer
	dirty   []*planWorker  // lost capacity since changed was sorted
	unmet   unmetCache
	scratch []*planWorker
	chunk   []planWorker
	moved   []*planWorker             // every worker that has left base
	byID    map[string]*planWorker    // nil until the first lookup
	held    map[string]map[string]int // see coresHeld
	trialAt int64                     // the earliest end of a suspension among the workers that were read, or 0
}

func newFleet(v View, params PlanParams, booking Booking) *fleet {
	f := &fleet{view: v, params: params, booking: booking, more: v.state().tables.free.cursor()}
	if params.Policy == CoresFreeDesc {
		return f // the index already has this order
	}
	for f.load() {
	}
	if params.Policy == CoresFreeAsc {
		slices.Reverse(f.base)
	} else {
		slices.SortFunc(f.base, f.compare)
	}
	return f
}

// offers is PlanParams.Offers, and notes when a suspended worker may be tried again.
func (f *fleet) offers(w *Worker) bool {
	if w.Suspended(f.params.NowMillis) && (f.trialAt == 0 || w.Fault.NotBeforeMillis < f.trialAt) {
		f.trialAt = w.Fault.NotBeforeMillis
	}
	return f.params.Offers(w)
}

// load appends the next usable worker to base and returns false if there is none.
func (f *fleet) load() bool {
	for w := f.more(); w != nil; w = f.more() {
		if f.booking.factor == 1 && w.CoresFree() <= 0 {
			f.more = func() *Worker { return nil } // the rest of the index is full too
			return false
		}
		if f.booking.Offer(w) > 0 && f.offers(w) {
			f.base = append(f.base, f.allocate(w))
			return true
		}
	}
	return false
}

// allocate creates a planWorker. It allocates in chunks because a pass may read thousands of workers.
func (f *fleet) allocate(w *Worker) *planWorker {
	const chunk = 64
	if len(f.chunk) == 0 {
		f.chunk = make([]planWorker, chunk)
	}
	pw := &f.chunk[0]
	f.chunk = f.chunk[1:]
	pw.worker = w
	pw.coreRoom = f.booking.roomOn(w)
	pw.memoryFree = w.MemoryFreeMB()
	return pw
}

// compare orders by the policy (B-177).
func (f *fleet) compare(a, b *planWorker) int {
	switch f.params.Policy {
	case CoresFreeAsc:
		return cmp.Or(cmp.Compare(a.coresFree, b.coresFree), strings.Compare(a.worker.ID, b.worker.ID))
	case CoresFreeDesc:
		return cmp.Or(cmp.Compare(b.coresFree, a.coresFree), strings.Compare(b.worker.ID, a.worker.ID))
	case MemoryFreeAsc:
		return cmp.Or(cmp.Compare(a.memoryFree, b.memoryFree), strings.Compare(a.worker.ID, b.worker.ID))
	case MemoryFreeDesc:
		return cmp.Or(cmp.Compare(b.memoryFree, a.memoryFree), strings.Compare(b.worker.ID, a.worker.ID))
	case WorkerID:
	}
	return strings.Compare(a.worker.ID, b.worker.ID)
}

// book takes cores and memory from a worker, which may then need to be reordered.
func (f *fleet) book(w *planWorker, cores, memoryMB int) {
	w.coresFree -= cores
	w.coresBookable -= cores
	w.memoryFree -= memoryMB
	if !w.moved {
		w.moved = true
		f.moved = append(f.moved, w)
	}
	if !w.dirty {
		w.dirty = true
		f.dirty = append(f.dirty, w)
	}
}

// lookup returns the planWorker of a usable worker, which need not have cores to offer.
func (f *fleet) lookup(w *Worker) *planWorker {
	if f.byID == nil {
		for f.load() {
		}
		f.byID = make(map[string]*planWorker, len(f.base)+len(f.moved))
		for _, known := range slices.Concat(f.base, f.moved) {
			f.byID[known.worker.ID] = known
		}
	}
	if f.byID[w.ID] == nil {
		f.byID[w.ID] = f.allocate(w)
	}
	return f.byID[w.ID]
}

// hold records that an application has the cores that were just booked on a worker.
func (f *fleet) hold(w *planWorker, a *Application, cores int) {
	switch {
	case f.booking.factor == 1:
	case a.NeverReclaim && w.coresFree >= 0:
		w.coresShared -= cores
		w.coresBookable -= (f.booking.factor - 1) * cores
	default:
		f.coresHeld(a)[w.worker.ID] += cores
	}
}

// coresHeld returns the shared cores of an application by worker id, including those that are planned.
func (f *fleet) coresHeld(a *Application) map[string]int {
	if f.held == nil {
		f.held = map[string]map[string]int{}
	}
	if f.held[a.ID] == nil {
		f.held[a.ID] = map[string]int{}
		addCoresByWorker(f.held[a.ID], f.view, a, a.sharesCoresOf)
	}
	return f.held[a.ID]
}

// notHeld returns the shared cores of a worker that an application has not booked yet. It may book each only once.
func (f *fleet) notHeld(w *planWorker, a *Application) int {
	if f.booking.factor == 1 {
		return w.coresShared
	}
	return w.coresShared - f.coresHeld(a)[w.worker.ID]
}

// reorder merges the dirty workers into changed and drops those without cores to offer.
func (f *fleet) reorder() {
	if len(f.dirty) == 0 {
		return
	}
	f.changed = slices.DeleteFunc(f.changed, func(w *planWorker) bool { return w.dirty })
	for _, w := range f.dirty {
		w.dirty = false
	}
	f.dirty = slices.DeleteFunc(f.dirty, func(w *planWorker) bool { return w.offer() <= 0 })
	slices.SortFunc(f.dirty, f.compare)
	// Merge from the back, in place.
	i, j := len(f.changed)-1, len(f.dirty)-1
	f.changed = append(f.changed, f.dirty...)
	for k := len(f.changed) - 1; j >= 0; k-- {
		if i >= 0 && f.compare(f.changed[i], f.dirty[j]) > 0 {
			f.changed[k] = f.changed[i]
			i--
		} else {
			f.changed[k] = f.dirty[j]
			j--
		}
	}
	f.dirty = f.dirty[:0]
	for len(f.base) > 0 && f.base[0].moved {
		f.base = f.base[1:]
	}
}

// walk visits all workers in order until fn returns false.
func (f *fleet) walk(fn func(*planWorker) bool) {
	f.reorder()
	next := 0 // position in changed
	for i := 0; i < len(f.base) || f.load(); i++ {
		w := f.base[i]
		if w.moved {
			continue
		}
		for ; next < len(f.changed) && f.compare(f.changed[next], w) < 0; next++ {
			if !fn(f.changed[next]) {
				return
			}
		}
		if !fn(w) {
			return
		}
	}
	for ; next < len(f.changed); next++ {
		if !fn(f.changed[next]) {
			return
		}
	}
}

// usable returns, in order, the workers that have room for at least one executor of the request (B-177), and sets their
// coresOffered. It leaves out those that would get nothing because the request is too small. The slice is valid until
// the next call.
func (f *fleet) usable(a *Application, r *request, among func(*Worker) bool) []*planWorker {
	need, class := r.demand(), compatClass{ownerApp, a.WireVersions, a.Release}
	if f.unmet.has(class, &need) {
		return nil
	}
	avoided := a.Avoids(f.params.NowMillis)
	out := f.scratch[:0]
	fits := 0
	compatible := 0
	wanted := min(r.maxNew, r.toAssign/r.perStep) // each worker can take one step
	// After a worker that would be overcommitted, another policy may have one with free cores. The default policy may
	// have a larger one, which matters if a few executors are to be as large as possible.
	betterMayFollow := f.params.Policy != CoresFreeDesc || (!r.multi && r.maxNew < r.toAssign/r.perStep)
	f.walk(func(w *planWorker) bool {
		if !w.canGive(&need) {
			return true
		}
		fits++
		if !f.params.suitsApp(a, w.worker) {
			return true
		}
		compatible++
		if isExcluded(a, w.worker.ID) || w.worker.ID == avoided || !among(w.worker) {
			return true
		}
		w.coresOffered = min(w.coresBookable, f.notHeld(w, a))
		if w.coresOffered < need.Cores {
			return true
		}
		out = append(out, w)
		if w.coresFree >= need.Cores || !betterMayFollow {
			wanted--
		}
		return wanted > 0
	})
	if f.params.Policy == CoresFreeDesc && betterMayFollow {
		largestFirst(out, need.Cores)
		out = out[:min(len(out), r.maxNew)]
	}
	switch {
	case fits == 0:
		f.unmet.add(compatClass{}, &need)
	case compatible == 0:
		f.unmet.add(class, &need)
	}
	f.scratch = out
	return out
}

// largestFirst sorts the workers at the end of a list, which have fewer free cores than needed, by their offers.
func largestFirst(workers []*planWorker, needed int) {
	if i := slices.IndexFunc(workers, func(w *planWorker) bool { return w.coresFree < needed }); i >= 0 {
		slices.SortStableFunc(workers[i:], func(a, b *planWorker) int { return cmp.Compare(b.coresOffered, a.coresOffered) })
	}
}

func (w *planWorker) canGive(need *Demand) bool {
	return need.Short(w.offer(), w.memoryFree, w.freeCount) == Enough
}
