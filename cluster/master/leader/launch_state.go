package leader

// This file is the state machine of a launch, which the package comment shows as a diagram. launch.go finds the
// evidence and carries out the actions.

type processKind uint8

const (
	kindExecutor processKind = iota
	kindDriver
)

// launchState is what this leader knows about the launch of an executor or driver.
type launchState uint8

const (
	// launchUntracked is a launch of an earlier leader, or of an executor that is being killed.
	launchUntracked launchState = iota
	// launchUnsent is a driver that this leader has placed and could not send.
	launchUnsent
	// launchSent has not been confirmed by the worker, which still has time to do so.
	launchSent
	// launchOverdue was not confirmed in time. The worker's next report decides.
	launchOverdue
	// launchConfirmed is a process that the worker has listed, or whose state it has sent.
	launchConfirmed
	// launchInFlight is a driver that a report lacked while its launch could still arrive on another connection.
	launchInFlight
	// launchExpired is launchInFlight after Config.MaxMessageDelay, when the launch can no longer arrive.
	launchExpired
)

// pending reports whether the launch is unconfirmed and its timeout has yet to pass.
func (s launchState) pending() bool {
	switch s {
	case launchSent, launchInFlight:
		return true
	case launchUntracked, launchUnsent, launchOverdue, launchConfirmed, launchExpired:
	}
	return false
}

// evidence is something that the leader learns about a launch.
type evidence uint8

const (
	// evidenceRunning is a report that lists the process, or an update that says that it has started.
	evidenceRunning evidence = iota
	// evidenceStarting is a report that lists an executor that is still LAUNCHING.
	evidenceStarting
	// evidenceTimeout is the end of the launch's timeout, on a worker that had a chance to start the process.
	evidenceTimeout
	// evidenceTimeoutAway is the same on a worker that may have been blocked, cut off or ignoring launches.
	evidenceTimeoutAway

	// The rest are reports that lack the process.

	// evidenceTooEarly may have been written before the worker handled the launch.
	evidenceTooEarly
	// evidenceUndelivered says nothing about a launch that took another connection and has no receipt.
	evidenceUndelivered
	// evidenceAbsent was written after the worker had handled the launch.
	evidenceAbsent
	// evidenceIgnored is the same, and neither a kill nor a lost connection can have hidden a run of the process.
	evidenceIgnored
)

// launchAction is what the leader does about a launch.
type launchAction uint8

const (
	actionNone         launchAction = iota
	actionStopTimer                 // nothing is awaited any more
	actionRestartTimer              // give the worker another launchTimeout
	actionAsk                       // request a report
	actionAskAnew                   // request a report, and disregard the answers to earlier requests
	actionAskAndWait                // request a report, and restart the timer
	actionAwaitArrival              // wait for Config.MaxMessageDelay
	actionWithdraw                  // take back the placement: an executor gets a new ID, a driver is queued again
	actionEnd                       // end an executor as LOST, or look up the outcome of a driver (driver_outcome.go)
	actionExclude                   // end it, and keep its like off the worker, which cannot decode the launch
)

// nextLaunchState returns the state of a launch after a piece of evidence, and what to do about it. The switches have
// no default, so that a new state or kind of evidence gets no meaning by accident. The linter demands its case.
func nextLaunchState(kind processKind, s launchState, e evidence) (launchState, launchAction) {
	switch e {
	case evidenceRunning:
		return afterPresence(s)
	case evidenceStarting:
		if s == launchOverdue { // It is just slow to start.
			return launchSent, actionRestartTimer
		}
		return afterPresence(s)
	case evidenceTimeout:
		return afterTimeout(s)
	case evidenceTimeoutAway:
		if kind == kindExecutor {
			return s, actionWithdraw
		}
		if s == launchSent { // An undated report from a blocked worker may be older than the launch.
			return s, actionAskAndWait
		}
		return afterTimeout(s)
	case evidenceTooEarly:
		if s == launchUnsent {
			return s, actionWithdraw
		}
	case evidenceUndelivered:
		return afterUndelivered(kind, s)
	case evidenceAbsent:
		return afterAbsence(s)
	case evidenceIgnored:
		if s == launchOverdue {
			return s, actionExclude
		}
		return afterAbsence(s)
	}
	return s, actionNone
}

func afterPresence(s launchState) (launchState, launchAction) {
	switch s {
	case launchSent, launchOverdue, launchConfirmed:
		return launchConfirmed, actionStopTimer
	case launchInFlight, launchExpired:
		return launchUntracked, actionStopTimer
	case launchUntracked, launchUnsent:
	}
	return s, actionNone
}

func afterTimeout(s launchState) (launchState, launchAction) {
	switch s {
	case launchSent: // The process or the network may just be slow. If the worker could decode the launch, it lists it.
		return launchOverdue, actionAsk
	case launchInFlight:
		return launchExpired, actionAskAnew
	case launchUntracked, launchUnsent, launchOverdue, launchConfirmed, launchExpired:
	}
	return s, actionNone
}

func afterAbsence(s launchState) (launchState, launchAction) {
	switch s {
	case launchUnsent:
		return s, actionWithdraw
	case launchUntracked, launchSent, launchOverdue, launchConfirmed, launchInFlight, launchExpired:
		return s, actionEnd
	}
	return s, actionNone
}

func afterUndelivered(kind processKind, s launchState) (launchState, launchAction) {
	switch s {
	case launchUnsent:
		return s, actionWithdraw
	case launchUntracked, launchSent, launchOverdue, launchConfirmed:
		if kind == kindDriver {
			// The launch may arrive for as long as its sender's kernel retransmits it. The wait starts now, because a
			// worker that was paused until this report may not have read its other connections yet.
			return launchInFlight, actionAwaitArrival
		}
		if s == launchUntracked { // Should the launch arrive after all, the executor is killed.
			return s, actionEnd
		}
	case launchExpired:
		if kind == kindDriver {
			return s, actionEnd
		}
	case launchInFlight: // The timer is running.
	}
	return s, actionNone
}
