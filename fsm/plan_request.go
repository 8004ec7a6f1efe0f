package fsm

import "slices"

// request holds the input and the running totals of Spark's core assignment (B-179) for one profile of one application.
type request struct {
	perStep   int  // cores assigned at a time
	multi     bool // true: several executors of perStep cores per worker; false: one executor that grows
	memoryMB  int
	resources []ResourceAmount
	maxNew    int // executors missing from the target
	toAssign  int
	planned   int
	// overcommit is set once the cores that nobody has booked are used up.
	overcommit bool
}

func newRequest(ps *ProfileState, need Demand, coresLeft int) *request {
	return &request{perStep: need.Cores, multi: ps.Profile.Cores != nil, memoryMB: need.MemoryMB,
		resources: need.Resources, toAssign: coresLeft, maxNew: ps.Target - ps.Executors}
}

// demand returns the least that a worker must have to be of use.
func (r *request) demand() Demand {
	return Demand{Cores: r.perStep, MemoryMB: r.memoryMB, Resources: r.resources}
}

// assign distributes cores over the usable workers and stores the result in their assignedCores. The cores that nobody
// has booked come first, so a request that they can satisfy gets what Spark would give it.
func (r *request) assign(usable []*planWorker, spreadOut bool) {
	for _, w := range usable {
		w.assignedCores = 0
		w.assignedExecutors = 0
	}
	r.distribute(usable, spreadOut)
	if slices.ContainsFunc(usable, func(w *planWorker) bool { return w.coresOffered > w.coresFree }) {
		r.overcommit = true
		r.distribute(usable, spreadOut)
	}
}

// coresOn returns how many more cores the request can get from a worker.
func (r *request) coresOn(w *planWorker) int {
	if r.overcommit {
		return w.coresOffered - w.assignedCores
	}
	return w.coresFree - w.assignedCores
}

// distribute is Spark's assignment (B-179). When spreading out, each round gives every worker one step; otherwise
// workers are filled in turn. Identical rounds are applied at once, because their number depends on the cores that a
// worker offers and may be huge.
func (r *request) distribute(usable []*planWorker, spreadOut bool) {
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
	steps := r.coresOn(w) / r.perStep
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
	if r.toAssign < r.perStep || r.coresOn(w) < r.perStep {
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
