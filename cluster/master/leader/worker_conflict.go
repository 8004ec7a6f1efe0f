package leader

import (
	"fmt"
	"regexp"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// This file handles the worker registrations that are not simply new. The ID is settled first, and then the address:
//
//	the ID of a live worker at another address   resolveIDConflict
//	the ID and the address of a live worker      resolveRepetition
//	the address of a worker with another ID      resolveAddressConflict
//
// Each ends in commit, acceptAgain or reject, or leaves the sender to try again.

// mayConflict reports whether the ID or the address is in use, or the sender's claim to it must be checked.
func (r *workerRegistry) mayConflict(reg *workerRegistration) bool {
	view := r.view()
	return view.LiveWorker(reg.ID) != nil || view.WorkerAt(&reg.addr) != nil || !r.claims.uncontested(reg.src, reg.addr)
}

func (r *workerRegistry) resolveConflict(reg *workerRegistration) {
	known := r.view().LiveWorker(reg.ID)
	if known != nil && known.Address != toFSMAddress(reg.addr) {
		r.resolveIDConflict(reg, known)
		return
	}
	r.claimAddress(reg)
}

// resolveIDConflict handles a registration that uses the ID of a live worker at another address. An ID belongs to one
// process, so it may move only if that worker is proven to be gone, or to the address that it contains.
func (r *workerRegistry) resolveIDConflict(reg *workerRegistration, known *fsm.Worker) {
	old := workerPeer(known)
	if reg.src.isAt(old.addr) || idNamesAddress(reg.ID, reg.addr) {
		r.claimAddress(reg)
		return
	}
	r.claims.checkAlive(reg.src, old, func(result sparkrpc.ProbeResult) {
		running := fmt.Sprintf("worker %s is already running at %s", reg.ID, old.addr)
		portClosed := result == sparkrpc.ProbeRefused && !known.Undialable && !r.net.connected(old.addr)
		switch {
		case result == sparkrpc.ProbeTrue:
			r.reject(reg, running)
		case portClosed || r.reach.provesGone(old.addr, result):
			r.claimAddress(reg)
		default: // The sender retries, and succeeds once the silent worker has timed out.
			r.log.refused(reg.src.conn, "RegisterWorker", running+" and may only be paused")
		}
	})
}

// defaultWorkerID matches an ID in Spark's default form, and captures its host and port (Worker.scala).
var defaultWorkerID = regexp.MustCompile(`^worker-\d{14}-(.+)$`)

// idNamesAddress reports whether id is one that Spark generates for a worker at addr.
func idNamesAddress(id string, addr sparkmsg.Address) bool {
	match := defaultWorkerID.FindStringSubmatch(id)
	return match != nil && match[1] == fmt.Sprintf("%s-%d", addr.Host, addr.Port)
}

// claimAddress finds out which connection speaks for the registration's address, and continues according to the worker
// that the state has there (B-015, B-016).
func (r *workerRegistry) claimAddress(reg *workerRegistration) {
	before := r.net.connection(reg.addr)
	r.claims.claim(reg.src, reg.peer(), func(v verdict) {
		holder := r.view().WorkerAt(&reg.addr)
		switch {
		case holder != nil && holder.ID == reg.ID:
			r.resolveRepetition(reg, holder, v, before)
		case v == claimDenied:
			r.rejectSameAddress(reg)
		case holder != nil:
			r.resolveAddressConflict(reg, holder, v)
		default:
			r.commit(reg, nil)
		}
	})
}

// resolveRepetition handles a registration with the ID and the address of a live worker. It fails only for an
// unsupported release, because the sender may be that worker. before is its connection before the claim, or nil.
func (r *workerRegistry) resolveRepetition(reg *workerRegistration, known *fsm.Worker, v verdict, before Conn) {
	w := r.workers.sessionOf(known)
	// An impostor can cost a worker its connection by registering, so that loss is no sign of a restart.
	lostOwnConnection := w.link == linkDown && !w.accepted.redirected()
	switch {
	case v == claimDenied:
		r.log.refused(reg.src.conn, "RegisterWorker", errNotOwner.Error())
		if !r.net.connected(reg.addr) {
			return
		}
	case (v == claimGranted || lostOwnConnection) && !r.command(reg).SameOffer(known):
		r.commit(reg, nil) // It has restarted under a fixed ID.
		return
	case known.Fault != nil && v == claimGranted:
		r.commit(reg, nil) // That clears the fault: a raftmaster worker registers again when it has been repaired.
		return
	case w.release == releaseUnsupported:
		r.reject(reg, w.releaseErr.Error())
		return
	}
	if v != claimGranted {
		reg.src.versions = w.versions // The message may be forged, so none of its content is used.
		if before != nil && !sameConn(before, r.net.connection(reg.addr)) {
			w.accepted = acceptance{}
			r.announcer.awaitWorker(w)
		}
	}
	r.acceptAgain(reg)
}

// acceptAgain responds to a worker that is registered already, unless a copy of this registration has just been
// answered. The worker has sent one to each of its masters. It would start a heartbeat timer for every response.
func (r *workerRegistry) acceptAgain(reg *workerRegistration) {
	w := r.workers.open(reg.ID, reg.peer())
	route := reg.src.routeFrom(reg.addr)
	overtakenByRelay := route == routeOther && w.accepted.route == routeRelayed
	mayBeCopy := route == routeRelayed || overtakenByRelay
	if mayBeCopy && r.clock.since(w.accepted.at) < sparkrpc.RelayTimeout {
		return
	}
	r.accept(w, reg, true)
}

// resolveAddressConflict handles a registration from the address of a live worker with another ID. The newcomer
// replaces that worker once it is known to be the process at the address. If that worker has drivers, the newcomer must
// also have sent a report: a raftmaster worker precedes it with the exits that its predecessor could not deliver.
func (r *workerRegistry) resolveAddressConflict(reg *workerRegistration, holder *fsm.Worker, v verdict) {
	if v == claimGranted && holder.DriverCount == 0 {
		r.commit(reg, holder)
		return
	}
	w := r.workers.sessionOf(holder)
	if w.successor == reg.ID {
		r.commit(reg, holder)
		return
	}
	// Only a report shows which worker is at the address; see identify.
	idOnly := &sparkmsg.RegisterWorker{ID: reg.ID} // The rest is not needed, and may be large.
	w.contender = &workerRegistration{RegisterWorker: idOnly, src: reg.src, addr: reg.addr}
	r.announcer.awaitWorker(w)
}

// identify records the ID in a worker's response to MasterChanged, and reports whether the connection's address belongs
// to a worker with another ID. That worker is replaced when the sender registers.
func (r *workerRegistry) identify(src source, id string) (replaced bool) {
	holder := r.view().WorkerAt(src.address())
	if holder == nil {
		return false
	}
	w := r.workers.sessionOf(holder)
	if w.contender != nil && w.contender.ID != id {
		r.rejectSameAddress(w.contender)
	}
	w.contender = nil
	w.successor = truncate(id, fsm.MaxIDBytes)
	return id != holder.ID
}

// prepareReplacement settles what must be committed before another worker takes the address of holder.
func (r *workerRegistry) prepareReplacement(holder *fsm.Worker) {
	if w := r.workers.sessions[holder.ID]; w != nil {
		r.driverMonitor.endLookups(w)
	}
}

func (r *workerRegistry) rejectSameAddress(reg *workerRegistration) {
	r.log.causedBy(reg.src.conn.RemoteAddr(), func() {
		r.reject(reg, "Attempted to re-register worker at same address: "+reg.addr.String())
	})
}
