package fsm

import "slices"

// Demand is what one executor or driver needs from a worker. The planner and the admin API's explanation of waiting
// work both use it, so they cannot disagree.
type Demand struct {
	Cores, MemoryMB int
	Resources       []ResourceAmount // sorted by name
}

// Shortage is the first kind of resource, in the order of the constants, that a worker lacks.
type Shortage uint8

// Shortages.
const (
	Enough Shortage = iota
	ShortOfCores
	ShortOfMemory
	ShortOfResources
)

// Short returns what a worker with the given cores and MiB lacks for d. The addresses function returns the number of
// addresses the worker has of a resource.
func (d *Demand) Short(cores, memoryMB int, addresses func(name string) int) Shortage {
	switch {
	case cores < d.Cores:
		return ShortOfCores
	case memoryMB < d.MemoryMB:
		return ShortOfMemory
	}
	for _, r := range d.Resources {
		if addresses(r.Name) < r.Amount {
			return ShortOfResources
		}
	}
	return Enough
}

// covers reports whether o needs at least as much as d, so that a worker that cannot satisfy d cannot satisfy o.
func (d *Demand) covers(o *Demand) bool {
	return o.Cores >= d.Cores && o.MemoryMB >= d.MemoryMB && slices.EqualFunc(d.Resources, o.Resources,
		func(x, y ResourceAmount) bool { return x.Name == y.Name && y.Amount >= x.Amount })
}

// Demand returns the minimum that one executor of the profile needs.
func (p *Profile) Demand() Demand {
	return Demand{Cores: coresPerExecutor(*p), MemoryMB: p.MemoryMB, Resources: p.Resources}
}

// Demand returns the driver's requirements.
func (d *Driver) Demand() Demand {
	return Demand{Cores: d.Cores, MemoryMB: d.MemoryMB, Resources: d.ResourceReqs}
}

// FreeAddresses returns the number of unused addresses of a resource.
func (w *Worker) FreeAddresses(name string) int { return len(freeAddresses(w, name)) }

// AllAddresses returns the number of addresses of a resource, used or not.
func (w *Worker) AllAddresses(name string) int { return len(addressesOf(w.Resources, name)) }

// Hold is the reason why a waiting driver or the executors of an application are not offered to any worker. The planner
// and the admin API's explanation of waiting work get it from the same methods.
type Hold uint8

// Holds.
const (
	NotHeld Hold = iota
	// HeldByBackoff means that the NotBeforeMillis of the driver or application is in the future.
	HeldByBackoff
	// HeldByMaxDrivers means that spark.deploy.maxDrivers drivers are running (B-173).
	HeldByMaxDrivers
	// HeldBySilence means that the application is not PlanParams.Ready.
	HeldBySilence
	// HeldByBudget means that the Budget of the application's source has no room for another executor.
	HeldByBudget
	// HeldByTarget means that the profile has the executors that were requested (B-182).
	HeldByTarget
	// HeldByMaxCores means that another executor would exceed the application's core limit (B-176).
	HeldByMaxCores
)

// Hold returns why an application gets no executor now, however much room the workers have, or NotHeld. The budget is
// View.Budget of the application's Source. Reasons that concern only one of its profiles come from ProfileState.Hold.
func (p *PlanParams) Hold(a *Application, budget Budget) Hold {
	switch {
	case a.Paused(p.NowMillis):
		return HeldByBackoff
	case p.Ready != nil && !p.Ready(a):
		return HeldBySilence
	case !budget.FitsExecutor(a):
		return HeldByBudget
	}
	return NotHeld
}

// Hold returns what holds back one profile of an application that may still be granted coresLeft.
func (p *ProfileState) Hold(coresLeft int) Hold {
	switch {
	case p.Executors >= p.Target:
		return HeldByTarget
	case coresLeft < coresPerExecutor(p.Profile):
		return HeldByMaxCores
	}
	return NotHeld
}

// Offers reports whether a worker may get work, if it has room.
func (p *PlanParams) Offers(w *Worker) bool {
	if w.State != WorkerAlive || w.Draining || w.Suspended(p.NowMillis) {
		return false
	}
	return w.ExecutorCount < MaxExecutorsPerWorker && (p.Usable == nil || p.Usable(w))
}

// Hold returns what holds back a waiting driver while the given number of drivers run. A maxDrivers of 0 means no
// limit; relaunchDelayMillis comes from Settings.
func (d *Driver) Hold(running, maxDrivers int, relaunchDelayMillis, nowMillis int64) Hold {
	switch {
	case paused(d.NotBeforeMillis, nowMillis, max(relaunchDelayMillis, maxLoopDelayMillis)):
		return HeldByBackoff
	case maxDrivers > 0 && running >= maxDrivers:
		return HeldByMaxDrivers
	}
	return NotHeld
}

// Paused reports whether the application is in a crash loop back-off that applies to all workers.
func (a *Application) Paused(nowMillis int64) bool {
	return a.LoopWorker == "" && paused(a.NotBeforeMillis, nowMillis, maxLoopDelayMillis)
}

// Avoids returns the id of the worker to which the application's back-off is limited, or "" if there is none now.
func (a *Application) Avoids(nowMillis int64) string {
	if paused(a.NotBeforeMillis, nowMillis, maxLoopDelayMillis) {
		return a.LoopWorker
	}
	return ""
}

// Suspended reports whether the worker gets no work now because of its Fault.
func (w *Worker) Suspended(nowMillis int64) bool {
	return w.Fault != nil && paused(w.Fault.NotBeforeMillis, nowMillis, maxLoopDelayMillis)
}

// paused reports whether a back-off is in effect. One that would last longer than the longest possible began before the
// leader's clock was set back, and counts as over.
func paused(notBefore, now, longest int64) bool {
	return notBefore > now && notBefore-longest <= now
}

// WaitingGroup is a group of processes that wait for resources.
type WaitingGroup struct {
	Processes int
	Cores     int // of all processes together
	MemoryMB  int // of each process; the product can overflow
}

// UnmetDemand calls visit with the least resources that would serve each waiting driver and the missing executors of
// each profile. It leaves out work that more workers would not start, because a back-off or maxDrivers holds it back.
func (v View) UnmetDemand(maxDrivers int, nowMillis int64, visit func(WaitingGroup)) {
	running := v.Totals().DriversRunning
	v.WaitingDrivers(func(d *Driver) bool {
		if d.Hold(running, maxDrivers, v.Settings().DriverRelaunchDelayMillis, nowMillis) == NotHeld {
			running++
			visit(WaitingGroup{Processes: 1, Cores: d.Cores, MemoryMB: d.MemoryMB})
		}
		return true
	})
	v.PendingApplications(func(a *Application) bool {
		if paused(a.NotBeforeMillis, nowMillis, maxLoopDelayMillis) {
			return true
		}
		coresLeft := a.CoresLeft()
		for _, p := range a.Profiles {
			step := coresPerExecutor(p.Profile)
			steps := min(p.Target-p.Executors, coresLeft/step)
			if p.Target == UnlimitedExecutors && a.RequestedCores == UnlimitedCores {
				// No cluster is large enough for an application without limits, but one executor lets it run.
				steps = min(steps, 1-p.Executors)
			}
			if steps <= 0 {
				continue
			}
			executors := steps
			if p.Target == UnlimitedExecutors && p.Profile.Cores == nil {
				executors = 1 // it can take all the missing cores
			}
			coresLeft -= steps * step
			visit(WaitingGroup{Processes: executors, Cores: steps * step, MemoryMB: p.Profile.MemoryMB})
		}
		return true
	})
}
