package worker

import (
	"strings"
	"testing"
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The test follows an executor from launch to cleanup: resource accounting, states and reports.
func TestExecutorLifecycle_B121(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	if s := b.View(); s.CoresUsed != 2 || s.MemoryUsedMB != 512 || s.Executors[0].State != "LAUNCHING" {
		t.Errorf("status %+v", s)
	}
	p.started(42)
	expect(t, "first report", b.answerReports(nil), "app/0 RUNNING to a")
	if s := b.View(); s.Executors[0].PID != 42 || s.Executors[0].State != "RUNNING" {
		t.Errorf("status %+v", s)
	}
	p.ended(exited(0))
	expect(t, "last report", b.answerReports(nil), "app/0 EXITED to a")
	s := b.View()
	if s.CoresUsed != 0 || s.MemoryUsedMB != 0 || len(s.Executors) != 0 || len(s.FinishedExecutors) != 1 ||
		*s.FinishedExecutors[0].ExitCode != 0 {
		t.Errorf("status %+v", s)
	}
	if text := s.FinishedExecutors[0].App.Command; strings.Contains(text, "hush") || !strings.Contains(text, "x.Main") {
		t.Errorf("the command is shown as %s", text)
	}
	if len(b.forgot) != 0 {
		t.Error("directories were removed before the application finished")
	}
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "app"})
	expect(t, "forgotten", strings.Join(b.forgot, " "), "app")
}

// The directories of an application are kept until its last executor exits.
func TestApplicationFinishedBeforeItsExecutors(t *testing.T) {
	b, c := registered(t, nil)
	p, q := b.launch(c, "app", 0), b.launch(c, "app", 1)
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "app"})
	p.ended(exited(1))
	if len(b.forgot) != 0 {
		t.Fatal("directories were removed while an executor was running")
	}
	q.ended(exited(1))
	expect(t, "forgotten", strings.Join(b.forgot, " "), "app")
}

