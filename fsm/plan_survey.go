package fsm

import "slices"

// tally is a sum of resources.
type tally struct {
	cores, memoryMB int
	custom          map[string]int // by name
}

func (t *tally) addCustom(name string, amount int) {
	if t.custom == nil {
		t.custom = map[string]int{}
	}
	t.custom[name] += amount
}

func (t *tally) addDriver(d *Driver) {
	t.cores += d.Cores
	t.memoryMB += d.MemoryMB
	for _, r := range d.ResourceReqs {
		t.addCustom(r.Name, r.Amount)
	}
}

// addWorker adds the size of a worker, with its cores as often as they can be booked. One that is draining or faulty
// counts only with what is in use.
func (t *tally) addWorker(w *Worker, booking Booking) {
	bookable := booking.roomOn(w).coresBookable
	t.cores += w.CoresUsed + bookable
	t.memoryMB += w.MemoryMB
	for _, r := range w.Resources {
		t.addCustom(r.Name, len(r.Addresses))
	}
	if !w.Draining && w.Fault == nil {
		return
	}
	t.cores -= bookable
	t.memoryMB -= w.MemoryFreeMB()
	for _, r := range w.Resources {
		t.addCustom(r.Name, -w.FreeAddresses(r.Name))
	}
}

// survey is what a pass learns from reading all ALIVE workers.
type survey struct {
	total tally
	// largest is a minimal set of workers such that every other is no larger than one of them in any dimension.
	largest []*Worker
}

// survey reads the workers on its first call.
func (p *pass) survey() *survey {
	if p.surveyed != nil {
		return p.surveyed
	}
	s := &survey{}
	for w := range p.view.Workers {
		if w.State != WorkerAlive {
			continue
		}
		s.total.addWorker(w, p.booking)
		if !slices.ContainsFunc(s.largest, func(o *Worker) bool { return o.hasAll(w) }) {
			s.largest = append(slices.DeleteFunc(s.largest, w.hasAll), w)
		}
	}
	p.surveyed = s
	return s
}

// fitsIdle reports whether a process would fit on some ALIVE worker if that worker were idle. Clusters have few
// distinct worker sizes, so this is cheap even for thousands of drivers.
func (p *pass) fitsIdle(need *Demand) bool {
	return slices.ContainsFunc(p.survey().largest, func(w *Worker) bool {
		return need.Short(w.Cores, w.MemoryMB, w.AllAddresses) == Enough
	})
}

// hasAll reports whether w has at least as much as o of every resource.
func (w *Worker) hasAll(o *Worker) bool {
	if w.Cores < o.Cores || w.MemoryMB < o.MemoryMB {
		return false
	}
	for i := range o.Resources {
		if w.AllAddresses(o.Resources[i].Name) < len(o.Resources[i].Addresses) {
			return false
		}
	}
	return true
}
