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

// Spark removes the worker at once (G-31).
func TestB040_ClosedConnectionDoesNotRemoveWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	fw.close()
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), 1, "MasterChanged")
	w.advance(time.Second)
	// The worker keeps its executors and registers again (B-041), so nothing is lost.
	fw.online()
	fw.register()
	fw.latestState(running(a.id, 0), running(a.id, 1))
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	require.Empty(t, fw.kills(), "kills")
	require.Len(t, a.executors(), 2, "executors")
	require.Empty(t, got[*sparkmsg.WorkerRemoved](w.net, a.addr))
	n := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.advance(time.Minute)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), n, "MasterChanged after the answer")
}

func TestB040_GoneWorkerIsRemovedAtOnce(t *testing.T) {
	for name, result := range map[string]sparkrpc.ProbeResult{"no endpoint": sparkrpc.ProbeFalse,
		"refused": sparkrpc.ProbeRefused} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			w.net.reach[fw.addr] = result
			fw.close()
			fw.wantState(fsm.WorkerDead)
			wantReasonCodes(w, fsm.ReasonDisconnected)
			assert.Equal(t, "host1:7001 got disassociated", fw.entry().RemovalReason)
		})
	}
}

func TestB040_WorkerWithAnotherConnectionIsNotProbed(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	probes := w.net.probed[fw.addr]
	w.core.ConnClosed(fw.addr, false, false)
	w.core.ConnClosed(sparkmsg.Address{Host: "unknown", Port: 1}, true, false)
	w.settle()
	assert.Equal(t, probes, w.net.probed[fw.addr], "worker was probed despite an open connection")
}

func TestB040_StandbyIgnoresClosedConnection(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	probes := w.net.probed[fw.addr]
	w.core.Deposed(2)
	fw.close()
	assert.Equal(t, probes, w.net.probed[fw.addr], "standby probed the worker")
}

func TestRefusalByNeverReachedWorkerProvesNothing(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.register()
	fw.latestState()
	probes := w.net.probed[fw.addr]
	fw.close()
	fw.wantState(fsm.WorkerAlive)
	w.advance(26 * time.Second)
	assert.Equal(t, 10, w.net.probed[fw.addr]-probes, "probes in 26 s, with a backoff from 0.1 s to 5 s")
	fw.wantState(fsm.WorkerAlive)
	w.advance(workerSilence - 24*time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestDisconnectedWorkerGetsNoWorkUntilHeartbeat(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.heartbeating = nil
	w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
	fw.close()
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors on an unreachable worker")
	fw.heartbeat()
	require.Len(t, a.executors(), 4, "executors after its heartbeat")
}

// The recovery timeout applies only to takeovers, whether it is shorter or longer.
func TestProbedWorkerExpiresByWorkerTimeout(t *testing.T) {
	for _, limit := range []time.Duration{5 * time.Second, 150 * time.Second} {
		w := newWorld(t, func(c *Config) { c.RecoveryTimeout = limit })
		fw := w.joined(1)
		w.heartbeating = nil
		fw.close()
		w.advance(workerSilence - 10*time.Second)
		fw.wantState(fsm.WorkerAlive)
		w.advance(12 * time.Second)
		fw.wantState(fsm.WorkerDead)
	}
}

func TestProbedWorkerGetsNoWorkBeforeReport(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.close()
	a := w.joinedApp(1)
	fw.heartbeat()
	require.Empty(t, a.executors(), "executors after a heartbeat")
	fw.schedulerState()
	require.Len(t, a.executors(), 4, "executors after its report")
}

// Drivers are notified of each lost executor and then of the worker, and the executors are replaced elsewhere.
func TestB060_LostWorkerIsAnnouncedAndReplaced(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a, b := w.joinedApp(1, maxCores(2)), w.joinedApp(2, maxCores(1))
	fw.runAll()
	spare := w.joined(2)
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	fw.wantState(fsm.WorkerDead)
	var lost []*sparkmsg.ExecutorUpdated
	var afterRemoved bool
	for _, m := range w.net.outbox[a.addr] {
		switch u := m.msg.(type) {
		case *sparkmsg.ExecutorUpdated:
			if u.State == sparkmsg.ExecutorLost {
				lost = append(lost, u)
			}
		case *sparkmsg.WorkerRemoved:
			afterRemoved = len(lost) == 2
		}
	}
	require.Len(t, lost, 2, "LOST updates")
	u := lost[0]
	assert.Nil(t, u.ExitStatus)
	assert.Equal(t, new("worker lost: host1:7001 got disassociated"), u.Message)
	assert.Equal(t, new("host1"), u.WorkerHost)
	assert.True(t, afterRemoved, "WorkerRemoved did not follow the lost executors")
	require.Len(t, got[*sparkmsg.WorkerRemoved](w.net, b.addr), 1, "WorkerRemoved at the other application")
	require.Len(t, spare.launches(), 3, "launches on the other worker")
	require.Len(t, a.executors(), 2, "executors")
	assert.Zero(t, a.entry().RetryCount, "lost executors count as failures of the application")
}

func TestB061_ResourcesAreAssignedInTextOrderAndReleased(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	m := fw.registration()
	m.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"2", "10", "0"}}}
	fw.send(m)
	a := w.joinedApp(1, maxCores(2), func(d *sparkmsg.ApplicationDescription) {
		d.DefaultProfile.ExecutorResources = append(d.DefaultProfile.ExecutorResources,
			sparkmsg.ExecutorResourceRequest{ResourceName: "gpu", Amount: 1})
	})
	launches := fw.launches()
	require.Len(t, launches, 2, "launches")
	g := launches[0].Resources
	require.Len(t, g, 1)
	assert.Equal(t, "gpu", g[0].Name)
	assert.Equal(t, "0", g[0].Addresses[0])
	assert.Equal(t, "10", launches[1].Resources[0].Addresses[0])
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	launches = fw.launches()
	require.Len(t, launches, 3, "the freed address was not given again")
	assert.Equal(t, "0", launches[2].Resources[0].Addresses[0])
}

