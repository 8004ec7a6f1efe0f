package leader

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// This file follows a worker's registration in order: register validates it, resolveIDConflict and claimAddress check
// it against other workers, commit proposes it, and accept or reject responds.

// workerRegistration is a RegisterWorker message on its way through the registry.
type workerRegistration struct {
	*sparkmsg.RegisterWorker
	src  source
	addr sparkmsg.Address // the worker's RPC address
}

// register handles RegisterWorker (B-010 to B-017).
func (r *workerRegistry) register(src source, m *sparkmsg.RegisterWorker) {
	addr, err := refAddress(m.Worker)
	reg := &workerRegistration{m, src, addr}
	if err = cmp.Or(err, validateWorker(m)); err != nil {
		r.reject(reg, err.Error())
		return
	}
	if known := r.view().LiveWorker(m.ID); known != nil && known.Address != toFSMAddress(addr) {
		r.resolveIDConflict(reg, known)
	} else {
		r.claimAddress(reg)
	}
}

// validateWorker rejects a malformed registration before it can displace another worker. The state machine validates
// the command again, including its resources.
func validateWorker(m *sparkmsg.RegisterWorker) error {
	if m.ID == "" || len(m.ID) > fsm.MaxIDBytes {
		return fmt.Errorf("invalid worker ID of %d bytes: must be 1 to %d bytes", len(m.ID), fsm.MaxIDBytes)
	}
	if m.Cores < 0 || m.Memory < 0 {
		return fmt.Errorf("invalid offer of %d cores and %d MiB: must not be negative", m.Cores, m.Memory)
	}
	return checkPort(m.Port)
}

func (reg *workerRegistration) sameOffer(w *fsm.Worker) bool {
	// The state keeps resources sorted by name and their addresses sorted as text.
	offered := toFSMResources(reg.Resources)
	slices.SortFunc(offered, func(a, b fsm.Resource) int { return cmp.Compare(a.Name, b.Name) })
	return w.Host == reg.Host && w.Port == int(reg.Port) &&
		w.Cores == int(reg.Cores) && w.MemoryMB == int(reg.Memory) && w.WebUIURL == reg.WorkerWebUIURL &&
		slices.EqualFunc(w.Resources, offered, func(have, offer fsm.Resource) bool {
			return have.Name == offer.Name &&
				slices.Equal(have.Addresses, slices.Sorted(slices.Values(offer.Addresses)))
		})
}

// defaultWorkerID matches an ID in Spark's default form, and captures its host and port (Worker.scala).
var defaultWorkerID = regexp.MustCompile(`^worker-\d{14}-(.+)$`)

// resolveIDConflict handles a registration that uses the ID of a live worker at another address. An ID belongs to one
// process, so it may move only if that worker is proven to be gone, or to the address that it contains.
func (r *workerRegistry) resolveIDConflict(reg *workerRegistration, known *fsm.Worker) {
	old, id := workerPeer(known), defaultWorkerID.FindStringSubmatch(reg.ID)
	if reg.src.isAt(old.addr) || id != nil && id[1] == fmt.Sprintf("%s-%d", reg.addr.Host, reg.addr.Port) {
		r.claimAddress(reg)
		return
	}
	r.claims.exclusively(reg.src, func(finish func(func())) {
		r.claims.challenge(r.deps.Network.Connection(old.addr), old, func(_, exists bool) {
			if exists {
				finish(func() { r.decideIDConflict(reg, known, sparkrpc.ProbeTrue) })
				return
			}
			r.probe(old, conflictTimeout, func(result sparkrpc.ProbeResult) {
				finish(func() { r.decideIDConflict(reg, known, result) })
			})
		})
	})
}

func (r *workerRegistry) decideIDConflict(reg *workerRegistration, known *fsm.Worker, result sparkrpc.ProbeResult) {
	addr := fromFSMAddress(known.Address)
	running := fmt.Sprintf("worker %s is already running at %s", reg.ID, addr)
	switch {
	case result == sparkrpc.ProbeTrue:
		r.reject(reg, running)
	case r.reach.provesGone(addr, result), result == sparkrpc.ProbeRefused && !known.Undialable && !r.connected(addr):
		r.claimAddress(reg)
	default: // The sender retries, and succeeds once the silent worker has timed out.
		r.refused(reg.src.conn, "RegisterWorker", running+" and may only be paused")
	}
}

