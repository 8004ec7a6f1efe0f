package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// betweenPlacementAndLaunch registers an application and calls fn when the state machine has applied its placements but
// the Core has not seen them.
func (w *world) betweenPlacementAndLaunch(a *fakeApp, fn func()) {
	w.t.Helper()
	called := false
	w.held = true
	a.register()
	for len(w.queue) > 0 {
		batch := w.queue
		w.queue = nil
		applied := w.commit(batch...)
		if _, placed := batch[0].(fsm.PlaceExecutors); placed && !called {
			called = true
			fn()
		}
		w.applied(applied)
	}
	w.held = false
	w.settle()
	require.True(w.t, called, "nothing was placed")
	a.id = a.ids()[0]
}

// The state machine runs ahead of the Core, and a report in that gap cannot list the executors yet. Treating them as
// missing would cause needless kills and relaunches.
func TestReportBetweenPlacementAndLaunchKeepsExecutors(t *testing.T) {
	wantKills := map[string]int{"with an unknown executor": 1}
	for name, list := range map[string]func(*fakeWorker){
		"after registration":       func(fw *fakeWorker) { fw.latestState() },
		"after MasterChanged":      func(fw *fakeWorker) { fw.schedulerState() },
		"twice":                    func(fw *fakeWorker) { fw.latestState(); fw.schedulerState() },
		"before registering again": func(fw *fakeWorker) { fw.latestState(); fw.register() },
		"with an unknown executor": func(fw *fakeWorker) { fw.latestState(running("app-unknown", 3)) },
		"before a heartbeat":       func(fw *fakeWorker) { fw.latestState(); fw.heartbeat() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.worker(1)
			fw.register()
			a := w.app(1, maxCores(2))
			w.betweenPlacementAndLaunch(a, func() { list(fw) })
			require.Len(t, fw.kills(), wantKills[name], "kills")
			require.Len(t, fw.launches(), 2, "launches")
			fw.runAll()
			w.heartbeating = append(w.heartbeating, fw)
			w.advance(40 * time.Second)
			require.Len(t, fw.launches(), 2, "launches")
			assert.Equal(t, []int{0, 1}, a.executors())
			fw.register()
			fw.latestState(running(a.id, 1)) // A later report is authoritative.
			assert.Equal(t, []int{1, 2}, a.executors())
		})
	}
}

func TestDelayedReportEndsPreviousLeadersPlacement(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.net.receipts[fw.addr] = false
	a := w.joinedApp(1, maxCores(1))
	w.failover()
	fw.online()
	a.online()
	a.acknowledge()
	applied := w.commit(fsm.ConfirmApplication{Meta: w.meta(), AppID: a.id})
	fw.schedulerState()
	require.Empty(t, fw.launches(), "launches while the list waits")
	w.applied(applied)
	w.settle()
	assert.Equal(t, []int{1}, a.executors())
	require.Len(t, fw.launches(), 1, "launches")
}

// This covers the case that the command to withdraw it fails.
func TestReportEndsUnsentExecutor(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.app(1, maxCores(1))
	w.held = true
	a.register()
	for len(w.queue) > 0 {
		batch := w.queue
		w.queue = nil
		applied := w.commit(batch...)
		_, placed := batch[0].(fsm.PlaceExecutors)
		w.net.attached[fw.addr] = !placed
		w.applied(applied)
		if placed {
			break
		}
	}
	w.fail(errors.New("no quorum"))
	w.held = false
	require.Empty(t, fw.launches(), "launches without a connection")
	require.Len(t, w.view().executorsOn(fw.id), 1, "executors allocated")
	fw.register()
	fw.schedulerState()
	a.id = a.ids()[0]
	assert.Equal(t, []int{1}, a.executors())
	l := fw.launches()
	require.Len(t, l, 1)
	assert.EqualValues(t, 1, l[0].ExecID)
}

