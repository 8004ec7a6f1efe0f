package leader

import (
	"bytes"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkrpc"
)

// This file handles the application registrations that are not simply new. One from the address of an active
// application, the holder, comes either from the same driver, which must get the same ID, or from a new driver on a
// reused port, which must get a new one. A mistake either way leaves an application without a driver (B-102, G-01).

// mayConflict reports whether the address is in use, or the sender has yet to prove that it is at the address.
func (r *appRegistry) mayConflict(reg *appRegistration) bool {
	addr := reg.driver.addr
	return r.view().ApplicationAt(addr) != nil || !r.claims.uncontested(reg.src, addr)
}

// resolveConflict finds out which connection speaks for the registration's address, and continues according to the
// application that the state has there.
func (r *appRegistry) resolveConflict(reg *appRegistration) {
	if r.answeredThroughRelay(reg) {
		return
	}
	addr := reg.driver.addr
	r.claims.claim(reg.src, reg.driver, func(v verdict) {
		if r.answeredThroughRelay(reg) { // That may have happened while the claim was being decided.
			return
		}
		if v == claimDenied {
			r.log.refused(reg.src.conn, "RegisterApplication", "another process is at "+addr.String())
			return
		}
		if v == claimGranted {
			reg.src.conn.SetTrusted()
		}
		r.buffer.remove(addr)
		holder := r.view().ApplicationAt(addr)
		switch {
		case holder == nil:
			r.commit(reg, newID)
		case v == claimGranted:
			r.resolveAddressConflict(reg, holder)
		default: // The sender may be an impostor, so ask the process at the address for its ID.
			a := r.apps.sessionOf(holder)
			r.holdContender(a, reg)
			r.announcer.awaitApp(a)
		}
	})
}

// answeredThroughRelay reports whether a copy of the registration has just been accepted by way of a standby. The
// driver has sent one to each of its masters, and resolving the copies as conflicts would interrupt the messages to it.
func (r *appRegistry) answeredThroughRelay(reg *appRegistration) bool {
	holder := r.view().ApplicationAt(reg.driver.addr)
	if holder == nil || !reg.repeats(holder) {
		return false
	}
	a := r.apps.sessions[holder.ID]
	return a != nil && r.clock.since(a.relayedAt) < sparkrpc.RelayTimeout
}

// repeats reports whether the registration has the holder's description. A driver repeats it byte for byte.
func (reg *appRegistration) repeats(holder *fsm.Application) bool {
	return bytes.Equal(reg.payload, holder.Payload)
}

// knowsID reports whether the application's driver has shown that it received its ID.
func (r *appRegistry) knowsID(app *fsm.Application) bool {
	return app.Confirmed || r.confirming[app.ID]
}

// resolveAddressConflict handles a registration whose sender is known to be at the holder's address.
func (r *appRegistry) resolveAddressConflict(reg *appRegistration, holder *fsm.Application) {
	a := r.apps.sessionOf(holder)
	switch {
	case a.connID != 0 && a.connID == reg.src.conn.ID():
		r.commit(reg, keepID)
	case r.knowsID(holder):
		// Ask the sender for its ID: MasterChanged is acknowledged with the ID, or with none by an unregistered driver.
		// If there is no response, the driver registers again by itself (B-106).
		r.holdContender(a, reg)
		r.net.announceOn(reg.src, endpointAppClient)
	default:
		r.decideByDescription(reg, holder)
	}
}

// decideByDescription commits a registration from the address of a holder whose driver may not have its ID.
func (r *appRegistry) decideByDescription(reg *appRegistration, holder *fsm.Application) {
	if reg.repeats(holder) {
		r.commit(reg, keepID)
		return
	}
	// This is a new driver. The state machine replaces only confirmed applications, so confirm the old one first.
	a := r.apps.sessionOf(holder)
	a.driverConn = 0 // That may be the new driver's connection. Its answers must count even if the commit is lost.
	r.confirm(a)
	r.commit(reg, newID)
}

// holdContender keeps a registration from the address of a until the driver there has acknowledged MasterChanged.
func (r *appRegistry) holdContender(a *appSession, reg *appRegistration) {
	if a.contender != nil {
		a.contender.held.release()
	}
	reg.held = r.budget.keep()
	a.contender = reg
	a.markDown() // Keep the holder's messages away from a new driver.
}

// settleContender completes the held registration when the driver at the holder's address acknowledges MasterChanged
// with id. It reports whether there was one.
func (r *appRegistry) settleContender(holder *fsm.Application, id string) bool {
	a := r.apps.sessions[holder.ID]
	if a == nil || a.contender == nil {
		return false
	}
	reg := a.contender
	a.contender = nil
	reg.held.release()
	r.log.causedBy(reg.src.conn.RemoteAddr(), func() {
		switch {
		case id == holder.ID:
			r.settleWithRunningHolder(reg, holder)
		case r.knowsID(holder):
			r.commit(reg, newID)
		default:
			r.decideByDescription(reg, holder)
		}
	})
	return true
}

// settleWithRunningHolder completes a registration from an address where the holder's driver is still running.
func (r *appRegistry) settleWithRunningHolder(reg *appRegistration, holder *fsm.Application) {
	addr := reg.driver.addr
	if reg.src.isAt(addr) {
		r.commit(reg, keepID)
		return
	}
	if reg.repeats(holder) {
		return // The driver has its ID already.
	}
	r.log.refused(reg.src.conn, "RegisterApplication", "application "+holder.ID+" is running at "+addr.String())
}
