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

// Only final states are accepted.
func TestB137_B139_DriverExitFreesWorker(t *testing.T) {
	for _, state := range []sparkmsg.DriverState{sparkmsg.DriverFinished, sparkmsg.DriverKilled, sparkmsg.DriverFailed,
		sparkmsg.DriverError} {
		w := newWorld(t)
		fw := w.joined(1)
		id := w.submitted()
		for _, other := range []sparkmsg.DriverState{sparkmsg.DriverSubmitted, sparkmsg.DriverRunning,
			sparkmsg.DriverUnknown} {
			fw.driverExits(id, other)
		}
		w.wantDriver(id, fsm.DriverStateRunning)
		fw.driverExits(id, state)
		w.wantDriver(id, fsm.DriverState(state))
		e := fw.entry()
		assert.Zero(t, e.CoresUsed, "after %s", state)
		assert.Zero(t, e.DriverCount, "after %s", state)
		assert.Zero(t, e.MemoryUsedMB, "after %s", state)
		fw.driverExits(id, sparkmsg.DriverKilled) // late, and ignored
		w.wantDriver(id, fsm.DriverState(state))
		assert.Empty(t, w.core.term.workers.sessions[fw.id].driverLaunches,
			"launch of a finished driver is still tracked")
	}
}

func TestB137_DriverUpdateFromOtherSenderIsIgnored(t *testing.T) {
	w := newWorld(t)
	one, two := w.joined(1), w.joined(2)
	id := w.submitted()
	holder, other := one, two
	if w.onWorker(id, one, two) == two {
		holder, other = two, one
	}
	other.driverExits(id, sparkmsg.DriverKilled)
	w.core.OneWay(clientConn(), nil, endpointMaster, wireE,
		&sparkmsg.DriverStateChanged{DriverID: id, State: sparkmsg.DriverFailed})
	w.core.OneWay(other.conn, &holder.addr, endpointMaster, wireE,
		&sparkmsg.DriverStateChanged{DriverID: id, State: sparkmsg.DriverFailed})
	w.settle()
	w.wantDriver(id, fsm.DriverStateRunning)
}

// The worker sends the update only once.
func TestB137_DriverUpdateIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.held = true
	fw.driverExits(id, sparkmsg.DriverFinished)
	w.fail(errors.New("overloaded"))
	w.held = false
	w.wantDriver(id, fsm.DriverStateRunning)
	w.advance(retryDelay)
	w.wantDriver(id, fsm.DriverStateFinished)
}

// When a worker is lost, a supervised driver moves to another one and an unsupervised driver ends as ERROR.
func TestB138_S10_SupervisedDriverIsRelaunchedUnderNewID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	kept, lost := w.submitted(supervised), w.submitted()
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	fw.wantState(fsm.WorkerDead)
	w.wantDriver(lost, fsm.DriverStateError)
	old := w.wantDriver(kept, fsm.DriverStateRelaunching)
	require.NotEmpty(t, old.Successor)
	require.NotEqual(t, kept, old.Successor)
	w.wantDriver(old.Successor, fsm.DriverStateSubmitted)
	next := w.joined(2)
	w.wantDriver(old.Successor, fsm.DriverStateRunning)
	require.Len(t, next.driverLaunches(), 1, "launches")
	s, err := w.driverStatus(kept)
	require.NoError(t, err)
	assert.Equal(t, old.Successor, s.Successor)
	assert.Equal(t, sparkmsg.DriverRunning, s.State)
	assert.Equal(t, kept, s.ID)
	r := w.killDriver(kept) // Either ID works.
	assert.True(t, r.Success, "the kill by the old ID was answered with %+v", r)
	require.Len(t, next.driverKills(), 1, "KillDriver")
	assert.Equal(t, old.Successor, next.driverKills()[0].DriverID)
}

// The submitter knows only the first ID, so status and kill must accept it after its entry is cleared.
func TestB142_S10_ClearedIDOfRelaunchedDriverStillWorks(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	successor := w.wantDriver(id, fsm.DriverStateRelaunching).Successor
	next := w.joined(2)
	w.wantDriver(successor, fsm.DriverStateRunning)
	w.core.ClearCompleted(func(err error) { assert.NoError(t, err) })
	w.settle()
	require.Nil(t, w.view().Driver(id), "the old entry is still there")
	s, err := w.driverStatus(id)
	require.NoError(t, err)
	assert.True(t, s.Found, "the driver was not found")
	assert.Equal(t, sparkmsg.DriverRunning, s.State)
	assert.Equal(t, successor, s.Successor)
	s, err = w.driverStatus("driver-0-0000")
	require.NoError(t, err)
	assert.False(t, s.Found, "an unknown driver was found")
	defer func() {
		next.driverExits(successor, sparkmsg.DriverKilled)
		s, err := w.driverStatus(id)
		require.NoError(t, err)
		assert.True(t, s.Found, "the cleared ID is unknown after the end of the successor")
		assert.Equal(t, sparkmsg.DriverKilled, s.State)
	}()
	r := w.killDriver(id)
	assert.True(t, r.Success, "the kill by the cleared ID was answered with %+v", r)
	require.Len(t, next.driverKills(), 1, "KillDriver")
}

