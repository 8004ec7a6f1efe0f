package fsm

import "strings"

func (t *tx) submitDriver(c SubmitDriver) (any, error) {
	d, err := newDriver(c)
	if err != nil {
		return nil, invalid(c, "%w", err)
	}
	if err := t.nameDriver(d); err != nil {
		return nil, invalid(c, "%w", err)
	}
	t.putDriver(d)
	t.record(Event{Kind: EventDriver, Subject: d.ID, Message: "submitted", Reason: d.program(), Remote: d.Source})
	return SubmitDriverResult{ID: d.ID}, nil
}

// program returns the main class or, if that is one of Spark's that run a script, the script's file name. The rest of
// its URL may hold credentials.
func (d *Driver) program() string {
	class, isSparks := strings.CutPrefix(d.MainClass, "org.apache.spark.deploy.")
	if !isSparks || !strings.HasSuffix(class, "SparkSubmit") {
		return d.MainClass
	}
	path, _, _ := strings.Cut(d.JarURL, "?")
	return path[strings.LastIndex(path, "/")+1:]
}

// newDriver validates a submission and returns its driver, which has no id yet.
func newDriver(c SubmitDriver) (*Driver, error) {
	reqs, err := normalAmounts(c.ResourceReqs)
	if err != nil {
		return nil, err
	}
	if err := checkSubmission(c); err != nil {
		return nil, err
	}
	c.ResourceReqs = reqs
	d := c.driver()
	d.PayloadSum = payloadSum(c.Payload)
	return d, nil
}

func checkSubmission(c SubmitDriver) error {
	if err := checkPayload(c.Payload); err != nil {
		return err
	}
	if err := checkStamp(c.Stamp); err != nil {
		return err
	}
	if err := checkAmount("driver cores", c.Cores); err != nil {
		return err
	}
	if err := checkAmount("driver memory", c.MemoryMB); err != nil {
		return err
	}
	if err := checkText("name", c.Name); err != nil {
		return err
	}
	if err := checkText("user", c.User); err != nil {
		return err
	}
	if err := checkURL("main class", c.MainClass); err != nil {
		return err
	}
	if err := checkURL("jar URL", c.JarURL); err != nil {
		return err
	}
	if err := checkURL("client", c.Client); err != nil {
		return err
	}
	return checkURL("release", c.Release)
}

// nameDriver assigns a new driver's number and id. The first id of a relaunch chain stays reserved while the chain is
// unfinished, even after its own entry is deleted, because the submitter still uses it (S10). Checking that scans all
// unfinished drivers, so it is done only for patterns that can repeat an id.
func (t *tx) nameDriver(d *Driver) error {
	number := t.globals.NextDriverNumber
	pattern := d.IDPattern
	if pattern == "" {
		pattern = DefaultDriverIDPattern
	}
	id, err := formatID(pattern, d.SubmitStamp, number)
	if err != nil {
		return err
	}
	taken := func(id string) bool {
		if t.driver(id) != nil || id == d.Origin {
			return true
		}
		return !showsNumber(pattern) && t.driverByOrigin(id) != nil
	}
	id, err = uniqueID(id, number, taken)
	if err != nil {
		return err
	}
	d.ID = id
	d.Number = number
	t.editGlobals().NextDriverNumber++
	return nil
}

func (t *tx) requestKillDriver(c RequestKillDriver) (any, error) {
	d := t.currentDriver(c.DriverID)
	if d == nil || d.State.Finished() {
		return KillDriverResult{}, nil
	}
	if c.Failure == "" {
		return KillDriverResult{Known: true, ID: d.ID, Waiting: t.killDriver(d)}, nil
	}
	if d.running() {
		return KillDriverResult{}, nil
	}
	t.endDriver(d, driverEnding{state: DriverStateError, exception: c.Failure})
	return KillDriverResult{Known: true, ID: d.ID, Waiting: true}, nil
}

// currentDriver is View.CurrentDriver within a transaction.
func (t *tx) currentDriver(id string) *Driver {
	if d := lastOfChain(t.driver, id); d != nil || id == "" {
		return d
	}
	return t.driverByOrigin(id)
}

// driverByOrigin returns the unfinished driver whose relaunch chain began with the given id, or nil.
func (t *tx) driverByOrigin(origin string) *Driver {
	for _, d := range t.listDrivers(&t.tables.driverActive, anyKey) {
		if d.Origin == origin {
			return d
		}
	}
	return nil
}

// killDriver kills a waiting driver and returns true, or asks the worker of a running one to kill it.
func (t *tx) killDriver(d *Driver) bool {
	if !d.running() {
		t.endDriver(d, driverEnding{state: DriverStateKilled, reason: "killed while waiting"})
		return true
	}
	if !d.KillRequested {
		changed := *d
		changed.KillRequested = true
		t.putDriver(&changed)
	}
	t.emit(KillDriver{Worker: t.worker(d.WorkerID).Ref(), DriverID: d.ID})
	return false
}

