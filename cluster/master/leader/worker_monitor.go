package leader

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// maxReapBatch bounds the IDs in one ReapWorkers command, so that it fits into fsm.MaxCommandBytes.
const maxReapBatch = 1024

// workerMonitor follows registered workers through their heartbeats (worker_heartbeat.go), closed connections and
// timeouts, and removes those that are lost.
type workerMonitor struct {
	cfg           *Config
	log           *logger
	view          func() stateView
	reach         *reachability
	clock         *termClock
	net           *messenger
	raft          *proposer
	workers       *workerTable
	replan        func()
	claims        *claimArbiter
	prober        *prober
	announcer     *announcer
	driverMonitor *driverMonitor

	fleetVersion uint64 // of the state at the last full scan
	// strayed holds, by worker ID, when a worker responded to a probe although its heartbeats had stopped.
	strayed map[string]time.Time
}

// decommissioning handles WorkerDecommissioning, which a worker sends when it receives the decommission signal.
func (m *workerMonitor) decommissioning(src source, msg *sparkmsg.WorkerDecommissioning) {
	if entry := m.view().LiveWorker(msg.ID); entry != nil && !m.claims.authorize(src, entry.Address, msg) {
		return
	}
	m.decommission(msg.ID)
}

func (m *workerMonitor) decommission(id string) {
	entry := m.view().LiveWorker(id)
	if entry == nil {
		m.log.WarnThrottled("Got upstream decommission message from unknown worker " + id)
		return
	}
	m.log.InfoThrottled(fmt.Sprintf("Decommissioning worker %s on %s:%d", id, entry.Host, entry.Port))
	m.raft.propose(fsm.DecommissionWorkers{Meta: m.raft.meta(), IDs: []string{id}}, func(fsm.Result) {
		m.replan() // Replace the executors now; Spark waits for an unrelated event (G-42).
	}, m.raft.retryOnFailure(func() { m.decommission(id) }))
}

// stopAnnounced handles the sparkmsg.StopNotice of a raftmaster worker.
func (m *workerMonitor) stopAnnounced(src source, msg sparkmsg.Message) {
	entry := m.view().WorkerAt(src.address())
	if entry == nil || !m.claims.authorize(src, entry.Address, msg) {
		return
	}
	if w := m.workers.sessions[entry.ID]; w != nil {
		w.stopping = true
	}
}

// connClosed handles a closed connection. Spark removes the worker at once; here it is only a reason to probe (G-31).
func (m *workerMonitor) connClosed(addr sparkmsg.Address, last bool) {
	if !last {
		return // A worker that has other connections registers again by itself if it needed this one.
	}
	entry := m.view().WorkerAt(&addr)
	if entry == nil {
		return
	}
	w := m.workers.sessions[entry.ID]
	if w == nil {
		return
	}
	m.log.InfoThrottled(addr.String()+" got disassociated", "worker_id", w.id)
	w.accepted = acceptance{}
	m.probe(w)
}

// checkRevived opens a session for a worker that a report from before its removal has revived. It may have exited
// since, so it gets no work until it reports again.
func (m *workerMonitor) checkRevived(id string) {
	if entry := m.view().LiveWorker(id); entry != nil {
		w := m.workers.sessionOf(entry)
		m.announcer.awaitWorker(w)
		m.probeIfDisconnected(w)
	}
}

// probeIfDisconnected probes a worker that has no connection.
func (m *workerMonitor) probeIfDisconnected(w *workerSession) {
	if !m.net.connected(w.addr) {
		m.probe(w)
	}
}

// probe marks a worker's link as down and probes it. It gets no new work until it responds.
func (m *workerMonitor) probe(w *workerSession) {
	w.markDown()
	m.prober.run(&w.session, probeLoop{
		needed: w.needsProbe,
		exited: func() bool { return m.hasExited(w) },
		alive:  func() { m.announcer.awaitWorker(w) }, // The report shows whether it is still the same worker.
		gone:   func(sparkrpc.ProbeResult) { m.removeExited(w) },
	})
}

