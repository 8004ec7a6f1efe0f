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
	lastScan   time.Time
}

func (s *scanner) interval() time.Duration {
	return max(min(s.cfg.WorkerTimeout/10, s.cfg.AppTimeout/10, time.Second), 10*time.Millisecond)
}

// schedule sets the timer for the next scan.
func (s *scanner) schedule() {
	s.lastScan = s.clock.now()
	s.clock.after(s.interval(), s.scan)
}

func (s *scanner) scan() {
	s.schedule()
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
	now := s.clock.now()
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
func (s *scanner) detectPause(now time.Time) {
	pause := now.Sub(s.lastScan) - s.interval()
	if pause <= s.interval() {
		return
	}
	s.log.Warn("process pause detected, extending heartbeat deadlines", "millis", pause.Milliseconds())
	s.lastScan = s.lastScan.Add(pause)
	s.clock.timers.Shift(pause)
	s.workerMonitor.postpone(pause, now)
	s.appMonitor.postpone(pause)
	s.driverRegistry.postponeKills(pause)
}
