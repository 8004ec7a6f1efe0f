package app

import (
	"testing"
	"time"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// The application gets executors from real masters and a simulated worker, survives a failover and stops cleanly.
func TestWithRealMasters(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, 3)
	w, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common:    testpeer.Common{Host: harness.NewHost(t), Masters: cluster.Addresses(), WireVersion: sparkmsg.WireE},
		Heartbeat: time.Second, RetryShort: 500 * time.Millisecond, RetryLong: time.Second, MaxTries: 500,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	a := newApp(t, func(c *Config) {
		c.Masters, c.Release, c.InitialExecutors = cluster.HostPorts(), "4.3.0", new(int32)
		c.Timers.RegisterEvery, c.Timers.RegisterTries = 2*time.Second, 30
	})
	if err := a.Start(within(t)); err != nil {
		t.Fatal(err)
	}
	if err := a.RequestExecutors(within(t), 2); err != nil {
		t.Fatal(err)
	}
	waitExecutors(t, a, func(l []Executor) bool {
		return len(l) == 2 && l[0].Reached(StepRunning) && l[1].Reached(StepRunning)
	})
	old, _ := a.Master()
	cluster.At(old).Kill()
	if err := a.RequestExecutors(within(t), 3); err != nil {
		t.Fatal(err)
	}
	list := waitExecutors(t, a, func(l []Executor) bool { return len(l) == 3 && l[2].Reached(StepRunning) })
	if m, up := a.Master(); m == old || !up || list[2].ID != 2 {
		t.Errorf("master %s, connected %v, executors %+v", m, up, list)
	}
	if err := a.RequestExecutors(within(t), 2); err != nil {
		t.Fatal(err)
	}
	if err := a.KillExecutors(within(t), []int32{1}); err != nil {
		t.Fatal(err)
	}
	if e := a.Executors()[1]; e.State != sparkmsg.ExecutorKilled || e.Ended.IsZero() || e.Failure != nil {
		t.Errorf("%+v", e)
	}
	hasState := func(want fsm.AppState) func() bool {
		return func() bool {
			app, ok := cluster.Leader().Server().State().Application(a.ID())
			return ok && app.State == want
		}
	}
	eventually.True(t, "state RUNNING", hasState(fsm.AppRunning))
	if err := a.Stop(within(t)); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "no executor left at the worker", func() bool { return len(w.Executors()) == 0 })
	eventually.True(t, "state FINISHED", hasState(fsm.AppFinished))
}