// The old copy's exit does not affect its successor.
func TestS10_G45_OldCopyIsKilledWhenWorkerReturns(t *testing.T) {
	for name, heard := range map[string]func(*fakeWorker, string){
		"responds to MasterChanged": func(fw *fakeWorker, id string) { fw.schedulerDrivers(id) },
		"registers again":           func(fw *fakeWorker, id string) { fw.register(); fw.latestDrivers(id) },
		"sends a heartbeat": func(fw *fakeWorker, id string) {
			fw.heartbeat()
			require.Len(fw.w.t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "ReconnectWorker")
			fw.register()
			fw.latestDrivers(id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			old := w.joined(1)
			id := w.submitted(supervised)
			w.heartbeating = nil // partitioned
			w.net.reach[old.addr] = sparkrpc.ProbeUnreachable
			w.advance(workerSilence + time.Second)
			old.wantState(fsm.WorkerDead)
			next := w.joined(2)
			successor := w.wantDriver(id, fsm.DriverStateRelaunching).Successor
			w.wantDriver(successor, fsm.DriverStateRunning)
			old.online()
			heard(old, id)
			old.wantState(fsm.WorkerAlive)
			kills := old.driverKills()
			require.NotEmpty(t, kills)
			require.Equal(t, id, kills[0].DriverID)
			old.driverExits(id, sparkmsg.DriverKilled)
			w.wantDriver(id, fsm.DriverStateRelaunching)
			w.wantDriver(successor, fsm.DriverStateRunning)
			require.Len(t, next.driverLaunches(), 1, "launches of the successor")
		})
	}
}

// Only a timer ends spark.raftmaster.driver.relaunchDelay.
func TestG45_RelaunchWaitsForDelay(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.RelaunchDelay = 20 * time.Second })
	fw := w.joined(1)
	id := w.submitted(supervised)
	next := w.joined(2)
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	successor := w.wantDriver(id, fsm.DriverStateRelaunching).Successor
	w.advance(19 * time.Second)
	w.wantDriver(successor, fsm.DriverStateSubmitted)
	w.advance(2 * time.Second)
	w.wantDriver(successor, fsm.DriverStateRunning)
	require.Len(t, next.driverLaunches(), 1, "launches")
}

func TestG44_CrashLoopingApplicationResumesAfterBackoff(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	for i := range int32(3) {
		fw.report(a.id, i, sparkmsg.ExecutorRunning, nil)
		fw.report(a.id, i, sparkmsg.ExecutorFailed, nil)
	}
	require.Len(t, fw.launches(), 3, "launches during the pause")
	w.advance(2 * time.Second)
	require.Len(t, fw.launches(), 4, "launches after it")
}

// The next leader repeats it too.
func TestG36_DriverKillIsRepeatedUntilExit(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.killDriver(id)
	w.advance(killInterval + 2*time.Second)
	require.Len(t, fw.driverKills(), 2, "KillDriver")
	w.heartbeating = nil
	fw.close() // A queued kill could reach another process at the address.
	delete(w.net.reach, fw.addr)
	w.advance(killInterval)
	require.Len(t, fw.driverKills(), 2, "KillDriver without a connection")
	w.failover()
	fw.online()
	before := len(fw.driverKills())
	fw.schedulerDrivers(id)
	w.advance(2 * time.Second)
	assert.Greater(t, len(fw.driverKills()), before, "next leader does not repeat the kill")
	fw.driverExits(id, sparkmsg.DriverKilled)
	before = len(fw.driverKills())
	w.advance(2 * killInterval)
	require.Empty(t, fw.driverKills()[before:], "KillDriver after the end")
	w.wantDriver(id, fsm.DriverStateKilled)
}

