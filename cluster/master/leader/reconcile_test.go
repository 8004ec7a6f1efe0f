package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestB042_LatestStateKillsUnknownExecutors(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	fw.latestState(running(a.id, 0), running(a.id, 7), running("app-unknown", 3))
	kills := fw.kills()
	wantLen(t, "kills", kills, 2)
	assert.Equal(t, a.id, kills[0].AppID)
	assert.EqualValues(t, 7, kills[0].ExecID)
	assert.Equal(t, "app-unknown", kills[1].AppID)
	assert.Equal(t, "spark://master1:7077", kills[0].MasterURL)
	wantLen(t, "executors", a.executors(), 1)
}

func TestB042_ExecutorOfAnotherWorkerIsKilled(t *testing.T) {
	w := newWorld(t)
	one, two := w.joined(1), w.joined(2)
	a := w.joinedApp(1, maxCores(1))
	holder, other := one, two
	if len(one.launches()) == 0 {
		holder, other = two, one
	}
	holder.runAll()
	other.latestState(running(a.id, 0))
	wantLen(t, "kills at the other worker", other.kills(), 1)
	wantLen(t, "kills at the holder", holder.kills(), 0)
	wantLen(t, "executors", a.executors(), 1)
}

func TestB042_LatestStateFromUnknownWorkerGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.latestState(running("app-x", 0))
	wantLen(t, "ReconnectWorker", pushed[*sparkmsg.ReconnectWorker](fw.conn), 1)
	wantLen(t, "kills", fw.kills(), 0)
}

func TestB042_StandbyIgnoresReports(t *testing.T) {
	w := newStandby(t)
	fw := w.worker(1)
	fw.latestState(running("app-x", 0))
	fw.schedulerState(running("app-x", 0))
	wantLen(t, "pushes", fw.conn.pushes, 0)
	wantLen(t, "messages", w.net.order, 0)
}

// The driver is notified and the executor is replaced.
func TestG35_LatestStateEndsMissingExecutors(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	fw.register()
	fw.latestState(running(a.id, 1))
	ids := a.executors()
	require.Len(t, ids, 2)
	assert.Equal(t, 1, ids[0])
	assert.Equal(t, 2, ids[1])
	last := a.updates()[len(a.updates())-1]
	assert.Zero(t, last.ID, "last update")
	assert.Equal(t, sparkmsg.ExecutorLost, last.State)
	assert.Zero(t, a.entry().RetryCount, "an executor that the worker lost counts as a failure")
}

func TestReportPredatingLaunchKeepsExecutors(t *testing.T) {
	w := newWorld(t)
	w.net.receipts[sparkmsg.Address{Host: "host1", Port: 7001}] = false
	fw := w.worker(1)
	fw.register() // This requests the report.
	a := w.joinedApp(1, maxCores(2))
	wantLen(t, "launches", fw.launches(), 2)
	fw.latestState() // The worker built it before it read the launches.
	wantLen(t, "executors", a.executors(), 2)
	wantLen(t, "launches", fw.launches(), 2)
	fw.runAll()
	wantLen(t, "executors", a.executors(), 2)
}

// An undated report may be older than the launch. The worker is not excluded.
func TestLaunchMissingAfterReattachmentIsReplacedAtItsTimeout(t *testing.T) {
	for name, reattach := range map[string]func(*fakeWorker){
		"registration":   func(fw *fakeWorker) { fw.register(); fw.latestState() },
		"MasterChanged":  func(fw *fakeWorker) { fw.requestReport(); fw.schedulerState() },
		"new connection": func(fw *fakeWorker) { fw.conn = fw.w.conn(fw.addr); fw.schedulerState() },
	} {
		for _, received := range []bool{false, true} {
			w := newWorld(t)
			fw := w.joined(1)
			fw.answers = endpointMaster
			w.net.receipts[fw.addr] = received
			a := w.joinedApp(1, maxCores(1))
			reattach(fw)
			wantLen(t, "launches before the timeout", fw.launches(), 1)
			w.advance(launchTimeout)
			fw.schedulerState()
			ids := a.executors()
			require.Len(t, ids, 1, "%s, receipt %v", name, received)
			assert.Equal(t, 1, ids[0], "%s, receipt %v", name, received)
		}
	}
}

func TestB157_G17_SchedulerStateIsIdempotent(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(3))
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	list := []sparkmsg.ExecutorDescription{running(a.id, 0), running(a.id, 1), running(a.id, 2)}
	for range 3 {
		fw.schedulerState(list...)
	}
	e := fw.entry()
	assert.Equal(t, 3, e.CoresUsed)
	assert.Equal(t, 3*1024, e.MemoryUsedMB)
	if e := a.entry(); e.CoresGranted != 3 || e.ExecutorCount != 3 {
		t.Errorf("the application has %d cores in %d executors", e.CoresGranted, e.ExecutorCount)
	}
	wantLen(t, "ReconcileWorker commands for matching reports", committed[fsm.ReconcileWorker](w), 0)
	wantLen(t, "updates", a.updates(), 0)
}

func TestB157_SchedulerStateFromUnknownWorkerGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.schedulerState(running("app-x", 0))
	wantLen(t, "ReconnectWorker", pushed[*sparkmsg.ReconnectWorker](fw.conn), 1)
}

