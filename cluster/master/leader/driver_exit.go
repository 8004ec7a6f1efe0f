package leader

import (
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// driverMonitor follows cluster-mode drivers to their end: it commits the exits that workers report, looks up those
// that they did not (driver_outcome.go) and the causes of failures (driver_failure.go), and describes the result to
// clients (driver_status.go).
type driverMonitor struct {
	cfg        *Config
	log        *logger
	view       func() stateView
	pages      WorkerPageFetcher
	clock      *termClock
	leadership *leadership
	raft       *proposer
	workers    *workerTable
	replan     func()
	requeue    func(w *workerSession, driverID string) // reconciler.requeueDriver

	// resolving holds the drivers that their worker no longer lists, while their outcome is looked up.
	resolving map[string]*fsm.Driver
	// explaining holds, for each failed driver whose logs are being read, the function that ends the lookup.
	explaining map[string]func(cause string)
	// exiting marks the drivers whose final state is known and not yet applied.
	exiting map[string]bool
	// reviewing is set while reviewUnknown is scheduled or reads pages.
	reviewing bool
	// exceptions holds the latest exceptions as workers sent them, oldest first. Only their text is replicated.
	exceptions []driverException
}

// stateChanged handles DriverStateChanged, which a worker sends when a driver has exited (B-137). A raftmaster worker
// sends RELAUNCHING for a supervised driver that it stopped because it had lost all masters.
func (m *driverMonitor) stateChanged(src source, msg *sparkmsg.DriverStateChanged) {
	if !msg.State.Finished() && msg.State != sparkmsg.DriverRelaunching {
		m.log.WarnThrottled(fmt.Sprintf("Received unexpected state update for driver %s: %s", msg.DriverID, msg.State))
		return
	}
	sender := m.view().WorkerAt(src.address())
	if sender == nil {
		m.log.refused(src.conn, msg.MessageName(), errNotOwner.Error())
		m.log.WarnThrottled("ignoring driver update from an unknown worker",
			"driver_id", msg.DriverID, "from", src.from)
		return
	}
	if w := m.workers.sessions[sender.ID]; w != nil {
		w.lastSeen = m.clock.now()
	}
	text := ""
	if msg.Exception != nil {
		m.cfg.redactException(msg.Exception)
		text = msg.Exception.Error()
	}
	if m.decidesOutcome(sender.ID, msg.DriverID) { // No other update may replace the exception.
		m.keepException(msg.DriverID, msg.Exception)
	}
	cmd := fsm.DriverChanged{
		DriverID: msg.DriverID, WorkerID: sender.ID, State: fsm.DriverState(msg.State), Exception: text,
	}
	d := m.view().RunningDriver(msg.DriverID, sender.ID)
	if d != nil && msg.State == sparkmsg.DriverError && msg.Exception != nil {
		fault, unstarted := driverMetFault(d, msg.Exception)
		cmd.WorkerFault = fault
		if unstarted {
			cmd.State = fsm.DriverStateRelaunching
		}
	}
	m.reportExit(cmd)
}

// decidesOutcome reports whether an update from the worker would give the driver its final state.
func (m *driverMonitor) decidesOutcome(workerID, id string) bool {
	d := m.view().Driver(id)
	if d == nil || d.WorkerID != workerID || m.exiting[id] {
		return false
	}
	return d.State == fsm.DriverStateRunning || d.State == fsm.DriverStateUnknown
}

// proposeExit commits a driver's final state. text describes the failure, if any.
func (m *driverMonitor) proposeExit(workerID, id string, state fsm.DriverState, text string) {
	m.reportExit(fsm.DriverChanged{DriverID: id, WorkerID: workerID, State: state, Exception: text})
}

// proposeChange commits cmd. It retries on failure, because the worker reports the exit only once.
func (m *driverMonitor) proposeChange(cmd fsm.DriverChanged) {
	cmd.Meta = m.raft.meta()
	cmd.Exception = truncate(m.cfg.redacted(cmd.Exception), fsm.MaxTextBytes)
	workerID := cmd.WorkerID
	id := cmd.DriverID
	state := cmd.State
	m.markExiting(workerID, id)
	m.raft.propose(cmd, func(result fsm.Result) {
		if m.view().RunningDriver(id, workerID) == nil {
			delete(m.exiting, id)
		}
		switch {
		case !result.Value.(fsm.DriverChangedResult).Known:
			// A raftmaster worker repeats its recent reports to each new leader.
			m.log.InfoThrottled("Asked to remove unknown driver: "+id, "worker_id", workerID, "state", state)
			return
		case state == fsm.DriverStateRelaunching:
			m.logLost([]string{id})
		default:
			m.log.Info("Removing driver: "+id, "state", state, "exception", cmd.Exception)
		}
		if state == fsm.DriverStateUnknown {
			m.scheduleReview()
		}
		m.replan()
	}, m.raft.retryOnFailure(func() { m.proposeChange(cmd) }))
}

func (m *driverMonitor) markExiting(workerID, id string) {
	if w := m.workers.sessions[workerID]; w != nil && m.view().RunningDriver(id, workerID) != nil {
		w.driverEnded(id)
		delete(m.resolving, id)
		m.exiting[id] = true
	}
}

// logLost logs the new state of drivers that were lost with their worker, given up by it, or never started.
func (m *driverMonitor) logLost(ids []string) {
	for _, id := range ids {
		d := m.view().Driver(id)
		if d == nil {
			continue
		}
		switch {
		case d.Successor != "":
			m.log.Warn(fmt.Sprintf("Re-launching %s as %s", id, d.Successor), "reason", d.EndReason)
		case d.Exception != "":
			m.log.Info("Removing driver: "+id, "state", d.State, "exception", d.Exception)
		case d.State.Finished():
			m.log.Warn("Did not re-launch "+id+" because it was not supervised",
				"state", d.State, "reason", d.EndReason)
		}
	}
}
