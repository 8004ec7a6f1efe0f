package leader

import (
	"fmt"
	"strings"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/spark/units"
)

// messageOffline is why the executors of an offline driver have ended. Later leaders recognize it in the state.
const messageOffline = "stopped because its driver was unreachable"

// appMonitor follows registered applications through pings (app_ping.go), closed connections and timeouts, and
// finishes them.
type appMonitor struct {
	cfg       *Config
	log       *logger
	view      func() stateView
	reach     *reachability
	buffer    *registrationBuffer
	clock     *termClock
	net       *messenger
	raft      *proposer
	apps      *appTable
	replan    func()
	prober    *prober
	announcer *announcer
	removals  *removalNotifier
	launcher  *launcher
}

// connClosed handles a closed connection. Spark finishes the application at once; here it is only a reason to probe
// (G-31).
func (m *appMonitor) connClosed(addr sparkmsg.Address, last, byPeer bool) {
	app := m.view().ApplicationAt(addr)
	if app == nil {
		return
	}
	a := m.apps.sessions[app.ID]
	if a == nil {
		return
	}
	a.markClosed(byPeer)
	a.noteMissed() // The last messages may have been lost with the connection.
	if !last {
		// A driver that loses its master connection waits for MasterChanged (B-116), and this may have been the one.
		m.announcer.awaitApp(a)
		return
	}
	m.log.InfoThrottled(addr.String()+" got disassociated", "app_id", a.id)
	m.probe(a)
}

// probe probes a driver until its link is up again or it is proven to be gone.
func (m *appMonitor) probe(a *appSession) {
	m.prober.run(&a.session, probeLoop{
		needed: a.needsProbe,
		exited: func() bool { return m.driverHasExited(a) },
		alive:  func() { m.announcer.recallApp(a) },
		gone: func(result sparkrpc.ProbeResult) {
			m.finishDriverGone(a, "its driver at "+a.addr.String()+" is gone")
			if !m.reach.provesGone(a.addr, result) {
				m.removals.unsuppress(a.id) // If a firewall misled this master, the driver must still be notified.
			}
		},
	})
}

// driverHasExited reports whether a long silence or the executors confirm that a driver that has refused or closed a
// connection is gone. They exit when they lose their driver, whereas a firewall at this master leaves them running.
func (m *appMonitor) driverHasExited(a *appSession) bool {
	if m.clock.since(a.lastSignOfLife(m.cfg)) > m.cfg.offlineTimeout() {
		return true
	}
	view := m.view()
	app := view.ActiveApplication(a.id)
	if app == nil || app.ExecutorCount > 0 {
		return false
	}
	last, ok := view.LastRemovedExecutor(app)
	if !ok {
		return false
	}
	endedByItself := last.State == fsm.ExecutorExited || last.State == fsm.ExecutorLost
	return endedByItself && view.LiveWorker(last.WorkerID) != nil
}

// scan pings idle drivers and applies the timeouts of those that do not respond.
func (m *appMonitor) scan(view stateView, now time.Time) {
	for app := range view.ActiveApplications {
		a := m.apps.sessions[app.ID]
		if a == nil {
			continue
		}
		m.checkPing(a, now)
		if silence := now.Sub(a.lastSignOfLife(m.cfg)); silence > m.cfg.AppTimeout {
			m.finishTimedOut(a)
		} else {
			m.checkOffline(view, app, a, silence)
		}
	}
	for id := range m.apps.sessions {
		if view.ActiveApplication(id) == nil {
			m.drop(id)
		}
	}
}

// checkOffline follows a driver that has shown no sign of life for the given time, and frees its cores (ADR 0006).
func (m *appMonitor) checkOffline(view stateView, app *fsm.Application, a *appSession, silence time.Duration) {
	offline := silence > m.cfg.offlineTimeout() || !a.seen() && WasOffline(view.View, app)
	if offline != a.offline {
		a.offline = offline
		m.replan() // The shares change.
	}
	if !offline || a.pendingStops > 0 || app.ExecutorCount+app.ParkedCount+app.DecommissionedCount == 0 {
		return
	}
	if a.executorTimeout == 0 {
		a.executorTimeout = max(m.cfg.offlineTimeout(), networkTimeout(app))
	}
	if silence <= a.executorTimeout {
		return
	}
	m.log.WarnThrottled("stopping the executors of an unreachable driver", "app_id", a.id, "driver", a.addr)
	m.log.event(fsm.EventApp, a.id, "lost its executors", "driver "+a.addr.String()+" is unreachable")
	a.markDown() // The driver is told about its executors when it returns.
	view.ExecutorsOfApp(a.id, func(e *fsm.Executor) bool {
		m.stopExecutor(a, view.Worker(e.WorkerID).Ref(), e.Key())
		return true
	})
}

// stopExecutor ends an executor. fsm.KillExecutors would record a request of the application, so this reports the end
// in the worker's place. The next scan retries a failed proposal.
func (m *appMonitor) stopExecutor(a *appSession, worker fsm.WorkerRef, key fsm.ExecutorKey) {
	cmd := fsm.ExecutorChanged{
		Meta: m.raft.meta(), AppID: key.AppID, ExecID: key.ExecID, WorkerID: worker.ID,
		State: fsm.ExecutorKilled, Message: new(messageOffline),
		WorkerStopping: true, // Its only effect here is that no failure is counted.
	}
	a.pendingStops++
	m.raft.propose(cmd, func(fsm.Result) {
		a.pendingStops--
		m.launcher.killExecutor(worker, key)
		m.replan()
	}, func(error) { a.pendingStops-- })
}

