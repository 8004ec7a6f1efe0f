package app

import (
	"bytes"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
)

func TestStopShutsDownInOrder(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, m)
	fakemaster.On(m.Master, func(r *fakemaster.Request, k *sparkmsg.KillExecutors) {
		assert.Equal(t, []string{"1"}, k.ExecutorIDs)
		m.Default(r)
	})
	require.NoError(t, a.RequestExecutors(within(t), 2))
	m.grant(a, 0, "127.0.0.1:1")
	m.grant(a, 1, "127.0.0.1:1") // never registers
	waitExecutors(t, a, passed(2, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	stopped := make(chan error, 1)
	ctx := within(t)
	go func() { stopped <- a.Stop(ctx) }()
	eventually.True(t, "stop", func() bool { return x.got("StopExecutor") })
	assert.Empty(t, m.seen("UnregisterApplication"), "unregistered before the executor had ended")
	x.close()
	m.end(a, 0, sparkmsg.ExecutorExited, 0)
	assert.NoError(t, <-stopped)
	r := m.seen("RequestExecutors")
	last := r[len(r)-1].(*sparkmsg.RequestExecutors).ResourceProfileToTotalExecs
	require.Len(t, last, 1)
	assert.Zero(t, last[0].Total)
	assert.Len(t, m.seen("UnregisterApplication"), 1, "not unregistered")
	list := a.Executors()
	e := list[0]
	assert.Nil(t, e.Failure)
	require.NotNil(t, e.ExitStatus)
	assert.Zero(t, *e.ExitStatus)
	assert.Equal(t, sparkmsg.ExecutorExited, e.State)
	e = list[1]
	assert.Nil(t, e.Failure)
	assert.Nil(t, e.ExitStatus)
	assert.Equal(t, sparkmsg.ExecutorKilled, e.State)
	assert.NoError(t, a.Err())
}

// The master does not report the exit of executors that it was asked to kill.
func TestKilledExecutorEndsOnDisconnect(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.ExitWait = timeout }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	require.NoError(t, a.KillExecutors(within(t), []int32{0, 77}))
	e := a.Executors()[0]
	assert.Zero(t, e.Ended, "end of the executor")
	assert.True(t, e.Stopping, "the killed executor is not stopping")
	x.close()
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	e = list[0]
	assert.Equal(t, sparkmsg.ExecutorKilled, e.State)
	assert.Nil(t, e.Failure)
}

func TestStopReportsUnconfirmedSteps(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.Stop = 150 * time.Millisecond }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	m.Stop()
	err := a.Stop(within(t))
	require.Error(t, err, "Stop succeeded without a master")
	for _, part := range []string{"set executor total to 0", "stop executors [0]", "unregister app-"} {
		assert.ErrorContains(t, err, part)
	}
	<-x.done // The executor is disconnected.
}

func TestStopUnregistersDespiteStuckExecutor(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.Stop = 2 * time.Second }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	err := a.Stop(within(t))
	require.Error(t, err)
	assert.Regexp(t, `^stop executors \[0\]`, err.Error())
	assert.Len(t, m.seen("UnregisterApplication"), 1, "not unregistered")
}

func TestWorkerDecommissionDecommissionsExecutors(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	m.push(a, &sparkmsg.ExecutorUpdated{ID: 0, State: sparkmsg.ExecutorDecommissioned})
	eventually.True(t, "DecommissionExecutor", func() bool { return x.got("DecommissionExecutor") })
	answer, err := x.ask("CoarseGrainedScheduler", &sparkmsg.ExecutorDecommissioning{ExecutorID: "0"})
	require.NoError(t, err)
	assert.True(t, answer.(*sparkmsg.Boolean).Value, "ExecutorDecommissioning was answered with false")
	x.close()
	m.end(a, 0, sparkmsg.ExecutorExited, 0)
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	assert.Nil(t, list[0].Failure)
}

func TestRecordsAreBounded(t *testing.T) {
	t.Parallel()
	ended := 0
	a := newApp(t, func(c *Config) { c.OnExecutorEnded = func() { ended++ } }, newMaster(t, sparkmsg.WireB))
	a.update(func() {
		for id := range int32(maxLiveExecutors + 5) {
			a.executorAddedLocked(&sparkmsg.ExecutorAdded{ID: id})
		}
	})
	assert.Len(t, a.Executors(), maxLiveExecutors, "executors tracked")
	a.update(func() {
		for id := range int32(maxLiveExecutors) {
			a.executorUpdatedLocked(&sparkmsg.ExecutorUpdated{ID: id, State: sparkmsg.ExecutorExited})
		}
	})
	list := a.Executors()
	require.Len(t, list, maxEndedExecutors)
	assert.EqualValues(t, maxLiveExecutors-maxEndedExecutors, list[0].ID)
	assert.Equal(t, maxLiveExecutors, ended)
}

// Intact and corrupted messages, in any order, must not affect a valid executor.
func TestGarbageFromExecutors(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	good := dialExecutor(t, a)
	require.NoError(t, good.register(a, 0))
	var frames [][]byte
	for _, release := range []string{"3.5.9", "4.3.0"} {
		files, err := filepath.Glob(filepath.Join("..", "..", "..", "transport", "spark", "sparkmsg", "testdata",
			"executor-"+release, "*.bin"))
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, f := range files {
			raw, err := os.ReadFile(f)
			require.NoError(t, err)
			frames = append(frames, raw)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		nc, err := net.Dial("tcp", a.listener.Addr().String())
		require.NoError(t, err)
		for range 20 {
			raw := bytes.Clone(frames[rng.IntN(len(frames))])
			if rng.IntN(3) > 0 {
				for range 1 + rng.IntN(4) {
					raw[13+rng.IntN(len(raw)-13)] ^= byte(1 << rng.IntN(8))
				}
			}
			if _, err := nc.Write(raw); err != nil {
				break // The driver has closed the connection.
			}
		}
		_ = nc.Close()
	}
	assert.NoError(t, good.heartbeat(0), "the good executor")
	assert.Zero(t, a.Executors()[0].Ended, "the good executor has ended")
}

func TestOnlyLeaderCanEndExecutorsOrApplication(t *testing.T) {
	t.Parallel()
	old, leader := newMaster(t, sparkmsg.WireE), newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, old)
	leader.push(a, &sparkmsg.MasterChanged{Master: leader.Ref()})
	eventually.True(t, "the leader is followed", func() bool { m, _ := a.Master(); return m == leader.Addr.String() })
	leader.grant(a, 0, "127.0.0.1:1")
	x := dialExecutor(t, a)
	waitExecutors(t, a, passed(1, StepGranted))
	require.NoError(t, x.register(a, 0))
	x.send("AppClient", &sparkmsg.ApplicationRemoved{Message: "executor"})
	old.end(a, 0, sparkmsg.ExecutorFailed, 1)
	old.push(a, &sparkmsg.ApplicationRemoved{Message: "deposed"})
	leader.grant(a, 1, "127.0.0.1:1")
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 2 })
	assert.NoError(t, x.heartbeat(0)) // This is handled after its earlier message.
	// Once this message has taken effect, the old master's earlier ones have been handled too.
	old.push(a, &sparkmsg.MasterChanged{Master: old.Ref()})
	eventually.True(t, "the old master to lead again", func() bool {
		m, _ := a.Master()
		return m != leader.Addr.String()
	})
	l := a.Executors()
	require.Len(t, l, 2)
	assert.Zero(t, l[0].Ended, "end of the executor")
	assert.NoError(t, a.Err())
	old.end(a, 1, sparkmsg.ExecutorFailed, 1)
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 2 && !l[1].Ended.IsZero() })
}
