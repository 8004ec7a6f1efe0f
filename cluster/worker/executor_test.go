package worker

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The test follows an executor from launch to cleanup: resource accounting, states and reports.
func TestExecutorLifecycle_B121(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	s := b.View()
	assert.Equal(t, 2, s.CoresUsed)
	assert.Equal(t, 512, s.MemoryUsedMB)
	assert.Equal(t, "LAUNCHING", s.Executors[0].State)
	p.started(42)
	expect(t, "first report", b.answerReports(nil), "app/0 RUNNING to a")
	s = b.View()
	assert.Equal(t, 42, s.Executors[0].PID)
	assert.Equal(t, "RUNNING", s.Executors[0].State)
	p.ended(exited(0))
	expect(t, "last report", b.answerReports(nil), "app/0 EXITED to a")
	s = b.View()
	assert.Zero(t, s.CoresUsed)
	assert.Zero(t, s.MemoryUsedMB)
	assert.Empty(t, s.Executors)
	require.Len(t, s.FinishedExecutors, 1)
	assert.Zero(t, *s.FinishedExecutors[0].ExitCode)
	text := s.FinishedExecutors[0].App.Command
	assert.NotContains(t, text, "hush")
	assert.Contains(t, text, "x.Main")
	assert.Empty(t, b.forgot, "directories were removed before the application finished")
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "app"})
	expect(t, "forgotten", strings.Join(b.forgot, " "), "app")
}

// The directories of an application are kept until its last executor exits.
func TestApplicationFinishedBeforeItsExecutors(t *testing.T) {
	b, c := registered(t, nil)
	p, q := b.launch(c, "app", 0), b.launch(c, "app", 1)
	b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: "app"})
	p.ended(exited(1))
	require.Empty(t, b.forgot, "directories were removed while an executor was running")
	q.ended(exited(1))
	expect(t, "forgotten", strings.Join(b.forgot, " "), "app")
}

// Launches and kills from an inactive master are rejected without a report.
func TestInvalidMaster_B047(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(c, &masterA, launch("app", 0, masterB))
	b.OneWay(&fakeConn{id: 3}, &masterB, launch("app", 0, masterA))
	require.Empty(t, b.procs)
	require.Empty(t, b.reported())
	p := b.launch(c, "app", 0)
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://b:7077", AppID: "app", ExecID: 0})
	b.OneWay(&fakeConn{id: 3}, &masterB, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	b.OneWay(&fakeConn{id: 3}, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	assert.Zero(t, p.kills, "an invalid master killed an executor")
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	assert.Equal(t, 1, p.kills, "the active master's kill was rejected")
}

func TestLaunchBeforeRegistration(t *testing.T) {
	b := newFixture(t, nil)
	b.OneWay(&fakeConn{id: 1}, &masterA, launch("app", 0, masterA))
	b.OneWay(&fakeConn{id: 1}, &masterA, driverLaunch("d"))
	assert.Empty(t, b.procs, "processes were started")
}

// A message from the active master on an unauthorized connection triggers a registration, which authorizes it.
func TestUnknownConnectionOfTheActiveMaster(t *testing.T) {
	b, c := registered(t, nil)
	other := &fakeConn{id: 2, peer: masterA}
	b.OneWay(other, &masterA, driverLaunch("d"))
	require.Empty(t, b.procs, "a driver was started")
	b.accept(other, masterA)
	b.OneWay(other, &masterA, driverLaunch("d"))
	assert.Len(t, b.procs, 1, "launch rejected after RegisteredWorker")
	b.Closed(c.id, true)
	assert.True(t, b.View().Connected, "disconnected although one connection remains")
}

// With two instances of one ID, a kill applies to all running ones, and only the last exit is reported.
func TestSameExecutorTwice(t *testing.T) {
	b, c := registered(t, nil)
	old, newer := b.launch(c, "app", 0), b.launch(c, "app", 0)
	assert.Equal(t, 4, b.View().CoresUsed, "the second instance's cores are not counted")
	newer.started(7)
	expect(t, "report", b.answerReports(nil), "app/0 RUNNING to a")
	old.ended(exited(255))
	expect(t, "report of the old instance", b.answerReports(nil), "")
	b.OneWay(c, &masterA, &sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app", ExecID: 0})
	assert.Equal(t, 1, newer.kills, "kills")
	assert.Zero(t, old.kills)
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
	require.Empty(t, b.procs, "processes were started")
	msgs := take[*sparkmsg.ExecutorStateChanged](b)
	require.Len(t, msgs, 8, "failures reported")
	m := msgs[7].msg.(*sparkmsg.ExecutorStateChanged)
	assert.Equal(t, sparkmsg.ExecutorFailed, m.State)
	require.NotNil(t, m.Message)
	assert.Contains(t, *m.Message, "environment")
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
		require.Equal(t, "app/0 EXITED to a", b.answerReports(&sparkrpc.RemoteError{Text: "not leader"}), "report")
		b.advance(maxReportDelay)
	}
	require.Zero(t, b.exits, "the worker exited")
	b.reported()
	b.Closed(c.id, false)
	b.advance(5 * time.Minute)
	expect(t, "without a master", b.reported(), "")
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	expect(t, "to the new master", b.answerReports(nil), "app/0 EXITED to b")
	b.advance(time.Hour)
	expect(t, "after the answer", b.reported(), "")
	_, reports := b.Pending()
	assert.Zero(t, reports, "reports are left")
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
		require.LessOrEqual(t, len(b.View().FinishedExecutors), 20, "finished executors retained")
	}
	list := b.View().FinishedExecutors
	assert.Equal(t, 99, list[len(list)-1].ID)
	assert.GreaterOrEqual(t, len(list), 18)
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
	assert.Equal(t, 1, p.kills, "kills")
	assert.Equal(t, 1, d.kills)
	assert.Equal(t, 1, s.kills)
	b.OneWay(c, &masterA, launch("app", 1, masterA))
	b.OneWay(c, &masterA, driverLaunch("driver-3"))
	assert.Len(t, b.procs, 3, "launched a process during shutdown")
	status := int32(143)
	p.ended(ExecutorEnd{State: sparkmsg.ExecutorKilled, ExitStatus: &status})
	d.driverEnded(DriverEnd{State: sparkmsg.DriverKilled})
	s.driverEnded(DriverEnd{State: sparkmsg.DriverKilled})
	msgs := take[*sparkmsg.ExecutorStateChanged](b)
	require.Len(t, msgs, 1, "reports")
	m := msgs[0].msg.(*sparkmsg.ExecutorStateChanged)
	assert.Equal(t, sparkmsg.ExecutorFailed, m.State)
	assert.Equal(t, "Worker shutting down", *m.Message)
	assert.EqualValues(t, 143, *m.ExitStatus)
	reports := take[*sparkmsg.DriverStateChanged](b)
	require.Len(t, reports, 1, "the supervised driver was reported")
	assert.Equal(t, "driver-1", reports[0].msg.(*sparkmsg.DriverStateChanged).DriverID)
	processes, pending := b.Pending()
	assert.Zero(t, processes, "processes left")
	assert.Equal(t, 2, pending, "reports left")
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
	assert.Equal(t, 4, b.cleaned, "passes in two hours")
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
