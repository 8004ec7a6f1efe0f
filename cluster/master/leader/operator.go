package leader

import (
	"slices"

	"raftmaster/fsm"
)

// This file holds the operator requests about applications and workers. Each calls done exactly once, on the Core's
// goroutine; on a standby the error is a *NotLeaderError.

// requireLeader returns the current term if this master may act as the leader. Otherwise it fails the request and
// returns nil.
func requireLeader[T any](c *Core, done func(T, error)) *term {
	if c.leading() {
		return c.term
	}
	failWith(done)(c.notLeaderError())
	return nil
}

// failWith returns a failure callback that passes the error on to done.
func failWith[T any](done func(T, error)) func(error) {
	var zero T
	return func(err error) { done(zero, err) }
}

// respondFromState passes done a value that a leader has read from the state, or a *NotLeaderError if it may be stale.
func respondFromState[T any](c *Core, done func(T, error), value T) {
	c.term.leadership.confirm(func(ok bool) {
		if ok {
			done(value, nil)
		} else {
			failWith(done)(c.notLeaderError())
		}
	})
}

// ClearCompleted removes completed drivers and applications from the state.
func (c *Core) ClearCompleted(done func(error)) {
	if !c.leading() {
		done(c.notLeaderError())
		return
	}
	c.term.raft.propose(fsm.ClearCompleted{Meta: c.term.raft.meta()}, func(fsm.Result) {
		done(nil)
	}, done)
}

// KillApplication finishes an application as KILLED and notifies its driver, like the kill link in Spark's web UI.
// found is false if no unfinished application has the ID.
func (c *Core) KillApplication(id string, done func(found bool, err error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	if c.view().ActiveApplication(id) == nil {
		respondFromState(c, done, false)
		return
	}
	cmd := fsm.FinishApplication{Meta: t.raft.meta(), AppID: id, State: fsm.AppKilled, Reason: "by an operator"}
	t.raft.propose(cmd, func(r fsm.Result) {
		found := r.Value.(bool)
		if found {
			t.appMonitor.finished(id, cmd.State, cmd.Reason)
		}
		done(found, nil)
	}, failWith(done))
}

// DecommissionWorkers decommissions the live workers among ids and notifies them.
func (c *Core) DecommissionWorkers(ids []string, done func(fsm.DecommissionResult, error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	if !c.cfg.DecommissionEnabled {
		failWith(done)(ErrDecommissionDisabled)
		return
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	t.raft.propose(fsm.DecommissionWorkers{Meta: t.raft.meta(), IDs: ids, Notify: true}, func(r fsm.Result) {
		res := r.Value.(fsm.DecommissionResult)
		for _, id := range res.Changed {
			c.log.Info("Decommissioning worker "+id, "reason", "operator request")
		}
		done(res, nil)
		t.planner.request() // Replace the executors now; Spark waits for an unrelated event (G-42).
	}, failWith(done))
}

// DrainHost starts or ends the drain of a host; see fsm.DrainHost.
func (c *Core) DrainHost(host string, on, idleOnly bool, done func(fsm.DrainResult, error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	t.raft.propose(fsm.DrainHost{Meta: t.raft.meta(), Host: host, On: on, IdleOnly: idleOnly}, func(r fsm.Result) {
		done(r.Value.(fsm.DrainResult), nil)
		t.planner.request()
	}, failWith(done))
}

// ClearExclusions clears the exclusions that failed launches have caused on a worker: that of one application or, if
// appID is "", those of all applications and drivers.
func (c *Core) ClearExclusions(workerID, appID string, done func(cleared int, err error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	t.raft.propose(fsm.ClearExclusions{Meta: t.raft.meta(), WorkerID: workerID, AppID: appID}, func(r fsm.Result) {
		cleared := r.Value.(int)
		if w := t.workers.sessions[workerID]; w != nil && appID == "" {
			cleared += len(w.driverExclusions) // These are not replicated.
			clear(w.driverExclusions)
		}
		if cleared > 0 {
			c.log.Info("worker exclusion cleared", "worker_id", workerID, "app_id", appID)
			t.planner.request()
		}
		done(cleared, nil)
	}, failWith(done))
}