// WasOffline reports whether a leader has stopped the application's executors, and it has had none since.
func WasOffline(view fsm.View, app *fsm.Application) bool {
	last, ok := view.LastRemovedExecutor(app)
	return ok && last.Message == messageOffline && app.ExecutorCount == 0
}

// networkTimeout returns the application's spark.network.timeout, or 0 if it has no valid one.
func networkTimeout(app *fsm.Application) (timeout time.Duration) {
	desc, err := sparkmsg.ParseApplicationDescription(app.Payload)
	if err != nil {
		return 0 // Its launches have failed too.
	}
	for _, option := range desc.Command.JavaOpts {
		value, found := strings.CutPrefix(option, "-Dspark.network.timeout=")
		if !found {
			continue
		}
		if d, valid := units.Duration(value, time.Second); valid {
			timeout = d
		}
	}
	return timeout
}

// postpone extends all timeouts by the length of a pause of this process.
func (m *appMonitor) postpone(pause time.Duration, now time.Time) {
	for _, a := range m.apps.sessions {
		a.lastSeen = earlier(a.lastSeen.Add(pause), now)
		a.pingedAt = a.pingedAt.Add(pause)
		if !a.pausedAt.IsZero() {
			a.pausedAt = a.pausedAt.Add(pause)
		}
		a.postponeResponse(pause, now)
	}
}

// finishUnregistered finishes an application that has unregistered. Its driver says so once and exits, so a failed
// proposal is retried.
func (m *appMonitor) finishUnregistered(id string) {
	m.log.InfoThrottled("Received unregister request from application " + id)
	if a := m.apps.sessions[id]; a != nil {
		a.beginEnding() // The connection is about to close, which is then no failure.
	}
	cmd := fsm.FinishApplication{AppID: id, State: fsm.AppFinished}
	m.finish(cmd, m.raft.retryOnFailure(func() { m.finishUnregistered(id) }))
}

// finishDriverGone finishes an application whose driver has exited without unregistering.
func (m *appMonitor) finishDriverGone(a *appSession, reason string) {
	if !a.beginEnding() {
		return
	}
	m.removals.suppress(a.id)
	m.finish(lostAppCommand(a, fsm.ReasonDisconnected, reason), func(err error) {
		a.cancelEnding()
		m.removals.unsuppress(a.id)
		m.raft.retryLater(err, func() { // The application's timeout is far off, so probe again.
			if a.needsProbe() {
				m.probe(a)
			}
		})
	})
}

// finishTimedOut finishes an application whose driver has been unreachable for too long. The next scan retries a
// failed proposal.
func (m *appMonitor) finishTimedOut(a *appSession) {
	if !a.beginEnding() {
		return
	}
	reason := fmt.Sprintf("driver %s did not respond for %d s", a.addr, int(m.cfg.AppTimeout.Seconds()))
	m.finish(lostAppCommand(a, fsm.ReasonTimeout, reason), func(error) { a.cancelEnding() })
}

// fail finishes an application that cannot run. The driver shows the text of the first ApplicationRemoved that it
// receives.
func (m *appMonitor) fail(a *appSession, app *fsm.Application, reason string) {
	if !a.beginEnding() {
		return
	}
	reason = truncate(reason, fsm.MaxTextBytes)
	m.apps.notify(app.Ref(), &sparkmsg.ApplicationRemoved{Message: reason})
	m.finish(fsm.FinishApplication{AppID: a.id, State: fsm.AppFailed, Reason: reason}, m.raft.retryOnFailure(func() {
		a.cancelEnding()
		m.fail(a, app, reason)
	}))
}

// lostAppCommand returns the command for an application that ends without having unregistered. Spark reports FINISHED
// in this case, which looks like success (B-111, G-32).
func lostAppCommand(a *appSession, code fsm.ReasonCode, reason string) fsm.FinishApplication {
	cmd := fsm.FinishApplication{AppID: a.id, State: fsm.AppFailed, Code: code, Reason: reason}
	if !a.seen() {
		cmd.State = fsm.AppUnknown
		cmd.Reason += "; it may have finished normally while it had no master"
	}
	return cmd
}

// finish proposes the final state of an application, unless it has one already.
func (m *appMonitor) finish(cmd fsm.FinishApplication, failed func(error)) {
	if m.view().ActiveApplication(cmd.AppID) == nil {
		return
	}
	cmd.Meta = m.raft.meta()
	m.raft.propose(cmd, func(result fsm.Result) {
		if result.Value.(bool) {
			m.finished(cmd.AppID, cmd.State, cmd.Reason)
		} else { // Another command finished it first.
			m.removals.unsuppress(cmd.AppID)
		}
	}, failed)
}

// finished logs that an application has finished. Its session ends when the command's effects are sent.
func (m *appMonitor) finished(id string, state fsm.AppState, reason string) {
	text := state.String()
	if reason != "" {
		text += ": " + reason
	}
	m.log.Info("Removing app "+id, "reason", text)
	m.replan()
}

// drop ends the application's session, if there is one.
func (m *appMonitor) drop(id string) {
	a := m.apps.sessions[id]
	if a == nil {
		return
	}
	m.apps.remove(a)
	if a.contender != nil {
		a.contender.held.release()
		m.buffer.add(a.contender) // The new driver is registered when it responds.
	}
	if !m.removals.isTracking(a.addr) {
		m.reach.forget(a.addr) // Drivers use ephemeral ports.
	}
}
