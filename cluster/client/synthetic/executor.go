package synthetic

import (
	"errors"
	"fmt"
	"slices"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// KilledStatus is the exit status of a JVM that was terminated by SIGTERM.
const KilledStatus = 143

// Executor is an executor on a Worker. No process is started for it.
type Executor struct {
	sparkmsg.ExecutorDescription
	Resources []sparkmsg.ResourceInformation
	Killed    bool // the master has sent KillExecutor
}

// Active reports whether the executor has neither exited nor been killed.
func (e *Executor) Active() bool { return !e.Killed && !e.State.Finished() }

// String returns the executor's name in Spark's notation, APP/ID.
func (e *Executor) String() string { return fmt.Sprintf("%s/%d", e.AppID, e.ExecID) }

// Driver is a cluster-mode driver on a Worker. No process is started for it.
type Driver struct {
	*sparkmsg.LaunchDriver
	Killed bool // the master has sent KillDriver
	exited bool
}

// Active reports whether the driver has neither exited nor been killed.
func (d *Driver) Active() bool { return !d.Killed && !d.exited }

// Executor returns an executor that has not exited, or nil.
func (w *Worker) Executor(appID string, execID int32) *Executor {
	for _, e := range w.Executors {
		if e.ExecID == execID && e.AppID == appID {
			return e
		}
	}
	return nil
}

// Driver returns a driver that has not exited, or nil.
func (w *Worker) Driver(id string) *Driver {
	for _, d := range w.Drivers {
		if d.DriverID == id {
			return d
		}
	}
	return nil
}

// launchExecutor ignores a launch from another master (B-047) or after decommissioning (B-068) without responding.
func (w *Worker) launchExecutor(m *sparkmsg.LaunchExecutor) error {
	switch {
	case !w.Master.hasURL(m.MasterURL):
		return ErrWrongMaster
	case w.Decommissioned:
		return ErrDecommissioned
	case w.Executor(m.AppID, m.ExecID) != nil:
		return ErrDuplicate
	}
	e := &Executor{Resources: m.Resources, ExecutorDescription: sparkmsg.ExecutorDescription{
		AppID: m.AppID, ExecID: m.ExecID, RPID: m.RPID, Cores: m.Cores, MemoryMB: m.Memory,
	}}
	w.Executors = append(w.Executors, e)
	w.env.StartExecutor(e)
	return nil
}

func (w *Worker) killExecutor(m *sparkmsg.KillExecutor) error {
	if !w.Master.hasURL(m.MasterURL) {
		return ErrWrongMaster
	}
	if e := w.Executor(m.AppID, m.ExecID); e != nil && !e.Killed {
		e.Killed = true
		w.env.KillExecutor(e)
	}
	return nil
}

// ExecutorRunning reports to the master that e has started, unless e is no longer active.
func (w *Worker) ExecutorRunning(e *Executor) {
	if e.Active() {
		e.State = sparkmsg.ExecutorRunning
		w.report(&sparkmsg.ExecutorStateChanged{AppID: e.AppID, ExecID: e.ExecID, State: e.State}, 1)
	}
}

// EndExecutor removes e and reports its final state, unless e has already exited. The exit status is ignored for
// ExecutorFailed, which means that the process never started.
func (w *Worker) EndExecutor(e *Executor, state sparkmsg.ExecutorState, status int32) {
	if e.State.Finished() {
		return
	}
	e.State = state
	w.Executors = slices.DeleteFunc(w.Executors, func(other *Executor) bool { return other == e })
	msg := &sparkmsg.ExecutorStateChanged{AppID: e.AppID, ExecID: e.ExecID, State: state}
	if state != sparkmsg.ExecutorFailed {
		msg.ExitStatus = &status
	}
	if state == sparkmsg.ExecutorExited {
		msg.Message = new(fmt.Sprintf("Command exited with code %d", status))
	}
	w.report(msg, 1)
}

// report sends a state change to the current master until one responds (B-128). After a failure other than a timeout,
// Spark waits a whole ask timeout before it retries, so a retry can arrive after later states of the same executor.
func (w *Worker) report(msg *sparkmsg.ExecutorStateChanged, attempt int) {
	w.Master.Conn.Ask(msg, w.cfg.AskTimeout, func(_ sparkmsg.Message, err error) {
		if err == nil {
			return
		}
		switch {
		case attempt >= w.cfg.SyncTries:
			w.env.Exit(fmt.Sprintf("report of executor state failed %d times: %v", attempt, err))
		case errors.Is(err, sparkrpc.ErrTimeout):
			w.report(msg, attempt+1)
		default:
			w.env.After(w.cfg.AskTimeout, func() { w.report(msg, attempt+1) })
		}
	})
}

// launchDriver accepts a launch from any master, even after decommissioning: the message names no master (B-068).
func (w *Worker) launchDriver(m *sparkmsg.LaunchDriver) error {
	if w.Driver(m.DriverID) != nil {
		return ErrDuplicate
	}
	d := &Driver{LaunchDriver: m}
	w.Drivers = append(w.Drivers, d)
	w.env.StartDriver(d)
	return nil
}

func (w *Worker) killDriver(id string) {
	if d := w.Driver(id); d != nil && !d.Killed {
		d.Killed = true
		w.env.KillDriver(d)
	}
}

// EndDriver removes d and reports its final state, unless d has already exited. The report is a one-way message that
// is sent once, so it is lost while the worker is disconnected. exception may be nil.
func (w *Worker) EndDriver(d *Driver, state sparkmsg.DriverState, exception *sparkmsg.Exception) {
	if d.exited {
		return
	}
	d.exited = true
	w.Drivers = slices.DeleteFunc(w.Drivers, func(other *Driver) bool { return other == d })
	w.send(&sparkmsg.DriverStateChanged{DriverID: d.DriverID, State: state, Exception: exception})
}
