package leader

import (
	"fmt"
	"time"

	"raftmaster/cluster/internal/timers"
)

const (
	// minAnnounceInterval and maxAnnounceInterval bound the backoff between repetitions of MasterChanged.
	minAnnounceInterval = 100 * time.Millisecond
	maxAnnounceInterval = 5 * time.Second
	// responseCost is roughly the time that the leader needs for one peer's response. Repeating MasterChanged before
	// all responses can have been handled would only add load.
	responseCost = 200 * time.Microsecond
	// responseTimeout is how long a peer may take to respond to a takeover before it is probed.
	responseTimeout = 5 * time.Second
	// takeoverPoll is the interval at which a new leader checks whether its takeover is complete.
	takeoverPoll = time.Second
)

// takeover brings peers over to this leader by repeating MasterChanged until they respond. The leader has to reach out:
// after its first attempt a worker contacts only its last master, and an application never reconnects.
//
// A takeover blocks nothing. New registrations are served at once, and each worker gets work as soon as it has
// responded.
type takeover struct {
	*term
	lastAttach time.Time // when an awaited peer last responded
	// inherited holds the sessions of the live workers and applications of the previous term.
	inherited []*session
}

// awaitState tracks a peer that has not responded to MasterChanged yet.
type awaitState struct {
	since    time.Time
	deadline time.Time // when the peer is given up
	attempts int
	repeat   *timers.Timer
}

// stop ends the repetition of MasterChanged. a may be nil.
func (a *awaitState) stop() {
	if a != nil {
		a.repeat.Stop()
	}
}

// postpone moves the times forward by d. a may be nil.
func (a *awaitState) postpone(d time.Duration) {
	if a != nil {
		a.since, a.deadline = a.since.Add(d), a.deadline.Add(d)
	}
}

// start announces this leader to every peer in the replicated state. It runs on election, and again after a lease
// lapse.
func (k *takeover) start() {
	view := k.view()
	k.inherited = nil
	for entry := range view.Workers {
		w := k.workers.open(entry.ID, workerPeer(entry))
		k.awaitWorker(w)
		if entry.Release != "" {
			k.releases.applyWorkerRelease(w, entry.Release)
		}
		if entry.Undialable {
			k.claims.invite(w.peer)
		}
		if entry.Live() {
			k.releases.findWorker(w)
			k.inherited = append(k.inherited, &w.session)
		}
	}
	for app := range view.ActiveApplications {
		a := k.apps.open(app.ID, appPeer(app))
		a.releaseRequested = a.releaseRequested || app.Release != ""
		k.awaitApp(a)
		k.releases.findApp(a)
		k.inherited = append(k.inherited, &a.session)
	}
	k.drivers.inheritKills(view)
	k.resendNotifications(view)
	k.after(responseTimeout, k.probeSilentPeers)
}

// recordWhenDone records the outcome of the takeover once every inherited peer has responded or has been removed.
func (k *takeover) recordWhenDone() {
	view, attached := k.view(), 0
	for _, s := range k.inherited {
		if s.attached {
			attached++
		} else if s.await != nil && (view.LiveWorker(s.id) != nil || view.ActiveApplication(s.id) != nil) {
			k.after(takeoverPoll, k.recordWhenDone)
			return
		}
	}
	if len(k.inherited) > 0 {
		took := max(0, k.lastAttach.Sub(k.electedAt)).Round(time.Millisecond)
		k.event(EventTakeover, k.cfg.Self.String(), "took over",
			fmt.Sprintf("%d of %d workers and applications reattached in %s", attached, len(k.inherited), took))
	}
	k.inherited = nil
}

// awaitWorker repeats MasterChanged until the worker responds with a report. It gets no new work meanwhile. This is
// also the only way to request a report from a registered worker.
func (k *takeover) awaitWorker(w *workerSession) {
	if w.await == nil {
		w.reconciled = false
		w.reportSeq = k.await(&w.session, k.now().Add(k.cfg.RecoveryTimeout))
		k.liveness.deadlinesChanged()
	}
}

// awaitApp repeats MasterChanged until the driver acknowledges it.
func (k *takeover) awaitApp(a *appSession) {
	if a.await == nil {
		k.await(&a.session, a.lastSeen.Add(k.cfg.AppTimeout))
	}
}

// await sends the first MasterChanged and returns its sequence number.
func (k *takeover) await(s *session, deadline time.Time) uint64 {
	s.await = &awaitState{since: k.now(), deadline: deadline}
	peers := len(k.workers.sessions) + len(k.apps.sessions)
	k.repeatAfter(s, max(minAnnounceInterval, time.Duration(peers)*responseCost))
	return k.announce(s.peer)
}

func (k *takeover) repeatAfter(s *session, interval time.Duration) {
	interval = min(interval, maxAnnounceInterval)
	s.await.attempts++
	s.await.repeat = k.after(interval, func() {
		k.announce(s.peer)
		if k.connected(s.addr) { // Record that the peer is reachable, in case it dies before it responds.
			k.liveness.probeReachability(s.peer)
		}
		k.claims.invite(s.peer)
		k.repeatAfter(s, 2*interval)
	})
}

func (k *takeover) announce(to peer) uint64 { return k.send(to, k.cfg.masterChanged()) }

// attach records that a peer follows this leader.
func (k *takeover) attach(s *session) {
	s.attached, s.probeDelay = true, 0
	if s.await != nil {
		s.await.stop()
		s.await, k.lastAttach = nil, k.now()
	}
}

// scheduleReminders sends MasterChanged twice more to a driver that has just acknowledged it. A delayed message from
// the previous leader could otherwise lead the driver back there, where it would wait forever.
func (k *takeover) scheduleReminders(a *appSession) {
	if k.now().Sub(k.electedAt) > k.cfg.MaxMessageDelay {
		return
	}
	for _, delay := range []time.Duration{k.cfg.MaxMessageDelay / 6, k.cfg.MaxMessageDelay} {
		k.after(delay, func() {
			if k.apps.current(a) && a.attached && k.hasLease() {
				k.announce(a.peer)
			}
		})
	}
}

// probeSilentPeers probes the peers that have not responded to the takeover. They have no connection that could close,
// so only the long timeouts would otherwise reveal that they died together with the previous leader.
func (k *takeover) probeSilentPeers() {
	for _, id := range sortedKeys(k.workers.sessions) {
		w := k.workers.sessions[id]
		w.syncHeartbeat()
		if w.silent() && k.view().LiveWorker(id) != nil {
			k.liveness.probeWorker(w)
		}
	}
	for _, id := range sortedKeys(k.apps.sessions) {
		if a := k.apps.sessions[id]; a.await != nil && !a.attached {
			a.unresponsive = true
			k.liveness.probeApp(a)
		}
	}
}
