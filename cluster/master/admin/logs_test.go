package admin

import (
	"strings"
	"testing"
	"time"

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
		if err != nil || log.ExecutorID != want || log.Ended != ended || worker.Host != host {
			t.Errorf("executor %q: %+v, %+v, %v", executor, log, worker, err)
		}
	}
	fails := func(q adminapi.LogQuery, want string) {
		t.Helper()
		_, _, err := b.FindLog(q)
		if adminapi.ErrorCode(err) != adminapi.CodeNotFound || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", q, err)
		}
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
		if log, _, _ := s.b.FindLog(adminapi.LogQuery{App: app}); log.ExecutorID != "1" || !log.Ended {
			t.Errorf("selected %+v", log)
		}
	}
	expect()
	s.n.apply(t, fsm.FinishApplication{Meta: s.meta(), AppID: app, State: fsm.AppKilled})
	expect()
	s.log.Reset()
	s.warned = nil
	if s.pass(time.Second); s.log.Len() > 0 {
		t.Errorf("warning about a killed application: %s", s.log.String())
	}
}