func TestConnectionClosingWhileReportWaitsBlocksWork(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	applied := w.commit(fsm.ClearCompleted{Meta: w.meta()})
	fw.register()
	fw.latestState()
	w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
	fw.close()
	w.applied(applied)
	w.settle()
	assert.Equal(t, linkDown, w.core.term.workers.sessions[fw.id].link, "worker is not marked as disconnected")
	w.joinedApp(1)
	require.Empty(t, got[*sparkmsg.LaunchExecutor](w.net, fw.addr), "launches")
}

func TestWaitingReportIsDroppedOnStepDown(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	applied := w.commit(fsm.ClearCompleted{Meta: w.meta()})
	fw.register()
	fw.latestState()
	old, _ := w.failover()
	old.Applied(applied)
	w.settle()
	require.Len(t, a.executors(), 1, "executors")
	require.Empty(t, committed[fsm.ReconcileWorker](w), "ReconcileWorker commands")
}

// slowWorker returns a worker that has answered the first MasterChanged of a new leader, and not its two repetitions.
// Its further reports answer the second repetition.
func (w *world) slowWorker() *fakeWorker {
	w.t.Helper()
	fw := w.joined(1)
	w.failover()
	fw.online()
	w.advance(4 * minAnnounceInterval)
	require.Len(w.t, got[*sparkmsg.MasterChanged](w.net, fw.addr), 3, "requests for a report")
	fw.schedulerState()
	fw.answers = fw.masterEndpoint()
	return fw
}

// Two answers from before a launch arrive after a later request.
func TestLateReportsKeepNewerLaunches(t *testing.T) {
	testLateReports(t, (*world).slowWorker)
}

func TestLateUndatedReportsKeepNewerLaunches(t *testing.T) {
	testLateReports(t, (*world).slowUndatedWorker)
}

func (w *world) slowUndatedWorker() *fakeWorker {
	w.t.Helper()
	fw := w.slowWorker()
	fw.answers = endpointMaster
	return fw
}

func testLateReports(t *testing.T, slowWorker func(*world) *fakeWorker) {
	requests := map[string]func(*fakeWorker){
		"MasterChanged":    (*fakeWorker).requestReport,
		"RegisteredWorker": (*fakeWorker).register,
		"after a dropped message": func(fw *fakeWorker) {
			fw.w.net.gap[fw.addr] = fw.w.net.seq[fw.addr]
			fw.register()
		},
	}
	for name, request := range requests {
		t.Run("driver/"+name, func(t *testing.T) {
			w := newWorld(t)
			fw := slowWorker(w)
			id := w.submitted()
			request(fw)
			fw.schedulerDrivers()
			fw.schedulerDrivers()
			w.advance(2 * outcomeTimeout)
			fw.schedulerDrivers(id)
			w.advance(2 * defaultMaxMessageDelay)
			w.wantDriver(id, fsm.DriverStateRunning)
			require.Len(t, fw.driverLaunches(), 1, "launches")
			require.Empty(t, fw.driverKills(), "kills")
		})
		t.Run("executor/"+name, func(t *testing.T) {
			w := newWorld(t)
			fw := slowWorker(w)
			a := w.joinedApp(1, maxCores(1))
			request(fw)
			fw.schedulerState()
			fw.schedulerState()
			fw.runAll()
			fw.schedulerState(running(a.id, 0))
			w.advance(2 * launchTimeout)
			require.Len(t, a.executors(), 1, "executors")
			require.Len(t, fw.launches(), 1, "launches")
			require.Empty(t, fw.kills(), "kills")
		})
	}
}

// A blocked worker handles no message, but still gives receipts.
func TestLateReportOfBlockedWorkerKeepsOverdueDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.slowUndatedWorker()
	w.heartbeating = nil
	id := w.submitted()
	w.advance(launchTimeout + time.Second)
	fw.schedulerDrivers()
	fw.schedulerDrivers()
	fw.schedulerDrivers(id)
	w.advance(2 * outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateRunning)
	w.wantDriver(w.submitted(), fsm.DriverStateRunning)
}

