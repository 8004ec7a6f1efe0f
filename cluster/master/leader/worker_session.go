package leader

import (
	"strings"
	"time"

	"raftmaster/cluster/internal/timers"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// workerSession is the leader's unreplicated state about a worker.
type workerSession struct {
	session
	releaseErr error // the reason for releaseUnsupported
	// stopping is set once the worker has revealed that it is shutting down, until it registers again.
	stopping bool

	lastHeartbeat     time.Time // initially the start of the session; read it with lastContact
	lastReconnectSent time.Time
	fastPath          *heartbeatFastPath // nil before the first heartbeat

	// accepted describes the last registration that was answered. It is zero if a connection has closed since.
	accepted acceptance
	// contender is a registration from the same address with another ID, while the process there is asked for its ID.
	// successor is the ID that it has last reported.
	contender *workerRegistration
	successor string

	// report is the latest report while it waits to be reconciled.
	report *workerReport

	executorLaunches map[fsm.ExecutorKey]*launch
	driverLaunches   map[string]*launch
	// driverExclusions holds the wire version sets of drivers that the worker received but did not start.
	driverExclusions map[fsm.WireVersionSet]bool
}

// acceptance says when a registration was answered, and how it had arrived.
type acceptance struct {
	at    time.Time
	route route
}

// redirected reports whether the registration came on another connection than the worker's.
func (a acceptance) redirected() bool { return a.route == routeRelayed || a.route == routeOther }

func workerPeer(w *fsm.Worker) peer { return newPeer(w.Address, endpointWorker, w.WireVersions) }

// schedulable reports whether the worker may get new work. workerNote explains the result to operators.
func (w *workerSession) schedulable() bool {
	return w.state == sessionActive && w.link == linkUp && w.release == releaseSettled && !w.stopping
}

// silent reports whether the worker has sent nothing since this leader first sent it MasterChanged.
func (w *workerSession) silent() bool {
	return w.state == sessionAwaited && !w.lastContact().message.After(w.await.since)
}

// halfway returns when the worker will have been silent for half of the timeout that applies to it.
func (w *workerSession) halfway(workerTimeout time.Duration) time.Time {
	if w.silent() {
		return w.await.since.Add(min(workerTimeout, w.await.deadline.Sub(w.await.since)) / 2)
	}
	return w.lastContact().message.Add(workerTimeout / 2)
}

// markAccepted records that a registration is being answered.
func (w *workerSession) markAccepted(route route, now time.Time) {
	w.accepted = acceptance{at: now, route: route}
	w.stopping = false
	w.markUp(now)
}

// markDown records that the worker has no connection.
func (w *workerSession) markDown() {
	w.link = linkDown
	w.fastPath.stop() // The Core must see the next heartbeat.
}

// setRelease records the worker's Spark release.
func (w *workerSession) setRelease(release string) {
	w.releaseErr = sparkmsg.CheckRelease(release)
	if w.releaseErr != nil {
		w.release = releaseUnsupported
	} else {
		w.release = releaseSettled
	}
}

// noteShutdown inspects the message of an executor update for the only sign in Spark's protocol that a worker is
// shutting down. Spark's worker stops its executors one after another, and meanwhile fails every launch because it
// cannot add a shutdown hook (ExecutorRunner.scala, ShutdownHookManager.scala).
func (w *workerSession) noteShutdown(message *string) {
	if message == nil {
		return
	}
	if *message == "Worker shutting down" ||
		strings.Contains(*message, "Shutdown hooks cannot be modified during shutdown") {
		w.stopping = true
	}
}

// workerTable holds the worker sessions.
type workerTable struct {
	clock *termClock
	net   *messenger

	sessions map[string]*workerSession // by worker ID
	// releaseRetries holds the timers of the workers that wait for another lookup of their release.
	releaseRetries map[*workerSession]*timers.Timer
	// registering counts the registrations that have been proposed and not yet applied.
	registering int
	// nextExpiry is a time before which no session is halfway to its timeout; see workerMonitor.scan.
	nextExpiry time.Time
}

// open returns the worker's session, creating it if necessary.
func (t *workerTable) open(id string, p peer) *workerSession {
	w := t.sessions[id]
	if w == nil {
		now := t.clock.now()
		w = &workerSession{
			session:          session{id: id, lastSeen: now},
			lastHeartbeat:    now,
			executorLaunches: map[fsm.ExecutorKey]*launch{},
			driverLaunches:   map[string]*launch{},
			driverExclusions: map[fsm.WireVersionSet]bool{},
		}
		t.sessions[id] = w
		t.deadlinesChanged()
	}
	w.update(p)
	return w
}

// sessionOf is open for a worker in the replicated state.
func (t *workerTable) sessionOf(entry *fsm.Worker) *workerSession {
	return t.open(entry.ID, workerPeer(entry))
}

// drop ends the worker's session, if there is one.
func (t *workerTable) drop(id string) {
	if w := t.sessions[id]; w != nil {
		w.end()
		w.fastPath.stop()
		t.releaseRetries[w].Stop()
		delete(t.releaseRetries, w)
		delete(t.sessions, id)
	}
}

// stopFastPaths routes all heartbeats to the Core again.
func (t *workerTable) stopFastPaths() {
	for _, w := range t.sessions {
		w.fastPath.stop()
	}
}

// deadlinesChanged makes the next scan check all workers.
func (t *workerTable) deadlinesChanged() { t.nextExpiry = time.Time{} }

// backlog returns the number of registrations that await their commit.
func (t *workerTable) backlog() int { return t.registering }

// notify queues a message for a worker, which need not have a session.
func (t *workerTable) notify(ref fsm.WorkerRef, msg sparkmsg.Message) {
	t.net.send(t.peerOf(ref), msg)
}

// peerOf returns the endpoint of a worker, which need not have a session.
func (t *workerTable) peerOf(ref fsm.WorkerRef) peer {
	to := newPeer(ref.Address, endpointWorker, ref.WireVersions)
	if w := t.sessions[ref.ID]; w != nil && !w.versions.IsEmpty() {
		to.versions = w.versions
	}
	return to
}