// Unknown drivers are killed, and drivers that the worker no longer lists are ended.
func TestB042_G35_DriversAreReconciledBothWays(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	stays, gone, again := w.submitted(), w.submitted(), w.submitted(supervised)
	fw.schedulerDrivers(stays, gone, again)
	fw.register()
	fw.latestDrivers(stays, "driver-unknown")
	w.advance(outcomeTimeout)
	w.wantDriver(stays, fsm.DriverStateRunning)
	w.wantDriver(gone, fsm.DriverStateUnknown)
	w.wantDriver(again, fsm.DriverStateUnknown)
	unknown := 0
	for _, k := range fw.driverKills() {
		if k.DriverID == "driver-unknown" {
			unknown++
		}
		assert.NotEqual(t, stays, k.DriverID, "a known driver was killed")
	}
	assert.Equal(t, 1, unknown, "kills of the unknown driver")
}

func TestReportPredatingLaunchKeepsDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	fw.latestDrivers() // This responds to the registration, which preceded the launch.
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}

// On the same connection the worker has certainly read the launch, so the driver is not started again under its ID.
func TestReportAfterLaunchEndsUnlistedDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	w.pages.page = pageOf(fw.id)
	fw.register()
	fw.latestDrivers()
	w.wantDriver(id, fsm.DriverStateUnknown)
	require.Len(t, fw.driverLaunches(), 1, "launches")
	w.wantDriver(w.submitted(), fsm.DriverStateRunning) // A worker that has registered again is not excluded.
}

// The launch may still be in flight. After the timeout the worker's page proves that it was lost.
func TestReportOnOtherConnectionKeepsDriverUntilTimeout(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	fw.conn = w.conn(fw.addr)
	fw.register()
	fw.latestDrivers()
	w.wantDriver(id, fsm.DriverStateRunning)
	w.pages.page = pageOf(fw.id)
	w.advance(defaultMaxMessageDelay)
	require.Len(t, fw.driverLaunches(), 1, "launches while the first one may arrive")
	fw.schedulerDrivers()
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 2, "launches")
}

// Workers send no update when a driver starts.
func TestUnconfirmedDriverLaunchRequestsReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	listed, unread := w.submitted(), w.submitted()
	before := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.advance(launchTimeout + time.Second)
	require.Greater(t, len(got[*sparkmsg.MasterChanged](w.net, fw.addr)), before, "no report was requested")
	fw.schedulerDrivers(listed)
	w.advance(outcomeTimeout)
	w.wantDriver(listed, fsm.DriverStateRunning)
	w.wantDriver(unread, fsm.DriverStateUnknown)
	before = len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.advance(2 * launchTimeout)
	require.Empty(t, got[*sparkmsg.MasterChanged](w.net, fw.addr)[before:], "requests after the report")
}

// A queued launch could reach another process at the address.
func TestS19_DriverIsRequeuedIfWorkerIsDisconnected(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	id := ""
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(m sparkmsg.Message, _ error) { id = *m.(*sparkmsg.SubmitDriverResponse).DriverID })
	w.applied(w.commit(w.take()...)) // Commit the submission; the placement is now proposed.
	w.net.attached[fw.addr] = false
	delete(w.net.reach, fw.addr)
	w.core.ConnClosed(fw.addr, true, false)
	w.held = false
	w.settle()
	require.Empty(t, fw.driverLaunches(), "launches")
	w.wantDriver(id, fsm.DriverStateSubmitted)
	w.joined(2)
	w.wantDriver(id, fsm.DriverStateRunning)
}

// The launch is dropped in a lease lapse and the same master keeps leading. The driver has not run, so it starts under
// its own ID.
func TestS19_DriverStartsAfterDroppedLaunch(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	w.held = true
	id := ""
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(m sparkmsg.Message, _ error) { id = *m.(*sparkmsg.SubmitDriverResponse).DriverID })
	w.applied(w.commit(w.take()...)) // Commit the submission; the placement is now proposed.
	w.held, *w.lease = false, false
	w.settle()
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Empty(t, fw.driverLaunches(), "launches that were written")
	*w.lease = true
	w.core.PushesDropped()
	w.advance(2 * time.Second)
	fw.schedulerDrivers()
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}

