package testpeer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/cluster/testing/sparkclient"
	"raftmaster/transport/spark/sparkmsg"
)

func common(masters ...*fakemaster.Master) Common {
	var c Common
	for _, m := range masters {
		c.Masters = append(c.Masters, m.Addr)
	}
	return c
}

// start returns a function that checks the result of a peer's constructor and closes the peer after the test.
func start[P interface{ Close() }](p P, err error) func(*testing.T) P {
	return func(t *testing.T) P {
		t.Helper()
		require.NoError(t, err)
		t.Cleanup(p.Close)
		return p
	}
}

func waitFor(t *testing.T, log *EventLog, kind string) Event {
	t.Helper()
	event, err := log.Wait(kind, eventually.Timeout)
	require.NoError(t, err)
	return event
}

func TestExecutorLifecycleInEveryWireVersion(t *testing.T) {
	for _, version := range sparkmsg.AllWireVersions.Members() {
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			m := fakemaster.Start(t, fakemaster.Config{Version: version})
			cfg := common(m)
			cfg.WireVersion = version
			w := start(NewWorker(WorkerConfig{Common: cfg}))(t)
			fakemaster.Next[*sparkmsg.Heartbeat](m)
			fakemaster.Next[*sparkmsg.WorkerLatestState](m)
			start(NewApp(AppConfig{Common: cfg}))(t)
			desc := fakemaster.Next[*sparkmsg.RegisterApplication](m).AppDescription

			launch := &sparkmsg.LaunchExecutor{MasterURL: m.URL(), AppID: "app", ExecID: 3, AppDesc: desc, Cores: 2}
			m.SendWorker(w.Address(), launch)
			assert.Equal(t, sparkmsg.ExecutorRunning, fakemaster.Next[*sparkmsg.ExecutorStateChanged](m).State,
				"first report")
			m.SendWorker(w.Address(), launch)
			waitFor(t, w.Log(), DidDuplicate)
			assert.EqualValues(t, 2, w.CoresUsed())
			m.SendWorker(w.Address(), &sparkmsg.KillExecutor{MasterURL: m.URL(), AppID: "app", ExecID: 3})
			assert.Equal(t, sparkmsg.ExecutorKilled, fakemaster.Next[*sparkmsg.ExecutorStateChanged](m).State,
				"second report")
			assert.Empty(t, w.Executors())
		})
	}
}

func TestWorkerFollowsNewLeader(t *testing.T) {
	t.Parallel()
	first, second := fakemaster.Start(t, fakemaster.Config{}), fakemaster.Start(t, fakemaster.Config{Standby: true})
	w := start(NewWorker(WorkerConfig{Common: common(first, second), Heartbeat: 10 * time.Millisecond}))(t)
	waitFor(t, w.Log(), "RegisteredWorker")
	fakemaster.Next[*sparkmsg.RegisterWorker](second)

	first.Stop()
	waitFor(t, w.Log(), DidLoseMaster)
	fakemaster.Next[*sparkmsg.RegisterWorker](second)
	second.SendWorker(w.Address(), &sparkmsg.MasterChanged{Master: second.Ref()})
	fakemaster.Next[*sparkmsg.WorkerSchedulerStateResponse](second)
	fakemaster.Next[*sparkmsg.Heartbeat](second)
	got, _ := w.Master()
	assert.Equal(t, second.Addr, got)
}

func TestWorkerClosesConnectionsOnExit(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{})
	fakemaster.On(m, func(_ *fakemaster.Request, msg *sparkmsg.RegisterWorker) {
		m.SendWorker(*msg.Worker.Address, &sparkmsg.RegisterWorkerFailed{Message: "duplicate ID"})
	})
	w := start(NewWorker(WorkerConfig{Common: common(m)}))(t)
	assert.Equal(t, "Worker registration failed: duplicate ID", waitFor(t, w.Log(), DidExit).Note, "exit reason")
	eventually.True(t, "the connection to close", func() bool { return !m.Endpoint.Attached(w.Address()) })
}

