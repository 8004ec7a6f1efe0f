package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// driverOrder is the order in which drivers try the usable workers. Without spreading, that is by id (B-174).
//
// With spreading, Spark shuffles the workers (B-172). Here the order is fewest drivers first, then most free cores,
// which is as even and also deterministic (G-48). A worker with recent failed starts is ranked as if it ran at least
// the mean number of drivers plus those failures. It thus loses first place, while a bad job that failed everywhere
// does not disable spreading.
//
// With the default settings, the fleet already yields the workers without drivers in this order. The others are then
// sorted only if a driver gets that far. So are those that the pass had changed before the order was made.
//
// An order is valid until the fleet is walked for executors.
type driverOrder struct {
	fleet  *fleet
	failed map[string]int // see failedStarts
	mean   int            // drivers per worker

	list []*planWorker // the start of the order
	rest []*planWorker // read from the fleet and not yet sorted
	read int           // position in fleet.base

	cursor int // the position at which the search for the next driver starts (B-172)
}

func newDriverOrder(f *fleet, v View) *driverOrder {
	o := &driverOrder{fleet: f, mean: v.Totals().DriversRunning / max(v.Totals().Workers.Alive, 1)}
	if f.params.FailingWorkersLast {
		o.failed = failedStarts(v, f.params.NowMillis)
	}
	o.rest = slices.Clone(f.moved)
	for _, w := range o.rest {
		o.rank(w)
	}
	return o
}

// fromCursor yields each position and its worker once, beginning at the cursor and wrapping around. The cursor is at
// most one beyond a position that has been yielded.
func (o *driverOrder) fromCursor(yield func(int, *planWorker) bool) {
	for i := o.cursor; i < len(o.list) || o.extend(); i++ {
		if !yield(i, o.list[i]) {
			return
		}
	}
	for i := range o.cursor {
		if !yield(i, o.list[i]) {
			return
		}
	}
}

// extend appends at least one worker to list, or returns false if the order is complete.
func (o *driverOrder) extend() bool {
	f := o.fleet
	presorted := f.params.SpreadOutDrivers && f.params.Policy == CoresFreeDesc
	for o.read < len(f.base) || f.load() {
		w := f.base[o.read]
		o.read++
		if w.moved {
			continue // it has been in rest from the start
		}
		o.rank(w)
		if presorted && w.driverLoad == 0 {
			o.list = append(o.list, w)
			return true
		}
		o.rest = append(o.rest, w)
	}
	if len(o.rest) == 0 {
		return false
	}
	slices.SortFunc(o.rest, o.compare)
	o.list = append(o.list, o.rest...)
	o.rest = nil
	return true
}

// rank sets the worker's sort keys.
func (o *driverOrder) rank(w *planWorker) {
	w.driverLoad = w.worker.DriverCount
	w.failedStarts = o.failed[w.worker.ID]
	if w.failedStarts > 0 {
		w.driverLoad = max(w.driverLoad, o.mean) + w.failedStarts
	}
}

func (o *driverOrder) compare(a, b *planWorker) int {
	byID := strings.Compare(a.worker.ID, b.worker.ID)
	if !o.fleet.params.SpreadOutDrivers {
		return byID
	}
	return cmp.Or(cmp.Compare(a.driverLoad, b.driverLoad), cmp.Compare(a.failedStarts, b.failedStarts),
		cmp.Compare(a.worker.DriverCount, b.worker.DriverCount), cmp.Compare(b.coresFree, a.coresFree), -byID)
}