// claimAddress completes a registration unless another peer holds its address (B-015, B-016).
func (r *workerRegistry) claimAddress(reg *workerRegistration) {
	before := r.deps.Network.Connection(reg.addr)
	r.claims.claim(reg.src, peer{reg.addr, endpointWorker, reg.src.versions}, func(v verdict) {
		holder := r.view().WorkerAt(&reg.addr)
		switch {
		case holder != nil && holder.ID == reg.ID:
			after := r.deps.Network.Connection(reg.addr)
			r.repeat(reg, holder, v, before != nil && (after == nil || after.ID() != before.ID()))
		case v == claimDenied:
			r.rejectSameAddress(reg)
		case holder == nil:
			r.commit(reg, "")
		case v == claimGranted || r.open(holder.ID, workerPeer(holder)).successor == reg.ID:
			r.commit(reg, holder.ID)
		default: // Only a report shows which worker is at the address; see identified.
			w := r.sessions[holder.ID]
			w.contender = &workerRegistration{&sparkmsg.RegisterWorker{ID: reg.ID}, reg.src, reg.addr}
			r.takeover.awaitWorker(w)
		}
	})
}

// repeat handles a registration with the ID and the address of a live worker. It fails only for an unsupported
// release, because the sender may be that worker. moved is true if the worker's connection has just been replaced.
func (r *workerRegistry) repeat(reg *workerRegistration, known *fsm.Worker, v verdict, moved bool) {
	w := r.open(known.ID, workerPeer(known))
	switch {
	case v == claimDenied:
		r.refused(reg.src.conn, "RegisterWorker", errNotOwner.Error())
		if !r.connected(reg.addr) {
			return
		}
	case !reg.sameOffer(known) && (v == claimGranted || w.disconnected && !w.redirected):
		r.commit(reg, "") // It has restarted under a fixed ID.
		return
	case w.releaseErr != nil:
		r.reject(reg, w.releaseErr.Error())
		return
	}
	if v != claimGranted { // The message may be forged, so none of its content is used.
		reg.src.versions = w.versions
		if moved {
			w.acceptedAt = time.Time{}
			r.takeover.awaitWorker(w)
		}
	}
	r.accept(reg, true)
}

// identified records the ID in a worker's response to MasterChanged, and reports whether the connection's address
// belongs to a worker with another ID. That worker is replaced when the sender registers.
func (r *workerRegistry) identified(src source, id string) (replaced bool) {
	holder := r.view().WorkerAt(src.address())
	if holder == nil {
		return false
	}
	w := r.open(holder.ID, workerPeer(holder))
	if w.contender != nil && w.contender.ID != id {
		r.rejectSameAddress(w.contender)
	}
	w.contender, w.successor = nil, truncate(id, fsm.MaxIDBytes)
	return id != holder.ID
}

func (r *workerRegistry) rejectSameAddress(reg *workerRegistration) {
	r.causedBy(reg.src.conn.RemoteAddr(), func() {
		r.reject(reg, "Attempted to re-register worker at same address: "+reg.addr.String())
	})
}

func workerCommand(
	m *sparkmsg.RegisterWorker, addr sparkmsg.Address, versions sparkmsg.WireVersionSet,
) fsm.RegisterWorker {
	return fsm.RegisterWorker{
		ID: m.ID, Host: m.Host, Port: int(m.Port), Address: toFSMAddress(addr),
		Cores: int(m.Cores), MemoryMB: int(m.Memory), WebUIURL: m.WorkerWebUIURL,
		Resources: toFSMResources(m.Resources), WireVersions: fsm.WireVersionSet(versions),
	}
}

