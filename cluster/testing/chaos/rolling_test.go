package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/tier"
)

// TestRollingRestart restarts every master in turn under load, and waits only for "raftctl health" in between. The
// pause of writes depends on the machine, so only tier long checks its bound.
func TestRollingRestart(t *testing.T) {
	tier.Need(t, tier.CI)
	const maxPause = time.Second
	rounds := 2
	if tier.Includes(tier.Long) {
		rounds = 20
	}
	c := NewCluster(t, Options{Masters: 3, Programs: programs(t)})
	load := c.StartLoad(1)
	awaitHealth := func() {
		t.Helper()
		eventually.True(t, "raftctl health", func() bool {
			tolerance, healthy := c.Health()
			if healthy {
				require.EqualValues(t, 1, tolerance, "the tolerance when raftctl health succeeds")
			}
			return healthy
		})
	}
	awaitWrite := func(when string) {
		t.Helper()
		now := time.Now()
		eventually.True(t, "a write "+when, func() bool { return load.wroteSince(now) })
	}
	awaitWrite("before the first restart")
	start := time.Now()
	for range rounds {
		for _, m := range c.Masters() {
			awaitHealth()
			require.Zero(t, m.Stop(), "exit code of %s", m.Name())
			awaitWrite("without " + m.Name())
			m.Start()
		}
	}
	awaitHealth()
	pause := load.LongestPause(start, time.Now())
	t.Logf("rolling restart: %d rounds, longest pause of writes %v", rounds, pause.Round(time.Millisecond))
	if tier.Includes(tier.Long) && pause > maxPause {
		t.Errorf("writes paused for %v, want at most %v", pause, maxPause)
	}
}
