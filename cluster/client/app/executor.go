package app

import (
	"fmt"
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Step is a stage in the startup of an executor. A healthy executor reaches the steps in order.
type Step uint8

// The steps. The master reports the first three, and the executor's own messages show the others.
const (
	StepGranted      Step = iota // ExecutorAdded has arrived
	StepLaunching                // the worker is starting the process
	StepRunning                  // the process exists
	StepConfigAsked              // RetrieveSparkAppConfig: the JVM is up and reaches the driver
	StepRegistered               // RegisterExecutor was accepted
	StepBlockManager             // RegisterBlockManager was answered
	StepLaunched                 // LaunchedExecutor: it could run tasks now
	StepHeartbeat                // the first heartbeat was answered
	StepCount                    // the number of steps
)

// Executor is a snapshot of an executor. The values behind its pointers and map are shared and must not be modified.
type Executor struct {
	ID         int32
	WorkerID   string // "" if the master has not announced the executor
	WorkerAddr string // host:port of the worker's RPC endpoint

	State   sparkmsg.ExecutorState // as last reported by the master
	Times   [StepCount]time.Time   // when each step was reached; zero if it was not
	LogURLs map[string]string

	Stopping   bool      // it has been asked to stop, killed or decommissioned
	Ended      time.Time // zero until it has ended
	ExitStatus *int32    // nil if unknown
	Failure    *Failure  // set if it ended without Stopping
}

// Failure describes the unexpected end of an executor.
type Failure struct {
	Step   Step // the first step that was not reached, or StepCount
	Reason string
}

// Reached reports whether the executor has reached a step.
func (e *Executor) Reached(s Step) bool { return s < StepCount && !e.Times[s].IsZero() }

// Next returns the step after the latest one that was reached.
func (e *Executor) Next() Step {
	next := StepCount
	for next > StepGranted && !e.Reached(next-1) {
		next--
	}
	return next
}

// Peers choose executor IDs, so the number of records is bounded.
const (
	maxLiveExecutors  = 10_000
	maxEndedExecutors = 1000
)

// executor is the App's record of an executor. App.mu guards it.
type executor struct {
	Executor
	conn                 *sparkrpc.Conn // nil unless it is registered and connected
	blockManagerEndpoint string
	lastHeartbeat        time.Time // initially the time of its registration
	configHost           string    // the IP address whose RetrieveSparkAppConfig is attributed to it
	detail               string    // added to the reason for its end
	killed               bool      // the master has confirmed the kill
	stopSent             bool
}

func (e *executor) reach(s Step) {
	if !e.Reached(s) && e.Ended.IsZero() {
		e.Times[s] = time.Now()
	}
}

// executorLocked returns an executor's record, creating it if necessary. It returns nil if there are too many.
func (a *App) executorLocked(id int32) *executor {
	if a.executors[id] == nil {
		if len(a.executors)-len(a.finished) >= maxLiveExecutors {
			a.throttle.Logger(a.log, "limit").Warn("too many executors, not tracking", "executor_id", id)
			return nil
		}
		a.executors[id] = &executor{Executor: Executor{ID: id}}
	}
	return a.executors[id]
}

func (a *App) executorAddedLocked(m *sparkmsg.ExecutorAdded) {
	if e := a.executorLocked(m.ID); e != nil && !e.Reached(StepGranted) {
		e.WorkerID, e.WorkerAddr = m.WorkerID, m.HostPort
		e.reach(StepGranted)
		a.log.Info("executor granted", "executor_id", m.ID, "worker_id", m.WorkerID, "cores", m.Cores,
			"memory_mb", m.Memory)
	}
}

func (a *App) executorUpdatedLocked(m *sparkmsg.ExecutorUpdated) {
	e := a.executorLocked(m.ID)
	if e == nil {
		return
	}
	if !e.Ended.IsZero() && !m.State.Finished() {
		return
	}
	e.State = m.State
	switch m.State {
	case sparkmsg.ExecutorLaunching:
		e.reach(StepLaunching)
	case sparkmsg.ExecutorRunning:
		e.reach(StepRunning)
	case sparkmsg.ExecutorDecommissioned:
		a.decommissionLocked(e)
	case sparkmsg.ExecutorKilled, sparkmsg.ExecutorFailed, sparkmsg.ExecutorLost, sparkmsg.ExecutorExited:
		reason := m.State.String()
		if m.Message != nil && *m.Message != "" {
			reason += ": " + *m.Message
		}
		if m.ExitStatus != nil {
			e.ExitStatus = m.ExitStatus
			reason += fmt.Sprintf(" (exit status %d)", *m.ExitStatus)
		}
		a.finishLocked(e, reason)
	}
}

func (a *App) decommissionLocked(e *executor) {
	e.Stopping = true
	a.log.Info("decommissioning executor", "executor_id", e.ID)
	if e.conn != nil {
		e.conn.Push(executorEndpoint, a.version, &sparkmsg.DecommissionExecutor{})
	}
}

// sendStopLocked sends StopExecutor, at most once.
func (a *App) sendStopLocked(e *executor) {
	if e.conn != nil && !e.stopSent {
		e.stopSent = true
		e.conn.Push(executorEndpoint, a.version, &sparkmsg.StopExecutor{})
	}
}

// finishLocked ends an executor. If it has ended already, only the reason is updated.
func (a *App) finishLocked(e *executor, reason string) {
	if e.detail != "" {
		reason += "; " + e.detail
	}
	unexpected := e.Ended.IsZero() && !e.Stopping
	if unexpected || e.Failure != nil {
		e.Failure = &Failure{Step: e.Next(), Reason: reason}
	}
	if !e.Ended.IsZero() {
		return
	}
	e.Ended = time.Now()
	if e.conn != nil {
		e.conn.Close("executor ended")
		e.conn = nil
	}
	a.finished = append(a.finished, e.ID)
	if len(a.finished) > maxEndedExecutors {
		delete(a.executors, a.finished[0])
		a.finished = a.finished[1:]
	}
	a.log.Info("executor ended", "executor_id", e.ID, "worker_id", e.WorkerID, "failed", e.Failure != nil,
		"reason", reason)
	if a.cfg.OnExecutorEnded != nil {
		a.cfg.OnExecutorEnded()
	}
}

// disconnectedLocked ends an executor that has no connection. Unless it was killed, its exit status is still to come by
// way of its worker and the master, so that is awaited first.
func (a *App) disconnectedLocked(e *executor) {
	e.conn = nil
	if e.killed && e.Ended.IsZero() {
		e.State = sparkmsg.ExecutorKilled
		a.finishLocked(e, "killed on request")
		return
	}
	wait := a.cfg.Timers.ExitWait
	time.AfterFunc(wait, func() {
		a.update(func() {
			if e.Ended.IsZero() && a.ended == nil {
				a.finishLocked(e, fmt.Sprintf("connection lost, no exit status within %s", wait))
			}
		})
	})
}

// checkHeartbeats disconnects executors that have stopped sending heartbeats. One that is still running then exits.
func (a *App) checkHeartbeats() {
	timeout := a.cfg.Timers.Heartbeat
	ticks := time.Tick(max(timeout/4, time.Millisecond))
	for {
		select {
		case <-a.done:
			return
		case <-ticks:
		}
		a.update(func() {
			for _, e := range a.byConn {
				if e.conn != nil && time.Since(e.lastHeartbeat) > timeout {
					e.detail = fmt.Sprintf("no heartbeat for %s", timeout)
					e.conn.Close("no heartbeat")
				}
			}
		})
	}
}
