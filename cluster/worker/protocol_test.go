package worker

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

const sleepScript = "exec sleep 600"

func startFakeMaster(t *testing.T, standby bool) *fakemaster.Master {
	return fakemaster.Start(t, fakemaster.Config{Listen: harness.NewHost(t) + ":0", Standby: standby})
}

// startWithFakeMaster returns a worker that has registered with a scripted master.
func startWithFakeMaster(t *testing.T, javaHome string) (*fakemaster.Master, *testWorker) {
	m := startFakeMaster(t, false)
	w := startWorker(t, settings(t, []frame.Address{m.Addr}, 8), javaHome)
	fakemaster.Next[*sparkmsg.WorkerLatestState](m)
	return m, w
}

func testExecutor(t *testing.T, m *fakemaster.Master, app string, id int32) *sparkmsg.LaunchExecutor {
	l := launch(app, id, m.Addr)
	require.NoError(t, l.AppDesc.Bind(sparkmsg.WireB))
	return l
}

func testDriver(t *testing.T, id string) *sparkmsg.LaunchDriver {
	l := driverLaunch(id)
	l.DriverDesc.JarURL = ""
	require.NoError(t, l.DriverDesc.Bind(sparkmsg.WireB))
	return l
}

// checkExistence sends CheckExistence("Worker") and waits for a positive response.
func checkExistence(t *testing.T, m *fakemaster.Master, w *testWorker) {
	t.Helper()
	exists := make(chan bool, 1)
	m.Endpoint.Ask(w.Address(), endpointVerifier, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: endpointWorker},
		eventually.Timeout, func(response sparkmsg.Message, err error) { exists <- err == nil && isTrue(response) })
	require.True(t, <-exists, "CheckExistence failed")
}

// Once CheckExistence("Worker") is answered, the next list of executors includes all earlier launches.
func TestReceiptFollowsQueuedLaunch(t *testing.T) {
	t.Parallel()
	m, w := startWithFakeMaster(t, fakeJava(t, sleepScript))
	for i := range int32(20) {
		m.SendWorker(w.Address(), testExecutor(t, m, "app", i))
		checkExistence(t, m, w)
		m.SendWorker(w.Address(), &sparkmsg.MasterChanged{Master: m.Ref()})
		require.Len(t, fakemaster.Next[*sparkmsg.WorkerSchedulerStateResponse](m).ExecResponses, int(i)+1,
			"executors listed after %d launches", i+1)
	}
}

// A deposed master cannot launch, kill or decommission anything (S19).
func TestDeposedMasterIsRefused_G23(t *testing.T) {
	t.Parallel()
	old, next := startFakeMaster(t, false), startFakeMaster(t, true)
	w := startWorker(t, settings(t, []frame.Address{old.Addr, next.Addr}, 4), fakeJava(t, sleepScript))
	fakemaster.Next[*sparkmsg.WorkerLatestState](old)
	old.SendWorker(w.Address(), testDriver(t, "driver-1"))
	w.waitDriverRunning("driver-1")
	next.SendWorker(w.Address(), &sparkmsg.MasterChanged{Master: next.Ref()})
	require.Len(t, fakemaster.Next[*sparkmsg.WorkerSchedulerStateResponse](next).DriverResponses, 1, "list")
	for _, msg := range []sparkmsg.Message{
		testDriver(t, "driver-2"), &sparkmsg.KillDriver{DriverID: "driver-1"}, testExecutor(t, old, "app", 0),
		&sparkmsg.DecommissionWorker{}, &sparkmsg.ReconnectWorker{MasterURL: old.URL()},
	} {
		old.SendWorker(w.Address(), msg)
	}
	eventually.True(t, "the rejections", func() bool {
		log := w.log.String()
		return strings.Count(log, "rejected message") == 3 && strings.Contains(log, "ignoring ReconnectWorker")
	})
	s := w.View()
	assert.Len(t, s.Drivers, 1)
	assert.Empty(t, s.Executors)
	assert.False(t, s.Decommissioned, "s.Decommissioned")
	assert.Equal(t, next.URL(), s.MasterURL)
	next.SendWorker(w.Address(), testDriver(t, "driver-2"))
	next.SendWorker(w.Address(), &sparkmsg.KillDriver{DriverID: "driver-1"})
	r := fakemaster.Next[*sparkmsg.DriverStateChanged](next)
	assert.Equal(t, "driver-1", r.DriverID)
	assert.Equal(t, sparkmsg.DriverKilled, r.State)
	w.waitDriverRunning("driver-2")
}

