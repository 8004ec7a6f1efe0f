package leader

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// appRegistry holds the application sessions and handles the messages of their drivers.
type appRegistry struct {
	*term
	sessions map[string]*appSession // by application ID
	// driverGone marks applications that are being finished because their driver is gone, so no removal notice is sent.
	driverGone map[string]bool
}

// appSession is the leader's unreplicated state about an application.
type appSession struct {
	session
	connID uint64 // of the connection on which it registered; 0 if it registered with an earlier leader
	// relayedAt is when a registration that a standby had passed on was accepted, or zero.
	relayedAt time.Time
	// addressConflict is a registration from the same address that waits for its sender to identify itself.
	addressConflict *appRegistration
	// desc is the packed description, which all executor launches share.
	desc *sparkmsg.ApplicationDescription

	lastSeen time.Time
	pinging  bool
	// seen is set once the driver has attached in this term. Until then it may have unregistered without a leader.
	seen bool
	// unresponsive is set if the driver failed to answer a ping or MasterChanged. It is probed until it responds.
	unresponsive bool
	// disconnected is set from when a connection closes until the driver acknowledges MasterChanged. Messages are
	// withheld meanwhile, because they could reach a new driver at the same address; missedUpdates records that.
	disconnected, missedUpdates bool

	confirming bool // ConfirmApplication has been proposed
	finishing  bool // FinishApplication has been proposed
	// pendingTargets counts the RequestExecutors messages that are not applied yet; targetSeq numbers them all.
	pendingTargets, targetSeq int

	releaseRequested bool
	releasePending   bool
}

// schedulable reports whether the application may get executors: its driver follows this leader and responds.
func (a *appSession) schedulable() bool {
	return a != nil && a.attached && !a.disconnected && !a.unresponsive
}

// lostState returns the final state and its reason for an application that ends without having unregistered. Spark
// reports FINISHED in this case, which looks like success (B-111, G-32).
func (a *appSession) lostState(reason string) (fsm.AppState, string) {
	if a.seen {
		return fsm.AppFailed, reason
	}
	return fsm.AppUnknown, reason + "; it may have finished normally while it had no master"
}

func appPeer(app *fsm.Application) peer {
	return newPeer(app.Driver, endpointAppClient, app.WireVersions)
}

// open returns the application's session, creating it if necessary.
func (r *appRegistry) open(id string, p peer) *appSession {
	a := r.sessions[id]
	if a == nil {
		a = &appSession{session: session{id: id}, lastSeen: r.now()}
		r.sessions[id] = a
	}
	a.update(p)
	return a
}

// current reports whether a is still the application's session.
func (r *appRegistry) current(a *appSession) bool { return r.sessions[a.id] == a }

func (r *appRegistry) attach(a *appSession) {
	a.lastSeen, a.seen, a.disconnected, a.unresponsive = r.now(), true, false, false
	if a.await != nil {
		r.takeover.scheduleReminders(a)
	}
	r.takeover.attach(&a.session)
}

// drop ends the application's session, if there is one.
func (r *appRegistry) drop(id string) {
	a := r.sessions[id]
	if a == nil {
		return
	}
	a.await.stop()
	if a.addressConflict != nil {
		a.addressConflict.held.release()
		r.buffer.add(a.addressConflict) // The new driver is registered when it responds.
	}
	if r.removals.pending[a.addr] == nil {
		r.reach.forget(a.addr) // Drivers use ephemeral ports.
	}
	delete(r.sessions, id)
}

// peerOf returns the endpoint of a driver, which need not have a session.
func (r *appRegistry) peerOf(ref fsm.DriverRef) peer {
	p := newPeer(ref.Address, endpointAppClient, ref.WireVersions)
	if a := r.sessions[ref.AppID]; a != nil {
		p.versions = cmp.Or(a.versions, p.versions)
	}
	return p
}

// notify queues a message for a driver. A disconnected driver gets the updates that it missed when it returns.
func (r *appRegistry) notify(ref fsm.DriverRef, msg sparkmsg.Message) {
	if a := r.sessions[ref.AppID]; a != nil && a.disconnected {
		a.missedUpdates = true
		return
	}
	r.send(r.peerOf(ref), msg)
}

// touch records a sign of life that proves that the driver knows its application ID, and returns the session.
func (r *appRegistry) touch(app *fsm.Application) *appSession {
	a := r.open(app.ID, appPeer(app))
	a.lastSeen = r.now()
	if !app.Confirmed {
		r.confirm(a)
	}
	return a
}

// confirm commits that the driver knows its ID. From then on, a sender at its address without the ID is a new driver.
func (r *appRegistry) confirm(a *appSession) {
	if a.confirming {
		return
	}
	a.confirming = true
	r.propose(fsm.ConfirmApplication{Meta: r.meta(), AppID: a.id},
		func(fsm.Result) { a.confirming = false }, func(error) { a.confirming = false })
}

// masterChangeAcknowledged handles a driver's response to MasterChanged (B-117, B-156).
func (r *appRegistry) masterChangeAcknowledged(src source, m *sparkmsg.MasterChangeAcknowledged) {
	id, addr := m.AppID, src.address()
	if addr != nil && r.hasLease() {
		r.removals.stop(*addr) // Either the driver is notified below, or another one has taken its address.
	}
	if id == "" {
		r.acknowledgedWithoutID(src)
		return
	}
	if entry := r.buffer.entryOf(src); entry != nil {
		r.buffer.remove(entry.driver.addr)
	}
	app := r.view().ActiveApplication(id)
	if app == nil {
		r.acknowledgedInactive(src, id)
		return
	}
	if !r.claims.authorize(src, app.Driver, m) {
		return
	}
	src.conn.SetTrusted()
	a := r.touch(app)
	a.versions = a.versions.Narrow(src.versions)
	if !a.attached {
		r.log.Info("Application has been re-registered: " + id)
	}
	r.settleAddressConflict(app, id)
	r.reattach(a, app)
}

