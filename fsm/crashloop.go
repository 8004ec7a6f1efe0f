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
//
// Times come from the commands. The planner compares NotBeforeMillis with the leader's clock.
const (
	// quickRunMillis is the time in RUNNING below which an executor counts as having crashed at start.
	quickRunMillis = 30_000
	// driverQuickRunMillis is the same for a supervised driver whose worker is lost, measured from its launch. It is
	// longer because a worker timeout takes a minute.
	driverQuickRunMillis = 120_000
	// loopOverMillis exceeds the duration of a launch plus a quick run.
	loopOverMillis = 60_000
	// freeFailures is the number of consecutive failures that cause no back-off.
	freeFailures = 2
	// maxLoopDelayMillis is the longest back-off.
	maxLoopDelayMillis = 60_000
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
	wasRunning := e.State == ExecutorRunning || (e.State == ExecutorDecommissioned && e.RunningAtMillis > 0)
	return wasRunning && now-e.RunningAtMillis >= quickRunMillis
}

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
	if ran && e.ID < a.ReplacementID && (a.LoopFailures <= freeFailures || signaled(exitStatus)) {
		return
	}
	a.RetryCount++
	if !ran && limit >= 0 && a.RetryCount < limit {
		return
	}
	a.LoopFailures++
	a.LastFailureMillis = now
	a.LastFailureWorker = e.WorkerID
	a.ReplacementID = a.NextExecutorID
	if wait := crashLoopDelayMillis(a.LoopFailures); wait > 0 {
		a.NotBeforeMillis = now + wait
	}
}

// refundFailures takes back the last failure of each application if it occurred just now on a worker that is being
// removed, and lifts the back-off.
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