// The next leader launches it under the same ID.
func TestS19_NoDriverIsLaunchedWithoutLease(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	oldLaunches := len(fw.driverLaunches())
	waits := w.submitted(driverSize(4, 1024))
	fw.driverExits(id, sparkmsg.DriverFinished) // frees the worker for the second one
	require.Len(t, fw.driverLaunches(), oldLaunches+1, "the second driver was not launched")
	third := w.submitted(driverSize(4, 1024))
	*w.lease = false
	old, oldNet := w.core, w.net
	old.OneWay(fw.conn, &fw.addr, endpointMaster, wireE,
		&sparkmsg.DriverStateChanged{DriverID: waits, State: sparkmsg.DriverFinished})
	w.settle()
	l := got[*sparkmsg.LaunchDriver](oldNet, fw.addr)
	assert.Len(t, l, oldLaunches+1, "a driver was launched without a lease")
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	w.wantDriver(third, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches by the next leader")
}

func TestG12_S17_QueuedDriversSurviveTakeoverInOrder(t *testing.T) {
	w := newWorld(t)
	var ids []string
	for range 5 {
		ids = append(ids, w.submitted(driverSize(4, 1024)))
	}
	w.failover()
	fw := w.joined(1)
	for i, id := range ids {
		launches := fw.driverLaunches()
		require.Len(t, launches, i+1, "launches before the end of driver %d", i)
		assert.Equal(t, id, launches[i].DriverID, "launch %d", i)
		fw.driverExits(id, sparkmsg.DriverFinished)
	}
}

// With a receipt, an unlisted driver has exited. Without one its launch may still arrive, until defaultMaxMessageDelay
// after the first report: the worker may have been paused until then.
func TestUnlistedDriverAfterTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	received := w.submitted()
	delete(w.net.receipts, fw.addr)
	lost := w.submitted()
	w.pages.page = pageOf(fw.id)
	w.failover()
	w.advance(defaultMaxMessageDelay + time.Second)
	fw.online()
	fw.schedulerDrivers()
	w.wantDriver(received, fsm.DriverStateUnknown)
	w.advance(defaultMaxMessageDelay - time.Second)
	fw.schedulerDrivers()
	require.Empty(t, fw.driverLaunches(), "launches while the first one may arrive")
	w.advance(2 * time.Second)
	fw.schedulerDrivers()
	w.wantDriver(lost, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}

func TestLateLaunchAfterTakeoverIsNotRepeated(t *testing.T) {
	w := newWorld(t)
	fw, id := w.driverInFlight()
	w.advance(defaultMaxMessageDelay + time.Second)
	fw.schedulerDrivers(id)
	w.advance(5 * time.Second)
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Empty(t, fw.driverLaunches(), "launches by the next leader")
	require.Empty(t, fw.driverKills(), "kills")
}

// Such a worker stays silent, and every further driver would be lost there.
func TestWorkerThatCannotDecodeDriverIsExcluded(t *testing.T) {
	w := newWorld(t)
	silent := w.joined(1)
	id := w.submitted(supervised)
	w.advance(launchTimeout + time.Second)
	silent.schedulerDrivers()
	next := w.submitted()
	w.advance(2 * time.Minute)
	w.wantDriver(id, fsm.DriverStateUnknown)
	w.wantDriver(next, fsm.DriverStateSubmitted)
	require.Len(t, silent.driverLaunches(), 1, "launches on the silent worker")
	other := w.joined(2)
	w.wantDriver(next, fsm.DriverStateRunning)
	require.Len(t, other.driverLaunches(), 1, "launches on the other worker")
}

func TestS37_DriverExitDuringOutageIsReconciled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	plain, kept, runs := w.submitted(), w.submitted(supervised), w.submitted()
	w.failover()
	fw.online()
	fw.schedulerDrivers(runs)
	w.advance(outcomeTimeout)
	w.wantDriver(plain, fsm.DriverStateUnknown)
	w.wantDriver(kept, fsm.DriverStateUnknown)
	w.wantDriver(runs, fsm.DriverStateRunning)
	assert.Equal(t, 1, fw.entry().CoresUsed, "cores allocated")
}

// The command that requeues an unsent launch is not a worker report.
func TestS19_RequeueingDriverDoesNotReviveWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(sparkmsg.Message, error) {})
	w.applied(w.commit(w.take()...)) // Commit the submission; the placement is now proposed.
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close() // The worker's removal is proposed after the placement.
	after := w.take()
	w.applied(w.commit(after[0]))
	w.queue = append(after[1:], w.queue...)
	w.held = false
	w.settle()
	fw.wantState(fsm.WorkerDead)
}

// This covers the case that the command to requeue it fails.
func TestS19_NextReportRequeuesUnsentDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	id := ""
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(m sparkmsg.Message, _ error) { id = *m.(*sparkmsg.SubmitDriverResponse).DriverID })
	w.applied(w.commit(w.take()...)) // Commit the submission; the placement is now proposed.
	w.net.attached[fw.addr] = false
	w.applied(w.commit(w.take()...))
	w.fail(errors.New("the log cannot be written"))
	w.held = false
	w.wantDriver(id, fsm.DriverStateRunning)
	fw.register()
	fw.schedulerDrivers() // in response to MasterChanged
	w.advance(time.Second)
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}