// holderOf returns the active application at the address that a message's connection is attached to, or nil.
func (r *appRegistry) holderOf(src source) *fsm.Application {
	if addr := src.address(); addr != nil {
		return r.view().ApplicationAt(*addr)
	}
	return nil
}

// acknowledgedWithoutID handles a driver that has not received a response to its registration.
func (r *appRegistry) acknowledgedWithoutID(src source) {
	holder := r.holderOf(src)
	if holder != nil && r.settleAddressConflict(holder, "") || r.resumeRegistration(src) || holder == nil {
		return
	}
	if holder.Confirmed || r.now().Sub(time.UnixMilli(holder.StartMillis)) > registrationTimeout+clockTolerance {
		// The holder's driver knows its ID or gave up long ago, so this is a new driver. It will register by itself.
		r.log.InfoThrottled("unregistered driver responded at the address of an application",
			"driver", holder.Driver, "app_id", holder.ID)
		return
	}
	a := r.open(holder.ID, peer{fromFSMAddress(holder.Driver), endpointAppClient, src.versions})
	r.reattach(a, holder)
	r.accept(a)
}

// acknowledgedInactive handles a driver whose application has finished or is unknown.
func (r *appRegistry) acknowledgedInactive(src source, id string) {
	r.log.InfoThrottled("Master change ack from unknown app: " + id)
	state := fsm.AppFailed
	if app := r.view().Application(id); app != nil {
		state = app.State
	}
	if state != fsm.AppFinished { // A driver that has unregistered is stopping by itself.
		r.sendIfLeader(src, endpointAppClient, &sparkmsg.ApplicationRemoved{Message: state.String()})
	}
	if holder := r.holderOf(src); holder != nil {
		r.finishDriverGone(r.open(holder.ID, appPeer(holder)), "another driver responds at "+holder.Driver.String())
	}
}

// reattach resumes the session of a driver that has acknowledged MasterChanged.
func (r *appRegistry) reattach(a *appSession, app *fsm.Application) {
	r.attach(a)
	r.liveness.probeReachability(a.peer)
	r.releases.findApp(a)
	if a.missedUpdates {
		a.missedUpdates = false
		view, since := r.view(), r.millisAgo(r.cfg.AppTimeout)
		r.takeover.resendUpdates(view, app, since, removedWorkers(view, since))
	}
	r.planner.request()
}

// unregister handles UnregisterApplication. The driver sends it once and exits, so a failed proposal is retried.
func (r *appRegistry) unregister(id string) {
	r.log.InfoThrottled("Received unregister request from application " + id)
	if a := r.sessions[id]; a != nil {
		a.finishing = true // The connection is about to close, which is then no failure.
	}
	cmd := fsm.FinishApplication{AppID: id, State: fsm.AppFinished}
	r.finish(cmd, r.retryOnFailure(func() { r.unregister(id) }))
}

// finishDriverGone finishes an application whose driver has exited without unregistering.
func (r *appRegistry) finishDriverGone(a *appSession, reason string) {
	if a.finishing {
		return
	}
	a.finishing, r.driverGone[a.id] = true, true
	cmd := fsm.FinishApplication{AppID: a.id, Code: fsm.ReasonDisconnected}
	cmd.State, cmd.Reason = a.lostState(reason)
	r.finish(cmd, func(err error) {
		a.finishing = false
		delete(r.driverGone, a.id)
		r.retryOnFailure(func() { // The application's timeout is far off, so probe again.
			if r.current(a) && (a.disconnected || a.unresponsive) {
				r.liveness.probeApp(a)
			}
		})(err)
	})
}

// finishTimedOut finishes an application whose driver has been silent for too long. The next scan retries a failed
// proposal.
func (r *appRegistry) finishTimedOut(a *appSession) {
	if a.finishing {
		return
	}
	a.finishing = true
	reason := fmt.Sprintf("driver %s did not respond for %d s", a.addr, int(r.cfg.AppTimeout.Seconds()))
	cmd := fsm.FinishApplication{AppID: a.id, Code: fsm.ReasonTimeout}
	cmd.State, cmd.Reason = a.lostState(reason)
	r.finish(cmd, func(error) { a.finishing = false })
}

// finish proposes the final state of an application, unless it has one already.
func (r *appRegistry) finish(cmd fsm.FinishApplication, failed func(error)) {
	if r.view().ActiveApplication(cmd.AppID) == nil {
		return
	}
	cmd.Meta = r.meta()
	r.propose(cmd, func(result fsm.Result) {
		if result.Value.(bool) {
			r.finished(cmd.AppID, cmd.State, cmd.Reason)
		} else { // Another command finished it first.
			delete(r.driverGone, cmd.AppID)
		}
	}, failed)
}

// finished logs that an application has finished. Its session ends when the command's effects are sent.
func (r *appRegistry) finished(id string, state fsm.AppState, reason string) {
	r.log.Info("Removing app "+id, "reason", strings.TrimSuffix(state.String()+": "+reason, ": "))
	r.planner.request()
}
