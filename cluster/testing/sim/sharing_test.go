package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/fsm"
)

// A hundred small applications of one user arrive within seconds, and end one after another.
func TestBurstOfSmallApplications(t *testing.T) {
	capability.NeedTime(t)
	const apps = 100
	for seed := range uint64(3) {
		opt := ScenarioOptions("no-faults", seed)
		opt.Sharing = fsm.Sharing{On: true, GraceMillis: 15_000}
		opt.Workers = 3
		opt.Apps = apps
		opt.Active = 2 * time.Minute
		opt.Load = LoadOptions{Small: true, Unregister: time.Minute}
		s := NewSim(seed, opt, false)
		require.NoError(t, s.Run().Err, "seed %d", seed)
		m := fsm.NewMachine()
		mostWaiting, mostOvercommitted := 0, 0
		for i, e := range s.raft.log {
			before := m.View()
			m.Apply(uint64(i+1), e.term, e.cmd)
			require.NoError(t, checkBurstStep(before, m.View(), e.cmd), "seed %d, entry %d", seed, i+1)
			mostWaiting = max(mostWaiting, m.View().Totals().AppsWaiting)
			mostOvercommitted = max(mostOvercommitted, m.View().Totals().CoresOvercommitted)
		}
		assert.GreaterOrEqual(t, mostWaiting, apps/4, "seed %d: most applications waiting", seed)
		assert.NotZero(t, mostOvercommitted, "seed %d: most cores overcommitted", seed)
	}
}

func checkBurstStep(before, after fsm.View, cmd fsm.Command) error {
	for w := range after.Workers {
		if w.CoresUsed > fsm.DefaultOvercommit*w.Cores {
			return fmt.Errorf("%s has %d cores, and %d are booked", w.ID, w.Cores, w.CoresUsed)
		}
	}
	_, isReclaim := cmd.(fsm.ReclaimExecutors)
	waiting := ""
	for old := range before.ActiveApplications {
		a, _ := after.Application(old.ID)
		responds := cmd.Header().NowMillis > a.StartMillis+1000 // its registration is complete
		switch {
		case isReclaim && old.ExecutorCount > 0 && a.ExecutorCount == 0:
			return fmt.Errorf("%s has lost its only executor", a.ID)
		case a.State == fsm.AppWaiting && a.NextExecutorID == 0 && responds && waiting == "":
			waiting = a.ID
		case old.NextExecutorID == 0 && a.NextExecutorID > 0 && waiting != "":
			return fmt.Errorf("%s has started before %s", a.ID, waiting)
		}
	}
	return nil
}
