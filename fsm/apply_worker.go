package fsm

import "slices"

// These texts reach drivers and the UI. They are Spark's own, because operators search for them.
const (
	reasonReplaced    = "Worker replaced by a new worker with same address"
	messageLostPrefix = "worker lost: "
	// MessageDecommissioned accompanies an executor's change to DECOMMISSIONED.
	MessageDecommissioned = "worker decommissioned"
)

func (t *tx) registerWorker(c RegisterWorker) (any, error) {
	resources, err := normalResources(c.Resources)
	if err != nil {
		return nil, invalid(c, "%w", err)
	}
	if err := checkWorker(c); err != nil {
		return nil, invalid(c, "%w", err)
	}
	if w := resourcesWeight(resources); w > MaxEntityBytes {
		return nil, tooLarge(c, "the resource list", w)
	}
	c.Resources = resources
	t.dropDeadPredecessors(c)
	result := RegisterWorkerResult{Outcome: WorkerRegistered}
	if holderID, held := t.tables.workerByAddress.get(addressKey(c.Address)); held && holderID != c.ID {
		result.HolderID = holderID
		if holderID != c.ReplaceHolder {
			result.Outcome = WorkerAddressInUse
			return result, nil
		}
		t.removeWorker(holderID, ReasonOther, reasonReplaced)
		result.Outcome = WorkerReplaced
	}
	old := t.worker(c.ID)
	switch {
	case old == nil:
		t.putWorker(c.ID, t.freshWorker(c, WorkerAlive))
	case old.Live():
		t.refreshWorker(c)
		if result.Outcome == WorkerRegistered {
			result.Outcome = WorkerDuplicate
		}
	default:
		t.reviveRegistered(c, old)
		if result.Outcome == WorkerRegistered {
			result.Outcome = WorkerRevived
		}
	}
	if result.Outcome != WorkerDuplicate {
		t.record(Event{Kind: EventWorker, Subject: c.ID, Message: "registered", Remote: c.Source})
	}
	return result, nil
}

func checkWorker(c RegisterWorker) error {
	if err := checkID("worker id", c.ID); err != nil {
		return err
	}
	if err := checkAddress("worker", Address{Host: c.Host, Port: c.Port}); err != nil {
		return err
	}
	if err := checkAddress("worker RPC", c.Address); err != nil {
		return err
	}
	if err := checkAmount("cores", c.Cores); err != nil {
		return err
	}
	if err := checkAmount("memory", c.MemoryMB); err != nil {
		return err
	}
	return checkURL("web UI URL", c.WebUIURL)
}

// dropDeadPredecessors deletes DEAD workers with the same host and port. As in Spark, this happens even if the
// registration is then rejected (B-014).
func (t *tx) dropDeadPredecessors(c RegisterWorker) {
	hostPort := Address{Host: c.Host, Port: c.Port}.String()
	ids := t.tables.deadByHostPort.collect(pairKey(hostPort, ""))
	t.deleteWorkers(slices.DeleteFunc(ids, func(id string) bool { return id == c.ID }))
}

func (t *tx) freshWorker(c RegisterWorker, state WorkerState) *Worker {
	w := &Worker{State: state, RegisteredAtMillis: t.meta.NowMillis, Draining: t.tables.isDrained(c.Address.Host)}
	c.copyTo(w)
	return w
}

// refreshWorker updates a live worker that registers again; its executors and drivers stay. Spark keeps the stale entry
// instead (B-012, G-05).
func (t *tx) refreshWorker(c RegisterWorker) {
	w := t.editWorker(c.ID)
	c.copyTo(w)
	w.Draining = t.tables.isDrained(c.Address.Host)
	t.clearFault(c.ID) // a raftmaster worker announces its repair this way
}

// reviveRegistered replaces a DEAD entry with an empty live one. The release and the decommission flag carry
// over, because the same id means the same process (B-204).
func (t *tx) reviveRegistered(c RegisterWorker, old *Worker) {
	w := t.freshWorker(c, liveState(old))
	w.Release = old.Release
	w.Decommissioned = old.Decommissioned
	if w.WireVersions == 0 {
		w.WireVersions = old.WireVersions
	}
	t.putWorker(c.ID, w)
}

