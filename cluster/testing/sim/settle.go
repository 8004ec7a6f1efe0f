package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// settleInterval is how often convergence is checked after the faults are healed.
	settleInterval = 5 * time.Second
	// settleTimeout allows for appTimeout and for workers whose retries are up to 90 s apart.
	settleTimeout = appTimeout + 8*time.Minute
	// settleHold is how long the cluster must then stay settled.
	settleHold = workerSilence + 10*time.Second
	// launchTimeout is how long an executor may stay LAUNCHING without faults.
	launchTimeout = 35 * time.Second
)

// settle runs without faults until the cluster has converged, and checks that it stays so.
func (s *Sim) settle() {
	healedAt := s.now
	for s.failure == nil && !s.check.settled {
		s.runUntil(s.now + settleInterval)
		s.settled = s.now - healedAt
		err := s.check.converged()
		s.tracef("sim", "convergence check: %v", err)
		s.check.settled = err == nil
		if err != nil && s.settled > settleTimeout {
			s.fail("not settled %v after the faults: %v", s.settled, err)
		}
	}
	s.runUntil(s.now + settleHold)
	if s.check.converged() != nil {
		// A worker retries a state report two minutes after it failed (B-128), so a harmless entry may be in flight.
		s.runUntil(s.now + settleInterval)
	}
	if err := s.check.converged(); err != nil {
		s.fail("no longer settled: %v", err)
	}
}

// converged returns the first difference from a settled cluster.
func (c *checker) converged() error {
	leader := c.s.raft.leader
	if leader == nil || !c.s.raft.leaseValid(leader) {
		return errors.New("no leader")
	}
	for _, m := range c.s.masters {
		if m.applied != len(c.s.raft.log) {
			return fmt.Errorf("%s has applied %d of %d entries", m.name, m.applied, len(c.s.raft.log))
		}
		if err := fsm.Check(m.machine.View()); err != nil {
			return err
		}
	}
	status := leader.core.Status()
	if status.Pending > 0 {
		return fmt.Errorf("%d commands are pending", status.Pending)
	}
	for _, check := range []func(fsm.View) error{
		c.workersMatch, c.runningAppsMatch, c.activeAppsMatch, c.exitedAppsMatch, c.executorsMatch,
		c.submissionsCompleted, c.driversMatch, c.driversScheduled, c.executorsScheduled, c.exclusionsJustified,
		c.outcomesLearned, c.workersNotified, c.parksEnded, c.stopsLearned,
	} {
		if err := check(leader.machine.View()); err != nil {
			return err
		}
	}
	for _, a := range status.Awaited {
		if !a.Dead {
			return fmt.Errorf("the leader has been waiting for %s %s since %v", a.Kind, a.ID, a.Since.Sub(epoch))
		}
	}
	return nil
}

// workerByID returns the process with a worker ID, running or not.
func (s *Sim) workerByID(id string) *worker {
	return s.workers[slices.IndexFunc(s.workers, func(w *worker) bool { return w.ID() == id })]
}

// workersMatch checks that exactly the running workers are live and attached to the leader.
func (c *checker) workersMatch(view fsm.View) error {
	leader := c.s.raft.leader
	running := c.s.liveWorkers()
	for _, w := range running {
		record, ok := view.Worker(w.ID())
		mayBeDecommissioned := w.Decommissioned || w.decommissionRequested
		switch {
		case !ok:
			return fmt.Errorf("%s is not in the state", w.name)
		case !record.Live() || record.State != fsm.WorkerAlive && !mayBeDecommissioned:
			return fmt.Errorf("%s is %v", w.name, record.State)
		case !w.Connected || !connectedTo(w.Master, leader):
			return fmt.Errorf("%s is not connected to the leader", w.name)
		case record.Address.Host != w.addr.Host || record.Address.Port != int(w.addr.Port):
			return fmt.Errorf("%s has address %v in the state", w.name, record.Address)
		}
	}
	for record := range view.Workers {
		if record.Live() && !c.s.workerByID(record.ID).up {
			return fmt.Errorf("worker %s has exited but is %v", record.ID, record.State)
		}
	}
	if attached := leader.core.Status().AttachedWorkers; attached < len(running) {
		return fmt.Errorf("%d of %d workers are attached", attached, len(running))
	}
	return nil
}

// runningAppsMatch checks that every running application is active, connected, and has its targets in the state.
func (c *checker) runningAppsMatch(view fsm.View) error {
	for _, a := range c.s.liveApps() {
		record, ok := view.Application(a.ID)
		switch {
		case a.Unregistered || a.crashLoop && !c.s.opt.UnlimitedRetries:
			return fmt.Errorf("%s has yet to exit", a.name)
		case a.ID == "":
			return fmt.Errorf("%s is not registered", a.name)
		case !ok && c.mayRemove(a):
			continue // the application was cleared before the process could be notified
		case !ok || record.State.Finished():
			return fmt.Errorf("application %s of the running %s is not active", a.ID, a.name)
		case !connectedTo(a.Master, c.s.raft.leader):
			return fmt.Errorf("%s is not connected to the leader", a.name)
		}
		for id, p := range a.profiles {
			stored, _ := record.Profile(id) // the state omits an idle profile
			if p.set && (!p.acknowledged || stored.Target != int(p.Total)) {
				return fmt.Errorf("%s wants %d executors of profile %d, but the stored target is %d",
					a.name, p.Total, id, stored.Target)
			}
		}
	}
	return nil
}

