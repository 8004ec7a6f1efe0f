package sim

import (
	"fmt"
	"testing"
	"time"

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
		if err := s.Run().Err; err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		m := fsm.NewMachine()
		mostWaiting, mostOvercommitted := 0, 0
		for i, e := range s.raft.log {
			before := m.View()
			m.Apply(uint64(i+1), e.term, e.cmd)
			if err := checkBurstStep(before, m.View(), e.cmd); err != nil {
				t.Fatalf("seed %d, entry %d: %v", seed, i+1, err)
			}
			mostWaiting = max(mostWaiting, m.View().Totals().AppsWaiting)
			mostOvercommitted = max(mostOvercommitted, m.View().Totals().CoresOvercommitted)
		}
		if mostWaiting < apps/4 || mostOvercommitted == 0 {
			t.Errorf("seed %d: at most %d applications waited, and %d cores were overcommitted",
				seed, mostWaiting, mostOvercommitted)
		}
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
