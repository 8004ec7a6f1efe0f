package load

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
)

// hold runs testConfig against m until PhaseHold has begun. The returned function interrupts the run.
func hold(t *testing.T, m *fakemaster.Master) (interrupt func() *Report) {
	ctx, cancel := context.WithCancel(t.Context())
	cfg := testConfig(m, PhaseApps, PhaseBurst, PhaseHold)
	cfg.Duration = time.Hour
	holding := make(chan struct{})
	begin := sync.OnceFunc(func() { close(holding) })
	cfg.Progress = func(p Progress) {
		if p.Phase == "steady heartbeats" {
			begin()
		}
	}
	var report *Report
	var err error
	var run sync.WaitGroup
	t.Cleanup(run.Wait)
	run.Go(func() {
		defer begin()
		report, err = Run(ctx, cfg)
	})
	<-holding
	return func() *Report {
		cancel()
		run.Wait()
		require.NoError(t, err)
		return report
	}
}

func TestFailoverInHold(t *testing.T) {
	for name, c := range map[string]struct {
		crash         bool
		workers, apps int // that the new leader calls
		want          map[string]int
	}{
		"crash":                 {true, 30, 4, map[string]int{}},
		"transfer":              {false, 30, 4, map[string]int{}},
		"forgotten application": {true, 30, 3, map[string]int{"not re-attached": 1}},
		"forgotten workers":     {false, 28, 4, map[string]int{"not re-attached": 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := startScheduler(t, sparkmsg.WireE).Master
			next := fakemaster.Start(t, fakemaster.Config{Version: sparkmsg.WireE})
			interrupt := hold(t, old)
			if c.crash {
				old.Stop()
			}
			changed := &sparkmsg.MasterChanged{Master: next.Ref()}
			for _, w := range fakemaster.Received[*sparkmsg.RegisterWorker](old)[:c.workers] {
				next.SendWorker(*w.Worker.Address, changed)
			}
			for _, a := range fakemaster.Received[*sparkmsg.RegisterApplication](old)[:c.apps] {
				next.SendApp(*a.Driver.Address, changed)
			}
			eventually.True(t, "the responses to MasterChanged", func() bool {
				workers := fakemaster.Received[*sparkmsg.WorkerSchedulerStateResponse](next)
				apps := fakemaster.Received[*sparkmsg.MasterChangeAcknowledged](next)
				return len(workers) == c.workers && len(apps) == c.apps
			})
			require.Equal(t, c.want, interrupt().Errors)
		})
	}
}

func TestHoldFailsIfNoLeaderFollows(t *testing.T) {
	t.Parallel()
	eventually.True(t, "a run whose peers notice the crash before the interrupt", func() bool {
		m := startScheduler(t, sparkmsg.WireE).Master
		interrupt := hold(t, m)
		m.Stop()
		return interrupt().Errors["not re-attached"] > 0
	})
}
