package fsm

import "slices"

// Crash loops (G-44). Spark resets an application's failure count whenever an executor reports RUNNING, which happens
// as soon as its process exists (B-125). An executor that exits right after starting is therefore replaced forever,
// many times per second. The rules here are:
//
//   - RUNNING resets nothing. An executor that was RUNNING for quickRunMillis resets the count when it ends, before
//     its own exit is counted.
//   - A failure (B-123) within quickRunMillis of RUNNING counts towards spark.deploy.maxExecutorRetries, like one
//     before RUNNING. As in Spark, an application with a RUNNING executor is never failed (B-124).
//   - Such failures also count in LoopFailures. From the third on, placement backs off for 1 s, doubling up to 60 s.
//     Failures before RUNNING back off only when the retry limit cannot fail the application.
//   - A failure more than loopOverMillis after the back-off starts a new count, so occasional quick failures do not
//     harm a long-lived application.
//   - Executors that ran at the same time often fail from one cause, so only the first of them counts. This holds until
//     the back-off begins, and for executors ended by a signal also beyond; otherwise a large application would crash
//     ten times over before it is failed.
//   - A worker's shutdown is not charged to the application. Spark's worker reports the first exit before it reveals
//     the shutdown, so that failure is taken back when the worker is removed.
//   - Crashes that all occurred on one worker may be that worker's doing. Their back-off applies only to it, and if
//     there is another worker, the application may fail loopWorkerFactor times as often. That is still a limit, because
//     it may fit no other.
//
// A launch that fails from a fault of the machine, such as a full disk, is charged to the worker instead. The leader
// recognizes it by the worker's error. The worker then backs off in the same way, from the first failure and for all
// applications and drivers. A master can test a worker only by launching something, so the next launch is the test,
// and costs an application nothing and a driver one of its maxDriverFaults attempts:
//
//	             failed start                      back-off ends
//	healthy ---------------------> suspended -----------------------> on trial
//	   ^                            |     ^-------- failed start --------|
//	   +--- the worker registers ---+------------- a process starts -----+
//
// Exit statuses never put a fault on a worker, because an application chooses them.
//
// Times come from the commands. The planner compares NotBeforeMillis with the leader's clock.
const (
	// quickRunMillis is the time in RUNNING below which an executor counts as having crashed at start.
	quickRunMillis = 30_000
	// driverQuickRunMillis is the same for a supervised driver whose worker is lost, measured from its launch. It is
	// longer because a silent worker is DEAD only after 75 s, by default.
	driverQuickRunMillis = 120_000
	// loopOverMillis exceeds the duration of a launch plus a quick run.
	loopOverMillis = 60_000
	// freeFailures is the number of consecutive failures that cause no back-off.
	freeFailures = 2
	// maxLoopDelayMillis is the longest back-off.
	maxLoopDelayMillis = 60_000
	// loopWorkerFactor multiplies the retry limit while all crashes have occurred on one of several workers.
	loopWorkerFactor = 3
	// maxDriverFaults is the number of consecutive faults after which a driver is taken to be their cause, as with a
	// jar that fills every disk.
	maxDriverFaults = 10
)

// crashLoopDelayMillis returns the back-off after the given number of consecutive quick failures.
func crashLoopDelayMillis(failures int) int64 {
	if failures <= freeFailures {
		return 0
	}
	const maxDoublings = 6 // enough to exceed maxLoopDelayMillis
	return min(int64(1000)<<min(failures-freeFailures-1, maxDoublings), maxLoopDelayMillis)
}

// ranWell reports whether an executor that ends now was RUNNING for at least quickRunMillis.
func ranWell(e *Executor, now int64) bool {
	wasRunning := e.State == ExecutorRunning || (!e.InService() && e.RunningAtMillis > 0)
	return wasRunning && now-e.RunningAtMillis >= quickRunMillis
}