func (t *tx) killAllDrivers(KillAllDrivers) (any, error) {
	var result KillAllDriversResult
	for _, d := range t.listDrivers(&t.tables.driverActive, anyKey) {
		if t.killDriver(d) {
			result.Killed = append(result.Killed, d.ID)
		} else {
			result.Requested = append(result.Requested, d.ID)
		}
	}
	return result, nil
}

// driverChanged accepts a report only from the worker that runs the driver. A report from any other worker concerns a
// stale copy, left by a relaunch or a lost launch (S10).
func (t *tx) driverChanged(c DriverChanged) (any, error) {
	if !c.State.Finished() {
		return nil, invalid(c, "%s is not a final state", c.State)
	}
	d := t.driver(c.DriverID)
	if d == nil {
		return DriverChangedResult{}, nil
	}
	// A restored driver has no worker, and may have run on any.
	if d.WorkerID != "" && d.WorkerID != c.WorkerID {
		return DriverChangedResult{}, nil
	}
	switch {
	case d.State == DriverStateUnknown && c.State.reportable():
		changed := *d
		changed.State = c.State
		changed.Exception = truncate(c.Exception)
		changed.EndReason = ""
		t.putDriver(&changed)
		t.recordEnd(EventDriver, d.ID, c.State.String(), firstLine(c.Exception))
	case !d.running():
		return DriverChangedResult{}, nil
	case c.WorkerFault:
		t.driverMetFault(d, c)
	case c.State == DriverStateRelaunching:
		t.loseDriver(d, "stopped by worker "+c.WorkerID+", which had lost all masters")
	case c.State == DriverStateUnknown:
		// The kill ends a launch that arrives late, and makes a raftmaster worker send the driver's final state again.
		t.emit(KillDriver{Worker: t.worker(d.WorkerID).Ref(), DriverID: d.ID})
		t.endDriver(d, driverEnding{state: c.State, reason: c.Exception})
	default:
		if c.State == DriverStateFinished || c.State == DriverStateFailed {
			t.noteStarted(d.WorkerID, d.LaunchedAtMillis)
		}
		t.editWorker(d.WorkerID).LastDriver = d.ID
		t.endDriver(d, driverEnding{state: c.State, exception: c.Exception})
	}
	return DriverChangedResult{Known: true}, nil
}

// driverEnding describes how a driver ended.
type driverEnding struct {
	state             DriverState
	exception, reason string
	successor         string
}

// endDriver moves a driver to the completed list (B-139) and frees its resources.
func (t *tx) endDriver(d *Driver, end driverEnding) {
	t.trimCompletedDrivers()
	trimHistory(t, d.Source, t.completedDrivers, func(d *Driver) string { return d.Source }, t.deleteDriver)
	t.freeDriver(d)
	g := t.editGlobals()
	g.CompletedDrivers++
	changed := *d
	changed.State = end.state
	changed.EndedAtMillis = t.meta.NowMillis
	changed.CompletedSeq = g.CompletedDrivers
	changed.Exception = truncate(end.exception)
	changed.EndReason = truncate(end.reason)
	changed.Successor = end.successor
	changed.Payload = nil
	changed.NotBeforeMillis = 0
	t.putDriver(&changed)

	reason := end.reason
	if end.successor != "" {
		reason = "as " + end.successor + ": " + reason
	}
	if reason == "" {
		reason = firstLine(end.exception)
	}
	t.recordEnd(EventDriver, d.ID, end.state.String(), reason)
}

// freeDriver releases the resources that a running driver holds on its worker.
func (t *tx) freeDriver(d *Driver) {
	if !d.running() {
		return
	}
	w := t.editWorker(d.WorkerID)
	w.CoresUsed -= d.Cores
	w.MemoryUsedMB -= d.MemoryMB
	w.ResourcesUsed = removeResources(w.ResourcesUsed, d.Resources)
	w.DriverCount--
}

// trimCompletedDrivers makes room for one more completed driver. Like Spark, it drops a tenth of the limit at a time
// (B-139).
func (t *tx) trimCompletedDrivers() {
	completed := t.totals.DriversCompleted
	if limit := t.globals.Settings.RetainedDrivers; completed >= limit && completed > 0 {
		t.deleteOldestDrivers(max(limit/10, 1, completed-limit+1))
	}
}

// completedDrivers returns the completed drivers, oldest first.
func (t *tx) completedDrivers() []*Driver { return t.listDrivers(&t.tables.driverCompleted, anyKey) }

// deleteOldestDrivers deletes up to n completed drivers and returns how many. Deleting in order of completion ensures
// that a retained driver's successor is retained too.
func (t *tx) deleteOldestDrivers(n int) int {
	oldest := t.completedDrivers()
	oldest = oldest[:min(n, len(oldest))]
	for _, d := range oldest {
		t.deleteDriver(d)
	}
	return len(oldest)
}
