package leadership

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
)

func TestDescribeElection(t *testing.T) {
	timeout := campaign{reason: "timeout"}
	for _, c := range []struct {
		started campaign
		vacancy node.Vacancy
		cause   leader.ElectionCause
		reason  string
	}{
		{campaign{reason: "transfer from a", planned: true}, node.Vacancy{}, leader.CausePlanned, "transfer from a"},
		{timeout, node.Vacancy{Duration: time.Second}, leader.CauseFailure, "timeout; the previous leader was a"},
		{timeout, node.Vacancy{Duration: time.Minute}, leader.CauseOutage, "timeout; the previous leader was a"},
		{timeout, node.Vacancy{Duration: time.Second, AllDown: true}, leader.CausePlanned, "all masters were down"},
		{timeout, node.Vacancy{Duration: time.Hour, AllDown: true}, leader.CauseOutage, "all masters were down"},
		{timeout, node.Vacancy{QuorumLost: true, Absent: []string{"a", "b"}, Closed: true},
			leader.CauseOutage, "quorum lost: a and b were down"},
		{timeout, node.Vacancy{QuorumLost: true, Absent: []string{"a"}, Witness: "b"},
			leader.CauseOutage, "quorum lost: a was unreachable from b"},
	} {
		want := leader.Election{Reason: c.reason, Cause: c.cause, Leaderless: c.vacancy.Duration}
		assert.Equal(t, want, describeElection(c.started, c.vacancy, "a"), "%+v", c.vacancy)
	}
}
