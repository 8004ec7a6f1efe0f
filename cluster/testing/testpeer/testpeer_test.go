package testpeer

import (
	"errors"
	"testing"
	"time"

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
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}
}

func waitFor(t *testing.T, log *EventLog, kind string) Event {
	t.Helper()
	event, err := log.Wait(kind, eventually.Timeout)
	if err != nil {
		t.Fatal(err)
	}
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
			if got := fakemaster.Next[*sparkmsg.ExecutorStateChanged](m).State; got != sparkmsg.ExecutorRunning {
				t.Errorf("first report = %v, want RUNNING", got)
			}
			m.SendWorker(w.Address(), launch)
			waitFor(t, w.Log(), DidDuplicate)
			if got := w.CoresUsed(); got != 2 {
				t.Errorf("CoresUsed() = %d, want 2", got)
			}
			m.SendWorker(w.Address(), &sparkmsg.KillExecutor{MasterURL: m.URL(), AppID: "app", ExecID: 3})
			if got := fakemaster.Next[*sparkmsg.ExecutorStateChanged](m).State; got != sparkmsg.ExecutorKilled {
				t.Errorf("second report = %v, want KILLED", got)
			}
			if got := w.Executors(); len(got) != 0 {
				t.Errorf("Executors() = %v, want none", got)
			}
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
	if got, _ := w.Master(); got != second.Addr {
		t.Errorf("Master() = %v, want %v", got, second.Addr)
	}
}

func TestWorkerClosesConnectionsOnExit(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{})
	fakemaster.On(m, func(_ *fakemaster.Request, msg *sparkmsg.RegisterWorker) {
		m.SendWorker(*msg.Worker.Address, &sparkmsg.RegisterWorkerFailed{Message: "duplicate ID"})
	})
	w := start(NewWorker(WorkerConfig{Common: common(m)}))(t)
	if got, want := waitFor(t, w.Log(), DidExit).Note, "Worker registration failed: duplicate ID"; got != want {
		t.Errorf("exit reason = %q, want %q", got, want)
	}
	eventually.True(t, "the connection to close", func() bool { return !m.Endpoint.Attached(w.Address()) })
}

func TestAppTracksExecutorsAndFollowsNewLeader(t *testing.T) {
	t.Parallel()
	first, second := fakemaster.Start(t, fakemaster.Config{}), fakemaster.Start(t, fakemaster.Config{Standby: true})
	a := start(NewApp(AppConfig{
		Common: common(first, second), Name: "pi", MaxCores: new(int32(8)), CoresPerExecutor: new(int32(1)),
	}))(t)
	id, err := a.WaitRegistered(eventually.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	desc := fakemaster.Next[*sparkmsg.RegisterApplication](first).AppDescription
	if desc.Name != "pi" || *desc.MaxCores != 8 || *desc.DefaultProfile.CoresPerExecutor() != 1 {
		t.Errorf("description = %+v, want pi with 8 cores, 1 per executor", desc)
	}

	for i, state := range []sparkmsg.ExecutorState{sparkmsg.ExecutorExited, sparkmsg.ExecutorRunning} {
		first.SendApp(a.Address(), &sparkmsg.ExecutorAdded{ID: int32(i), WorkerID: "w", HostPort: "h:1", Cores: 1})
		first.SendApp(a.Address(), &sparkmsg.ExecutorUpdated{ID: int32(i), State: state})
	}
	if err := a.Log().WaitCount("ExecutorUpdated", 2, eventually.Timeout); err != nil {
		t.Fatal(err)
	}
	if got := a.Executors(); len(got) != 1 || got[1].State != sparkmsg.ExecutorRunning {
		t.Errorf("Executors() = %v, want only executor 1, RUNNING", got)
	}
	if ok, err := a.RequestExecutors(5); !ok || err != nil {
		t.Errorf("RequestExecutors() = %v, %v", ok, err)
	}
	if got := fakemaster.Next[*sparkmsg.RequestExecutors](first); got.AppID != id ||
		got.ResourceProfileToTotalExecs[0].Total != 5 {
		t.Errorf("request = %+v, want 5 executors for %s", got, id)
	}
	if ok, err := a.KillExecutors("0", "1"); !ok || err != nil {
		t.Errorf("KillExecutors() = %v, %v", ok, err)
	}

	first.Stop()
	waitFor(t, a.Log(), DidLoseMaster)
	second.SendApp(a.Address(), &sparkmsg.MasterChanged{Master: second.Ref()})
	if got := fakemaster.Next[*sparkmsg.MasterChangeAcknowledged](second).AppID; got != id {
		t.Errorf("acknowledged ID = %q, want %q", got, id)
	}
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
	if err != nil || !submitted.Success || *submitted.DriverID != fakemaster.DriverID {
		t.Fatalf("Submit() = %+v, %v", submitted, err)
	}
	desc := fakemaster.Next[*sparkmsg.RequestSubmitDriver](leader).DriverDescription
	if desc.Command.Arguments[2] != "com.example.Job" || !desc.Supervise || desc.Cores != 1 || desc.Mem != 512 {
		t.Errorf("the leader received %+v", desc)
	}
	if killed, err := c.Kill(t.Context(), "unknown"); err != nil || killed.Success {
		t.Errorf("Kill(unknown) = %+v, %v; want a refusal", killed, err)
	}
	found := func(s *sparkmsg.DriverStatusResponse) bool { return s.Found }
	if status, err := c.WaitDriver(t.Context(), fakemaster.DriverID, found); err != nil ||
		*status.State != sparkmsg.DriverRunning {
		t.Errorf("WaitDriver() = %+v, %v; want RUNNING", status, err)
	}
	leader.Standby.Store(true)
	if _, err := c.Status(t.Context(), fakemaster.DriverID); !errors.Is(err, sparkclient.ErrNoLeader) {
		t.Errorf("Status() without a leader returned %v, want ErrNoLeader", err)
	}
}

func TestFleetWorkersHaveDistinctHosts(t *testing.T) {
	t.Parallel()
	const n = 20
	m := fakemaster.Start(t, fakemaster.Config{})
	fleet := start(NewFleet(FleetConfig{N: n, Net: 77, Worker: WorkerConfig{Common: common(m)}}))(t)
	if err := fleet.WaitRegistered(eventually.Timeout); err != nil {
		t.Fatal(err)
	}
	hosts := map[string]bool{}
	for _, msg := range fakemaster.Received[*sparkmsg.RegisterWorker](m) {
		hosts[msg.Host] = true
	}
	if len(hosts) != n {
		t.Errorf("%d workers registered from %d hosts", n, len(hosts))
	}
}