// An executor exits when its connection to the worker closes, so an idle connection must stay open.
func TestChildConnectionStaysOpen(t *testing.T) {
	t.Parallel()
	_, w := startWithFakeMaster(t, fakeJava(t, sleepScript))
	child := startFakeMaster(t, true) // only its RPC client is used
	checkExistence(t, child, w)
	time.Sleep(w.cfg.Settings.Timeout / 2) // two heartbeat intervals
	require.True(t, child.Endpoint.Attached(w.Address()), "the worker closed the connection")
	w.stop()
	eventually.True(t, "the connection to close", func() bool { return !child.Endpoint.Attached(w.Address()) })
}

// Run fails if a master rejects the worker, or if no master ever accepts it.
func TestWorkerGivesUp_B020_B023(t *testing.T) {
	t.Parallel()
	rejecting := startFakeMaster(t, false)
	fakemaster.On(rejecting, func(r *fakemaster.Request, _ *sparkmsg.RegisterWorker) {
		r.Conn.Push(endpointWorker, sparkmsg.WireB, &sparkmsg.RegisterWorkerFailed{Message: "duplicate address"})
	})
	for want, m := range map[string]*fakemaster.Master{
		"duplicate address": rejecting, "unresponsive": startFakeMaster(t, true),
	} {
		cfg, _ := newConfig(t, settings(t, []frame.Address{m.Addr}, 1), "")
		if m != rejecting {
			cfg.RetryShort, cfg.Settings.MaxRegistrationRetries = time.Millisecond, 16
		}
		w, err := New(cfg)
		require.NoError(t, err)
		err = w.Run(t.Context())
		assert.ErrorIs(t, err, ErrRegistration, "Run")
		assert.ErrorContains(t, err, want)
	}
}

// A decommissioned worker notifies its master, rejects new executors and keeps the running ones.
func TestDecommissionedWorker(t *testing.T) {
	t.Parallel()
	m, w := startWithFakeMaster(t, fakeJava(t, sleepScript))
	m.SendWorker(w.Address(), testExecutor(t, m, "app", 0))
	require.Equal(t, sparkmsg.ExecutorRunning, fakemaster.Next[*sparkmsg.ExecutorStateChanged](m).State, "first report")
	w.Decommission()
	fakemaster.Next[*sparkmsg.WorkerDecommissioning](m)
	m.SendWorker(w.Address(), testExecutor(t, m, "app", 1))
	r := fakemaster.Next[*sparkmsg.ExecutorStateChanged](m)
	assert.EqualValues(t, 1, r.ExecID)
	assert.Equal(t, sparkmsg.ExecutorFailed, r.State)
	assert.Contains(t, *r.Message, "decommissioned")
	s := w.View()
	assert.Len(t, s.Executors, 1)
	assert.True(t, s.Decommissioned, "s.Decommissioned")
	w.stop()
	r = fakemaster.Next[*sparkmsg.ExecutorStateChanged](m)
	assert.Zero(t, r.ExecID)
	assert.Equal(t, sparkmsg.ExecutorFailed, r.State)
	assert.Equal(t, "Worker shutting down", *r.Message)
	assert.EqualValues(t, 143, *r.ExitStatus)
}

func TestCheckLoopDetectsBlockedLoop(t *testing.T) {
	t.Parallel()
	m, w := startWithFakeMaster(t, "")
	require.NoError(t, w.CheckLoop(t.Context()))
	expect(t, "status line", w.StatusLine(), "registered with "+m.URL()+"; 0 executors, 0 drivers, 0 of 8 cores used")
	release := make(chan struct{})
	w.loop.Post(func() { <-release })
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	assert.ErrorIs(t, w.CheckLoop(ctx), context.DeadlineExceeded, "CheckLoop on a blocked loop")
	close(release)
	require.NoError(t, w.CheckLoop(t.Context()))
}
