package master_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

// The replicated leader history lets an operator distinguish a first start, a planned transfer and a failure.
func TestLeaderHistoryRecordsElectionReasons(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	// The texts are the node's. Each election must have one of its own, not the fallback for a heartbeat timeout.
	seen := map[string]bool{"": true, "leader heartbeat timeout": true}
	checkReason := func(election, previous string) {
		t.Helper()
		l := c.leader().Server()
		var last fsm.LeaderRecord
		eventually.True(t, "the record of the "+election, func() bool {
			for _, r := range l.State().LeaderHistory() {
				last = r
			}
			return last.Term == l.Node().Status().Term
		})
		cause, _, _ := strings.Cut(last.Reason, ";")
		assert.False(t, seen[cause], "the %s has the cause of an earlier election: %q", election, last.Reason)
		assert.Contains(t, last.Reason, previous, "reason for the %s", election)
		seen[cause] = true
	}
	checkReason("first election", "")
	old := c.leader()
	old.Stop()
	checkReason("transfer", old.String())
	// On a loaded machine both followers may campaign at once. After such a split vote, Raft's own timeout elects one.
	for attempt := 1; ; attempt++ {
		old.Start()
		c.settle()
		eventually.True(t, "all voters to be in contact", func() bool {
			return !slices.ContainsFunc(c.masters, func(m *member) bool {
				return m.Server().Brief().Quorum.Reachable != 3
			})
		})
		old = c.leader()
		term := old.Server().Node().Status().Term
		old.Kill()
		if c.leader().Server().Node().Status().Term == term+1 || attempt == 5 {
			break
		}
	}
	checkReason("failover", old.String())
}
