package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// This file handles a driver's response to MasterChanged, which contains its application ID, or none if the driver is
// still waiting to be registered.

// masterChangeAcknowledged handles MasterChangeAcknowledged (B-117, B-156).
func (r *appRegistry) masterChangeAcknowledged(src source, m *sparkmsg.MasterChangeAcknowledged) {
	if addr := src.address(); addr != nil && r.leadership.hasLease() {
		r.removals.stop(*addr) // Either the driver is notified below, or another one has taken its address.
	}
	if m.AppID == "" {
		r.acknowledgedWithoutID(src)
		return
	}
	if entry := r.buffer.entryOf(src); entry != nil {
		r.buffer.remove(entry.driver.addr)
	}
	app := r.view().ActiveApplication(m.AppID)
	if app == nil {
		r.acknowledgedInactive(src, m.AppID)
		return
	}
	if !r.claims.authorize(src, app.Driver, m) {
		return
	}
	src.conn.SetTrusted()
	a := r.touch(app)
	a.versions = a.versions.Narrow(src.versions)
	if !a.attached() {
		r.log.Info("Application has been re-registered: " + app.ID)
	}
	r.settleContender(app, app.ID)
	r.reattach(a, app)
}

// reattach resumes the session of a driver that has acknowledged MasterChanged.
func (r *appRegistry) reattach(a *appSession, app *fsm.Application) {
	inherited := !a.seen()
	r.announcer.attachApp(a)
	r.prober.checkReachability(a.peer)
	r.releases.findApp(a)
	view := r.view()
	if inherited && (!a.missedSince.IsZero() || WasOffline(view.View, app)) {
		a.missedSince = time.UnixMilli(app.StartMillis) // Earlier leaders may have withheld updates for any time.
	}
	if !a.missedSince.IsZero() {
		since := a.missedSince.Add(-resendWindow).UnixMilli()
		a.missedSince = time.Time{}
		resendUpdates(r.apps, r.parked, view, app, since, removedWorkers(view, since))
	}
	r.replan()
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
	if holder != nil && r.knowsID(holder) && src.conn.ID() <= r.apps.sessionOf(holder).driverConn {
		return // The driver answered before it handled its ID. A receipt does not wait for that.
	}
	if holder != nil && r.settleContender(holder, "") {
		return
	}
	if r.resumeRegistration(src) {
		return
	}
	if holder == nil {
		return
	}
	gaveUp := r.clock.since(time.UnixMilli(holder.StartMillis)) > registrationTimeout+clockTolerance
	if r.knowsID(holder) || gaveUp {
		// The holder's driver knows its ID or gave up long ago, so this is a new driver. It will register by itself.
		r.log.InfoThrottled("unregistered driver responded at the address of an application",
			"driver", holder.Driver, "app_id", holder.ID)
		return
	}
	a := r.apps.open(holder.ID, peer{fromFSMAddress(holder.Driver), endpointAppClient, src.versions})
	r.reattach(a, holder)
	r.accept(a)
}

// noteOpenQuery records the connection on which a driver that may lack its ID has yet to acknowledge MasterChanged.
func (r *appRegistry) noteOpenQuery(a *appSession) {
	conn := r.net.connection(a.addr)
	if conn != nil && a.owesResponse() && !a.confirmed {
		a.driverConn = conn.ID()
	}
}

// driverConns returns Core.driverConns at the end of the term.
func (r *appRegistry) driverConns() map[string]uint64 {
	conns := map[string]uint64{}
	for app := range r.view().ActiveApplications {
		a := r.apps.sessionOf(app)
		r.noteOpenQuery(a) // Another leader may confirm the ID.
		conns[app.ID] = a.driverConn
	}
	return conns
}

// acknowledgedInactive handles a driver whose application has finished or is unknown.
func (r *appRegistry) acknowledgedInactive(src source, id string) {
	r.log.InfoThrottled("Master change ack from unknown app: " + id)
	state := fsm.AppFailed
	if app := r.view().Application(id); app != nil {
		state = app.State
	}
	if state != fsm.AppFinished { // A driver that has unregistered is stopping by itself.
		r.net.sendIfLeader(src, endpointAppClient, &sparkmsg.ApplicationRemoved{Message: state.String()})
	}
	if holder := r.holderOf(src); holder != nil {
		r.appMonitor.finishDriverGone(r.apps.sessionOf(holder), "another driver responds at "+holder.Driver.String())
	}
}

// queryBufferedDrivers sends MasterChanged to each driver with a buffered registration. Only the response shows whether
// another leader has registered the driver meanwhile, because its application may have been removed from the state.
func (r *appRegistry) queryBufferedDrivers() {
	r.buffer.expire(r.clock.now())
	for _, entry := range r.buffer.sorted() {
		// If an application holds the address, the takeover sends MasterChanged there anyway.
		holder := r.view().ApplicationAt(entry.driver.addr)
		if holder == nil {
			r.net.announceOn(entry.src, endpointAppClient)
		} else if !entry.fromNewDriver(holder) {
			r.buffer.remove(entry.driver.addr)
		}
	}
}

// resumeRegistration continues the buffered registration of a driver that has acknowledged MasterChanged without an ID,
// and reports whether there was one.
func (r *appRegistry) resumeRegistration(src source) bool {
	entry := r.buffer.entryOf(src)
	if entry == nil {
		return false
	}
	addr := entry.driver.addr
	holder := r.view().ApplicationAt(addr)
	if holder == nil && !sameConn(entry.src.conn, src.conn) {
		return false
	}
	if holder != nil && !entry.fromNewDriver(holder) {
		return false
	}
	r.buffer.remove(addr)
	reg := &entry.appRegistration
	desc, err := sparkmsg.ParseApplicationDescription(reg.payload)
	if err != nil {
		r.log.Error("failed to decode buffered registration", "driver", addr, "error", err)
		return true
	}
	reg.desc = schedulingFields(desc)
	r.log.Info("registering buffered application", "driver", addr, "waited", r.clock.since(entry.since))
	if holder != nil && src.isAt(addr) {
		r.resolveAddressConflict(reg, holder)
	} else {
		r.resolveConflict(reg)
	}
	return true
}
