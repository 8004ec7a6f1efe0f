package fsm

import "slices"

// Spark's protocol does not link an application to the cluster-mode driver that runs it, and a driver unregisters its
// application in the same way after an exception as after success. This file infers the link from host and time, and
// notes the failure of a driver in its application. That is for operators only: the inference may be wrong, and a
// driver can outlive its worker, so it never ends an application or changes its State.
const (
	// driverStartupMillis is how long after its launch a driver is expected to register its application.
	driverStartupMillis = 60_000
	// driverShutdownMillis is the time that Spark's shutdown hooks get, by default, to unregister the application of
	// a driver that has lost its worker. An application that unregisters later has run on.
	driverShutdownMillis = 30_000
)

// wasStarting reports whether the driver had been launched shortly before a time, and was still running.
func (d *Driver) wasStarting(atMillis int64) bool {
	end := d.LaunchedAtMillis + driverStartupMillis
	if d.EndedAtMillis != 0 {
		end = min(end, d.EndedAtMillis)
	}
	return d.WorkerID != "" && d.LaunchedAtMillis <= atMillis && atMillis <= end
}

// failed reports whether the driver has exited with an error, or was lost.
func (d *Driver) failed() bool {
	return d.State == DriverStateFailed || d.State == DriverStateError || d.State == DriverStateRelaunching
}

// inferApplication returns the first of apps that registered from a driver's host soon after its launch. It returns
// nil if there is none, or if another application or driver could be mistaken for it. w is the driver's worker, or nil.
func inferApplication(d *Driver, w *Worker, apps []*Application, drivers []*Driver) *Application {
	var candidates []*Application
	for _, a := range apps {
		sameHost := a.Driver.Host == d.WorkerHost || w != nil && a.Source == w.Source
		if sameHost && d.wasStarting(a.StartMillis) {
			candidates = append(candidates, a)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	first := candidates[0]
	for _, a := range candidates {
		if a.Number < first.Number {
			first = a
		}
	}
	for _, a := range candidates {
		// A driver runs one application at a time.
		overlaps := !first.State.Finished() || a.StartMillis < first.EndMillis
		if a != first && overlaps {
			return nil
		}
	}
	for _, other := range drivers {
		if other.ID != d.ID && other.WorkerHost == d.WorkerHost && other.wasStarting(first.StartMillis) {
			return nil
		}
	}
	return first
}

// ApplicationOfDriver returns the application that a driver seems to have started. It scans all applications and
// drivers.
func (v View) ApplicationOfDriver(d *Driver) (*Application, bool) {
	w, _ := v.Worker(d.WorkerID)
	apps := slices.AppendSeq(slices.Collect(v.ActiveApplications), v.CompletedApplications)
	drivers := slices.AppendSeq(slices.Collect(v.Drivers), v.CompletedDrivers)
	a := inferApplication(d, w, apps, drivers)
	return a, a != nil
}

// DriverOfApplication is the inverse of ApplicationOfDriver.
func (v View) DriverOfApplication(a *Application) (*Driver, bool) {
	for _, d := range slices.AppendSeq(slices.Collect(v.Drivers), v.CompletedDrivers) {
		if !d.wasStarting(a.StartMillis) {
			continue
		}
		if started, ok := v.ApplicationOfDriver(d); ok && started.ID == a.ID {
			return d, true
		}
	}
	return nil, false
}

// applicationOfDriver is View.ApplicationOfDriver within a transaction.
func (t *tx) applicationOfDriver(d *Driver) *Application {
	var apps []*Application
	for _, stored := range t.tables.apps.collect(anyKey) {
		if a := t.app(stored.ID); a != nil {
			apps = append(apps, a)
		}
	}
	return inferApplication(d, t.worker(d.WorkerID), apps, t.tables.drivers.collect(anyKey))
}

// noteDriverFailure marks the application of a driver that has failed, if it has ended without a known outcome. It is
// called when either of them ends, because they do so in any order.
func (t *tx) noteDriverFailure(d *Driver) {
	if !d.failed() {
		return
	}
	a := t.applicationOfDriver(d)
	if a == nil || a.DriverFailed {
		return
	}
	endedWithDriver := a.State == AppFinished && a.EndMillis <= d.EndedAtMillis+driverShutdownMillis
	if !endedWithDriver && a.State != AppUnknown {
		return
	}
	reason := "its driver " + d.ID + " failed"
	if d.Exception != "" {
		reason += ": " + firstLine(d.Exception)
	} else if d.EndReason != "" {
		reason += ": " + d.EndReason
	}
	a = t.editApp(a.ID)
	a.DriverFailed = true
	a.EndReason = truncate(reason)
	t.recordEnd(EventApp, a.ID, AppFailed.String(), reason)
}

// recordApplicationEnd records the end of an application, as a failure if its driver has failed already.
func (t *tx) recordApplicationEnd(a *Application) {
	for _, d := range t.tables.drivers.collect(anyKey) {
		if d.wasStarting(a.StartMillis) {
			t.noteDriverFailure(d)
		}
	}
	if !t.app(a.ID).DriverFailed {
		t.recordEnd(EventApp, a.ID, a.State.String(), a.EndReason)
	}
}

// Outcome returns the state to show to operators: State, or FAILED if DriverFailed is set.
func (a *Application) Outcome() AppState {
	if a.DriverFailed {
		return AppFailed
	}
	return a.State
}
