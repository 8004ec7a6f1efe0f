package leader

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// workerRegistry holds the worker sessions and handles the messages that start, maintain and end them.
type workerRegistry struct {
	*term
	sessions map[string]*workerSession // by worker ID
	// pendingCount counts the registrations that have been proposed and not yet applied.
	pendingCount int
}

// workerSession is the leader's unreplicated state about a worker.
type workerSession struct {
	session
	// contender is a registration from the same address with another ID, while the process there is asked for its ID.
	// successor is the ID that it has last reported.
	contender *workerRegistration
	successor string

	lastSeen          time.Time // of any message
	lastHeartbeat     time.Time // initially the start of the session
	lastReconnectSent time.Time
	fastPath          *heartbeatFastPath // nil before the first heartbeat
	disconnected      bool               // the last connection closed and the worker has been silent since
	removing          bool               // RemoveWorker has been proposed
	stopping          bool               // an executor update has revealed that the worker is shutting down
	// redirected is set if the last registration came on another connection than the worker's, and none has closed
	// since. An impostor can cause that, so disconnected then is no sign of a restart.
	redirected bool
	// acceptedAt is when RegisteredWorker was last sent, or zero if the connection has closed or been replaced since.
	// relayed is set if a standby had passed that registration on.
	acceptedAt time.Time
	relayed    bool

	// reconciled is set while the leader knows what the worker runs. A heartbeat does not prove that.
	reconciled bool
	// reportSeq is the outbox sequence number of the message that the worker's next report responds to.
	reportSeq uint64
	// report is the latest report while it waits to be reconciled.
	report *workerReport

	executorLaunches map[fsm.ExecutorKey]*launch
	driverLaunches   map[string]*launch
	// driverExclusions holds the wire version sets of drivers that the worker received but did not start.
	driverExclusions map[fsm.WireVersionSet]bool

	releaseRequested bool
	releaseSettled   bool  // the Spark release is known, or the wait for it is over
	releaseErr       error // set if the release is not supported
}

func workerPeer(w *fsm.Worker) peer { return newPeer(w.Address, endpointWorker, w.WireVersions) }

// schedulable reports whether the worker may get new work. workerNote explains the result to operators.
func (w *workerSession) schedulable() bool {
	return w.reconciled && w.releaseSettled && w.releaseErr == nil && !w.disconnected && !w.stopping
}

// silent reports whether the worker has sent nothing since this leader first sent it MasterChanged.
func (w *workerSession) silent() bool {
	return w.await != nil && !w.attached && !w.lastSeen.After(w.await.since)
}

// open returns the worker's session, creating it if necessary.
func (r *workerRegistry) open(id string, p peer) *workerSession {
	w := r.sessions[id]
	if w == nil {
		w = &workerSession{
			session: session{id: id}, lastSeen: r.now(), lastHeartbeat: r.now(),
			executorLaunches: map[fsm.ExecutorKey]*launch{}, driverLaunches: map[string]*launch{},
			driverExclusions: map[fsm.WireVersionSet]bool{},
		}
		r.sessions[id] = w
		r.liveness.deadlinesChanged()
	}
	w.update(p)
	return w
}

// current reports whether w is still the worker's session.
func (r *workerRegistry) current(w *workerSession) bool { return r.sessions[w.id] == w }

func (r *workerRegistry) attach(w *workerSession) {
	w.lastSeen, w.disconnected = r.now(), false
	r.takeover.attach(&w.session)
}

// drop ends the worker's session, if there is one. Pending launch timeouts notice that and do nothing.
func (r *workerRegistry) drop(id string) {
	if w := r.sessions[id]; w != nil {
		w.await.stop()
		w.fastPath.stop()
		delete(r.sessions, id)
	}
}

// notify queues a message for a worker, which need not have a session.
func (r *workerRegistry) notify(ref fsm.WorkerRef, msg sparkmsg.Message) {
	to := newPeer(ref.Address, endpointWorker, ref.WireVersions)
	if w := r.sessions[ref.ID]; w != nil {
		to.versions = cmp.Or(w.versions, to.versions)
	}
	r.send(to, msg)
}

// requestReconnect asks the sender of a message to register again.
func (r *workerRegistry) requestReconnect(src source) {
	r.sendIfLeader(src, endpointWorker, &sparkmsg.ReconnectWorker{MasterURL: r.cfg.masterURL()})
}

// decommissioning handles WorkerDecommissioning, which a worker sends when it receives the decommission signal.
func (r *workerRegistry) decommissioning(id string) {
	w := r.view().LiveWorker(id)
	if w == nil {
		r.log.WarnThrottled("Got upstream decommission message from unknown worker " + id)
		return
	}
	r.log.InfoThrottled(fmt.Sprintf("Decommissioning worker %s on %s:%d", id, w.Host, w.Port))
	r.propose(fsm.DecommissionWorkers{Meta: r.meta(), IDs: []string{id}}, func(fsm.Result) {
		r.planner.request() // Replace the executors now; Spark waits for an unrelated event (G-42).
	}, r.retryOnFailure(func() { r.decommissioning(id) }))
}

// noteShutdown inspects the message of an executor update, and reports whether the worker is shutting down. The
// protocol has no other sign of that. Spark's worker stops its executors one after another, and meanwhile fails every
// launch because it cannot add a shutdown hook (ExecutorRunner.scala, ShutdownHookManager.scala).
func (r *workerRegistry) noteShutdown(id string, message *string) bool {
	w := r.sessions[id]
	if w != nil && message != nil && (*message == "Worker shutting down" ||
		strings.Contains(*message, "Shutdown hooks cannot be modified during shutdown")) {
		w.stopping = true
	}
	return w != nil && w.stopping
}

// remove marks a worker as DEAD, which ends its executors and drivers (B-060).
//
// A worker that timed out may still be running behind a network fault, and will later contact only its last master
// (B-023). It is therefore sent MasterChanged until it responds or its DEAD entry is dropped.
func (r *workerRegistry) remove(w *workerSession, code fsm.ReasonCode, reason string) {
	entry := r.view().LiveWorker(w.id)
	if w.removing || entry == nil {
		return
	}
	w.removing = true
	r.log.Info(fmt.Sprintf("Removing worker %s on %s:%d", w.id, entry.Host, entry.Port), "reason", reason)
	drivers := r.drivers.endLookups(w)
	r.propose(fsm.RemoveWorker{Meta: r.meta(), ID: w.id, Code: code, Reason: reason}, func(fsm.Result) {
		r.drivers.logLost(drivers)
		r.drop(w.id)
		if code == fsm.ReasonTimeout {
			r.takeover.awaitWorker(r.open(w.id, workerPeer(entry)))
		}
		r.planner.request()
	}, func(err error) {
		// The next scan retries after a timeout. A disconnected worker is far from its timeout, so it is probed again.
		w.removing = false
		r.retryOnFailure(func() {
			if r.current(w) && w.disconnected {
				r.liveness.probeWorker(w)
			}
		})(err)
	})
}
