package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/spark/sparkmsg"
)

func TestRunAgainstOurMaster(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, 1)
	report := mustRun(t, Config{
		Masters: cluster.Addresses(), Phases: Phases,
		Workers: 20, Apps: 3, Executors: 4, Drivers: 5,
		Duration: 300 * time.Millisecond, Timeout: eventually.Timeout,
	})
	for name, want := range map[string]int{
		"worker registrations": 20, "executors of applications": 12, "executor launches, at once": 20, "driver kills": 5,
	} {
		assert.Equal(t, want, count(t, report, name), "%s: count", name)
	}
}

func TestRunFollowsTheLeaderThatAStandbyNames(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, 3)
	report := mustRun(t, Config{
		Masters: []sparkmsg.Address{cluster.Standbys()[0].Address()}, Phases: []Phase{PhaseApps, PhaseDrivers},
		Workers: 3, Apps: 1, Drivers: 1, Timeout: eventually.Timeout,
	})
	assert.Equal(t, cluster.Leader().String(), report.Leader)
}
