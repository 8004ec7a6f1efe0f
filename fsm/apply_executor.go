package fsm

import (
	"slices"
	"strconv"
)

// ending describes how an executor ended.
type ending struct {
	state       ExecutorState
	message     string
	exitStatus  *int
	workerFault bool
}

// notifyDriver sends an update about an executor to the driver of its application.
func (t *tx) notifyDriver(e *Executor, update ExecutorUpdated) {
	update.Driver = t.app(e.AppID).Ref()
	update.ExecID = e.ID
	t.emit(update)
}

// endExecutor releases an executor's resources on its worker and its application, and records it as removed.
func (t *tx) endExecutor(e *Executor, end ending) {
	t.deleteExecutor(e)
	w := t.editWorker(e.WorkerID)
	w.CoresUsed -= e.BookedCores()
	w.MemoryUsedMB -= e.MemoryMB
	w.ResourcesUsed = removeResources(w.ResourcesUsed, e.Resources)
	w.ExecutorCount--
	a := t.editApp(e.AppID)
	if ranWell(e, t.meta.NowMillis) {
		a.resetFailures()
	}
	switch e.State {
	case ExecutorDecommissioned:
		a.DecommissionedCount--
	case ExecutorParked:
		a.ParkedCount--
		w.ParkedCount--
	case ExecutorLaunching, ExecutorRunning:
		a.drop(e)
	case ExecutorKilled, ExecutorFailed, ExecutorLost, ExecutorExited: // Only a RemovedExecutor has these.
	}
	t.putRemoved(&RemovedExecutor{AppID: e.AppID, ID: e.ID, WorkerID: e.WorkerID, WorkerHost: w.Host,
		WorkerWebUIURL: w.WebUIURL, ProfileID: e.ProfileID, Cores: e.Cores, MemoryMB: e.MemoryMB, State: end.state,
		LaunchedAtMillis: e.LaunchedAtMillis, EndedAtMillis: t.meta.NowMillis, Message: truncate(end.message),
		ExitStatus: end.exitStatus, WorkerFault: end.workerFault, Seq: a.RemovedNext})
	a.RemovedNext++
	retained := uint64(t.globals.Settings.RetainedExecutors)
	if t.excessHistory(a.Source, removedFraction) > 0 {
		retained = min(retained, 1) // the latest explains why the application is waiting
	}
	for a.RemovedNext-a.RemovedFirst > retained {
		t.deleteRemoved(a.ID, a.RemovedFirst)
		a.RemovedFirst++
	}
}

// drop removes a LAUNCHING or RUNNING executor from the application's counts. The receiver must be an edited copy.
func (a *Application) drop(e *Executor) {
	a.CoresGranted -= e.Cores
	a.ExecutorCount--
	if e.State == ExecutorRunning {
		a.RunningCount--
	}
	a.profile(e.ProfileID).Executors--
	a.updateState()
}

// updateState sets the state of an unfinished application.
func (a *Application) updateState() {
	if !a.State.Finished() {
		a.State = a.activeState()
	}
}

// activeState returns WAITING if the application wants an executor and has none, and otherwise RUNNING. Spark moves to
// RUNNING with the first executor and never back (B-104; S05, S06).
func (a *Application) activeState() AppState {
	if a.ExecutorCount == 0 && slices.ContainsFunc(a.Profiles, func(p ProfileState) bool { return p.Target > 0 }) {
		return AppWaiting
	}
	return AppRunning
}

// runExecutor marks a LAUNCHING executor RUNNING. That does not reset the failure count; see crashloop.go.
func (t *tx) runExecutor(e *Executor) {
	changed := *e
	changed.State = ExecutorRunning
	changed.Delivered = true
	changed.RunningAtMillis = t.meta.NowMillis
	t.putExecutor(&changed)
	t.editApp(e.AppID).RunningCount++
	t.noteStarted(e.WorkerID, e.LaunchedAtMillis)
}

func (t *tx) markDelivered(e *Executor) bool {
	if e.Delivered {
		return false
	}
	changed := *e
	changed.Delivered = true
	t.putExecutor(&changed)
	return true
}

func (t *tx) executorChanged(c ExecutorChanged) (any, error) {
	if !c.State.Valid() {
		return nil, invalid(c, "executor state %d", c.State)
	}
	e := t.executor(ExecutorKey{AppID: c.AppID, ExecID: c.ExecID})
	if e == nil || c.WorkerID != e.WorkerID {
		return ExecutorChangedResult{}, nil
	}
	result := ExecutorChangedResult{Known: true}
	switch {
	case c.State.Finished():
		result.AppFailed = t.executorFinished(e, c)
	case c.State == ExecutorRunning && e.State == ExecutorLaunching:
		t.runExecutor(e)
		t.notifyDriver(e, ExecutorUpdated{State: ExecutorRunning, Message: c.Message, ExitStatus: c.ExitStatus})
	default:
		// LAUNCHING, or RUNNING again (G-16), only proves that the worker received the launch.
		t.markDelivered(e)
	}
	return result, nil
}

