package leader

import "time"

// scanner runs the periodic checks of the other parts, about once a second.
type scanner struct {
	cfg            *Config
	log            *logger
	view           func() stateView
	clock          *termClock
	leadership     *leadership
	claims         *claimArbiter
	workerMonitor  *workerMonitor
	appMonitor     *appMonitor
	driverRegistry *driverRegistry
	unrunnable     *unrunnableMonitor
	takeover       *takeover
	isolation      *isolationMonitor

	termNumber uint64
	// now is the reading of the clock that detectPause has last checked. A scan takes none of its own, which could
	// include a pause for which no deadline has been extended yet.
	now time.Time
}

func (s *scanner) interval() time.Duration {
	return max(min(s.cfg.WorkerTimeout/10, s.cfg.AppTimeout/10, time.Second), 10*time.Millisecond)
}

// schedule sets the timer for the next scan. If that is more than one interval late, the process has paused.
func (s *scanner) schedule(now time.Time) {
	due := now.Add(s.interval())
	s.clock.timers.Add(due, func() { s.scan(s.now) })
	s.clock.pausedAfter = due.Add(s.interval())
}

func (s *scanner) scan(now time.Time) {
	s.schedule(now)
	s.claims.forgetClosed()
	if !s.leadership.hasLease() {
		return
	}
	if s.leadership.needsResync() {
		s.leadership.enter(termServing)
		s.log.Warn("messages were dropped during a lease lapse, resynchronizing all peers", "term", s.termNumber)
		s.takeover.announceToAll()
	}
	view := s.view()
	if moving := s.isolation.check(view, now); moving {
		return
	}
	s.workerMonitor.scan(view, now)
	s.appMonitor.scan(view, now)
	s.unrunnable.scan(view, s.interval())
	s.driverRegistry.repeatKills(view, now)
}

// detectPause postpones all deadlines if the process was suspended, for example by SIGSTOP. The messages that peers
// sent meanwhile are still in the socket buffers, so the silence was not theirs.
//
// Times that were recorded between the pause and this call need no extension, so none is moved beyond now.
func (s *scanner) detectPause(now time.Time) {
	s.now = now
	if !now.After(s.clock.pausedAfter) {
		return
	}
	pause := now.Sub(s.clock.pausedAfter) + s.interval()
	s.log.Warn("process pause detected, extending heartbeat deadlines", "millis", pause.Milliseconds())
	s.clock.pausedAfter = s.clock.pausedAfter.Add(pause)
	s.clock.timers.Shift(pause)
	s.workerMonitor.postpone(pause, now)
	s.appMonitor.postpone(pause, now)
	s.driverRegistry.postponeKills(pause, now)
}
