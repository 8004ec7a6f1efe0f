package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// This file holds minimal reproductions of bugs that the cluster simulation has found.

// Heartbeats start with RegisteredWorker, and MasterChanged ends the registration attempts. A worker that got only the
// latter would stay silent.
func TestB019_WorkerWithoutHeartbeatsIsAskedToRegister(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	w.advance(25 * time.Second)
	fw.latestState() // a sign of life, but no heartbeat
	require.Empty(t, got[*sparkmsg.ReconnectWorker](w.net, fw.addr), "ReconnectWorker before half the timeout")
	w.advance(10 * time.Second)
	require.Len(t, got[*sparkmsg.ReconnectWorker](w.net, fw.addr), 1, "ReconnectWorker")
}

// After its first attempt a worker contacts only its last master, which may be another one.
func TestB023_TimedOutWorkerStillGetsMasterChanged(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
	before := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.advance(20 * time.Second)
	after := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	assert.GreaterOrEqual(t, after, before+3, "%d MasterChanged in 20 s, want one every 5 s", after-before)
	fw.schedulerState()
	fw.wantState(fsm.WorkerAlive)
}

func TestB116_DriverLosingOneOfTwoConnectionsGetsMasterChanged(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.acknowledge()
	before := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.core.ConnClosed(a.addr, false, false)
	w.settle()
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr)[before:], 1, "MasterChanged")
	a.acknowledge()
	before = len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(2 * time.Minute)
	assert.LessOrEqual(t, len(got[*sparkmsg.MasterChanged](w.net, a.addr))-before, 2, "reminders after the answer")
}

// A queued ApplicationRemoved could reach a new driver at the address.
func TestB113_GoneDriverIsNotSentRemoval(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.reach[a.addr] = sparkrpc.ProbeFalse
	a.close()
	a.wantState(fsm.AppFailed)
	require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, a.addr))
	w.failover()
	require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, a.addr), "ApplicationRemoved after a takeover")
}

func TestB122_ReturningDriverGetsMissedUpdates(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	delete(w.net.reach, a.addr)
	a.close()
	before := len(a.updates())
	exit := int32(1)
	fw.report(a.id, 0, sparkmsg.ExecutorExited, &exit)
	require.Empty(t, a.updates()[before:], "updates while disconnected")
	a.online()
	a.acknowledge()
	for _, u := range a.updates()[before:] {
		if u.ID == 0 && u.State == sparkmsg.ExecutorExited {
			return
		}
	}
	t.Errorf("driver did not get the update: %v", a.updates()[before:])
}

// A worker that has just been decommissioned ignores the launch silently.
func TestB068_LaunchIgnoredByDecommissionedWorkerIsWithdrawn(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	require.Len(t, fw.launches(), 1, "launches")
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	w.advance(launchTimeout + time.Second)
	require.Empty(t, a.executors(), "executors")
	assert.Zero(t, fw.entry().CoresUsed, "cores still allocated")
}

// It may still run executors that were written off.
func TestRevivedWorkerGetsNoWorkBeforeReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
	w.joinedApp(1)
	fw.register()
	fw.wantState(fsm.WorkerAlive)
	w.advance(3 * time.Second)
	require.Empty(t, fw.launches(), "launches before the report")
	fw.latestState()
	assert.NotEmpty(t, fw.launches(), "no launches after the report")
}

// A delayed message from the previous leader could lead the driver back there.
func TestDriverIsRemindedOfNewLeader(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.failover()
	a.online()
	a.acknowledge()
	before := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(10 * time.Second)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr)[before:], 1, "MasterChanged within 10 s")
	w.advance(defaultMaxMessageDelay)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr)[before:], 2,
		"MasterChanged within defaultMaxMessageDelay")
}

func TestSlowListedLaunchCausesNoExclusion(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.advance(launchTimeout + time.Second)
	d := running(a.id, 0)
	fw.schedulerState(d)
	assert.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
	require.Len(t, a.executors(), 1, "executors")
}

// The acknowledgement and a repeated registration on another connection arrive together.
func TestB102_RegistrationDuringConfirmationKeepsID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.net.receipts[a.addr] = false
	a.register()
	id := a.id
	w.failover()
	a.online()
	w.held = true
	a.acknowledge()
	a.conn, a.queries = w.conn(a.addr), 0
	a.register()
	w.held = false
	w.settle()
	for _, got := range a.ids() {
		assert.Equal(t, id, got)
	}
}

// It could reach another process at the address, so the executor is planned again.
func TestNoLaunchIsQueuedForDisconnectedWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	other := w.worker(2)
	other.cores = 2 // The worker with more free cores is chosen first.
	other.register()
	other.latestState()
	w.held = true
	a := w.app(1, maxCores(1))
	a.register()
	w.net.attached[fw.addr] = false
	w.held = false
	w.settle()
	for _, l := range fw.launches() {
		t.Errorf("a launch was queued: %s/%d", l.AppID, l.ExecID)
	}
	require.Len(t, other.launches(), 1, "launches on the other worker")
}

func TestB113_NewDriverAtAddressIsNotSentOldRemoval(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.reach[a.addr] = sparkrpc.ProbeFalse
	w.net.attached[a.addr] = true // by the new driver, which has not registered yet
	w.core.ConnClosed(a.addr, true, false)
	w.settle()
	a.wantState(fsm.AppFailed)
	require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, a.addr))
}

// It could give the ID to the next process at the address, so the driver is probed first.
func TestB101_ResponseIsNotQueuedForDisconnectedDriver(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.held = true
	a.register()
	w.net.attached[a.addr] = false
	w.held = false
	w.settle()
	require.Empty(t, a.ids(), "responses")
	a.online() // The driver is alive after all.
	w.advance(10 * time.Second)
	a.acknowledge()
	require.Len(t, a.ids(), 1, "responses")
}

// The worker may have ignored the launch while it followed another master, which is no evidence about its release.
func TestG34_LaunchWithoutLaterHeartbeatCausesNoExclusion(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	a := w.joinedApp(1, maxCores(1))
	require.Len(t, fw.launches(), 1, "launches")
	e := w.view().Executor(fsm.ExecutorKey{AppID: a.id, ExecID: 0})
	require.NotNil(t, e, "the launch was not received")
	require.True(t, e.Delivered, "the launch was not received")
	w.advance(launchTimeout + time.Second)
	assert.Equal(t, []int{1}, a.executors())
	fw.schedulerState()
	assert.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
}
