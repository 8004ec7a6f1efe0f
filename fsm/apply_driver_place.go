package fsm

// placeDrivers applies the driver placements of a plan. As for executors, each is validated against the current state.
func (t *tx) placeDrivers(c PlaceDrivers) (any, error) {
	if len(c.Placements) > MaxPlacements {
		return nil, invalid(c, "%d placements, the limit is %d", len(c.Placements), MaxPlacements)
	}
	var result PlaceDriversResult
	for i, p := range c.Placements {
		d, w := t.driver(p.DriverID), t.worker(p.WorkerID)
		if reason := t.checkDriverPlacement(d, w); reason != 0 {
			result.Dropped = append(result.Dropped, DroppedDriver{Placement: p, Reason: reason})
			continue
		}
		t.launchDriver(d, w.ID, firstFree(w, d.ResourceReqs))
		result.Placed = append(result.Placed, PlacedDriver{DriverID: d.ID, WorkerID: w.ID, Index: i})
	}
	return result, nil
}

// checkDriverPlacement returns the reason to drop a placement, or 0. These rules are part of the log format.
// NotBeforeMillis is left to the planner, because it may have been set by another leader's clock.
func (t *tx) checkDriverPlacement(d *Driver, w *Worker) DropReason {
	switch {
	case d == nil || d.State != DriverStateSubmitted:
		return DropDriverUnknown
	case w == nil:
		return DropWorkerUnknown
	case w.State != WorkerAlive:
		return DropWorkerNotAlive
	case w.Draining:
		return DropWorkerDraining
	case d.Cores > t.bookableCores(w):
		return DropCores
	case d.MemoryMB > w.MemoryFreeMB():
		return DropMemory
	}
	taken := 0
	for _, need := range d.ResourceReqs {
		free := freeAddresses(w, need.Name)
		if len(free) < need.Amount {
			return DropResources
		}
		taken += resourceWeight + len(need.Name) + idsWeight(free[:need.Amount])
	}
	if taken > 0 && resourcesWeight(w.ResourcesUsed)+taken > maxUsedBytes {
		return DropResources
	}
	return 0
}

// launchDriver assigns a waiting driver to a worker. As in Spark, it is RUNNING at once (B-140).
func (t *tx) launchDriver(d *Driver, workerID string, resources []Resource) {
	w := t.editWorker(workerID)
	changed := *d
	changed.State = DriverStateRunning
	changed.LaunchedAtMillis = t.meta.NowMillis
	changed.NotBeforeMillis = 0
	changed.WorkerID = w.ID
	changed.WorkerHost = w.Host
	changed.WorkerPort = w.Port
	changed.WorkerWebUIURL = w.WebUIURL
	changed.FinishedBefore = w.LastDriver
	changed.Resources = resources
	w.CoresUsed += d.Cores
	w.MemoryUsedMB += d.MemoryMB
	w.ResourcesUsed = addResources(w.ResourcesUsed, changed.Resources)
	w.DriverCount++
	t.putDriver(&changed)
	t.record(Event{Kind: EventDriver, Subject: d.ID, Message: "launched", Reason: "on " + w.ID})
	t.emit(LaunchDriver{Worker: w.Ref(), DriverID: d.ID, Cores: d.Cores, MemoryMB: d.MemoryMB, Supervise: d.Supervise,
		Resources: changed.Resources, Payload: d.Payload})
}

// firstFree selects the first free addresses in lexicographic order, as Spark does (B-061).
func firstFree(w *Worker, needs []ResourceAmount) []Resource {
	var out []Resource
	for _, need := range needs {
		free := freeAddresses(w, need.Name)[:need.Amount]
		out = append(out, Resource{Name: need.Name, Addresses: append([]string(nil), free...)})
	}
	return out
}
