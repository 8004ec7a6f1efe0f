package fsm

import "strconv"

// restartEventMillis is the least time between two events about the restarts of a driver, which can fail every few
// seconds for days.
const restartEventMillis = 5 * 60_000

func (t *tx) driverRestarted(c DriverRestarted) (any, error) {
	d := t.driver(c.DriverID)
	if d == nil || !d.running() || d.WorkerID != c.WorkerID || c.Restarts <= d.Restarts {
		return nil, nil
	}
	changed := *d
	changed.Restarts = c.Restarts
	changed.RestartCause = truncate(c.Cause)
	changed.RestartsLogOffset = c.LogOffset
	if d.Restarts == 0 || t.meta.NowMillis-d.RestartEventMillis >= restartEventMillis {
		changed.RestartEventMillis = t.meta.NowMillis
		reason := "restart " + strconv.Itoa(c.Restarts)
		if c.Cause != "" {
			reason += ": " + firstLine(c.Cause)
		}
		t.record(Event{
			Kind: EventDriver, Subject: d.ID, Message: "restarted after a failure", Reason: reason, Failure: true,
		})
	}
	t.putDriver(&changed)
	return nil, nil
}

// loseDrivers ends or relaunches the drivers of a removed worker (B-060, B-138).
func (t *tx) loseDrivers(workerID, message string) {
	for _, d := range t.driversOfWorker(workerID) {
		t.loseDriver(d, message)
	}
}

// loseDriver ends a driver that no longer runs on its worker. A supervised driver is relaunched unless a kill was
// requested.
func (t *tx) loseDriver(d *Driver, message string) {
	switch {
	case d.KillRequested:
		t.endDriver(d, driverEnding{state: DriverStateKilled, reason: message})
	case d.Supervise:
		t.relaunchDriver(d, t.delayedSuccessor(d), message)
	default:
		t.endDriver(d, driverEnding{state: DriverStateError, reason: message})
	}
}

// driverMetFault ends a driver that has failed from a fault of its worker's machine. One that was not started gets a
// successor.
func (t *tx) driverMetFault(d *Driver, c DriverChanged) {
	next := t.successor(d)
	next.Faults = d.Faults + 1
	t.chargeFault(d.WorkerID, c.Exception)
	t.editWorker(d.WorkerID).LastDriver = d.ID
	message := "worker " + d.WorkerID + " could not start it: " + c.Exception
	switch {
	case c.State != DriverStateRelaunching || d.LastAttempt():
		t.endDriver(d, driverEnding{state: DriverStateError, exception: c.Exception})
	case d.KillRequested:
		t.endDriver(d, driverEnding{state: DriverStateKilled, reason: message})
	default:
		t.relaunchDriver(d, next, message)
	}
}

// successor returns the next attempt of a driver, which has no id yet.
func (t *tx) successor(d *Driver) *Driver {
	next := d.resubmitted(t.meta)
	next.Predecessor = d.ID
	next.Attempt = d.Attempt + 1
	next.Origin = d.Origin
	if next.Origin == "" {
		next.Origin = d.ID
	}
	if checkStamp(next.SubmitStamp) != nil {
		next.SubmitStamp = d.SubmitStamp
	}
	return next
}

// delayedSuccessor is successor for a driver that has run. It waits for the relaunch delay and the back-off.
func (t *tx) delayedSuccessor(d *Driver) *Driver {
	next := t.successor(d)
	if t.meta.NowMillis-d.LaunchedAtMillis < driverQuickRunMillis {
		next.QuickRuns = d.QuickRuns + 1
	}
	if wait := max(t.globals.Settings.DriverRelaunchDelayMillis, crashLoopDelayMillis(next.QuickRuns)); wait > 0 {
		next.NotBeforeMillis = t.meta.NowMillis + wait
	}
	return next
}

// relaunchDriver queues a successor. The successor gets a new id, so a late report about the old copy cannot be
// mistaken for one about the new (S10).
func (t *tx) relaunchDriver(d, next *Driver, message string) {
	if err := t.nameDriver(next); err != nil {
		t.endDriver(d, driverEnding{state: DriverStateError, reason: message + "; " + err.Error()})
		return
	}
	t.endDriver(d, driverEnding{state: DriverStateRelaunching, reason: message, successor: next.ID})
	t.putDriver(next)
}

// reconcileDrivers kills reported drivers that are not assigned to the worker (G-35), and requeues assigned
// ones that never started.
func (t *tx) reconcileDrivers(c ReconcileWorker, w *Worker, result *ReconcileResult) {
	reported := make(map[string]bool, len(c.ReportedDrivers))
	for _, id := range c.ReportedDrivers {
		if reported[id] {
			continue
		}
		reported[id] = true
		d := t.driver(id)
		if d == nil || !d.running() || d.WorkerID != w.ID {
			t.emit(KillDriver{Worker: w.Ref(), DriverID: id})
			result.KilledDrivers = append(result.KilledDrivers, id)
			continue
		}
		t.deliverDriver(d)
		t.noteStarted(w.ID, d.LaunchedAtMillis)
		if d.KillRequested {
			t.emit(KillDriver{Worker: w.Ref(), DriverID: id}) // the earlier kill may have been lost (G-36)
		}
	}
	for _, id := range c.UnstartedDrivers {
		if d := t.driver(id); d != nil && d.running() && d.WorkerID == w.ID && !d.Delivered {
			t.requeueDriver(d)
			result.EndedDrivers = append(result.EndedDrivers, id)
		}
	}
}

// requeueDriver returns a driver that never started to the queue, under the same id, unless a kill was requested.
func (t *tx) requeueDriver(d *Driver) {
	if d.KillRequested {
		t.endDriver(d, driverEnding{state: DriverStateKilled, reason: "killed before it started"})
		return
	}
	t.freeDriver(d)
	changed := *d
	changed.State = DriverStateSubmitted
	changed.LaunchedAtMillis = 0
	changed.FinishedBefore = ""
	changed.WorkerID = ""
	changed.WorkerHost = ""
	changed.WorkerPort = 0
	changed.WorkerWebUIURL = ""
	changed.Resources = nil
	t.putDriver(&changed)
	t.record(Event{Kind: EventDriver, Subject: d.ID, Message: "queued again", Reason: "not started on " + d.WorkerID})
}

func (t *tx) deliverDriver(d *Driver) bool {
	if d.Delivered {
		return false
	}
	changed := *d
	changed.Delivered = true
	t.putDriver(&changed)
	return true
}