func (m *workerMonitor) removeExited(w *workerSession) {
	if w.stopping {
		m.remove(w, fsm.ReasonStopped, w.addr.String()+" was shut down")
	} else {
		m.remove(w, fsm.ReasonDisconnected, w.addr.String()+" got disassociated")
	}
}

// hasExited reports whether a refused connection suffices to remove a worker that this leader has inherited: the worker
// accepted the connections of earlier leaders, and other peers accept this master's. A worker with drivers is left to
// its timeout, because a mistake would start a second copy of a supervised one.
func (m *workerMonitor) hasExited(w *workerSession) bool {
	entry := m.view().LiveWorker(w.id)
	if entry == nil || !w.silent() {
		return false
	}
	return !entry.Undialable && m.reach.anyReached && entry.DriverCount == 0
}

// scan checks the timeouts of live workers and drops expired DEAD entries.
//
// Scanning 10,000 workers every second would take 1% of a core. Heartbeats only postpone timeouts, so nothing needs to
// be checked before the earliest one, as long as the state has the same workers.
func (m *workerMonitor) scan(view stateView, now time.Time) {
	if m.fleetVersion == view.FleetVersion() && now.Before(m.workers.nextExpiry) {
		return
	}
	m.fleetVersion = view.FleetVersion()
	maps.DeleteFunc(m.strayed, func(_ string, at time.Time) bool { return now.Sub(at) > 2*m.cfg.WorkerTimeout })
	m.workers.nextExpiry = now.Add(m.cfg.WorkerTimeout / 2)
	checkAgainAt := func(at time.Time) { m.workers.nextExpiry = earlier(m.workers.nextExpiry, at) }

	var expired []string
	for entry := range view.Workers {
		w := m.workers.sessions[entry.ID]
		if entry.Live() {
			if w == nil { // The command that made it live has yet to reach the Core, or was reported as failed.
				w = m.workers.sessionOf(entry)
			}
			checkAgainAt(m.checkTimeouts(w, now))
			continue
		}
		expiry := time.UnixMilli(entry.RemovedAtMillis).Add(m.cfg.deadRetention())
		checkAgainAt(now.Add(expiry.Sub(now))) // This keeps the monotonic reading of now.
		if now.After(expiry) {
			expired = append(expired, entry.ID)
			m.workers.drop(entry.ID)
		} else if w != nil {
			w.fastPath.stop()
		}
	}
	for id := range m.workers.sessions {
		if view.Worker(id) == nil { // A new worker at the same address has replaced its DEAD entry.
			m.workers.drop(id)
		}
	}
	for ids := range slices.Chunk(expired, maxReapBatch) {
		m.raft.propose(fsm.ReapWorkers{Meta: m.raft.meta(), IDs: ids}, nil, nil)
	}
}