func TestAppTracksExecutorsAndFollowsNewLeader(t *testing.T) {
	t.Parallel()
	first, second := fakemaster.Start(t, fakemaster.Config{}), fakemaster.Start(t, fakemaster.Config{Standby: true})
	a := start(NewApp(AppConfig{
		Common: common(first, second), Name: "pi", MaxCores: new(int32(8)), CoresPerExecutor: new(int32(1)),
	}))(t)
	id, err := a.WaitRegistered(eventually.Timeout)
	require.NoError(t, err)
	desc := fakemaster.Next[*sparkmsg.RegisterApplication](first).AppDescription
	assert.Equal(t, "pi", desc.Name, "description")
	assert.EqualValues(t, 8, *desc.MaxCores)
	assert.EqualValues(t, 1, *desc.DefaultProfile.CoresPerExecutor())

	for i, state := range []sparkmsg.ExecutorState{sparkmsg.ExecutorExited, sparkmsg.ExecutorRunning} {
		first.SendApp(a.Address(), &sparkmsg.ExecutorAdded{ID: int32(i), WorkerID: "w", HostPort: "h:1", Cores: 1})
		first.SendApp(a.Address(), &sparkmsg.ExecutorUpdated{ID: int32(i), State: state})
	}
	require.NoError(t, a.Log().WaitCount("ExecutorUpdated", 2, eventually.Timeout))
	got := a.Executors()
	require.Len(t, got, 1)
	assert.Equal(t, sparkmsg.ExecutorRunning, got[1].State)
	ok, err := a.RequestExecutors(5)
	require.NoError(t, err)
	require.True(t, ok, "the request was refused")
	request := fakemaster.Next[*sparkmsg.RequestExecutors](first)
	assert.Equal(t, id, request.AppID)
	assert.EqualValues(t, 5, request.ResourceProfileToTotalExecs[0].Total)
	ok, err = a.KillExecutors("0", "1")
	require.NoError(t, err)
	require.True(t, ok, "the request was refused")

	first.Stop()
	waitFor(t, a.Log(), DidLoseMaster)
	second.SendApp(a.Address(), &sparkmsg.MasterChanged{Master: second.Ref()})
	assert.Equal(t, id, fakemaster.Next[*sparkmsg.MasterChangeAcknowledged](second).AppID, "acknowledged ID")
	a.Unregister()
	fakemaster.Next[*sparkmsg.UnregisterApplication](second)
	second.SendApp(a.Address(), &sparkmsg.ApplicationRemoved{Message: "FAILED"})
	eventually.True(t, "the removal", func() bool { return a.Removed() == "FAILED" })
}

func TestSubmitClientUsesLeaderResponse(t *testing.T) {
	t.Parallel()
	standby, leader := fakemaster.Start(t, fakemaster.Config{Standby: true}), fakemaster.Start(t, fakemaster.Config{})
	cfg := common(standby, leader)
	cfg.Masters = append(cfg.Masters, sparkmsg.Address{Host: "127.0.0.1", Port: 1})
	c := start(NewSubmitClient(SubmitConfig{cfg}))(t)

	submitted, err := c.Submit(t.Context(), DriverJob("com.example.Job", 1, 512, true, leader.Addr))
	require.NoError(t, err)
	require.True(t, submitted.Success, submitted.Message)
	require.Equal(t, fakemaster.DriverID, *submitted.DriverID)
	desc := fakemaster.Next[*sparkmsg.RequestSubmitDriver](leader).DriverDescription
	assert.Equal(t, "com.example.Job", desc.Command.Arguments[2])
	assert.True(t, desc.Supervise, "desc.Supervise")
	assert.EqualValues(t, 1, desc.Cores)
	assert.EqualValues(t, 512, desc.Mem)
	killed, err := c.Kill(t.Context(), "unknown")
	require.NoError(t, err)
	assert.False(t, killed.Success, "an unknown driver was killed")
	found := func(s *sparkmsg.DriverStatusResponse) bool { return s.Found }
	status, err := c.WaitDriver(t.Context(), fakemaster.DriverID, found)
	require.NoError(t, err, "%+v", status)
	assert.Equal(t, sparkmsg.DriverRunning, *status.State, "%+v", status)
	leader.Standby.Store(true)
	_, err = c.Status(t.Context(), fakemaster.DriverID)
	assert.ErrorIs(t, err, sparkclient.ErrNoLeader, "Status() without a leader")
}

func TestFleetWorkersHaveDistinctHosts(t *testing.T) {
	t.Parallel()
	const n = 20
	m := fakemaster.Start(t, fakemaster.Config{})
	fleet := start(NewFleet(FleetConfig{N: n, Net: 77, Worker: WorkerConfig{Common: common(m)}}))(t)
	require.NoError(t, fleet.WaitRegistered(eventually.Timeout))
	hosts := map[string]bool{}
	for _, msg := range fakemaster.Received[*sparkmsg.RegisterWorker](m) {
		hosts[msg.Host] = true
	}
	assert.Len(t, hosts, n, "hosts of the workers")
}
