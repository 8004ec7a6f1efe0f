package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// ElectionCause says how an election appears in the history.
type ElectionCause int

// The causes of an election.
const (
	CausePlanned ElectionCause = iota // a first start, a transfer or a quick restart of all masters
	CauseFailure                      // the previous leader failed, and was replaced at once
	CauseOutage                       // the cluster lost its quorum, or had no leader for long
)

// Election describes why a master has become the leader.
type Election struct {
	Reason string
	Cause  ElectionCause
	// Leaderless is how long the cluster had no leader, or 0 if that is unknown.
	Leaderless time.Duration
}

// events returns the events for the election of the master at address. At most one is a failure.
func (e Election) events(address string) []fsm.Event {
	elected := fsm.Event{Kind: EventLeader, Subject: address, Message: "elected", Reason: e.Reason}
	duration := adminapi.FormatDuration(e.Leaderless.Truncate(time.Millisecond)) // as it is stored
	switch e.Cause {
	case CauseOutage:
		elected.Reason = "the outage has ended"
		outage := fsm.Event{
			Kind: fsm.EventOutage, Message: "no leader for " + duration, Reason: e.Reason, Failure: true,
		}
		return []fsm.Event{outage, elected}
	case CauseFailure:
		elected.Reason = "failover after " + duration + ": " + e.Reason
		elected.Failure = true
	case CausePlanned:
	}
	return []fsm.Event{elected}
}