func liveState(w *Worker) WorkerState {
	if w.Decommissioned {
		return WorkerDecommissioned
	}
	return WorkerAlive
}

func (t *tx) removeWorkerCommand(c RemoveWorker) (any, error) {
	if err := checkText("reason", c.Reason); err != nil {
		return nil, invalid(c, "%w", err)
	}
	if w := t.worker(c.ID); w == nil || !w.Live() {
		return false, nil
	}
	t.removeWorker(c.ID, c.Code, c.Reason)
	t.editWorker(c.ID).SilentMillis = c.SilentMillis
	return true, nil
}

// removeWorker marks a live worker DEAD and notifies all applications (B-060). Executors lost this way do not count as
// failures.
func (t *tx) removeWorker(id string, code ReasonCode, reason string) {
	w := t.editWorker(id)
	prepared := (w.Draining || w.Decommissioned) && w.ExecutorCount+w.DriverCount == 0
	w.Stopped = prepared || code == ReasonStopped
	event := Event{Kind: EventWorker, Subject: id, Message: "lost", Reason: reason, Failure: !w.Stopped}
	if code == ReasonStopped {
		event.Message = "stopped"
	} else if prepared {
		event.Message = "removed"
	} else if code == ReasonDisconnected {
		event.Reason = "its process has exited: " + reason
	}
	t.record(event)
	message, host := messageLostPrefix+reason, w.Host
	for _, e := range t.executorsOfWorker(id) {
		t.notifyDriver(e, ExecutorUpdated{State: ExecutorLost, Message: &message, WorkerHost: &host})
		t.endExecutor(e, ending{state: ExecutorLost, message: message})
	}
	t.refundFailures(id)
	t.loseDrivers(id, message)
	w.State = WorkerDead
	w.RemovedAtMillis = t.meta.NowMillis
	w.RemovalReason = reason
	t.emit(WorkerRemoved{WorkerID: id, Host: w.Host, Message: reason, Drivers: t.activeDrivers()})
}

func (t *tx) activeDrivers() []DriverRef {
	var out []DriverRef
	for _, id := range t.tables.queue.collect(anyKey) {
		if a := t.activeApp(id); a != nil {
			out = append(out, a.Ref())
		}
	}
	return out
}

func (t *tx) markUndialable(c MarkUndialable) (any, error) {
	if t.worker(c.WorkerID) == nil {
		return false, nil
	}
	t.editWorker(c.WorkerID).Undialable = true
	return true, nil
}

func (t *tx) reapWorkers(c ReapWorkers) (any, error) {
	var dead []string
	for _, id := range c.IDs {
		if w := t.worker(id); w != nil && !w.Live() && !slices.Contains(dead, id) {
			dead = append(dead, id)
		}
	}
	t.deleteWorkers(dead)
	return len(dead), nil
}

// deleteWorkers deletes DEAD entries and the exclusions that refer to them; their ids never return.
func (t *tx) deleteWorkers(ids []string) {
	if len(ids) == 0 {
		return
	}
	for _, id := range ids {
		t.putWorker(id, nil)
	}
	for _, appID := range t.tables.queue.collect(anyKey) {
		for _, id := range ids {
			if isExcluded(t.app(appID), id) {
				t.removeExclusion(appID, id)
			}
		}
	}
}

func (t *tx) decommissionWorkers(c DecommissionWorkers) (any, error) {
	var result DecommissionResult
	for _, id := range c.IDs {
		w := t.worker(id)
		if w == nil || !w.Live() {
			continue
		}
		result.Matched++
		if w.State != WorkerDecommissioned {
			t.decommissionWorker(id)
			result.Changed = append(result.Changed, id)
		}
		if c.Notify {
			t.emit(DecommissionWorker{Worker: w.Ref()})
		}
	}
	return result, nil
}

