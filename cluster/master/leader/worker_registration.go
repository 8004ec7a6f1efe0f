package leader

import (
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// workerRegistry handles RegisterWorker. Where Spark's Master adds the worker, persists it and replies in one step, a
// leader takes three, which this file shows in order:
//
//	register   validates the message
//	commit     proposes it to Raft, and every master adds the worker to its state
//	accept     replies with RegisteredWorker, once that has happened here
//
// A registration whose ID or address is already in use takes a detour through worker_conflict.go after the first step.
type workerRegistry struct {
	cfg           *Config
	log           *logger
	view          func() stateView
	reach         *reachability
	dates         *reportDates
	clock         *termClock
	budget        *budgetTracker
	net           *messenger
	raft          *proposer
	workers       *workerTable
	replan        func()
	claims        *claimArbiter
	prober        *prober
	announcer     *announcer
	driverMonitor *driverMonitor
	workerMonitor *workerMonitor
	releases      *releaseFinder
}

// workerRegistration is a RegisterWorker message on its way through the registry.
type workerRegistration struct {
	*sparkmsg.RegisterWorker
	src  source
	addr sparkmsg.Address // the worker's RPC address
}

func (reg *workerRegistration) peer() peer { return peer{reg.addr, endpointWorker, reg.src.versions} }

// register handles RegisterWorker (B-010 to B-017).
func (r *workerRegistry) register(src source, m *sparkmsg.RegisterWorker) {
	r.log.InfoThrottled(
		fmt.Sprintf("Registering worker %s:%d with %d cores, %d MiB RAM", m.Host, m.Port, m.Cores, m.Memory),
		"worker_id", m.ID)
	addr, err := validateWorker(m)
	reg := &workerRegistration{RegisterWorker: m, src: src, addr: addr}
	if err != nil {
		r.reject(reg, err.Error())
		return
	}
	if r.mayConflict(reg) {
		r.resolveConflict(reg)
		return
	}
	src.conn.Attach(addr) // From now on, this connection speaks for the worker.
	r.commit(reg, nil)
}

// validateWorker returns the worker's RPC address. It rejects a malformed registration before that can displace another
// worker. The state machine validates the command again, including its resources.
func validateWorker(m *sparkmsg.RegisterWorker) (sparkmsg.Address, error) {
	addr, err := refAddress(m.Worker)
	if err != nil {
		return addr, err
	}
	if m.ID == "" || len(m.ID) > fsm.MaxIDBytes {
		return addr, fmt.Errorf("invalid worker ID of %d bytes: must be 1 to %d bytes", len(m.ID), fsm.MaxIDBytes)
	}
	if m.Cores < 0 || m.Memory < 0 {
		return addr, fmt.Errorf("invalid offer of %d cores and %d MiB: must not be negative", m.Cores, m.Memory)
	}
	return addr, checkPort(m.Port)
}

// commit proposes the registration, and responds when it has been applied. replaced is the worker that has to give up
// the address, or nil.
func (r *workerRegistry) commit(reg *workerRegistration, replaced *fsm.Worker) {
	cmd := r.command(reg)
	cmd.Meta = r.raft.meta()
	held, err := r.budget.reserve(cmd.Source, workerGrowth(r.view(), &cmd))
	if err != nil {
		r.reject(reg, err.Error())
		return
	}
	if replaced != nil {
		cmd.ReplaceHolder = replaced.ID
		r.prepareReplacement(replaced)
	}

	applied := func(result fsm.Result) {
		r.workers.registering--
		held.release()
		r.committed(reg, result.Value.(fsm.RegisterWorkerResult))
	}
	failed := func(err error) {
		r.workers.registering--
		held.release()
		if isPermanent(err) { // After any other error the worker retries by itself.
			r.reject(reg, err.Error())
		}
	}
	r.workers.registering++
	r.raft.propose(cmd, applied, failed)
}

// committed acts on the state machine's decision.
func (r *workerRegistry) committed(reg *workerRegistration, res fsm.RegisterWorkerResult) {
	switch res.Outcome {
	case fsm.WorkerAddressInUse: // Another registration for the address was committed first.
		r.claimAddress(reg)
		return
	case fsm.WorkerDuplicate: // The same registration was committed first.
		r.acceptAgain(reg)
		return
	case fsm.WorkerReplaced:
		r.workers.drop(res.HolderID)
	case fsm.WorkerRegistered, fsm.WorkerRevived:
	}

	// A new worker runs nothing and can take work at once. A revived one may still run executors that were written off.
	// A response on another connection may reach a worker that has not sent this registration.
	state := sessionActive
	if res.Outcome == fsm.WorkerRevived || !reg.src.isAt(reg.addr) {
		state = sessionUnreconciled
	}
	w := r.workers.open(reg.ID, reg.peer())
	r.announcer.attachWorker(w, state)
	r.accept(w, reg, false)
}

// accept sends RegisteredWorker to a worker that is in the replicated state.
func (r *workerRegistry) accept(w *workerSession, reg *workerRegistration, duplicate bool) {
	response := &sparkmsg.RegisteredWorker{
		Master:         r.dates.nextRef(),
		MasterWebUIURL: r.cfg.WebUIURL,
		MasterAddress:  r.cfg.Self,
		Duplicate:      duplicate,
	}
	route := reg.src.routeFrom(reg.addr)
	if route == routeDirect {
		// The worker may dial and trust this address, so only the worker itself may choose it.
		response.MasterAddress = reg.MasterAddress
		reg.src.conn.SetTrusted()
	}
	w.markAccepted(route, r.clock.now())
	r.net.send(w.peer, response) // The worker responds with WorkerLatestState.

	r.workerMonitor.probeIfDisconnected(w) // The connection may have closed before there was a session to notice it.
	r.prober.checkReachability(w.peer)
	r.releases.findWorker(w)
	r.replan() // Spark's schedule()
}

// reject sends RegisterWorkerFailed, on which the worker exits (B-020). It is only for permanent failures.
func (r *workerRegistry) reject(reg *workerRegistration, reason string) {
	r.log.WarnThrottled("Worker registration failed. "+reason, "worker_id", reg.ID)
	r.log.refused(reg.src.conn, "RegisterWorker", reason)
	r.net.sendIfLeader(reg.src, endpointWorker, &sparkmsg.RegisterWorkerFailed{Message: reason})
}

// command returns the command for a registration, without a Meta.
func (r *workerRegistry) command(reg *workerRegistration) fsm.RegisterWorker {
	cmd := workerCommand(reg.RegisterWorker, reg.addr, reg.src.versions)
	cmd.Source = reg.src.conn.RemoteHost()
	return cmd
}

// workerCommand converts a registration, or a worker that is imported from Spark's master.
func workerCommand(
	m *sparkmsg.RegisterWorker, addr sparkmsg.Address, versions sparkmsg.WireVersionSet,
) fsm.RegisterWorker {
	return fsm.RegisterWorker{
		ID: m.ID, Host: m.Host, Port: int(m.Port), Address: toFSMAddress(addr),
		Cores: int(m.Cores), MemoryMB: int(m.Memory), WebUIURL: m.WorkerWebUIURL,
		Resources: toFSMResources(m.Resources), WireVersions: fsm.WireVersionSet(versions),
	}
}

// workerGrowth returns the bytes that a registration adds to its source's quota of the state.
func workerGrowth(view stateView, cmd *fsm.RegisterWorker) int {
	growth := cmd.HeapBytes()
	if known := view.Worker(cmd.ID); known != nil && known.Source == cmd.Source {
		growth -= known.HeapBytes()
	}
	return growth
}