func TestUpdateOvertakingWaitingReportKeepsExecutor(t *testing.T) {
	w := newWorld(t)
	fw := w.slowUndatedWorker()
	a := w.joinedApp(1, maxCores(1))
	fw.register()
	w.betweenPlacementAndLaunch(w.app(2, maxCores(1)), func() {
		fw.schedulerState()
		w.ask(&fw.addr, &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorRunning})
	})
	require.Len(t, fw.launches(), 2, "launches")
	require.Empty(t, fw.kills(), "kills")
}

// requestReport makes the leader ask for a report, as it does when it repeats a kill.
func (fw *fakeWorker) requestReport() {
	term := fw.w.core.term
	term.announcer.awaitWorker(term.workers.sessions[fw.id])
}

func TestDriverMissingAfterSilenceDoesNotExcludeWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	fw.requestReport()
	fw.schedulerDrivers()
	w.advance(launchTimeout)
	fw.schedulerDrivers()
	w.advance(outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateUnknown)
	w.wantDriver(w.submitted(), fsm.DriverStateRunning)
}

func TestListedDriverEndsLookupOfItsOutcome(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	fw.schedulerDrivers(id)
	w.advance(2 * outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateRunning)
}

// The timeout of every driver passes, because only a report confirms its launch.
func TestDriverThatWasListedDoesNotExcludeWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.advance(launchTimeout)
	fw.schedulerDrivers(id)
	fw.requestReport()
	fw.schedulerDrivers()
	w.advance(outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateUnknown)
	w.wantDriver(w.submitted(), fsm.DriverStateRunning)
}

// reportBehindRemoval returns a worker that has answered a new leader and closed its port. RemoveWorker and the
// ReconcileWorker of its report are proposed, in that order, and the next settle commits them.
func (w *world) reportBehindRemoval() *fakeWorker {
	w.t.Helper()
	fw := w.joined(1)
	w.failover()
	fw.online()
	w.heartbeating = nil
	w.held = true
	applied := w.commit(fsm.ClearCompleted{Meta: w.meta()})
	fw.schedulerState(running("app-unknown", 0))
	w.net.reach[fw.addr] = sparkrpc.ProbeFalse
	fw.close()
	w.applied(applied)
	w.settle()
	require.Len(w.t, w.queue, 2, "proposals")
	require.IsType(w.t, fsm.RemoveWorker{}, w.queue[0])
	require.IsType(w.t, fsm.ReconcileWorker{}, w.queue[1])
	w.held = false
	return fw
}

func TestWorkerRevivedByItsLastReport(t *testing.T) {
	t.Run("has exited", func(t *testing.T) {
		w := newWorld(t)
		fw := w.reportBehindRemoval()
		w.settle()
		fw.wantState(fsm.WorkerDead)
	})
	t.Run("is silent", func(t *testing.T) {
		w := newWorld(t)
		fw := w.reportBehindRemoval()
		w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
		w.settle()
		fw.wantState(fsm.WorkerAlive)
		require.Empty(t, w.joinedApp(1).executors(), "executors")
		w.advance(62 * time.Second)
		fw.wantState(fsm.WorkerDead)
	})
	t.Run("is alive", func(t *testing.T) {
		w := newWorld(t)
		fw := w.reportBehindRemoval()
		requests := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
		fw.online()
		w.settle()
		require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), requests+1, "requests for a report")
		fw.schedulerState()
		require.Len(t, w.joinedApp(1).executors(), 4, "executors")
	})
}

func TestWorkerWhoseFailedRegistrationCommitsTimesOut(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	w.held = true
	fw.register()
	registration := w.queue[0]
	w.fail(errors.New("outcome unknown"))
	w.held = false
	w.operator(registration)
	fw.wantState(fsm.WorkerAlive)
	w.advance(workerSilence + 3*time.Second)
	fw.wantState(fsm.WorkerDead)
}
