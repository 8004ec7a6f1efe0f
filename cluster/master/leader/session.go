package leader

import (
	"time"

	"raftmaster/cluster/internal/timers"
)

// A session consists of four small state machines, which the package comment shows as diagrams. Their states are
// declared here, and they change only in the methods of this file, worker_session.go and app_session.go.

// sessionState says whether a peer follows this leader.
type sessionState uint8

const (
	// sessionNew is a peer that has neither been sent MasterChanged nor had a registration accepted.
	sessionNew sessionState = iota
	// sessionAwaited is a peer that has been sent MasterChanged and has never attached in this term.
	sessionAwaited
	// sessionUnreconciled is a registered worker that may run processes of which the leader does not know.
	sessionUnreconciled
	// sessionActive is a peer that follows this leader. It is the only state in which a worker gets new work.
	sessionActive
	// sessionQueried is an attached peer that has been sent MasterChanged again, for its report or its ID.
	sessionQueried
	// sessionDetached is an application whose driver responds to probes, but may no longer follow this leader.
	sessionDetached
)

// linkState says whether messages reach a peer.
type linkState uint8

const (
	linkUp linkState = iota
	// linkUnresponsive is a driver that has failed to answer a ping or MasterChanged. It is probed.
	linkUnresponsive
	// linkDown is a peer whose connection has closed, a worker that is silent in a takeover, or a driver whose address
	// another may have taken. Messages to a driver are withheld, because they could reach a new driver at that address.
	linkDown
)

// lifeState says whether a peer is being removed.
type lifeState uint8

const (
	lifeOpen lifeState = iota
	// lifeEnding is a peer for which RemoveWorker or FinishApplication has been proposed.
	lifeEnding
	// lifeEnded is a session that has left its table. Timers and callbacks that still hold it do nothing.
	lifeEnded
)

// releaseState is the progress of the lookup of a peer's Spark release.
type releaseState uint8

const (
	releaseUnasked releaseState = iota
	releasePending
	// releaseSettled means that the release is known, or that the wait for it is over.
	releaseSettled
	// releaseUnsupported is a worker that gets no work. An application is finished instead.
	releaseUnsupported
)

// session is the unreplicated state that workers and applications have in common.
type session struct {
	peer
	id string

	state   sessionState
	link    linkState
	life    lifeState
	release releaseState

	// await is set in the states in which the peer owes a response to MasterChanged, and nil in the others.
	await      *awaitedResponse
	lastSeen   time.Time     // of any message; for a worker, read it with lastContact
	probeDelay time.Duration // the current backoff between probes
	// hungUp is set for a driver that has closed its connection and has not responded since. A machine without a
	// network cannot close one, so any failed probe then counts like a refusal.
	hungUp bool
}

// awaitedResponse tracks the repetition of MasterChanged to one peer.
type awaitedResponse struct {
	since    time.Time
	deadline time.Time // when the peer is given up
	attempts int
	repeat   *timers.Timer
}

// attached reports whether the peer has registered with this leader or responded to its MasterChanged.
func (s *session) attached() bool {
	return s.state == sessionUnreconciled || s.state == sessionActive || s.state == sessionQueried
}

// owesResponse reports whether MasterChanged is being repeated to the peer.
func (s *session) owesResponse() bool {
	return s.state == sessionAwaited || s.state == sessionQueried || s.state == sessionDetached
}

func (s *session) ended() bool { return s.life == lifeEnded }

// needsProbe reports whether it is in doubt that the peer is alive.
func (s *session) needsProbe() bool { return s.link != linkUp && !s.ended() }

// ask records that a peer that owed no response is being sent MasterChanged.
func (s *session) ask(now, deadline time.Time) {
	s.await = &awaitedResponse{since: now, deadline: deadline}
	if s.state == sessionNew {
		s.state = sessionAwaited
	} else {
		s.state = sessionQueried
	}
}

// attach records that the peer follows this leader. state is sessionActive or sessionUnreconciled.
func (s *session) attach(state sessionState, now time.Time) {
	if s.owesResponse() {
		s.await.repeat.Stop()
		s.await = nil
	}
	s.state = state
	s.probeDelay = 0
	s.markUp(now)
}

// markUp records a message that proves that the link works.
func (s *session) markUp(now time.Time) {
	s.link = linkUp
	s.lastSeen = now
	s.hungUp = false
}

// beginEnding records that the peer's removal is being proposed. It returns false if that has happened already.
func (s *session) beginEnding() bool {
	if s.life != lifeOpen {
		return false
	}
	s.life = lifeEnding
	return true
}

// cancelEnding records that the proposal has failed.
func (s *session) cancelEnding() {
	if s.life == lifeEnding {
		s.life = lifeOpen
	}
}

// end records that the session has left its table.
func (s *session) end() {
	s.life = lifeEnded
	if s.owesResponse() {
		s.await.repeat.Stop()
	}
}

// beginReleaseLookup records the start of the lookup. It returns false if none is needed any more.
func (s *session) beginReleaseLookup() bool {
	if s.release != releaseUnasked {
		return false
	}
	s.release = releasePending
	return true
}

// endReleaseWait stops waiting for the release, and reports whether the session was waiting.
func (s *session) endReleaseWait() bool {
	if s.release != releasePending {
		return false
	}
	s.release = releaseSettled
	return true
}

// update records the peer's address and narrows its wire versions.
func (s *session) update(p peer) {
	s.peer = peer{p.addr, p.endpoint, s.versions.Narrow(p.versions)}
}

// postponeResponse gives a peer that owes a response d more time, but no more than has passed since it was asked.
func (s *session) postponeResponse(d time.Duration, now time.Time) {
	if s.owesResponse() {
		d = min(d, now.Sub(s.await.since))
		s.await.since = s.await.since.Add(d)
		s.await.deadline = s.await.deadline.Add(d)
	}
}
