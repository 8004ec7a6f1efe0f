package leader

import (
	"fmt"
	"time"
)

const (
	// responseTimeout is how long a peer may take to respond to a takeover before it is probed.
	responseTimeout = 5 * time.Second
	// takeoverPoll is the interval at which a new leader checks whether its takeover is complete.
	takeoverPoll = time.Second
)

// takeover brings the peers in the replicated state over to a new leader, and repeats the notifications that they may
// have missed (resend.go).
//
// A takeover blocks nothing. New registrations are served at once, and each worker gets work as soon as it has
// responded.
type takeover struct {
	cfg            *Config
	log            *logger
	view           func() stateView
	clock          *termClock
	workers        *workerTable
	apps           *appTable
	claims         *claimArbiter
	announcer      *announcer
	removals       *removalNotifier
	workerMonitor  *workerMonitor
	appMonitor     *appMonitor
	releases       *releaseFinder
	driverRegistry *driverRegistry
	parked         *parkReminder

	// inherited holds the sessions of the live workers and applications of the previous term.
	inherited []*session
}

// start begins the takeover after an election.
func (k *takeover) start() {
	k.announceToAll()
	k.clock.after(takeoverPoll, k.recordWhenDone)
}

// announceToAll announces this leader to every peer in the replicated state. It runs again after a lease lapse.
func (k *takeover) announceToAll() {
	view := k.view()
	k.inherited = nil
	for entry := range view.Workers {
		w := k.workers.sessionOf(entry)
		k.announcer.awaitWorker(w)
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
		a := k.apps.sessionOf(app)
		if app.Release != "" {
			a.skipReleaseLookup()
		}
		k.announcer.awaitApp(a)
		k.releases.findApp(a)
		k.inherited = append(k.inherited, &a.session)
	}
	k.driverRegistry.inheritKills(view)
	k.resendNotifications(view)
	k.clock.after(responseTimeout, k.probeSilentPeers)
}

// recordWhenDone records the outcome of the takeover once every inherited peer is attached, paused, offline or removed.
func (k *takeover) recordWhenDone() {
	view := k.view()
	attached := 0
	for _, s := range k.inherited {
		if s.attached() {
			attached++
			continue
		}
		inState := view.LiveWorker(s.id) != nil || view.ActiveApplication(s.id) != nil
		app := k.apps.sessions[s.id]
		excused := app != nil && app.excused()
		if s.owesResponse() && inState && !excused {
			k.clock.after(takeoverPoll, k.recordWhenDone)
			return
		}
	}
	if len(k.inherited) > 0 {
		k.log.Info("Recovery complete - resuming operations!")
		took := max(0, k.announcer.lastAttach.Sub(k.clock.electedAt)).Round(time.Millisecond)
		k.log.event(EventTakeover, k.cfg.Self.String(), "took over",
			fmt.Sprintf("%d of %d workers and applications reattached in %s", attached, len(k.inherited), took))
	}
	k.inherited = nil
}

// probeSilentPeers probes the peers that have not responded to the takeover. They have no connection that could close,
// so only the long timeouts would otherwise reveal that they died together with the previous leader.
func (k *takeover) probeSilentPeers() {
	for _, id := range sortedKeys(k.workers.sessions) {
		w := k.workers.sessions[id]
		if w.silent() && k.view().LiveWorker(id) != nil {
			k.workerMonitor.probe(w)
		}
	}
	for _, id := range sortedKeys(k.apps.sessions) {
		a := k.apps.sessions[id]
		if a.state == sessionAwaited || a.state == sessionDetached {
			a.markUnresponsive()
			k.appMonitor.probe(a)
		}
	}
}
