package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// driverRecord is the checker's own record of one driver ID.
type driverRecord struct {
	id, predecessor, successor string
	state                      fsm.DriverState
	outcome                    fsm.DriverState // of its process; SUBMITTED until that has exited
	queuedAt                   time.Duration
	requeues                   int // launches that the state records as lost
	launchesSent               int
	launchesArrived            int
	shortRuns                  int   // consecutive short runs of its predecessors
	notBeforeMillis            int64 // earliest allowed launch, in Unix milliseconds
	dropped                    bool  // no longer in the state
}

// driverHistory records all drivers. A lineage is a driver and the successors under whose IDs it was relaunched.
type driverHistory struct {
	byID         map[string]*driverRecord
	ids          []string // in order of creation
	idByJar      map[string]string
	killSent     map[string]bool
	killAccepted map[string]bool
	duplicateFor map[string]time.Duration // by first ID of a lineage
	lastScan     uint64                   // log index
}

func newDriverHistory() *driverHistory {
	return &driverHistory{
		byID:         map[string]*driverRecord{},
		idByJar:      map[string]string{},
		killSent:     map[string]bool{},
		killAccepted: map[string]bool{},
		duplicateFor: map[string]time.Duration{},
	}
}

// first returns the first ID of a driver's lineage.
func (h *driverHistory) first(id string) string {
	for r := h.byID[id]; r != nil && r.predecessor != ""; r = h.byID[id] {
		id = r.predecessor
	}
	return id
}

// lineage returns id and its successors.
func (h *driverHistory) lineage(id string) []string {
	ids := []string{id}
	for r := h.byID[id]; r != nil && r.successor != ""; r = h.byID[r.successor] {
		ids = append(ids, r.successor)
	}
	return ids
}

// last returns the last record of a driver's lineage.
func (h *driverHistory) last(id string) *driverRecord {
	ids := h.lineage(id)
	return h.byID[ids[len(ids)-1]]
}

// driversApplied checks the drivers after an entry was first applied.
func (c *checker) driversApplied(index uint64, cmd fsm.Command, r fsm.Result, view fsm.View) {
	switch cmd.(type) {
	case fsm.ExecutorChanged, fsm.PlaceExecutors, fsm.SetTargets, fsm.ConfirmApplication, fsm.KillExecutors:
		// These are frequent and should not touch drivers, so a sample is enough.
		if index < c.drivers.lastScan+16 {
			return
		}
	}
	c.drivers.lastScan = index
	if submit, ok := cmd.(fsm.SubmitDriver); ok && r.Err == nil {
		c.driverSubmitted(submit.JarURL, r.Value.(fsm.SubmitDriverResult).ID)
	}
	for _, d := range slices.AppendSeq(slices.Collect(view.Drivers), view.CompletedDrivers) {
		c.trackDriver(cmd, d, view)
	}
	c.driversDropped(cmd, view)
	if place, ok := cmd.(fsm.PlaceDrivers); ok && r.Err == nil {
		c.driversPlaced(place, r.Value.(fsm.PlaceDriversResult), view)
	}
}

// driverSubmitted checks that no job is accepted twice and no ID is assigned twice.
func (c *checker) driverSubmitted(jar, id string) {
	if other := c.drivers.idByJar[jar]; other != "" && !c.drivers.byID[other].dropped {
		c.s.fail("%s was submitted twice, as %s and %s", jar, other, id)
	}
	if c.drivers.byID[id] != nil {
		c.s.fail("driver ID %s was assigned twice", id)
	}
	c.drivers.idByJar[jar] = id
}

// trackDriver updates a driver's record and checks its state transition.
func (c *checker) trackDriver(cmd fsm.Command, d *fsm.Driver, view fsm.View) {
	r := c.drivers.byID[d.ID]
	if r == nil {
		r = &driverRecord{id: d.ID, predecessor: d.Predecessor, queuedAt: c.s.now}
		c.drivers.byID[d.ID] = r
		c.drivers.ids = append(c.drivers.ids, d.ID)
		if predecessor, ok := view.Driver(d.Predecessor); ok {
			c.setRelaunchTime(r, predecessor)
		}
	}
	if r.state != d.State {
		if err := checkTransition(r.state, d.State, cmd); err != nil {
			c.s.fail("driver %s: %v", d.ID, err)
		}
		exit, reported := cmd.(fsm.DriverChanged)
		if reported && exit.State != fsm.DriverStateUnknown && exit.State != r.outcome {
			c.s.fail("driver %s is recorded as %v, but its process ended as %v", d.ID, exit.State, r.outcome)
		}
		if d.State == fsm.DriverStateSubmitted {
			r.queuedAt = c.s.now
			r.requeues++
		}
	}
	r.state, r.successor = d.State, d.Successor
}