func TestG19_ExecutorsOfUnknownApplicationsAreKilled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	fw.online()
	fw.schedulerState(running("app-unknown", 0))
	wantLen(t, "kills", fw.kills(), 1)
	fw.wantState(fsm.WorkerAlive)
}

// A worker may send WorkerLatestState before it has seen MasterChanged.
func TestG09_EarlyLatestStateIsIgnored(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.failover()
	fw.online()
	fw.register()
	fw.latestState(running("app-unknown", 3)) // This omits both known executors and adds an unknown one.
	wantLen(t, "kills", fw.kills(), 0)
	wantLen(t, "executors", a.executors(), 2)
	b := w.joinedApp(2)
	wantLen(t, "new work before the report", b.executors(), 0)
	fw.schedulerState(running(a.id, 0), running(a.id, 1), running("app-unknown", 3))
	wantLen(t, "kills by the report", fw.kills(), 1)
	wantLen(t, "executors", a.executors(), 2)
	wantLen(t, "new work after the report", b.executors(), 2)
}

// The executors that were written off are killed.
func TestDeadWorkerIsRevivedByReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.heartbeating = nil
	w.advance(62 * time.Second)
	fw.wantState(fsm.WorkerDead)
	w.failover() // A new leader announces itself to DEAD workers too.
	fw.online()
	a.online()
	a.acknowledge()
	wantLen(t, "MasterChanged to the DEAD worker", got[*sparkmsg.MasterChanged](w.net, fw.addr), 1)
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	fw.wantState(fsm.WorkerAlive)
	wantLen(t, "kills", fw.kills(), 2)
	ids := a.executors()
	require.Len(t, ids, 2)
	assert.Equal(t, 2, ids[0])
	assert.Equal(t, 3, ids[1])
}

// The executors that were written off are killed.
func TestDeadWorkerIsRevivedByRegistration(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.heartbeating = nil
	w.advance(62 * time.Second)
	fw.register()
	answers := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	assert.False(t, answers[len(answers)-1].Duplicate, "revived worker is answered as a duplicate")
	fw.latestState(running(a.id, 0), running(a.id, 1))
	wantLen(t, "kills", fw.kills(), 2)
	ids := a.executors()
	require.Len(t, ids, 2)
	assert.Equal(t, 2, ids[0])
}

func TestS37_ExecutorsThatExitedDuringOutageAreReplaced(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	a.acknowledge()
	fw.schedulerState(running(a.id, 1), running(a.id, 3))
	ids := a.executors()
	require.Len(t, ids, 4)
	assert.Equal(t, 1, ids[0])
	assert.Equal(t, 3, ids[1])
	assert.Equal(t, 4, ids[2])
	assert.Equal(t, 5, ids[3])
	lost := 0
	for _, u := range a.updates() {
		if u.State == sparkmsg.ExecutorLost && (u.ID == 0 || u.ID == 2) {
			lost++
		}
	}
	assert.Equal(t, 2, lost)
	e := fw.entry()
	assert.Equal(t, 4, e.CoresUsed, "the worker has %d cores in use", e.CoresUsed)
}

// A launch is never repeated, and its loss does not count as a failure.
func TestUnlistedLaunchAfterTakeoverGetsNewID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.failover()
	fw.online()
	a.online()
	a.acknowledge()
	wantLen(t, "launches before the report", fw.launches(), 0)
	fw.schedulerState()
	launches := fw.launches()
	wantLen(t, "launches", launches, 1)
	assert.EqualValues(t, 1, launches[0].ExecID)
	assert.Zero(t, a.entry().RetryCount)
}

func TestListedLaunchAfterTakeoverIsKept(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.failover()
	fw.online()
	fw.schedulerState(running(a.id, 0))
	e := w.view().Executor(fsm.ExecutorKey{AppID: a.id, ExecID: 0})
	require.NotNil(t, e)
	assert.Equal(t, fsm.ExecutorRunning, e.State)
	wantLen(t, "launches", fw.launches(), 0)
}

func TestEventNamesTheJobsWhoseProcessesAreKilled(t *testing.T) {
	const killed = "3 unknown executors or drivers killed (of app-7, driver-8), 0 missing"
	for ephemeral, want := range map[bool]string{false: killed, true: killed + "; " + forgottenAdvice} {
		w := newWorld(t, func(c *Config) { c.Ephemeral = ephemeral })
		fw := w.worker(1)
		fw.register()
		log := w.recordEvents()
		fw.send(&sparkmsg.WorkerLatestState{
			ID: fw.id, DriverIDs: []string{"driver-8"},
			Executors: []sparkmsg.ExecutorDescription{running("app-7", 0), running("app-7", 1)},
		})
		require.Len(t, log.events, 1)
		require.Equal(t, want, log.events[0].Reason)
	}
}

func TestEventDoesNotBlameARestartForAKnownApplication(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Ephemeral = true })
	fw := w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	log := w.recordEvents()
	fw.latestState(running(a.id, 9))
	require.Len(t, log.events, 1)
	require.NotContains(t, log.events[0].Reason, "--data-dir")
}
