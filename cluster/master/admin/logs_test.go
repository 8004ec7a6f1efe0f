package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestFindLog(t *testing.T) {
	n := newNode()
	app, neverPlaced := populate(t, n)
	b := newBackend(n, leader.Status{})
	finds := func(executor, want string, ended bool, host string) {
		t.Helper()
		log, worker, err := b.FindLog(adminapi.LogQuery{App: app, Executor: executor})
		require.NoError(t, err, "executor %q", executor)
		assert.Equal(t, want, log.ExecutorID, "executor %q", executor)
		assert.Equal(t, ended, log.Ended, "executor %q", executor)
		assert.Equal(t, host, worker.Host, "executor %q", executor)
	}
	fails := func(q adminapi.LogQuery, want string) {
		t.Helper()
		_, _, err := b.FindLog(q)
		assert.Equal(t, adminapi.CodeNotFound, adminapi.ErrorCode(err), "%+v", q)
		assert.ErrorContains(t, err, want, "%+v", q)
	}
	fails(adminapi.LogQuery{App: "other"}, "no application")
	fails(adminapi.LogQuery{Driver: "other"}, "no driver")
	fails(adminapi.LogQuery{App: neverPlaced}, "ended without running")
	fails(adminapi.LogQuery{App: app, Executor: "../0"}, "has no executor")

	n.apply(t, fsm.PlaceExecutors{Placements: []fsm.Placement{{AppID: app, WorkerID: "worker-1", Cores: 2,
		MemoryMB: 1024, Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0"}}}}}})
	finds("", "0", false, "h")
	finds("1", "1", false, "h")
	n.apply(t, fsm.ExecutorChanged{AppID: app, ExecID: 0, WorkerID: "worker-1", State: fsm.ExecutorFailed})
	finds("", "1", false, "h")
	finds("0", "0", true, "h")
	n.apply(t, fsm.FinishApplication{AppID: app, State: fsm.AppFinished})
	finds("", "0", true, "h") // the one that failed

	n.apply(t, fsm.RemoveWorker{ID: "worker-1"})
	fails(adminapi.LogQuery{App: app}, "worker-1, which is gone")
	n.apply(t, fsm.RegisterWorker{ID: "worker-2", Host: "h", Port: 10, Address: fsm.Address{Host: "h", Port: 10},
		Cores: 8, MemoryMB: 4096, WebUIURL: "http://h:8081", WireVersions: 0b11000})
	finds("0", "0", true, "h")
}

func TestCrashLoopSelectsFailedExecutorAndKillEndsWarnings(t *testing.T) {
	s := newScene(t)
	s.worker("w", 1, 4096)
	app := s.app(1, 1024)
	s.exit(app, time.Second, 1)
	s.exit(app, time.Second, 1)
	expect := func() {
		t.Helper()
		// The worker has no web UI, so only the choice is of interest.
		log, _, _ := s.b.FindLog(adminapi.LogQuery{App: app})
		assert.Equal(t, "1", log.ExecutorID)
		assert.True(t, log.Ended, "Ended")
	}
	expect()
	s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: app, State: fsm.AppKilled})
	expect()
	s.log.Reset()
	s.warned = nil
	s.pass(time.Second)
	assert.Empty(t, s.log.String(), "warning about a killed application")
}
