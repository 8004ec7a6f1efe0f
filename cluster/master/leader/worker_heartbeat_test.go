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

func TestB030_HeartbeatKeepsWorkerAliveWithoutResponse(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	commands, pushes, messages := len(w.proposed), len(fw.conn.pushes), len(w.net.order)
	w.advance(10 * time.Minute)
	fw.wantState(fsm.WorkerAlive)
	assert.Empty(t, w.proposed[commands:], "heartbeats were committed")
	assert.Empty(t, fw.conn.pushes[pushes:], "heartbeats were answered")
	assert.Empty(t, w.net.order[messages:], "heartbeats were answered")
	assert.WithinDuration(t, w.clock.now, w.core.Status().LastHeartbeats[fw.id], 15*time.Second)
	assert.GreaterOrEqual(t, w.fastPathHits, 30, "heartbeats on the fast path")
}

// A timestamp would look like a sign of life.
func TestStatusHasNoHeartbeatForPreviouslyDeadWorker(t *testing.T) {
	w := newWorld(t)
	dead, lives := w.worker(1), w.joined(2)
	dead.register()
	w.advance(workerSilence + time.Second)
	dead.wantState(fsm.WorkerDead)
	w.failover()
	lives.online()
	lives.schedulerState()
	heard := w.core.Status().LastHeartbeats
	assert.NotContains(t, heard, dead.id)
	assert.Len(t, heard, 1)
	dead.online()
	dead.register()
	assert.Len(t, w.core.Status().LastHeartbeats, 2, "heartbeats")
}

func TestB030_HeartbeatKeepsDecommissionedState(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	w.advance(3 * time.Minute)
	fw.wantState(fsm.WorkerDecommissioned)
}

func TestB031_DeadWorkerHeartbeatGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.advance(workerSilence + time.Second)
	fw.wantState(fsm.WorkerDead)
	fw.heartbeat()
	asked := pushed[*sparkmsg.ReconnectWorker](fw.conn)
	require.Len(t, asked, 1, "ReconnectWorker")
	assert.Equal(t, "spark://master1:7077", asked[0].MasterURL)
	fw.wantState(fsm.WorkerDead)
	fw.register()
	fw.wantState(fsm.WorkerAlive)
}

// Spark ignores such a heartbeat (G-33).
func TestB032_UnknownWorkerHeartbeatGetsReconnect(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.heartbeat()
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "ReconnectWorker")
	require.Empty(t, committed[fsm.RegisterWorker](w), "RegisterWorker commands")
}

func TestG33_WorkerReturnsAfterEntryWasDropped(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.advance(20 * time.Minute)
	require.Nil(t, fw.entry(), "the entry is still there")
	fw.heartbeat()
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "ReconnectWorker")
	fw.register()
	fw.wantState(fsm.WorkerAlive)
}

// A worker sends four heartbeats per timeout.
func TestB033_ThreeLostHeartbeatsAreTolerated(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	for range 10 {
		w.advance(59 * time.Second)
		fw.heartbeat()
		fw.wantState(fsm.WorkerAlive)
	}
}

// The first lost heartbeat is sent after 15 s. After an outage of 42 s, TCP next repeats it 53 s later.
func TestWorkerSurvivesShortOutage(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	w.dropTraffic(fw)
	w.advance(68 * time.Second)
	fw.heartbeat()
	w.advance(68 * time.Second)
	fw.wantState(fsm.WorkerAlive)
	assert.Equal(t, []int{0, 1, 2, 3}, a.executors())
}

func TestWorkerTimeoutCountsFromFirstMissingHeartbeat(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{
		8 * time.Second:  10 * time.Second,
		time.Minute:      75 * time.Second,
		20 * time.Minute: 25 * time.Minute,
	} {
		t.Run(timeout.String(), func(t *testing.T) {
			w := newWorld(t, func(c *Config) { c.WorkerTimeout = timeout })
			fw := w.worker(1)
			fw.register()
			w.advance(want)
			fw.wantState(fsm.WorkerAlive)
			w.advance(time.Second)
			fw.wantState(fsm.WorkerDead)
		})
	}
}

func TestB034_SilentWorkerIsRemovedAfterTimeout(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.net.receipts[fw.addr] = false
	a := w.joinedApp(1)
	w.advance(workerSilence - time.Second)
	fw.wantState(fsm.WorkerAlive)
	// Spark checks once per timeout (G-37). Here the removal is late by at most one scan.
	w.advance(3 * time.Second)
	fw.wantState(fsm.WorkerDead)
	wantReasonCodes(w, fsm.ReasonTimeout)
	dead := w.view().Worker(fw.id)
	assert.GreaterOrEqual(t, dead.SilentMillis, int64(75_000))
	assert.LessOrEqual(t, dead.SilentMillis, int64(77_000))
	removed := got[*sparkmsg.WorkerRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "WorkerRemoved")
	assert.Equal(t, "Not receiving heartbeat for 75 seconds", removed[0].Message, "WorkerRemoved")
}

