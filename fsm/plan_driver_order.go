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
// sorted only if a driver gets that far.
type driverOrder struct {
	fleet  *fleet
	failed map[string]int // see failedStarts
	mean   int            // drivers per worker

	list []*planWorker // the start of the order
	rest []*planWorker // read from the fleet and not yet sorted
	read int           // workers in list and rest
}

func newDriverOrder(f *fleet, v View) *driverOrder {
	o := &driverOrder{fleet: f, mean: v.Totals().DriversRunning / max(v.Totals().Workers.Alive, 1)}
	if f.params.FailingWorkersLast {
		o.failed = failedStarts(v, f.params.NowMillis)
	}
	return o
}

// from yields each position and its worker once, beginning at start and wrapping around. start is at most one beyond a
// position that has been yielded.
func (o *driverOrder) from(start int) func(yield func(int, *planWorker) bool) {
	return func(yield func(int, *planWorker) bool) {
		for i := start; i < len(o.list) || o.extend(); i++ {
			if !yield(i, o.list[i]) {
				return
			}
		}
		for i := range start {
			if !yield(i, o.list[i]) {
				return
			}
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
		w.driverLoad = w.worker.DriverCount
		w.failedStarts = o.failed[w.worker.ID]
		if w.failedStarts > 0 {
			w.driverLoad = max(w.driverLoad, o.mean) + w.failedStarts
		}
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

func (o *driverOrder) compare(a, b *planWorker) int {
	byID := strings.Compare(a.worker.ID, b.worker.ID)
	if !o.fleet.params.SpreadOutDrivers {
		return byID
	}
	return cmp.Or(cmp.Compare(a.driverLoad, b.driverLoad), cmp.Compare(a.failedStarts, b.failedStarts),
		cmp.Compare(a.worker.DriverCount, b.worker.DriverCount), cmp.Compare(b.coresFree, a.coresFree), -byID)
}
