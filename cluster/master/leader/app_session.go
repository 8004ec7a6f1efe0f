package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// appSession is the leader's unreplicated state about an application.
type appSession struct {
	session
	// missedSince is set if messages were withheld or may have been lost, until they have been sent again. It is the
	// time of the driver's last message before that.
	missedSince time.Time

	ping     *pendingPing // or nil
	pingedAt time.Time    // when the last ping was sent
	pausedAt time.Time    // when the driver was last found to be paused

	offline         bool          // at the last scan; see Config.offlineTimeout
	executorTimeout time.Duration // how long a silence its executors outlast; 0 until that is needed
	pendingStops    int           // the proposals of stopExecutor that are not applied yet

	connID uint64 // of the connection on which it registered; 0 if it registered with an earlier leader
	// driverConn is the ID of the latest connection on which the driver may have answered before it handled its own ID,
	// or 0. A connection leads to one process for as long as it is open, so a new driver has a later one.
	// ADR 0017 names the exception.
	driverConn uint64
	// confirmed is set once this leader has inherited or proposed the confirmation of the ID. The state can be ahead,
	// because a master may apply its successor's commands before it handles its own step-down.
	confirmed bool
	// relayedAt is when a registration that a standby had passed on was accepted, or zero.
	relayedAt time.Time
	// contender is a registration from the same address, while the driver there is asked for its ID.
	contender *appRegistration

	// desc is the packed description, which all executor launches share.
	desc *sparkmsg.ApplicationDescription
	// pendingTargets counts the RequestExecutors messages that are not applied yet; targetSeq numbers them all.
	pendingTargets, targetSeq int
}

func appPeer(app *fsm.Application) peer {
	return newPeer(app.Driver, endpointAppClient, app.WireVersions)
}

// schedulable reports whether the application may get executors: its driver follows this leader and responds. a may be
// nil.
func (a *appSession) schedulable() bool {
	return a != nil && a.attached() && a.link == linkUp
}

// seen reports whether the driver has ever attached in this term. Until then it may have unregistered without a leader.
func (a *appSession) seen() bool { return a.state != sessionNew && a.state != sessionAwaited }

// noteRegistration records how an accepted registration has arrived, in order to recognize its repetitions.
func (a *appSession) noteRegistration(src source, now time.Time) {
	if src.isAt(a.addr) {
		a.connID = src.conn.ID()
	} else if src.relayed() {
		a.relayedAt = now
	}
}

// detach records that a driver that has been sent MasterChanged may no longer follow this leader.
func (a *appSession) detach() {
	if a.state == sessionQueried {
		a.state = sessionDetached
	}
}

// markUnresponsive records that the driver has failed to answer, so messages to it may be lost.
func (a *appSession) markUnresponsive() {
	a.noteMissed()
	if a.link == linkUp {
		a.link = linkUnresponsive
	}
}

// markDown records that a message to the driver's address might not reach this driver.
func (a *appSession) markDown() { a.link = linkDown }

// markClosed records the end of a connection. A close by the peer counts only if the driver has responded since the
// previous one and since the election, because a proxy also accepts and closes connections for an unreachable driver.
func (a *appSession) markClosed(byPeer bool) {
	if !byPeer {
		a.hungUp = false
	} else if a.seen() && a.link != linkDown {
		a.hungUp = true
	}
	a.markDown()
}

// paused reports whether the driver does not respond although its machine does.
func (a *appSession) paused() bool { return a.ping != nil && a.ping.paused }

// markPaused records that the pending ping is overdue on an open connection.
func (a *appSession) markPaused(now time.Time) {
	a.ping.paused = true
	a.pausedAt = now
}

// excused reports whether a takeover goes on without the driver's response.
func (a *appSession) excused() bool { return a.paused() || a.offline }

// needsProbe reports whether it is in doubt that the driver is alive.
func (a *appSession) needsProbe() bool { return a.session.needsProbe() && !a.paused() }

// lastSignOfLife returns when the driver or its machine last responded. TCP takes about 40 s, a third of the default
// offlineTimeout, to close the connection to a machine that has vanished, so an open one is evidence of that age.
func (a *appSession) lastSignOfLife(cfg *Config) time.Time {
	acknowledged := a.pausedAt.Add(-cfg.offlineTimeout() / 3)
	if acknowledged.After(a.lastSeen) {
		return acknowledged
	}
	return a.lastSeen
}

// noteMissed records that the driver must be sent recent updates again when it returns.
func (a *appSession) noteMissed() {
	if a.missedSince.IsZero() {
		a.missedSince = a.lastSeen
	}
}

// skipReleaseLookup records that an earlier leader has found the application's Spark release.
func (a *appSession) skipReleaseLookup() {
	if a.release == releaseUnasked {
		a.release = releaseSettled
	}
}

// appTable holds the application sessions.
type appTable struct {
	clock *termClock
	net   *messenger

	sessions    map[string]*appSession // by application ID
	driverConns map[string]uint64      // see Core.driverConns
}

// open returns the application's session, creating it if necessary.
func (t *appTable) open(id string, p peer) *appSession {
	a := t.sessions[id]
	if a == nil {
		a = &appSession{session: session{id: id, lastSeen: t.clock.now()}, driverConn: t.driverConns[id]}
		t.sessions[id] = a
	}
	a.update(p)
	return a
}

// sessionOf is open for an application in the replicated state.
func (t *appTable) sessionOf(app *fsm.Application) *appSession {
	isNew := t.sessions[app.ID] == nil
	a := t.open(app.ID, appPeer(app))
	if isNew {
		a.confirmed = app.Confirmed
	}
	return a
}

// remove ends a session. Only appMonitor.drop calls it, which also releases what the session holds.
func (t *appTable) remove(a *appSession) {
	a.end()
	delete(t.sessions, a.id)
}

// peerOf returns the endpoint of a driver, which need not have a session.
func (t *appTable) peerOf(ref fsm.DriverRef) peer {
	p := newPeer(ref.Address, endpointAppClient, ref.WireVersions)
	if a := t.sessions[ref.AppID]; a != nil && !a.versions.IsEmpty() {
		p.versions = a.versions
	}
	return p
}

// notify queues a message for a driver. One that is paused or whose link is down gets the updates that it missed when
// it returns.
func (t *appTable) notify(ref fsm.DriverRef, msg sparkmsg.Message) {
	a := t.sessions[ref.AppID]
	if a != nil && (a.link == linkDown || a.paused()) {
		a.noteMissed()
		return
	}
	t.net.send(t.peerOf(ref), msg)
}