// activeAppsMatch checks that every active application has a running process, and that they are in FIFO order.
func (c *checker) activeAppsMatch(view fsm.View) error {
	previous := ""
	for record := range view.ActiveApplications {
		if a := c.s.appByID(record.ID); a == nil || !a.up {
			return fmt.Errorf("application %s is active without a process", record.ID)
		}
		number := record.ID[len(record.ID)-4:]
		if number <= previous {
			return fmt.Errorf("application %s is queued behind number %s", record.ID, previous)
		}
		previous = number
	}
	return nil
}

// exitedAppsMatch checks the final states of the applications whose processes have exited.
func (c *checker) exitedAppsMatch(view fsm.View) error {
	for _, a := range c.s.apps {
		record, ok := view.Application(a.ID)
		cleared := !ok && c.cleared
		if a.up || a.ID == "" || cleared {
			continue
		}
		if !ok {
			return fmt.Errorf("application %s of the exited %s is not in the state", a.ID, a.name)
		}
		lost := record.State == fsm.AppFailed || record.State == fsm.AppUnknown
		unregistered := record.State == fsm.AppFinished && a.Unregistered
		killed := record.State == fsm.AppKilled && a.killedByOperator
		if !lost && !unregistered && !killed {
			return fmt.Errorf("application %s of the exited %s is %v", a.ID, a.name, record.State)
		}
	}
	return nil
}

// executorsMatch checks that the state lists exactly the executors that are running.
func (c *checker) executorsMatch(view fsm.View) error {
	var stored, running []string
	var errs []error
	for _, w := range c.s.liveWorkers() {
		record, _ := view.Worker(w.ID())
		errs = append(errs, c.workloadMatches(w, record))
		for _, e := range w.Executors {
			running = append(running, fmt.Sprintf("%v@%s", executorKey(e.AppID, e.ExecID), w.name))
		}
		view.ExecutorsOfWorker(w.ID(), func(e *fsm.Executor) bool {
			stored = append(stored, fmt.Sprintf("%v@%s", e.Key(), w.name))
			if e.State == fsm.ExecutorLaunching {
				// Time before the faults were healed does not count.
				age := c.s.now - max(time.UnixMilli(e.LaunchedAtMillis).Sub(epoch), c.s.opt.Active)
				errs = append(errs, fmt.Errorf("executor %v is LAUNCHING", e.Key()))
				if age > launchTimeout {
					c.s.fail("executor %v on %s has been LAUNCHING for %v", e.Key(), w.name, age)
				}
			}
			return true
		})
	}
	return errors.Join(compareProcesses("executors", stored, running), errors.Join(errs...))
}

func compareProcesses(kind string, stored, running []string) error {
	slices.Sort(stored)
	slices.Sort(running)
	if !slices.Equal(stored, running) {
		return fmt.Errorf("the state has %s %v, but the workers run %v", kind, stored, running)
	}
	return nil
}

// executorsScheduled checks that no application waits for an executor that would fit on a worker.
func (c *checker) executorsScheduled(view fsm.View) error {
	for a := range view.ActiveApplications {
		for _, p := range a.Profiles {
			cores := 1
			if p.Profile.Cores != nil {
				cores = *p.Profile.Cores
			}
			if p.Executors >= p.Target || a.CoresLeft() < cores || a.NotBeforeMillis > c.s.Now().UnixMilli() {
				continue
			}
			for w := range view.Workers {
				allowed := !slices.Contains(a.ExcludedWorkers, w.ID) &&
					releasesMatch(w, sparkmsg.WireVersionSet(a.WireVersions), a.Release)
				if allowed && hasRoom(w, cores, p.Profile.MemoryMB, p.Profile.Resources) {
					return fmt.Errorf("application %s has %d of %d executors of profile %d, although %s has room",
						a.ID, p.Executors, p.Target, p.Profile.ID, w.ID)
				}
			}
		}
	}
	return nil
}

// exclusionsJustified checks that only workers that may have dropped a launch are excluded. That includes a worker that
// was unreachable: an executor that started and exited during the outage looks like one that never started.
func (c *checker) exclusionsJustified(view fsm.View) error {
	for a := range view.ActiveApplications {
		for _, id := range a.ExcludedWorkers {
			w := c.s.workerByID(id)
			ignoresLaunches := w.Decommissioned || w.decommissionRequested || w.isIncompatible()
			if !ignoresLaunches && c.outages[w.process] == nil {
				return fmt.Errorf("application %s excludes %s, which could run it", a.ID, w.name)
			}
		}
	}
	return nil
}
