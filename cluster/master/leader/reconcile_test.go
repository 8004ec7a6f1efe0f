package leader

import (
	"fmt"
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
	require.Len(t, kills, 2, "kills")
	assert.Equal(t, a.id, kills[0].AppID)
	assert.EqualValues(t, 7, kills[0].ExecID)
	assert.Equal(t, "app-unknown", kills[1].AppID)
	assert.Equal(t, "spark://master1:7077", kills[0].MasterURL)
	require.Len(t, a.executors(), 1, "executors")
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
	require.Len(t, other.kills(), 1, "kills at the other worker")
	require.Empty(t, holder.kills(), "kills at the holder")
	require.Len(t, a.executors(), 1, "executors")
}

func TestB042_LatestStateFromUnknownWorkerGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.latestState(running("app-x", 0))
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "ReconnectWorker")
	require.Empty(t, fw.kills(), "kills")
}

func TestB042_StandbyIgnoresReports(t *testing.T) {
	w := newStandby(t)
	fw := w.worker(1)
	fw.latestState(running("app-x", 0))
	fw.schedulerState(running("app-x", 0))
	require.Empty(t, fw.conn.pushes, "pushes")
	require.Empty(t, w.net.order, "messages")
}

// The driver is notified and the executor is replaced.
func TestG35_LatestStateEndsMissingExecutors(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	fw.register()
	fw.latestState(running(a.id, 1))
	assert.Equal(t, []int{1, 2}, a.executors())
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
	require.Len(t, fw.launches(), 2, "launches")
	fw.latestState() // The worker built it before it read the launches.
	require.Len(t, a.executors(), 2, "executors")
	require.Len(t, fw.launches(), 2, "launches")
	fw.runAll()
	require.Len(t, a.executors(), 2, "executors")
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
			require.Len(t, fw.launches(), 1, "launches before the timeout")
			w.advance(launchTimeout)
			fw.schedulerState()
			assert.Equal(t, []int{1}, a.executors(), "%s, receipt %v", name, received)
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
	assert.Equal(t, 3, a.entry().CoresGranted)
	assert.Equal(t, 3, a.entry().ExecutorCount)
	require.Empty(t, committed[fsm.ReconcileWorker](w), "ReconcileWorker commands for matching reports")
	require.Empty(t, a.updates(), "updates")
}

func TestB157_SchedulerStateFromUnknownWorkerGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.schedulerState(running("app-x", 0))
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "ReconnectWorker")
}

func TestG19_ExecutorsOfUnknownApplicationsAreKilled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	fw.online()
	fw.schedulerState(running("app-unknown", 0))
	require.Len(t, fw.kills(), 1, "kills")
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
	require.Empty(t, fw.kills(), "kills")
	require.Len(t, a.executors(), 2, "executors")
	b := w.joinedApp(2)
	require.Empty(t, b.executors(), "new work before the report")
	fw.schedulerState(running(a.id, 0), running(a.id, 1), running("app-unknown", 3))
	require.Len(t, fw.kills(), 1, "kills by the report")
	require.Len(t, a.executors(), 2, "executors")
	require.Len(t, b.executors(), 2, "new work after the report")
}

// The executors that were written off are killed.
func TestDeadWorkerIsRevivedByReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
	w.failover() // A new leader announces itself to DEAD workers too.
	fw.online()
	a.online()
	a.acknowledge()
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), 1, "MasterChanged to the DEAD worker")
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, fw.kills(), 2, "kills")
	assert.Equal(t, []int{2, 3}, a.executors())
}

// The executors that were written off are killed.
func TestDeadWorkerIsRevivedByRegistration(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	fw.register()
	answers := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	assert.False(t, answers[len(answers)-1].Duplicate, "revived worker is answered as a duplicate")
	fw.latestState(running(a.id, 0), running(a.id, 1))
	require.Len(t, fw.kills(), 2, "kills")
	assert.Equal(t, []int{2, 3}, a.executors())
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
	assert.Equal(t, []int{1, 3, 4, 5}, a.executors())
	lost := 0
	for _, u := range a.updates() {
		if u.State == sparkmsg.ExecutorLost && (u.ID == 0 || u.ID == 2) {
			lost++
		}
	}
	assert.Equal(t, 2, lost, "LOST updates")
	e := fw.entry()
	assert.Equal(t, 4, e.CoresUsed, "cores in use")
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
	require.Empty(t, fw.launches(), "launches before the report")
	fw.schedulerState()
	launches := fw.launches()
	require.Len(t, launches, 1, "launches")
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
	require.Empty(t, fw.launches(), "launches")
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

func TestEventAboutManyKilledJobsKeepsItsLink(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Ephemeral = true })
	fw := w.worker(1)
	fw.register()
	log := w.recordEvents()
	var drivers []string
	for i := range 10 * maxNamedJobs {
		drivers = append(drivers, fmt.Sprintf("driver-20260101000000-%d", 1_000_000+i))
	}
	fw.send(&sparkmsg.WorkerLatestState{ID: fw.id, DriverIDs: drivers})
	require.Len(t, log.events, 1)
	require.Contains(t, log.events[0].Bounded().Reason, "#give-a-master-a-data-directory")
}

func TestEventDoesNotBlameARestartForAKnownApplication(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Ephemeral = true })
	fw := w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	log := w.recordEvents()
	fw.latestState(running(a.id, 9))
	require.Len(t, log.events, 1)
	require.NotContains(t, log.events[0].Reason, forgottenAdvice)
}
