package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	require.NoError(t, err)
	t.Cleanup(w.Close)
	a := newApp(t, func(c *Config) {
		c.Masters, c.Release, c.InitialExecutors = cluster.HostPorts(), "4.3.0", new(int32)
		c.Timers.RegisterEvery, c.Timers.RegisterTries = 2*time.Second, 30
	})
	require.NoError(t, a.Start(within(t)))
	require.NoError(t, a.RequestExecutors(within(t), 2))
	waitExecutors(t, a, func(l []Executor) bool {
		return len(l) == 2 && l[0].Reached(StepRunning) && l[1].Reached(StepRunning)
	})
	old, _ := a.Master()
	cluster.At(old).Kill()
	require.NoError(t, a.RequestExecutors(within(t), 3))
	list := waitExecutors(t, a, func(l []Executor) bool { return len(l) == 3 && l[2].Reached(StepRunning) })
	m, up := a.Master()
	assert.NotEqual(t, old, m)
	require.True(t, up, "the master is not connected")
	assert.EqualValues(t, 2, list[2].ID)
	require.NoError(t, a.RequestExecutors(within(t), 2))
	require.NoError(t, a.KillExecutors(within(t), []int32{1}))
	e := a.Executors()[1]
	assert.Equal(t, sparkmsg.ExecutorKilled, e.State)
	assert.NotZero(t, e.Ended, "end of the executor")
	assert.Nil(t, e.Failure)
	hasState := func(want fsm.AppState) func() bool {
		return func() bool {
			app, ok := cluster.Leader().Server().State().Application(a.ID())
			return ok && app.State == want
		}
	}
	eventually.True(t, "state RUNNING", hasState(fsm.AppRunning))
	require.NoError(t, a.Stop(within(t)))
	eventually.True(t, "no executor left at the worker", func() bool { return len(w.Executors()) == 0 })
	eventually.True(t, "state FINISHED", hasState(fsm.AppFinished))
}
