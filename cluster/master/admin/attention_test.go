package admin

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func (s *scene) expectAttention(want ...adminapi.Problem) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.b.Status().Attention); diff != "" {
		s.t.Errorf("attention (-want +got):\n%s", diff)
	}
}

func TestAttentionToWorkers(t *testing.T) {
	s := newScene(t)
	unusable := adminapi.Problem{Kind: adminapi.ProblemNoUsableWorker}
	s.expectAttention(unusable)
	for _, id := range []string{"a", "b", "c", "d"} {
		s.worker(id, 4, 4096)
	}
	s.expectAttention()

	for _, id := range []string{"a", "c", "b"} {
		s.pass(time.Second)
		s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: id, Reason: "no heartbeat"})
	}
	dead := adminapi.Problem{
		Kind: adminapi.ProblemDeadWorkers, Count: 3, ID: "b", EndMillis: s.now, Reason: "no heartbeat",
	}
	s.expectAttention(dead)
	s.b.cfg.Leader.(*fakeLeader).t = t
	_, err := s.b.Drain(t.Context(), adminapi.DrainRequest{Worker: "d", On: true})
	require.NoError(t, err)
	s.expectAttention(unusable, dead)

	s.n.set(func(st *node.Status) {
		st.Role = node.RoleFollower
		st.Replaying = true
	})
	s.expectAttention()
}

func TestStoppedAndReplacedWorkersNeedNoAttention(t *testing.T) {
	s := newScene(t)
	register := func(id, host string, port int) {
		s.pass(time.Second)
		s.n.apply(t, fsm.RegisterWorker{
			Meta: s.meta(), ID: id, Host: host, Port: port, Address: fsm.Address{Host: host, Port: port}, Cores: 1,
		})
	}
	register("stopped", "a", 1)
	register("crashed", "b", 1)
	register("neighbor", "b", 2)
	s.pass(time.Second)
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "stopped", Code: fsm.ReasonStopped})
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "crashed"})
	s.expectAttention(adminapi.Problem{Kind: adminapi.ProblemDeadWorkers, Count: 1, ID: "crashed", EndMillis: s.now})
	register("next", "b", 3)
	s.expectAttention()
	d, _ := s.b.Worker("crashed")
	assert.Equal(t, "next", d.Worker.Successor, "the successor")

	register("rebooted", "c", 1)
	s.pass(30 * time.Second)
	register("early", "c", 2)
	s.pass(30 * time.Second)
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "rebooted", Code: fsm.ReasonTimeout, SilentMillis: 60_000})
	s.expectAttention()
}

func TestAttentionToWaitingWork(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	failing := s.app(4, 1024, maxCores(4))
	for range 2 {
		s.exit(failing, time.Minute, 1)
	}
	stuck := s.app(64, 1024)
	waiting := s.app(2, 1024)
	s.app(2, 1024)
	driver := s.driver(2, 1024)
	s.pass(graceMillis * time.Millisecond)

	problem := func(kind string, count int, id, name string) adminapi.Problem {
		return adminapi.Problem{Kind: kind, Count: count, ID: id, Name: name, Reason: s.b.Explain()[id].WhyWaiting}
	}
	s.expectAttention(
		problem(adminapi.ProblemStuckApps, 1, stuck, "job2"),
		problem(adminapi.ProblemFailingApps, 1, failing, "job1"),
		problem(adminapi.ProblemWaitingApps, 2, waiting, "job3"),
		problem(adminapi.ProblemWaitingDrivers, 1, driver, ""),
	)
}

func TestAttentionToRecentFailures(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	finish := func(state fsm.AppState) string {
		id := s.app(1, 1024, maxCores(1))
		s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: id, State: state, Reason: "password hunter2"})
		return id
	}
	finish(fsm.AppFailed)
	s.pass(recentFailure)
	app := finish(fsm.AppFailed)
	finish(fsm.AppFinished)
	driver := s.driver(1, 1024)
	s.n.apply(t, fsm.DriverChanged{
		Meta: s.meta(), DriverID: driver, WorkerID: "w", State: fsm.DriverStateError, Exception: "no such jar",
	})
	s.expectAttention(
		adminapi.Problem{
			Kind: adminapi.ProblemFailedApps, Count: 1, ID: app, Name: "job2", EndMillis: s.now, Reason: "password ***",
		},
		adminapi.Problem{
			Kind: adminapi.ProblemFailedDrivers, Count: 1, ID: driver, EndMillis: s.now, Reason: "no such jar",
		},
	)
	s.pass(recentFailure)
	s.expectAttention()
}

func TestAttentionToDriversKilledWithoutARequest(t *testing.T) {
	s := newScene(t)
	s.worker("w", 4, 8192)
	reportKilled := func(id string) {
		s.n.apply(t, fsm.DriverChanged{Meta: s.meta(), DriverID: id, WorkerID: "w", State: fsm.DriverStateKilled})
	}
	running := s.driver(1, 1024)
	waiting := s.driver(64, 1024)
	s.n.apply(t, fsm.RequestKillDriver{Meta: s.meta(), DriverID: waiting})
	s.n.apply(t, fsm.RequestKillDriver{Meta: s.meta(), DriverID: running})
	reportKilled(running)
	s.expectAttention()

	id := s.driver(1, 1024)
	reportKilled(id)
	reasons := map[string]string{}
	for _, d := range s.b.Cluster().Drivers {
		reasons[d.ID] = d.Exception
	}
	assert.Empty(t, reasons[running])
	assert.Contains(t, reasons[id], "without a request")
	s.expectAttention(adminapi.Problem{
		Kind: adminapi.ProblemFailedDrivers, Count: 1, ID: id, EndMillis: s.now, Reason: reasons[id],
	})
	s.pass(recentFailure)
	s.expectAttention()
}
