package leadership

import (
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
)

const (
	// campaignTTL limits how long a campaign's reason is used: another node may have won that election.
	campaignTTL = 5 * time.Second
	// longVacancy is the time without a leader that is an outage whatever its cause.
	longVacancy = 5 * time.Second
)

// campaign records why this node last started an election.
type campaign struct {
	reason  string
	planned bool
	at      time.Time
}

// Campaigning notes why the node is starting an election. If it wins, the leader service records that reason. planned
// is false if the election follows a failure.
func (c *Controller) Campaigning(reason string, planned bool) {
	c.campaign.Store(&campaign{reason: reason, planned: planned, at: time.Now()})
}

// election describes the election that this node has just won. Each recorded reason is used once.
func (c *Controller) election(term uint64) leader.Election {
	started := campaign{reason: "leader heartbeat timeout"}
	if last := c.campaign.Swap(nil); last != nil && time.Since(last.at) < campaignTTL {
		started = *last
	}
	if !c.node().View().HadLeader() {
		return leader.Election{Reason: started.reason}
	}
	return describeElection(started, c.node().Vacancy(term), c.node().RecordedLeader())
}

// describeElection names the previous leader, which has no other record of its own crash.
func describeElection(started campaign, v node.Vacancy, previous string) leader.Election {
	e := leader.Election{Reason: started.reason, Leaderless: v.Duration, Cause: leader.CauseFailure}
	switch {
	case v.AllDown:
		e.Reason = "all masters were down"
	case v.QuorumLost && !started.planned:
		e.Reason = describeAbsence(v)
	}
	switch {
	case v.Duration >= longVacancy, v.QuorumLost && !started.planned:
		e.Cause = leader.CauseOutage
	case started.planned, v.AllDown:
		e.Cause = leader.CausePlanned
	}
	explained := e.Reason != started.reason
	if !explained && !strings.Contains(e.Reason, previous) {
		e.Reason += "; the previous leader was " + previous
	}
	return e
}

func describeAbsence(v node.Vacancy) string {
	masters := english.WordSeries(v.Absent, "and") + " " + english.PluralWord(len(v.Absent), "was", "were")
	if v.Closed {
		return "quorum lost: " + masters + " down"
	}
	return "quorum lost: " + masters + " unreachable from " + v.Witness
}