// Launches and kills from an inactive master are rejected without a report.
func TestInvalidMaster_B047(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(c, &masterA, launch("app", 0, masterB))
	b.OneWay(&fakeConn{id: 3}, &masterB, launch("app", 0, masterA))
	if len(b.procs) != 0 || b.reported() != "" {
		t.Fatalf("%d processes for an invalid master", len(b.procs))
	}
	p := b.launch(c, "app", 0)
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://b:7077", AppID: "app", ExecID: 0})
	b.OneWay(&fakeConn{id: 3}, &masterB, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	b.OneWay(&fakeConn{id: 3}, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	if p.kills != 0 {
		t.Error("an invalid master killed an executor")
	}
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	if p.kills != 1 {
		t.Error("the active master's kill was rejected")
	}
}

func TestLaunchBeforeRegistration(t *testing.T) {
	b := newFixture(t, nil)
	b.OneWay(&fakeConn{id: 1}, &masterA, launch("app", 0, masterA))
	b.OneWay(&fakeConn{id: 1}, &masterA, driverLaunch("d"))
	if len(b.procs) != 0 {
		t.Errorf("%d processes were started", len(b.procs))
	}
}

// A message from the active master on an unauthorized connection triggers a registration, which authorizes it.
func TestUnknownConnectionOfTheActiveMaster(t *testing.T) {
	b, c := registered(t, nil)
	other := &fakeConn{id: 2, peer: masterA}
	b.OneWay(other, &masterA, driverLaunch("d"))
	if len(b.procs) != 0 {
		t.Fatal("a driver was started")
	}
	b.accept(other, masterA)
	b.OneWay(other, &masterA, driverLaunch("d"))
	if len(b.procs) != 1 {
		t.Error("launch rejected after RegisteredWorker")
	}
	b.Closed(c.id, true)
	if s := b.View(); !s.Connected {
		t.Error("disconnected although one connection remains")
	}
}

// With two instances of one ID, a kill applies to all running ones, and only the last exit is reported.
func TestSameExecutorTwice(t *testing.T) {
	b, c := registered(t, nil)
	old, newer := b.launch(c, "app", 0), b.launch(c, "app", 0)
	if b.View().CoresUsed != 4 {
		t.Error("the second instance's cores are not counted")
	}
	newer.started(7)
	expect(t, "report", b.answerReports(nil), "app/0 RUNNING to a")
	old.ended(exited(255))
	expect(t, "report of the old instance", b.answerReports(nil), "")
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	if newer.kills != 1 || old.kills != 0 {
		t.Errorf("kills: old %d, newer %d", old.kills, newer.kills)
	}
	newer.ended(ExecutorEnd{State: sparkmsg.ExecutorKilled})
	expect(t, "report of the newer instance", b.answerReports(nil), "app/0 KILLED to a")
}

// Launches with an unsafe ID or an undecodable command are reported as FAILED, with the reason.
func TestRejectedLaunchesAreReported_G34(t *testing.T) {
	b, c := registered(t, nil)
	for _, id := range []string{"..", "a/../../b", "", ".hidden", "a\x00b", strings.Repeat("x", 300)} {
		b.OneWay(c, &masterA, launch(id, 0, masterA))
	}
	bad := launch("app", 0, masterA)
	bad.AppDesc = nil
	b.OneWay(c, &masterA, bad)
	bad = launch("app2", 0, masterA)
	bad.AppDesc.Command.Unread = []string{"environment"}
	b.OneWay(c, &masterA, bad)
	if len(b.procs) != 0 {
		t.Fatalf("%d processes were started", len(b.procs))
	}
	if msgs := take[*sparkmsg.ExecutorStateChanged](b); len(msgs) != 8 {
		t.Errorf("%d failures reported, want 8", len(msgs))
	} else if m := msgs[7].msg.(*sparkmsg.ExecutorStateChanged); m.State != sparkmsg.ExecutorFailed ||
		m.Message == nil || !strings.Contains(*m.Message, "environment") {
		t.Errorf("%+v", m)
	}
}

// Reports are sent one at a time per executor and retried, across masters, until acknowledged.
func TestReportsAreKept_B128(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.started(1)
	p.ended(exited(3))
	expect(t, "while RUNNING is in flight", b.answerReports(sparkrpc.ErrTimeout), "app/0 RUNNING to a")
	b.advance(time.Second)
	expect(t, "again", b.answerReports(nil), "app/0 RUNNING to a")
	for range 40 { // more than ReportTries
		if got := b.answerReports(&sparkrpc.RemoteError{Text: "not leader"}); got != "app/0 EXITED to a" {
			t.Fatalf("report %q", got)
		}
		b.advance(maxReportDelay)
	}
	if b.exits != 0 {
		t.Fatal("the worker exited")
	}
	b.reported()
	b.Closed(c.id, false)
	b.advance(5 * time.Minute)
	expect(t, "without a master", b.reported(), "")
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	expect(t, "to the new master", b.answerReports(nil), "app/0 EXITED to b")
	b.advance(time.Hour)
	expect(t, "after the answer", b.reported(), "")
	if _, reports := b.Pending(); reports != 0 {
		t.Errorf("%d reports are left", reports)
	}
}

// Spark's master responds to a repeated RUNNING with a failure. The worker must move on to the next report.
func TestRejectedRunningReportIsDropped_G16(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.started(1)
	for range runningTries {
		b.answerReports(&sparkrpc.RemoteError{Text: "state transfer from RUNNING to RUNNING is illegal"})
		b.advance(maxReportDelay)
	}
	expect(t, "after the last attempt", b.reported(), "")
	p.ended(exited(0))
	expect(t, "the end", b.answerReports(nil), "app/0 EXITED to a")
}

// A late response to an abandoned request is ignored.
func TestLateResponseFromLostMaster(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.ended(exited(0))
	old := take[*sparkmsg.ExecutorStateChanged](b)
	b.Closed(c.id, false)
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	old[0].answer(nil, sparkrpc.ErrConnClosed)
	expect(t, "to the new master", b.answerReports(nil), "app/0 EXITED to b")
	b.advance(time.Hour)
	expect(t, "again", b.reported(), "")
}

func TestFinishedExecutorsAreBounded(t *testing.T) {
	b, c := registered(t, nil)
	for i := range int32(100) {
		b.launch(c, "app", i).ended(exited(0))
		b.answerReports(nil)
		if n := len(b.View().FinishedExecutors); n > 20 {
			t.Fatalf("%d finished executors retained", n)
		}
	}
	if list := b.View().FinishedExecutors; list[len(list)-1].ID != 99 || len(list) < 18 {
		t.Errorf("%d are left, the last one is %d", len(list), list[len(list)-1].ID)
	}
}

// Stop kills all processes, reports executors as FAILED and ignores launches.
func TestStop(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.started(1)
	d, s := b.launchDriver(c, "driver-1"), b.launchDriver(c, "driver-2")
	b.findDriver("driver-2").Supervise = true
	b.answerReports(nil)
	b.Stop()
	b.Stop()
	if p.kills != 1 || d.kills != 1 || s.kills != 1 {
		t.Errorf("kills: %d %d %d", p.kills, d.kills, s.kills)
	}
	b.OneWay(c, &masterA, launch("app", 1, masterA))
	b.OneWay(c, &masterA, driverLaunch("driver-3"))
	if len(b.procs) != 3 {
		t.Error("launched a process during shutdown")
	}
	status := int32(143)
	p.ended(ExecutorEnd{State: sparkmsg.ExecutorKilled, ExitStatus: &status})
	d.driverEnded(DriverEnd{State: sparkmsg.DriverKilled})
	s.driverEnded(DriverEnd{State: sparkmsg.DriverKilled})
	msgs := take[*sparkmsg.ExecutorStateChanged](b)
	if len(msgs) != 1 {
		t.Fatalf("%d reports", len(msgs))
	}
	m := msgs[0].msg.(*sparkmsg.ExecutorStateChanged)
	if m.State != sparkmsg.ExecutorFailed || *m.Message != "Worker shutting down" || *m.ExitStatus != 143 {
		t.Errorf("report %+v", m)
	}
	reports := take[*sparkmsg.DriverStateChanged](b)
	if len(reports) != 1 || reports[0].msg.(*sparkmsg.DriverStateChanged).DriverID != "driver-1" {
		t.Errorf("the supervised driver was reported: %+v", reports)
	}
	if processes, reports := b.Pending(); processes != 0 || reports != 2 {
		t.Errorf("%d processes and %d reports are left", processes, reports)
	}
}

// A supervised driver that finishes during shutdown must be reported, or the master would run it again.
func TestSupervisedDriverFinishingDuringStopIsReported(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launchDriver(c, "driver-1")
	b.findDriver("driver-1").Supervise = true
	b.Stop()
	p.driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	expect(t, "its end", b.driverStates(), "driver-1 FINISHED to a")
}

func TestCleanup(t *testing.T) {
	b, _ := registered(t, func(cfg *CoreConfig) { cfg.CleanupInterval = 30 * time.Minute })
	b.advance(2 * time.Hour)
	if b.cleaned != 4 {
		t.Errorf("%d passes in two hours, want 4", b.cleaned)
	}
}

// If ApplicationFinished is lost, the application is cleaned up after AppDataTTL without executors. A new executor
// restarts that period.
func TestB113_LostApplicationFinished(t *testing.T) {
	b, c := registered(t, func(cfg *CoreConfig) { cfg.CleanupInterval, cfg.AppDataTTL = 30*time.Minute, 24*time.Hour })
	over, back := b.launch(c, "over", 0), b.launch(c, "back", 0)
	b.launch(c, "alive", 0)
	over.ended(exited(0))
	back.ended(exited(0))
	b.advance(23 * time.Hour)
	again := b.launch(c, "back", 1)
	b.advance(time.Hour)
	expect(t, "after the TTL", strings.Join(b.forgot, " "), "over")
	again.ended(exited(0))
	b.advance(23 * time.Hour)
	expect(t, "before the second TTL", strings.Join(b.forgot, " "), "over")
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "over"}) // a late duplicate
	b.advance(time.Hour)
	expect(t, "after the second TTL", strings.Join(b.forgot, " "), "over back")
	b.launch(c, "over", 1).ended(exited(0))
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "over"})
	expect(t, "forgotten again", strings.Join(b.forgot, " "), "over back over")
}
