package sim

import (
	"fmt"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// submissionsCompleted checks that every client has its response, that no driver is lost, and that accepted kills have
// taken effect.
func (c *checker) submissionsCompleted(view fsm.View) error {
	for _, cl := range c.s.clients {
		if cl.waiting() {
			return fmt.Errorf("%s is waiting for a response", cl.name)
		}
	}
	for _, id := range c.drivers.ids {
		r := c.drivers.byID[id]
		if d, ok := view.Driver(id); ok == r.dropped || ok && d.State != r.state {
			c.s.fail("driver %s, last seen as %v, was lost or changed without an entry", id, r.state)
		}
		if last := c.drivers.last(id); c.drivers.killAccepted[id] && !last.state.Finished() {
			return fmt.Errorf("driver %s was killed, but %s is %v", id, last.id, last.state)
		}
	}
	return nil
}

// driversMatch checks that the state lists exactly the running drivers, and that no lineage has two.
func (c *checker) driversMatch(view fsm.View) error {
	var stored, running []string
	for d := range view.Drivers {
		if d.KillRequested {
			return fmt.Errorf("driver %s has not been killed yet", d.ID)
		}
		if d.State == fsm.DriverStateRunning {
			stored = append(stored, d.ID+"@"+d.WorkerID)
		}
	}
	lineages := map[string]bool{}
	for _, w := range c.s.liveWorkers() {
		for _, d := range w.Drivers {
			first := c.drivers.first(d.DriverID)
			if lineages[first] {
				return fmt.Errorf("two copies of %s are running", first)
			}
			lineages[first] = true
			running = append(running, d.DriverID+"@"+w.ID())
		}
	}
	return compareProcesses("drivers", stored, running)
}

// driversScheduled checks that no waiting driver would fit on a worker.
func (c *checker) driversScheduled(view fsm.View) error {
	if limit := c.s.opt.MaxDrivers; limit > 0 && view.Totals().DriversRunning >= limit {
		return nil
	}
	coresLeft := view.Totals().Cores
	for d := range view.Drivers {
		if d.State == fsm.DriverStateRunning {
			coresLeft -= d.Cores
		}
	}
	for d := range view.WaitingDrivers {
		if view.Sharing().On && d.Cores > coresLeft {
			continue // Drivers that overcommit other workers count against the cluster's cores.
		}
		if notBefore := time.UnixMilli(d.NotBeforeMillis); notBefore.After(c.s.Now()) {
			return fmt.Errorf("driver %s is delayed until %v", d.ID, notBefore.Sub(epoch))
		}
		for w := range view.Workers {
			// The leader stops trying an incompatible worker after it has dropped a launch.
			if !hasRoom(w, d.Cores, d.MemoryMB, d.ResourceReqs) || c.s.workerByID(w.ID).isIncompatible() {
				continue
			}
			if releasesMatch(w, sparkmsg.WireVersionSet(d.WireVersions), d.Release) {
				return fmt.Errorf("driver %s is waiting, although %s has room", d.ID, w.ID)
			}
		}
	}
	return nil
}

// outcomesLearned checks that no driver stays UNKNOWN while its worker's page shows the outcome.
func (c *checker) outcomesLearned(view fsm.View) error {
	for _, w := range c.s.liveWorkers() {
		for _, id := range w.finishedDrivers {
			if d, ok := view.Driver(id); ok && d.State == fsm.DriverStateUnknown && w.page() != nil {
				return fmt.Errorf("driver %s is UNKNOWN, although %s shows its outcome", id, w.name)
			}
		}
	}
	return nil
}