// commit proposes the registration and responds when it has been applied. replaceID names the worker that may be
// removed from the address, if any.
func (r *workerRegistry) commit(reg *workerRegistration, replaceID string) {
	cmd := workerCommand(reg.RegisterWorker, reg.addr, reg.src.versions)
	cmd.Meta, cmd.Source, cmd.ReplaceHolder = r.meta(), reg.src.conn.RemoteHost(), replaceID
	entry := fsm.Worker{ID: cmd.ID, Host: cmd.Host, Address: cmd.Address, WebUIURL: cmd.WebUIURL, Resources: cmd.Resources}
	growth := entry.HeapBytes()
	if known := r.view().Worker(reg.ID); known != nil && known.Source == cmd.Source {
		growth -= known.HeapBytes()
	}
	held, err := r.ledger.reserve(cmd.Source, growth)
	if err != nil {
		r.reject(reg, err.Error())
		return
	}
	if holder := r.sessions[replaceID]; holder != nil {
		r.drivers.endLookups(holder)
	}
	r.pendingCount++
	release := func() {
		r.pendingCount--
		held.release()
	}
	r.propose(cmd, func(result fsm.Result) {
		release()
		r.committed(reg, result.Value.(fsm.RegisterWorkerResult))
	}, func(err error) {
		release()
		if isPermanent(err) { // After any other error the worker retries by itself.
			r.reject(reg, err.Error())
		}
	})
}

func (r *workerRegistry) committed(reg *workerRegistration, res fsm.RegisterWorkerResult) {
	switch res.Outcome {
	case fsm.WorkerAddressInUse: // Another registration for the address was committed first.
		r.claimAddress(reg)
		return
	case fsm.WorkerDuplicate:
		r.accept(reg, true)
		return
	case fsm.WorkerReplaced:
		r.drop(res.HolderID)
	}
	r.accept(reg, false)
	// A new worker runs nothing and can take work at once. A revived one may still run executors that were written off.
	// A response on another connection may reach a worker that has not sent this registration.
	r.sessions[reg.ID].reconciled = res.Outcome != fsm.WorkerRevived && reg.src.isAt(reg.addr)
}

// isCopy reports whether a repeated registration has just been answered. The worker has sent it to each of its masters.
// It would start a heartbeat timer for every response, and its first report would be taken for a response to the last
// one, so that a launch between the two would count as lost.
func (r *workerRegistry) isCopy(reg *workerRegistration, w *workerSession) bool {
	return (reg.src.relayed() || w.relayed && !reg.src.isAt(reg.addr)) &&
		r.now().Sub(w.acceptedAt) < sparkrpc.RelayTimeout
}

// accept sends RegisteredWorker to a worker that is in the replicated state.
func (r *workerRegistry) accept(reg *workerRegistration, duplicate bool) {
	w := r.open(reg.ID, peer{reg.addr, endpointWorker, reg.src.versions})
	if duplicate && r.isCopy(reg, w) {
		return
	}
	w.acceptedAt, w.relayed = r.now(), reg.src.relayed()
	w.lastSeen, w.disconnected, w.stopping = r.now(), false, false
	w.redirected = !reg.src.isAt(reg.addr)
	reconnectTo := r.cfg.Self // The worker may dial and trust this address, so an impostor must not choose it.
	if !w.redirected {
		reconnectTo = reg.MasterAddress
		reg.src.conn.SetTrusted()
	}
	seq := r.send(w.peer, &sparkmsg.RegisteredWorker{
		Master: r.cfg.selfRef(), MasterWebUIURL: r.cfg.WebUIURL, MasterAddress: reconnectTo, Duplicate: duplicate,
	})
	if !duplicate {
		r.attach(w)
	}
	if w.await == nil {
		w.reportSeq = seq // The worker responds with WorkerLatestState.
	}
	if !r.connected(w.addr) {
		r.liveness.probeWorker(w) // The connection closed before there was a session to notice it.
	}
	r.liveness.probeReachability(w.peer)
	r.releases.findWorker(w)
	r.planner.request()
}

// reject sends RegisterWorkerFailed, on which the worker exits (B-020). It is only for permanent failures.
func (r *workerRegistry) reject(reg *workerRegistration, reason string) {
	r.log.WarnThrottled("Worker registration failed. "+reason, "worker_id", reg.ID)
	r.refused(reg.src.conn, "RegisterWorker", reason)
	r.sendIfLeader(reg.src, endpointWorker, &sparkmsg.RegisterWorkerFailed{Message: reason})
}
