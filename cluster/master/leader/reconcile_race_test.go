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
		w.core.Applied(applied)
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
			wantLen(t, "kills", fw.kills(), wantKills[name])
			wantLen(t, "launches", fw.launches(), 2)
			fw.runAll()
			w.heartbeating = append(w.heartbeating, fw)
			w.advance(40 * time.Second)
			wantLen(t, "launches", fw.launches(), 2)
			ids := a.executors()
			require.Len(t, ids, 2)
			assert.Zero(t, ids[0])
			assert.Equal(t, 1, ids[1])
			fw.register()
			fw.latestState(running(a.id, 1)) // A later report is authoritative.
			ids = a.executors()
			require.Len(t, ids, 2)
			assert.Equal(t, 1, ids[0])
			assert.Equal(t, 2, ids[1])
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
	wantLen(t, "launches while the list waits", fw.launches(), 0)
	w.core.Applied(applied)
	w.settle()
	ids := a.executors()
	require.Len(t, ids, 1)
	assert.Equal(t, 1, ids[0])
	wantLen(t, "launches", fw.launches(), 1)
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
		w.core.Applied(applied)
		if placed {
			break
		}
	}
	w.fail(errors.New("no quorum"))
	w.held = false
	wantLen(t, "launches without a connection", fw.launches(), 0)
	wantLen(t, "executors allocated", w.view().executorsOn(fw.id), 1)
	fw.register()
	fw.schedulerState()
	a.id = a.ids()[0]
	ids := a.executors()
	require.Len(t, ids, 1)
	assert.Equal(t, 1, ids[0])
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
	w.core.Applied(applied)
	w.settle()
	assert.Equal(t, linkDown, w.core.term.workers.sessions[fw.id].link, "worker is not marked as disconnected")
	w.joinedApp(1)
	wantLen(t, "launches", got[*sparkmsg.LaunchExecutor](w.net, fw.addr), 0)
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
	wantLen(t, "executors", a.executors(), 1)
	wantLen(t, "ReconcileWorker commands", committed[fsm.ReconcileWorker](w), 0)
}

// slowWorker returns a worker that has answered the first MasterChanged of a new leader, and not its two repetitions.
// Its further reports answer the second repetition.
func (w *world) slowWorker() *fakeWorker {
	w.t.Helper()
	fw := w.joined(1)
	w.failover()
	fw.online()
	w.advance(4 * minAnnounceInterval)
	wantLen(w.t, "requests for a report", got[*sparkmsg.MasterChanged](w.net, fw.addr), 3)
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
			wantLen(t, "launches", fw.driverLaunches(), 1)
			wantLen(t, "kills", fw.driverKills(), 0)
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
			wantLen(t, "executors", a.executors(), 1)
			wantLen(t, "launches", fw.launches(), 1)
			wantLen(t, "kills", fw.kills(), 0)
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
	wantLen(t, "launches", fw.launches(), 2)
	wantLen(t, "kills", fw.kills(), 0)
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