// decommissionWorker removes the worker's executors from their applications' counts so that they are replaced. They
// stay assigned to the worker, where they still run (B-066).
func (t *tx) decommissionWorker(id string) {
	w := t.editWorker(id)
	w.State = WorkerDecommissioned
	w.Decommissioned = true
	t.record(Event{Kind: EventWorker, Subject: id, Message: "decommissioned"})
	message, host := MessageDecommissioned, w.Host
	for _, e := range t.executorsOfWorker(id) {
		t.notifyDriver(e, ExecutorUpdated{State: ExecutorDecommissioned, Message: &message, WorkerHost: &host})
		if e.State == ExecutorParked {
			continue // it is out of service already
		}
		a := t.editApp(e.AppID)
		a.drop(e)
		a.DecommissionedCount++
		changed := *e
		changed.State = ExecutorDecommissioned
		t.putExecutor(&changed)
	}
}

func (t *tx) reconcileWorker(c ReconcileWorker) (any, error) {
	w := t.worker(c.WorkerID)
	if w == nil {
		return ReconcileResult{}, nil
	}
	if !w.Live() {
		if c.NoReport {
			return ReconcileResult{}, nil
		}
		if revived := t.reviveReporting(w); !revived {
			return ReconcileResult{}, nil
		}
	}
	result := ReconcileResult{Known: true, Revived: !w.Live()}
	reported := make(map[ExecutorKey]bool, len(c.Reported))
	for _, r := range c.Reported {
		key := ExecutorKey{AppID: r.AppID, ExecID: r.ExecID}
		if reported[key] {
			continue
		}
		reported[key] = true
		if e := t.executor(key); e != nil && e.WorkerID == c.WorkerID {
			t.confirmReported(e, r.State)
			continue
		}
		t.emit(KillExecutor{Worker: w.Ref(), AppID: r.AppID, ExecID: r.ExecID})
		result.Killed = append(result.Killed, key)
	}
	for _, key := range c.Missing {
		if e := t.executor(key); e != nil && e.WorkerID == c.WorkerID && !reported[key] {
			t.endMissing(w, e)
			result.Ended = append(result.Ended, key)
		}
	}
	t.reconcileDrivers(c, w, &result)
	return result, nil
}

// reviveReporting revives a DEAD worker that has sent a report. It starts empty, because its executors and drivers were
// ended when it was removed. It returns false if another worker has taken the address.
func (t *tx) reviveReporting(old *Worker) bool {
	if _, held := t.tables.workerByAddress.get(addressKey(old.Address)); held {
		return false
	}
	w := t.editWorker(old.ID)
	w.State = liveState(old)
	w.RemovedAtMillis = 0
	w.SilentMillis = 0
	w.RemovalReason = ""
	w.Stopped = false
	w.RegisteredAtMillis = t.meta.NowMillis
	t.record(Event{Kind: EventWorker, Subject: w.ID, Message: "returned"})
	return true
}

// confirmReported marks a reported executor RUNNING if it was LAUNCHING. Repeating a report changes nothing (G-17).
func (t *tx) confirmReported(e *Executor, reported ExecutorState) {
	if reported == ExecutorRunning && e.State == ExecutorLaunching {
		t.runExecutor(e)
		t.notifyDriver(e, ExecutorUpdated{State: ExecutorRunning})
		return
	}
	t.markDelivered(e)
}

// endMissing ends an executor that its worker does not report. This is not counted as a failure: either the launch or
// the exit report was lost. The kill covers the case that the report was wrong.
func (t *tx) endMissing(w *Worker, e *Executor) {
	message := "executor is not on worker " + w.ID
	t.notifyDriver(e, ExecutorUpdated{State: ExecutorLost, Message: &message})
	t.emit(KillExecutor{Worker: w.Ref(), AppID: e.AppID, ExecID: e.ID})
	t.endExecutor(e, ending{state: ExecutorLost, message: message})
}