// checkTransition returns an error if cmd must not move a driver from one state to the other.
func checkTransition(from, to fsm.DriverState, cmd fsm.Command) error {
	_, placed := cmd.(fsm.PlaceDrivers)
	_, reconciled := cmd.(fsm.ReconcileWorker)
	_, exited := cmd.(fsm.DriverChanged)
	outcomeLearned := exited && to.Finished() && to != fsm.DriverStateRelaunching
	if from == fsm.DriverStateUnknown && outcomeLearned {
		return nil
	}
	switch {
	case exited && to == fsm.DriverStateRelaunching: // Spark's worker never gives up a driver.
		return errors.New("relaunched although its worker is alive")
	case from.Finished(),
		from == fsm.DriverStateSubmitted && to == fsm.DriverStateRunning && !placed,
		from == fsm.DriverStateSubmitted && to.Finished() && to != fsm.DriverStateKilled,
		from == fsm.DriverStateRunning && to == fsm.DriverStateSubmitted && !reconciled:
		return fmt.Errorf("invalid transition from %v to %v by %T", from, to, cmd)
	}
	return nil
}

// setRelaunchTime computes when a successor may be launched: after the relaunch delay, or after the exponential backoff
// for repeated short runs.
func (c *checker) setRelaunchTime(r *driverRecord, predecessor *fsm.Driver) {
	if predecessor.EndedAtMillis-predecessor.LaunchedAtMillis < 120_000 {
		r.shortRuns = c.drivers.byID[predecessor.ID].shortRuns + 1
	}
	var backoff time.Duration
	if r.shortRuns > 2 {
		backoff = min(time.Second<<min(r.shortRuns-3, 10), time.Minute)
	}
	r.notBeforeMillis = predecessor.EndedAtMillis + max(backoff, c.s.opt.RelaunchDelay).Milliseconds()
}

// driversDropped checks that only ClearCompleted drops drivers from the state, and only finished ones.
func (c *checker) driversDropped(cmd fsm.Command, view fsm.View) {
	_, cleared := cmd.(fsm.ClearCompleted)
	for _, id := range c.drivers.ids {
		r := c.drivers.byID[id]
		if _, ok := view.Driver(id); ok || r.dropped {
			continue
		}
		r.dropped = true
		if !cleared || !r.state.Finished() {
			c.s.fail("driver %s in state %v was dropped by %T", id, r.state, cmd)
		}
	}
}

// driversPlaced checks the driver limit, the relaunch delays and the queue order.
func (c *checker) driversPlaced(cmd fsm.PlaceDrivers, result fsm.PlaceDriversResult, view fsm.View) {
	running := view.Totals().DriversRunning
	if limit := c.s.opt.MaxDrivers; limit > 0 && running > limit {
		c.s.fail("%d running drivers exceed the limit of %d", running, limit)
	}
	rejected := map[string]bool{}
	for _, d := range result.Dropped {
		rejected[d.Placement.DriverID] = true
	}
	plannedAt := time.UnixMilli(cmd.NowMillis).Sub(epoch)
	for _, p := range result.Placed {
		if early := c.drivers.byID[p.DriverID].notBeforeMillis - cmd.NowMillis; early > 0 {
			c.s.fail("driver %s is relaunched %d ms too early", p.DriverID, early)
		}
		if w, ok := view.Worker(p.WorkerID); !ok || w.Draining || w.State != fsm.WorkerAlive {
			c.s.fail("driver %s is placed on %s, which accepts no work", p.DriverID, p.WorkerID)
		}
		placed, _ := view.Driver(p.DriverID)
		for d := range view.WaitingDrivers {
			eligible := c.drivers.byID[d.ID].queuedAt < plannedAt && d.NotBeforeMillis <= cmd.NowMillis &&
				!rejected[d.ID]
			if eligible && d.Number < placed.Number && fitsWhere(d, placed) {
				c.s.fail("driver %s overtakes %s, which is older and no larger", p.DriverID, d.ID)
			}
		}
	}
}