// checkTimeouts applies the recovery timeout to a worker that has been silent since the takeover, and the worker
// timeout to any other. It returns when the worker must be checked again.
func (m *workerMonitor) checkTimeouts(w *workerSession, now time.Time) time.Time {
	last := w.lastContact()
	timeout := m.cfg.WorkerTimeout
	limit := m.cfg.heartbeatInterval() + timeout // The timeout counts from the first heartbeat that fails to arrive.
	expiry := last.message.Add(limit)
	heartbeatOverdue := last.heartbeat.Add(timeout / 2)
	switch {
	case w.silent():
		if now.After(w.await.deadline) {
			m.remove(w, fsm.ReasonTimeout, "Not responding for recovery")
		}
	case now.After(expiry):
		m.log.Warn(fmt.Sprintf("Removing %s because we got no heartbeat in %d ms", w.id, limit.Milliseconds()))
		m.remove(w, fsm.ReasonTimeout, fmt.Sprintf("Not receiving heartbeat for %d seconds", int(limit.Seconds())))
	case now.After(heartbeatOverdue) && now.Sub(w.lastReconnectSent) > m.cfg.heartbeatInterval():
		// A worker starts its heartbeats on RegisteredWorker, and stops trying to register on MasterChanged. If a
		// leader died before it could respond, the worker gets only the latter and would stay silent forever. Other
		// signs of life do not count: a worker also returns receipts while it follows another master.
		if w.fastPath != nil && w.lastReconnectSent.Before(last.heartbeat) {
			m.checkStrayed(w)
		}
		w.lastReconnectSent = now
		m.log.Warn("no heartbeat from worker, asking it to re-register",
			"worker_id", w.id, "silent", now.Sub(last.heartbeat))
		m.net.send(w.peer, &sparkmsg.ReconnectWorker{MasterURL: m.cfg.masterURL()})
	}
	if w.owesResponse() {
		expiry = earlier(expiry, w.await.deadline)
	}
	expiry = earlier(expiry, w.halfway(timeout))
	return earlier(expiry, heartbeatOverdue)
}

// checkStrayed probes a worker whose heartbeats have stopped. If it responds, it probably sends them to another master.
func (m *workerMonitor) checkStrayed(w *workerSession) {
	m.net.probe(w.peer, standbyTimeout, func(result sparkrpc.ProbeResult) {
		if result == sparkrpc.ProbeTrue {
			m.strayed[w.id] = m.clock.now()
		}
	})
}

// workersTaken returns the number of workers that have strayed within about two worker timeouts, or 0 unless that is
// most of them. A single one may just be stuck, but another cluster announces itself to all.
func (m *workerMonitor) workersTaken(view stateView) int {
	workers := view.Totals().Workers
	if len(m.strayed) <= (workers.Alive+workers.Decommissioned)/2 {
		return 0
	}
	return len(m.strayed)
}

// postpone extends all timeouts by the length of a pause of this process.
func (m *workerMonitor) postpone(pause time.Duration, now time.Time) {
	for _, w := range m.workers.sessions {
		last := w.lastContact()
		w.lastSeen = earlier(last.message.Add(pause), now)
		w.lastHeartbeat = earlier(last.heartbeat.Add(pause), now)
		w.postponeResponse(pause, now)
	}
}

// remove marks a worker as DEAD, which ends its executors and drivers (B-060).
//
// A worker that timed out may still be running behind a network fault, and will later contact only its last master
// (B-023). It therefore gets a new session, and is sent MasterChanged until it responds or its DEAD entry is dropped.
func (m *workerMonitor) remove(w *workerSession, code fsm.ReasonCode, reason string) {
	entry := m.view().LiveWorker(w.id)
	if entry == nil || !w.beginEnding() {
		return
	}
	m.log.Info(fmt.Sprintf("Removing worker %s on %s:%d", w.id, entry.Host, entry.Port), "reason", reason)
	drivers := m.driverMonitor.endLookups(w)

	applied := func(fsm.Result) {
		m.driverMonitor.logLost(drivers)
		m.workers.drop(w.id)
		if code == fsm.ReasonTimeout {
			m.announcer.awaitWorker(m.workers.sessionOf(entry))
		}
		m.replan()
	}
	// The next scan retries after a timeout. A disconnected worker is far from its timeout, so it is probed again.
	failed := func(err error) {
		w.cancelEnding()
		m.raft.retryLater(err, func() {
			if w.needsProbe() {
				m.probe(w)
			}
		})
	}
	cmd := fsm.RemoveWorker{Meta: m.raft.meta(), ID: w.id, Code: code, Reason: reason}
	silence := m.clock.now().Sub(w.lastContact().message)
	if silence > m.cfg.heartbeatInterval() {
		cmd.SilentMillis = silence.Milliseconds()
	}
	m.raft.propose(cmd, applied, failed)
}
