package fsm

// driverPass is the part of a pass that places drivers.
type driverPass struct {
	*pass
	order   *driverOrder // nil until a driver needs it
	running int          // running drivers, including planned ones
	bytes   int          // estimated size of the command

	// With sharing, drivers take precedence only while half of the cluster remains for executors. A long queue of them
	// would otherwise leave the applications, their own included, nothing to run on.
	//
	// preferred is the sum of the running drivers and of the waiting ones that have taken precedence. It is empty
	// without sharing.
	preferred tally
	// unplaced holds the drivers that take precedence but found no room, and surplus those beyond the half.
	unplaced, surplus []*Driver
}

// planDrivers places waiting drivers in submission order. One that fits nowhere does not block the next (B-172, B-174).
func (p *pass) planDrivers() *driverPass {
	dp := &driverPass{pass: p, running: p.view.Totals().DriversRunning}
	if p.sharing.On {
		for d := range p.view.Drivers {
			if d.running() {
				dp.preferred.addDriver(d)
			}
		}
	}
	p.view.WaitingDrivers(func(d *Driver) bool {
		switch dp.hold(d, dp.running) {
		case HeldByBackoff:
			p.wakeAt(d.NotBeforeMillis)
		case HeldByMaxDrivers:
			p.result.DriversOverLimit++
		case NotHeld:
			dp.plan(d)
		case HeldBySilence, HeldByBudget, HeldByTarget, HeldByMaxCores: // These hold only applications.
		}
		return !p.result.More
	})
	return dp
}

// hold is Driver.Hold with the settings of the pass.
func (p *driverPass) hold(d *Driver, running int) Hold {
	return d.Hold(running, p.params.MaxDrivers, p.view.Settings().DriverRelaunchDelayMillis, p.params.NowMillis)
}

// wakeAt requests another pass at the given time.
func (p *pass) wakeAt(millis int64) {
	if p.result.WakeAtMillis == 0 || millis < p.result.WakeAtMillis {
		p.result.WakeAtMillis = millis
	}
}

func (p *driverPass) plan(d *Driver) {
	need := d.Demand()
	if p.sharing.On && p.fitsIdle(&need) {
		if p.isSurplus(d) {
			p.surplus = append(p.surplus, d)
			return
		}
		p.preferred.addDriver(d)
	}
	var w *planWorker
	if p.surveyed == nil || p.fitsIdle(&need) { // a shortcut, which is not worth a survey of its own
		w = p.find(d, &need)
	}
	if w == nil {
		if p.fitsIdle(&need) {
			p.unplaced = append(p.unplaced, d)
		} else {
			p.result.UnschedulableDrivers = append(p.result.UnschedulableDrivers, d.ID)
		}
		return
	}
	p.place(d, w)
}

// isSurplus reports whether a driver does not take precedence under sharing. The first one always does.
func (p *driverPass) isSurplus(d *Driver) bool {
	if p.running+len(p.unplaced) == 0 {
		return false
	}
	t := p.view.Totals()
	if 2*(p.preferred.cores+d.Cores) > p.booking.factor*t.Cores || 2*(p.preferred.memoryMB+d.MemoryMB) > t.MemoryMB {
		return true
	}
	return p.hold(d, p.running+len(p.unplaced)) == HeldByMaxDrivers
}

// placeSurplus gives the surplus drivers the room that no application needs for its share. They do not overcommit the
// cluster: a burst of them would fill memory that Spark, which runs out of cores first, leaves to their executors.
func (p *driverPass) placeSurplus() {
	p.order = nil // executors have changed the fleet since it was made
	coresLeft := p.view.Totals().Cores - p.preferred.cores
	for _, d := range p.unplaced {
		coresLeft += d.Cores
	}
	for _, d := range p.surplus {
		if p.result.More || p.hold(d, p.running) == HeldByMaxDrivers {
			return
		}
		if d.Cores > coresLeft {
			continue
		}
		need := d.Demand()
		if w := p.find(d, &need); w != nil {
			p.place(d, w)
			coresLeft -= d.Cores
		}
	}
}

func (p *driverPass) place(d *Driver, w *planWorker) {
	if p.driversFull(d, w) {
		p.result.More = true
		return
	}
	p.fleet.book(w, d.Cores, d.MemoryMB)
	w.take(d.ResourceReqs)
	p.running++
	p.result.Drivers = append(p.result.Drivers, DriverPlacement{DriverID: d.ID, WorkerID: w.worker.ID})
}

// find returns the first worker that fits, starting at the cursor when spreading out. It overcommits a worker only if
// no other has the cores free.
func (p *driverPass) find(d *Driver, need *Demand) *planWorker {
	class := compatClass{ownerDriver, d.WireVersions, d.Release}
	if p.workers().unmet.has(class, need) {
		return nil // a full search would fail and leave the cursor unchanged
	}
	if p.order == nil {
		if len(p.fleet.moved) == 0 && !p.fitsUntouched(need) {
			p.fleet.unmet.add(compatClass{}, need)
			return nil
		}
		p.order = newDriverOrder(p.fleet, p.view)
	}
	fits := 0
	var trial *planWorker // a faulty worker is the last resort, for one driver
	chosen := -1          // position in the order
	for at, w := range p.order.fromCursor {
		if !w.canGive(need) {
			continue
		}
		fits++
		if !p.params.suitsDriver(d, w.worker) {
			continue
		}
		if w.worker.Fault != nil {
			if !w.moved {
				trial = w
			}
			continue
		}
		if w.coresFree >= need.Cores {
			chosen = at
			break
		}
		if chosen < 0 {
			chosen = at
		}
	}
	if chosen >= 0 {
		if p.params.SpreadOutDrivers {
			p.order.cursor = chosen + 1
		}
		return p.order.list[chosen]
	}
	if trial != nil {
		if d.LastAttempt() && p.fitsHealthy(d, need) {
			return nil // not recorded as unmet, because another driver may take the trial
		}
		return trial
	}
	if fits == 0 {
		class = compatClass{}
	}
	p.fleet.unmet.add(class, need)
	return nil
}

// fitsHealthy reports whether a worker without a fault could take the driver once it is idle.
func (p *driverPass) fitsHealthy(d *Driver, need *Demand) bool {
	for w := range p.view.Workers {
		if w.Fault != nil || !p.params.Offers(w) || need.Short(w.Cores, w.MemoryMB, w.AllAddresses) != Enough {
			continue
		}
		if p.params.suitsDriver(d, w) {
			return true
		}
	}
	return false
}

// fitsUntouched reports whether any worker has room for the driver. It is valid only before anything has been planned.
// It avoids sorting the workers of a full cluster.
func (p *driverPass) fitsUntouched(need *Demand) bool {
	found := false
	p.view.state().tables.free.scan(anyKey, func(w *Worker) bool {
		if p.booking.factor == 1 && w.CoresFree() < need.Cores {
			return false // the index is sorted by free cores, descending
		}
		idle := planWorker{worker: w, coreRoom: p.booking.roomOn(w), memoryFree: w.MemoryFreeMB()}
		found = idle.canGive(need) && p.fleet.offers(w)
		return !found
	})
	return found
}

// driversFull reports whether the command has no room for the driver. Otherwise it adds the placement's size.
func (p *driverPass) driversFull(d *Driver, w *planWorker) bool {
	const fixedBytes = 48 // field names and lengths
	size := fixedBytes + len(d.ID) + len(w.worker.ID)
	if len(p.result.Drivers) >= MaxPlacements || p.bytes+size > MaxCommandBytes-1024 {
		return true
	}
	p.bytes += size
	return false
}