// executorFinished ends an executor on its worker's report. It fails the application, and returns true, when the retry
// limit is reached.
func (t *tx) executorFinished(e *Executor, c ExecutorChanged) bool {
	refusedByStop := c.WorkerStopping && c.State == ExecutorFailed
	end := ending{state: c.State, exitStatus: c.ExitStatus, workerFault: c.WorkerFault || refusedByStop}
	if c.Message != nil {
		end.message = *c.Message
	}
	t.notifyDriver(e, ExecutorUpdated{State: c.State, Message: c.Message, ExitStatus: c.ExitStatus})
	t.endExecutor(e, end)
	normalExit := c.ExitStatus != nil && *c.ExitStatus == 0
	if normalExit || c.WorkerStopping || !e.InService() {
		return false
	}
	cause := end.message
	if cause == "" {
		cause = c.State.String()
	}
	if c.WorkerFault {
		t.chargeFault(e.WorkerID, cause)
		return false
	}
	t.recordFailure(e, cause)
	a := t.editApp(e.AppID)
	limit := t.globals.Settings.MaxExecutorRetries
	a.countFailure(e, c.ExitStatus, t.meta.NowMillis, limit)
	othersUntried := a.LoopWorker != "" && t.totals.Workers.Alive > 1 && a.RetryCount/loopWorkerFactor < limit
	if limit < 0 || a.RetryCount < limit || a.RunningCount > 0 || othersUntried {
		return false
	}
	reason := "executors failed " + strconv.Itoa(a.RetryCount) + " times in a row"
	t.finishApp(a.ID, AppFailed, reason, true)
	return true
}

func (t *tx) recordFailure(e *Executor, reason string) {
	t.record(Event{Kind: EventExecutor, Subject: e.Key().String(), Message: "failed",
		Reason: "on " + e.WorkerID + ": " + reason, Failure: true})
}

// killExecutor ends an executor by the master's decision. As in Spark, the driver is not notified (B-126).
func (t *tx) killExecutor(e *Executor, message string) {
	t.emit(KillExecutor{Worker: t.worker(e.WorkerID).Ref(), AppID: e.AppID, ExecID: e.ID})
	t.endExecutor(e, ending{state: ExecutorKilled, message: message})
}

func (t *tx) killExecutors(c KillExecutors) (any, error) {
	if t.activeApp(c.AppID) == nil {
		return KillResult{Unknown: c.IDs}, nil
	}
	result := KillResult{Known: true}
	for _, id := range c.IDs {
		e := t.executor(ExecutorKey{AppID: c.AppID, ExecID: id})
		if e == nil {
			result.Unknown = append(result.Unknown, id)
			continue
		}
		t.killExecutor(e, "killed by the application")
	}
	return result, nil
}

func (t *tx) launchReceipts(c LaunchReceipts) (any, error) {
	n := 0
	for _, k := range c.Executors {
		if e := t.executor(k); e != nil && e.WorkerID == c.WorkerID && t.markDelivered(e) {
			n++
		}
	}
	for _, id := range c.Drivers {
		if d := t.driver(id); d != nil && d.running() && d.WorkerID == c.WorkerID && t.deliverDriver(d) {
			n++
		}
	}
	return n, nil
}

// excludeWorker takes effect only while the executor is still LAUNCHING. A report that arrived in the meantime proves
// that the worker can decode the application.
func (t *tx) excludeWorker(c ExcludeWorker) (any, error) {
	if err := checkText("reason", c.Reason); err != nil {
		return nil, invalid(c, "%w", err)
	}
	w := t.worker(c.WorkerID)
	if t.activeApp(c.AppID) == nil || w == nil {
		return false, nil
	}
	if c.ExecID >= 0 {
		e := t.executor(ExecutorKey{AppID: c.AppID, ExecID: c.ExecID})
		if e == nil || e.WorkerID != c.WorkerID || e.State != ExecutorLaunching {
			return false, nil
		}
		t.emit(KillExecutor{Worker: w.Ref(), AppID: e.AppID, ExecID: e.ID})
		t.notifyDriver(e, ExecutorUpdated{State: ExecutorFailed, Message: &c.Reason})
		t.endExecutor(e, ending{state: ExecutorFailed, message: c.Reason})
		t.recordFailure(e, c.Reason)
	}
	a := t.editApp(c.AppID)
	if i, found := slices.BinarySearch(a.ExcludedWorkers, c.WorkerID); !found {
		if idsWeight(a.ExcludedWorkers)+addressWeight+len(c.WorkerID) > MaxEntityBytes {
			return false, nil // the list is full; the executor has ended regardless
		}
		a.ExcludedWorkers = slices.Insert(slices.Clone(a.ExcludedWorkers), i, c.WorkerID)
	}
	return true, nil
}

func (t *tx) clearExclusions(c ClearExclusions) (any, error) {
	n := 0
	for _, id := range t.tables.queue.collect(anyKey) {
		if a := t.activeApp(id); a != nil && (c.AppID == "" || c.AppID == id) && isExcluded(a, c.WorkerID) {
			t.removeExclusion(id, c.WorkerID)
			n++
		}
	}
	return n, nil
}

func isExcluded(a *Application, workerID string) bool {
	_, found := slices.BinarySearch(a.ExcludedWorkers, workerID)
	return found
}

func (t *tx) removeExclusion(appID, workerID string) {
	a := t.editApp(appID)
	a.ExcludedWorkers = slices.DeleteFunc(slices.Clone(a.ExcludedWorkers), func(id string) bool {
		return id == workerID
	})
	if len(a.ExcludedWorkers) == 0 {
		a.ExcludedWorkers = nil // as after a snapshot round trip
	}
}