// LastAttempt reports whether another fault of a worker would end the driver. It then does not try a faulty worker as
// long as it can wait for a healthy one.
func (d *Driver) LastAttempt() bool { return d.Faults >= maxDriverFaults-1 }

// resetFailures clears the failure counts and the back-off. The receiver must be an edited copy.
func (a *Application) resetFailures() {
	a.RetryCount = 0
	a.endLoop()
}

func (a *Application) endLoop() {
	a.LoopFailures = 0
	a.LastFailureMillis = 0
	a.NotBeforeMillis = 0
	a.LastFailureWorker = ""
	a.LoopWorker = ""
	a.ReplacementID = 0
}

// signaled reports whether an exit status is that of a process ended by SIGHUP, SIGINT, SIGKILL or SIGTERM.
func signaled(status *int) bool {
	return status != nil && slices.Contains([]int{1, 2, 9, 15}, *status-128)
}

// countFailure counts an executor's failure and sets the application's back-off.
func (a *Application) countFailure(e *Executor, exitStatus *int, now int64, limit int) {
	ran := e.State == ExecutorRunning
	if a.LoopFailures > 0 && now-max(a.LastFailureMillis, a.NotBeforeMillis) > loopOverMillis {
		a.endLoop()
		if ran {
			a.RetryCount = 0
		}
	}
	if e.WorkerID != a.LoopWorker {
		a.LoopWorker = ""
	}
	if ran && e.ID < a.ReplacementID && (a.LoopFailures <= freeFailures || signaled(exitStatus)) {
		return
	}
	a.RetryCount++
	if !ran && limit >= 0 && a.RetryCount < limit {
		return
	}
	if ran && a.LoopFailures == 0 {
		a.LoopWorker = e.WorkerID
	}
	a.LoopFailures++
	a.LastFailureMillis = now
	a.LastFailureWorker = e.WorkerID
	a.ReplacementID = a.NextExecutorID
	if wait := crashLoopDelayMillis(a.LoopFailures); wait > 0 {
		a.NotBeforeMillis = now + wait
	}
}

// refundFailures takes back the last failure of each application if it occurred just now on a worker that has turned
// out to be stopping or faulty, and lifts the back-off.
func (t *tx) refundFailures(workerID string) {
	for _, id := range t.tables.queue.collect(anyKey) {
		if a := t.app(id); a.LastFailureWorker == workerID && t.meta.NowMillis-a.LastFailureMillis < quickRunMillis {
			a = t.editApp(id)
			a.RetryCount--
			a.LoopFailures--
			a.NotBeforeMillis = 0
			a.LastFailureWorker = ""
		}
	}
}

// chargeFault records that a launch has failed from a fault of the worker's machine, and suspends the worker.
func (t *tx) chargeFault(workerID, reason string) {
	w := t.editWorker(workerID)
	now := t.meta.NowMillis
	if w.Suspended(now) {
		return // this launch was under way when another failed
	}
	failures := 1
	if w.Fault != nil {
		failures += w.Fault.Failures
	} else {
		t.record(Event{Kind: EventWorker, Subject: w.ID, Message: "cannot start processes", Reason: reason,
			Failure: true})
		t.refundFailures(w.ID)
	}
	w.Fault = &WorkerFault{
		Reason:          truncateTo(reason, maxEventText),
		Failures:        failures,
		LastMillis:      now,
		NotBeforeMillis: now + crashLoopDelayMillis(freeFailures+failures),
	}
}

// noteStarted clears a worker's fault when a process has started there, unless it was launched before the last failure.
func (t *tx) noteStarted(workerID string, launchedAtMillis int64) {
	if w := t.worker(workerID); w.Fault != nil && launchedAtMillis > w.Fault.LastMillis {
		t.clearFault(workerID)
	}
}

func (t *tx) clearFault(workerID string) {
	if t.worker(workerID).Fault != nil {
		t.editWorker(workerID).Fault = nil
		t.record(Event{Kind: EventWorker, Subject: workerID, Message: "repaired"})
	}
}
