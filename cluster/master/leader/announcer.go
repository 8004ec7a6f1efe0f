package leader

import "time"

const (
	// minAnnounceInterval and maxAnnounceInterval bound the backoff between repetitions of MasterChanged.
	minAnnounceInterval = 100 * time.Millisecond
	maxAnnounceInterval = 5 * time.Second
	// responseCost is roughly the time that the leader needs for one peer's response. Repeating MasterChanged before
	// all responses can have been handled would only add load.
	responseCost = 200 * time.Microsecond
)

// announcer repeats MasterChanged to a peer until it attaches, and so makes all changes of sessionState. The leader has
// to reach out: after its first attempt a worker contacts only its last master, and an application never reconnects.
type announcer struct {
	cfg        *Config
	view       func() stateView
	clock      *termClock
	leadership *leadership
	net        *messenger
	workers    *workerTable
	apps       *appTable
	claims     *claimArbiter
	prober     *prober

	lastAttach time.Time // when a peer that owed a response last attached
}

// awaitWorker repeats MasterChanged until the worker responds with a report. It gets no new work meanwhile. This is
// also the only way to request a report from a registered worker.
func (n *announcer) awaitWorker(w *workerSession) {
	if w.owesResponse() {
		return
	}
	// A successor would answer in its place, and each of those reports would end the successor's unconfirmed launches.
	replaced := func() bool {
		holder := n.view().WorkerAt(&w.addr)
		return holder != nil && holder.ID != w.id
	}
	now := n.clock.now()
	n.await(&w.session, now, now.Add(n.cfg.RecoveryTimeout), replaced)
	n.workers.deadlinesChanged()
}

// awaitApp repeats MasterChanged until the driver acknowledges it.
func (n *announcer) awaitApp(a *appSession) {
	if !a.owesResponse() {
		n.await(&a.session, n.clock.now(), a.lastSignOfLife(n.cfg).Add(n.cfg.offlineTimeout()), a.paused)
	}
}

// recallApp is awaitApp for a driver that may have stopped following this leader.
func (n *announcer) recallApp(a *appSession) {
	n.awaitApp(a)
	a.detach()
}

// await sends the first MasterChanged. It is not repeated while paused returns true.
func (n *announcer) await(s *session, now, deadline time.Time, paused func() bool) {
	s.ask(now, deadline)
	peers := len(n.workers.sessions) + len(n.apps.sessions)
	n.repeatAfter(s, max(minAnnounceInterval, time.Duration(peers)*responseCost), paused)
	n.net.announce(s.peer)
}

func (n *announcer) repeatAfter(s *session, interval time.Duration, paused func() bool) {
	interval = min(interval, maxAnnounceInterval)
	s.await.attempts++
	s.await.repeat = n.clock.after(interval, func() {
		if !paused() {
			n.repeat(s.peer)
		}
		n.repeatAfter(s, 2*interval, paused)
	})
}

func (n *announcer) repeat(to peer) {
	n.net.announce(to)
	if n.net.connected(to.addr) { // Record that the peer is reachable, in case it dies before it responds.
		n.prober.checkReachability(to)
	}
	n.claims.invite(to)
}

// attachWorker records that a worker follows this leader. state is sessionActive if the leader knows what the worker
// runs, and sessionUnreconciled otherwise.
func (n *announcer) attachWorker(w *workerSession, state sessionState) { n.attach(&w.session, state) }

// attachApp records that a driver follows this leader.
func (n *announcer) attachApp(a *appSession) {
	if a.owesResponse() {
		n.scheduleReminders(a)
	}
	a.ping = nil // It may be on a connection that the driver no longer uses.
	n.attach(&a.session, sessionActive)
}

func (n *announcer) attach(s *session, state sessionState) {
	now := n.clock.now()
	if s.owesResponse() {
		n.lastAttach = now
	}
	s.attach(state, now)
}

// scheduleReminders sends MasterChanged twice more to a driver that has just acknowledged it. A delayed message from
// the previous leader could otherwise lead the driver back there, where it would wait forever. A driver that
// was paused reads such messages when it resumes, however late that is.
func (n *announcer) scheduleReminders(a *appSession) {
	if n.clock.sinceElection() > n.cfg.MaxMessageDelay && a.pausedAt.IsZero() {
		return
	}
	remind := func() {
		if !a.ended() && a.attached() && n.leadership.hasLease() {
			n.net.announce(a.peer)
		}
	}
	n.clock.after(n.cfg.MaxMessageDelay/6, remind)
	n.clock.after(n.cfg.MaxMessageDelay, remind)
}
