package admin

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestSuspects(t *testing.T) {
	s := newScene(t)
	for _, id := range []string{"a", "b", "c", "d"} {
		s.worker(id, 2, 8192)
	}
	app := s.app(1, 1024)
	expect := func(when string, running, exits int) {
		t.Helper()
		got := s.b.Suspects(app)
		workers := map[string]bool{}
		for _, e := range got.Running {
			workers[e.WorkerID] = true
		}
		count := 0
		if got.Exits != nil {
			count = got.Exits.Count
		}
		assert.Len(t, got.Running, running, when)
		assert.Len(t, workers, running, when)
		assert.Equal(t, exits, count, when)
	}
	executors := s.b.Executors(app)
	for _, e := range executors {
		s.n.apply(t, fsm.ExecutorChanged{
			Meta: s.meta(), AppID: app, ExecID: e.ID, WorkerID: e.WorkerID, State: fsm.ExecutorRunning,
		})
	}
	expect("at the start", 0, 0)
	s.pass(4 * time.Minute)
	expect("after four minutes", maxSuspects, 0)
	s.n.apply(t, fsm.ExecutorChanged{Meta: s.meta(), AppID: app, ExecID: executors[0].ID,
		WorkerID: executors[0].WorkerID, State: fsm.ExecutorExited, ExitStatus: new(1)})
	expect("after one exit", maxSuspects, 1)
	s.pass(time.Hour)
	expect("after an hour", 0, 0)
}

func TestWorkerOutage(t *testing.T) {
	s := newScene(t)
	expect := func(want *adminapi.WorkerOutage) {
		t.Helper()
		if diff := cmp.Diff(want, s.b.Brief().WorkerOutage); diff != "" {
			t.Errorf("outage (-want +got):\n%s", diff)
		}
	}
	expect(&adminapi.WorkerOutage{})
	for _, id := range []string{"a", "b", "c"} {
		s.worker(id, 4, 4096)
	}
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "a"})
	expect(nil)
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "b"})
	expect(&adminapi.WorkerOutage{Usable: 1, Dead: 2, Total: 3})
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "c"})
	expect(&adminapi.WorkerOutage{Dead: 3, Total: 3})
	for _, host := range []string{"a", "b"} {
		s.n.apply(t, fsm.RegisterWorker{
			Meta: s.meta(), ID: host + "2", Host: host, Port: 10, Address: fsm.Address{Host: host, Port: 10},
		})
	}
	expect(nil) // a restarted worker is no loss
}

func TestFaultyWorkerIsNotUsable(t *testing.T) {
	s := newScene(t)
	s.worker("w", 1, 4096)
	s.n.apply(t, fsm.ExecutorChanged{
		Meta: s.meta(), AppID: s.app(1, 1024), WorkerID: "w", State: fsm.ExecutorFailed, WorkerFault: true,
	})
	if diff := cmp.Diff(&adminapi.WorkerOutage{Total: 1}, s.b.Brief().WorkerOutage); diff != "" {
		t.Errorf("outage (-want +got):\n%s", diff)
	}
}

func TestFinishedApplicationLeadsToItsDriver(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	driver := s.driver(1, 1024)
	app := s.app(1, 1024)
	s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: app, State: fsm.AppFinished})
	s.expect(app, adminapi.LimitEnded, "", "with or without an error", "driver's output")
	d, _ := s.b.App(app)
	assert.Equal(t, endedByDriver, d.App.EndReason)
	assert.Contains(t, d.Outcome(), driver)
}

func TestWorkersHaveHostNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		s.b.cfg.Leader.(*fakeLeader).t = t
		names := map[string]string{"192.0.2.1": "w1.example.com.", "192.0.2.2": "w2.a.", "192.0.2.9": "gone."}
		s.b.names.Query = func(_ context.Context, addr netip.Addr) ([]string, error) {
			return []string{names[addr.String()]}, nil
		}
		for _, host := range []string{"192.0.2.1", "192.0.2.2", "w2.b"} {
			s.worker(host, 4, 4096)
		}
		s.n.apply(t, fsm.DrainHost{Meta: s.meta(), Host: "192.0.2.9", On: true})
		s.b.updateNames(t.Context())
		synctest.Wait()

		if diff := cmp.Diff([]string{"192.0.2.2", "w2.b"}, s.b.HostAddresses("w2")); diff != "" {
			t.Errorf("addresses of w2 (-want +got):\n%s", diff)
		}
		for name, want := range map[string]string{
			"W1": "192.0.2.1", "w1.example.com:9": "192.0.2.1", "w2.a": "192.0.2.2", "gone": "192.0.2.9",
			"w2": adminapi.CodeBadRequest, "w1.example": adminapi.CodeNotFound,
		} {
			change, err := s.b.Drain(t.Context(), adminapi.DrainRequest{Worker: name, DryRun: true})
			assert.Equal(t, want, change.Host+adminapi.ErrorCode(err), "undrain %s", name)
		}
		for _, req := range []adminapi.DecommissionRequest{{Worker: "w1"}, {Hosts: []string{"w1"}}} {
			req.DryRun = true
			change, err := s.b.Decommission(t.Context(), req)
			require.NoError(t, err, "%+v", req)
			assert.Equal(t, "w1.example.com", change.Workers[0].HostName, "%+v", req)
		}
	})
}

func TestLastFailedExecutorIsASuspect(t *testing.T) {
	s := newScene(t)
	s.worker("w", 1, 4096)
	app := s.app(1, 1024)
	s.exit(app, time.Hour, 52)
	s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: app, State: fsm.AppFinished})
	e := s.b.Suspects(app).LastFailed
	require.NotNil(t, e)
	assert.Equal(t, 52, *e.ExitStatus)
}
