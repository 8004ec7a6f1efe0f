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

// uncommitted fails the proposals that event causes, and then allows time for a retry.
func (w *world) uncommitted(event func()) {
	w.t.Helper()
	w.held = true
	event()
	require.NotEmpty(w.t, w.queue, "nothing was proposed")
	w.fail(errors.New("too many commands are in flight"))
	w.held = false
	w.advance(retryDelay + time.Second)
}

func TestDecommissionSignalIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.uncommitted(func() { fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()}) })
	fw.wantState(fsm.WorkerDecommissioned)
}

// A driver unregisters once and exits, so the leader must retry by itself.
func TestUnregistrationIsRetried(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.uncommitted(func() {
		a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
		w.net.reach[a.addr] = sparkrpc.ProbeFalse
		a.close()
	})
	a.wantState(fsm.AppFinished)
}

// The retry does not wait for the application's two-minute timeout.
func TestFailingAppWithGoneDriverIsRetried(t *testing.T) {
	for name, gone := range map[string]func(*world, *fakeApp){
		"connection closed": func(_ *world, a *fakeApp) { a.close() },
		"ping returns false": func(w *world, a *fakeApp) {
			w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) { return &sparkmsg.Boolean{}, nil }
			w.advance(pingInterval + 2*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.joinedApp(1)
			w.net.reach[a.addr] = sparkrpc.ProbeFalse
			w.uncommitted(func() {
				gone(w, a)
				require.True(t, w.core.term.removals.driverGone[a.id], "driver is not marked as gone")
			})
			a.wantState(fsm.AppFailed)
			assert.Empty(t, w.core.term.removals.driverGone)
		})
	}
}

func TestFailingAppIsNotRetriedAfterDriverReturns(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.reach[a.addr] = sparkrpc.ProbeFalse
	w.held = true
	a.close()
	w.fail(errors.New("too many commands are in flight"))
	w.held = false
	a.online()
	a.acknowledge()
	w.advance(retryDelay + time.Second)
	a.wantState(fsm.AppWaiting)
	assert.Empty(t, w.core.term.removals.driverGone)
}

// The retry does not wait for the worker's timeout.
func TestRemovalOfGoneWorkerIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	w.uncommitted(fw.close)
	fw.wantState(fsm.WorkerDead)
}

// A worker sends a report only on request.
func TestFailedReconciliationRequestsAnotherReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	fw.register()
	asked := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.uncommitted(func() { fw.latestState() })
	require.Greater(t, len(got[*sparkmsg.MasterChanged](w.net, fw.addr)), asked, "no new report was requested")
	fw.schedulerState()
	assert.NotContains(t, a.executors(), 0, "unlisted executor is still in the state")
}

func TestWithdrawalOfOverdueLaunchIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.net.receipts[fw.addr] = false
	a := w.joinedApp(1, maxCores(1))
	require.Len(t, fw.launches(), 1, "launches")
	w.uncommitted(func() { w.advance(launchTimeout + time.Second) })
	assert.NotContains(t, a.executors(), 0, "undelivered executor is still in the state")
}

// A driver that the worker received and no longer lists must not start again under its ID if a commit fails.
func TestFailedCommitDoesNotRestartDeliveredDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	w.pages.page = pageOf(fw.id)
	w.advance(launchTimeout)
	w.held = true
	fw.schedulerDrivers()
	w.fail(errors.New("too many commands are in flight"))
	w.held = false
	w.wantDriver(id, fsm.DriverStateRunning)
	w.advance(retryDelay)
	w.wantDriver(id, fsm.DriverStateUnknown)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}

// A driver does not repeat RequestExecutors or KillExecutors after a failure.
func TestDriverRequestsAreRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, initialLimit(1))
	fw.runAll()
	answers := 0
	answered := func(m sparkmsg.Message, err error) {
		assert.NoError(t, err)
		assert.Equal(t, &sparkmsg.Boolean{Value: true}, m)
		answers++
	}
	w.uncommitted(func() { w.core.Ask(a.conn, &a.addr, a.request(3), answered) })
	require.Len(t, a.executors(), 3, "executors")
	w.uncommitted(func() {
		w.core.Ask(a.conn, &a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}}, answered)
	})
	assert.NotContains(t, a.executors(), 0, "killed executor is still in the state")
	assert.Equal(t, 2, answers, "answers")
}

func TestRetriedTargetYieldsToLaterRequest(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	w.held = true
	var first error
	w.core.Ask(a.conn, &a.addr, a.request(3), func(_ sparkmsg.Message, err error) { first = err })
	w.fail(errors.New("too many commands are in flight"))
	w.held = false
	a.target(1)
	w.advance(retryDelay + time.Second)
	p, _ := a.entry().Profile(0)
	assert.Equal(t, 1, p.Target, "the later request must set the target")
	assert.Error(t, first, "superseded request succeeded")
	assert.Zero(t, w.core.term.apps.sessions[a.id].pendingTargets)
	assert.Zero(t, w.core.Status().Pending)
}
