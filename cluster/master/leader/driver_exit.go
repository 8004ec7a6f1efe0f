package leader

import (
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// stateChanged handles DriverStateChanged, which a worker sends when a driver has exited (B-137). A raftmaster worker
// sends RELAUNCHING for a supervised driver that it stopped because it had lost all masters.
func (r *driverRegistry) stateChanged(src source, m *sparkmsg.DriverStateChanged) {
	if !m.State.Finished() && m.State != sparkmsg.DriverRelaunching {
		r.log.WarnThrottled(fmt.Sprintf("Received unexpected state update for driver %s: %s", m.DriverID, m.State))
		return
	}
	sender := r.view().WorkerAt(src.address())
	if sender == nil {
		r.refused(src.conn, m.MessageName(), errNotOwner.Error())
		r.log.WarnThrottled("ignoring driver update from an unknown worker", "driver_id", m.DriverID, "from", src.from)
		return
	}
	if w := r.workers.sessions[sender.ID]; w != nil {
		w.lastSeen = r.now()
	}
	text := ""
	if m.Exception != nil {
		r.redactException(m.Exception)
		text = m.Exception.Error()
	}
	// Only a report that decides the driver's outcome may replace its exception.
	if d := r.view().Driver(m.DriverID); d != nil && d.WorkerID == sender.ID && !r.exiting[d.ID] &&
		(d.State == fsm.DriverStateRunning || d.State == fsm.DriverStateUnknown) {
		r.keepException(d.ID, m.Exception)
	}
	r.proposeExit(sender.ID, m.DriverID, fsm.DriverState(m.State), text)
}

// proposeExit commits a driver's final state. It retries on failure, because the worker reports the exit only once.
// text describes the failure, if any.
func (r *driverRegistry) proposeExit(workerID, id string, state fsm.DriverState, text string) {
	text = truncate(r.cfg.redacted(text), fsm.MaxTextBytes)
	if w := r.workers.sessions[workerID]; w != nil && r.view().RunningDriver(id, workerID) != nil {
		untrack(w.driverLaunches, id)
		delete(r.resolving, id)
		r.exiting[id] = true
	}
	cmd := fsm.DriverChanged{Meta: r.meta(), DriverID: id, WorkerID: workerID, State: state, Exception: text}
	r.propose(cmd, func(result fsm.Result) {
		if r.view().RunningDriver(id, workerID) == nil {
			delete(r.exiting, id)
		}
		switch {
		case !result.Value.(fsm.DriverChangedResult).Known:
			// A raftmaster worker repeats its recent reports to each new leader.
			r.log.InfoThrottled("Asked to remove unknown driver: "+id, "worker_id", workerID, "state", state)
			return
		case state == fsm.DriverStateRelaunching:
			r.logLost([]string{id})
		default:
			r.log.Info("Removing driver: "+id, "state", state, "exception", text)
		}
		if state == fsm.DriverStateUnknown {
			r.scheduleReview()
		}
		r.planner.request()
	}, r.retryOnFailure(func() { r.proposeExit(workerID, id, state, text) }))
}

// logLost logs the new state of drivers that were lost with their worker, given up by it, or never started.
func (r *driverRegistry) logLost(ids []string) {
	for _, id := range ids {
		switch d := r.view().Driver(id); {
		case d == nil:
		case d.Successor != "":
			r.log.Warn(fmt.Sprintf("Re-launching %s as %s", id, d.Successor), "reason", d.EndReason)
		case d.State.Finished():
			r.log.Warn("Did not re-launch "+id+" because it was not supervised",
				"state", d.State, "reason", d.EndReason)
		}
	}
}