// fitsWhere reports whether d fits on every worker on which other fits.
func fitsWhere(d, other *fsm.Driver) bool {
	available := map[string]int{}
	for _, r := range other.ResourceReqs {
		available[r.Name] = r.Amount
	}
	noLarger := d.Cores <= other.Cores && d.MemoryMB <= other.MemoryMB
	sameRelease := d.WireVersions == other.WireVersions && d.Release == other.Release
	exceeds := func(r fsm.ResourceAmount) bool { return r.Amount > available[r.Name] }
	return noLarger && sameRelease && !slices.ContainsFunc(d.ResourceReqs, exceeds)
}

// driverLaunchSent checks that a launch is sent again only after the state has recorded the previous one as lost.
func (c *checker) driverLaunchSent(m *masterNode, id string) {
	r := c.drivers.byID[id]
	switch {
	case r == nil:
		c.s.fail("%s launches the unknown driver %s", m.name, id)
	case r.launchesSent > r.requeues:
		c.s.fail("%s sends the launch of driver %s again", m.name, id)
	default:
		r.launchesSent++
	}
}

// driverLaunchArrived checks the promise "at most once": no two launches of a driver ID reach a worker.
func (c *checker) driverLaunchArrived(w *worker, id string) {
	r := c.drivers.byID[id]
	if r == nil {
		c.s.fail("%s receives a launch of the unknown driver %s", w.name, id)
		return
	}
	r.launchesArrived++
	if r.launchesArrived > 1 {
		c.s.fail("%s receives a duplicate launch of driver %s", w.name, id)
	}
}

// submissionAccepted checks that the ID that a client received is committed for its job.
func (c *checker) submissionAccepted(cl *client) {
	if c.drivers.idByJar[cl.desc.JarURL] != cl.driverID {
		c.s.fail("%s received the wrong driver ID %s", cl.name, cl.driverID)
	}
}

// driverStatus checks a leader's response to a status request.
func (c *checker) driverStatus(id string, status *sparkmsg.DriverStatusResponse) {
	r := c.drivers.byID[id]
	last := c.drivers.last(id)
	if !status.Found {
		mustBeKnown := !r.dropped || r.predecessor == "" && !last.state.Finished()
		if mustBeKnown {
			c.s.fail("the leader does not know driver %s", id)
		}
		return
	}
	if *status.State == sparkmsg.DriverUnknown && last.state.Finished() {
		return // It may have been corrected.
	}
	if reported := fsm.DriverState(*status.State); reported.Finished() && reported != last.state {
		c.s.fail("driver %s is %v but was reported as %v", id, last.state, *status.State)
	}
}

// driverKillAccepted records that a driver's lineage must finish.
func (c *checker) driverKillAccepted(id string) { c.drivers.killAccepted[id] = true }

// driverKillRefused checks that the lineage has finished. After ClearCompleted, only its first ID, which the submitter
// knows, and its last ID remain valid.
func (c *checker) driverKillRefused(id, reason string) {
	r := c.drivers.byID[id]
	validID := !r.dropped || r.predecessor == ""
	if validID && !c.drivers.last(id).state.Finished() {
		c.s.fail("the kill of the unfinished driver %s was refused: %s", id, reason)
	}
}

// watchDuplicateDrivers periodically checks that the leader kills a second copy of a lineage once it can reach both.
func (c *checker) watchDuplicateDrivers() {
	const interval, limit = time.Second, 75 * time.Second
	copies := c.reachableCopies()
	duplicateFor := map[string]time.Duration{}
	for _, id := range c.drivers.ids {
		if copies[id] < 2 {
			continue
		}
		duplicateFor[id] = c.drivers.duplicateFor[id] + interval
		if duplicateFor[id] > limit {
			c.s.fail("%d copies of %s have been running for %v", copies[id], id, duplicateFor[id])
		}
	}
	c.drivers.duplicateFor = duplicateFor
	c.s.after(interval, c.watchDuplicateDrivers)
}

// reachableCopies counts the running drivers per lineage on the workers that are connected to a serving leader.
func (c *checker) reachableCopies() map[string]int {
	copies := map[string]int{}
	m := c.s.raft.leader
	if m == nil || !c.s.raft.leaseValid(m) {
		return copies
	}
	for _, w := range c.s.liveWorkers() {
		o := c.outages[w.process]
		recentOutage := o != nil && c.s.now < o.to+outageGap
		if w.paused || !connectedTo(w.Master, m) || recentOutage {
			continue
		}
		for _, d := range w.Drivers {
			copies[c.drivers.first(d.DriverID)]++
		}
	}
	return copies
}