// The drivers are notified and the executors are replaced elsewhere at once. Nothing is killed.
func TestB064_B066_G42_DecommissionSignal(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	spare := w.joined(2)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	fw.wantState(fsm.WorkerDecommissioned)
	var notices []*sparkmsg.ExecutorUpdated
	for _, u := range a.updates() {
		if u.State == sparkmsg.ExecutorDecommissioned {
			notices = append(notices, u)
		}
	}
	require.Len(t, notices, 2, "DECOMMISSIONED updates")
	u := notices[0]
	assert.Equal(t, new("worker decommissioned"), u.Message)
	assert.Equal(t, new("host1"), u.WorkerHost)
	assert.Nil(t, u.ExitStatus)
	require.Empty(t, fw.kills(), "kills")
	require.Empty(t, got[*sparkmsg.DecommissionWorker](w.net, fw.addr), "DecommissionWorker for its own signal")
	require.Len(t, spare.launches(), 2, "G-42: replacements")
	assert.Equal(t, 2, fw.entry().CoresUsed, "cores of the running executors")
}

func TestB064_DecommissionSignalOnStandbyOrFromUnknownWorker(t *testing.T) {
	s := newStandby(t)
	fw := s.worker(1)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	require.Len(t, pushed[*sparkmsg.MasterInStandby](fw.conn), 1, "MasterInStandby")
	w := newWorld(t)
	fw = w.worker(1)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	require.Empty(t, committed[fsm.DecommissionWorkers](w), "DecommissionWorkers")
	require.Empty(t, fw.conn.pushes, "pushes to an unknown worker")
}

// The worker is notified, and a repetition changes nothing.
func TestB065_DecommissionByOperator(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	spare := w.joined(2)
	r := w.operator(fsm.DecommissionWorkers{Meta: w.meta(), IDs: []string{fw.id, "unknown"}, Notify: true})
	res := r.Value.(fsm.DecommissionResult)
	assert.Equal(t, 1, res.Matched)
	assert.Len(t, res.Changed, 1)
	require.Len(t, got[*sparkmsg.DecommissionWorker](w.net, fw.addr), 1, "DecommissionWorker")
	require.Len(t, spare.launches(), 2, "G-42: replacements")
	require.Len(t, a.executors(), 4, "executors, those that still run on the worker included")
	w.operator(fsm.DecommissionWorkers{Meta: w.meta(), IDs: []string{fw.id}})
	assert.Len(t, a.updates(), 2+2, "repeated decommission notified the driver")
}

func TestB067_DecommissionedWorkerGetsNoWork(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors")
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	fw.wantState(fsm.WorkerDead)
	require.Len(t, got[*sparkmsg.WorkerRemoved](w.net, a.addr), 1, "WorkerRemoved")
}

// It also survives a takeover and a period as DEAD.
func TestB070_DecommissionSurvivesReregistration(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	fw.register()
	fw.wantState(fsm.WorkerDecommissioned)
	w.failover()
	fw.online()
	fw.register()
	fw.schedulerState()
	fw.wantState(fsm.WorkerDecommissioned)
	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
	fw.register()
	fw.wantState(fsm.WorkerDecommissioned)
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors")
}

func TestG41_DecommissionedExecutorsFreeWorkerWithoutFailure(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	fw.report(a.id, 1, sparkmsg.ExecutorKilled, nil)
	e := fw.entry()
	assert.Zero(t, e.CoresUsed)
	assert.Zero(t, e.MemoryUsedMB)
	assert.Zero(t, a.entry().RetryCount, "failures counted")
}

// An exiting process may reset the first probe or still answer it. The refusal of the next one is the proof.
func TestExitingWorkerIsRemovedWithinOneSecond(t *testing.T) {
	for _, first := range []sparkrpc.ProbeResult{sparkrpc.ProbeUnreachable, sparkrpc.ProbeTrue} {
		w := newWorld(t)
		fw := w.joined(1)
		w.net.reach[fw.addr] = first
		fw.close()
		fw.wantState(fsm.WorkerAlive)
		w.net.reach[fw.addr] = sparkrpc.ProbeRefused
		w.advance(time.Second)
		fw.wantState(fsm.WorkerDead)
	}
}

func TestExitingDriverIsDetectedWithinOneSecond(t *testing.T) {
	for _, first := range []sparkrpc.ProbeResult{sparkrpc.ProbeUnreachable, sparkrpc.ProbeTrue} {
		w := newWorld(t)
		a := w.joinedApp(1)
		w.net.reach[a.addr] = first
		a.close()
		a.wantState(fsm.AppWaiting)
		w.net.reach[a.addr] = sparkrpc.ProbeRefused
		w.advance(time.Second)
		a.wantState(fsm.AppFailed)
	}
}

// ConnClosed may be far back in the queue, and the planner must not keep choosing the worker meanwhile.
func TestDisconnectedWorkerGetsNoSecondPlacement(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.net.attached[fw.addr] = false
	w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
	id := w.submitted()
	w.wantDriver(id, fsm.DriverStateSubmitted)
	require.Len(t, committed[fsm.PlaceDrivers](w), 1, "placements of the driver")
	fw.heartbeat()
	w.wantDriver(id, fsm.DriverStateRunning)
	w.net.attached[fw.addr] = false
	w.joinedApp(1, maxCores(1))
	w.joinedApp(2, maxCores(1)) // This triggers another plan.
	require.Len(t, committed[fsm.PlaceExecutors](w), 1, "placements of executors")
}