func TestB034_TimeoutAppliesToDecommissionedWorkers(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	fw.send(&sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()})
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestB034_WorkerRemovalIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.held = true
	w.advance(workerSilence + 2*time.Second)
	require.Len(t, committed[fsm.RemoveWorker](w), 1, "RemoveWorker")
	w.held = false
	w.fail(errNotLeader)
	w.advance(3 * time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestB035_DeadEntryIsDroppedAfterSixteenTimeouts(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.advance(workerSilence + 2*time.Second)
	fw.wantState(fsm.WorkerDead)
	w.advance(15*time.Minute + 50*time.Second)
	fw.wantState(fsm.WorkerDead)
	w.advance(15 * time.Second)
	assert.Nil(t, fw.entry(), "the DEAD entry is older than 960 s")
	require.Empty(t, sortedKeys(w.core.term.workers.sessions), "worker sessions")
}

func TestR19_NewLeaderRestartsAllTimeouts(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	a := w.joinedApp(1)
	fw.runAll()
	w.advance(55 * time.Second)
	w.failover()
	w.advance(59 * time.Second)
	fw.wantState(fsm.WorkerAlive)
	a.wantState(fsm.AppRunning)
	w.advance(3 * time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestR19_TenTakeoversInOneMinuteRemoveNoPeer(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	for range 10 {
		w.failover()
		fw.online()
		a.online()
		w.advance(6 * time.Second)
	}
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, a.executors(), 4, "executors")
}

// During a pause all peers look silent, but their messages are in the socket buffers.
func TestR19_ProcessPauseRemovesNoPeer(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	fw.latestState()
	a := w.joinedApp(1)
	fw.runAll()
	w.advance(2 * time.Second)
	w.net.asks[a.addr] = nil // Its responses are buffered too.
	w.clock.now = w.clock.now.Add(10 * time.Minute)
	w.core.Tick()
	w.settle()
	fw.wantState(fsm.WorkerAlive)
	a.wantState(fsm.AppRunning)
	w.advance(workerSilence - 5*time.Second)
	fw.wantState(fsm.WorkerAlive)
	w.advance(10 * time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestR19_ProcessPauseDoesNotExpireLaunches(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	require.Len(t, fw.launches(), 1, "launches")
	w.clock.now = w.clock.now.Add(40 * time.Second)
	w.core.Tick()
	w.settle()
	require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
	require.Empty(t, fw.kills(), "kills")
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	w.advance(time.Minute)
	require.Len(t, a.executors(), 1, "executors")
	require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
}

func TestR19_ProcessPauseExtendsRecoveryTimeout(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	w.failover(func(c *Config) { c.RecoveryTimeout = 10 * time.Second })
	w.advance(5 * time.Second)
	w.clock.now = w.clock.now.Add(30 * time.Second)
	w.core.Tick()
	w.settle()
	fw.wantState(fsm.WorkerAlive)
	w.advance(8 * time.Second)
	fw.wantState(fsm.WorkerDead)
}

func TestFastPathStopsWhenWorkerStateChanges(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.heartbeat()
	fw.heartbeat()
	require.NotZero(t, w.fastPathHits, "no heartbeat took the fast path")
	w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
	w.core.ConnClosed(fw.addr, true, false)
	w.settle()
	require.Equal(t, linkDown, w.core.term.workers.sessions[fw.id].link, "worker is not marked as disconnected")
	fw.heartbeat()
	assert.Equal(t, linkUp, w.core.term.workers.sessions[fw.id].link, "worker is still disconnected after a heartbeat")
	fw.heartbeat()
	take := fw.conn.take
	w.core.Deposed(w.term)
	assert.False(t, take(w.clock.now), "fast path is still active on a standby")
}

// Workers that follow another cluster stop their heartbeats, but still respond to probes.
func TestWorkersTakenByAnotherCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		silent int
		probe  sparkrpc.ProbeResult
		want   int
	}{
		"most respond":         {2, sparkrpc.ProbeTrue, 2},
		"one responds":         {1, sparkrpc.ProbeTrue, 0},
		"most are unreachable": {2, sparkrpc.ProbeUnreachable, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			workers, _ := w.joinedFleet(3)
			w.advance(time.Minute)
			silent := workers[:tc.silent]
			w.dropTraffic(silent...)
			for _, fw := range silent {
				w.net.reach[fw.addr] = tc.probe
			}
			w.advance(35 * time.Second)
			assert.Equal(t, tc.want, w.core.Status().WorkersTaken)
			for _, fw := range silent {
				fw.online()
			}
			w.advance(3 * time.Minute)
			assert.Zero(t, w.core.Status().WorkersTaken, "long after their return")
		})
	}
}
