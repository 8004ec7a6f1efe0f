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

// kill ends a driver whose port then stays silent, as behind a firewall or in a deleted pod.
func (a *fakeApp) kill() {
	a.dropTraffic()
	a.hangUp()
}

func (n notebook) exitExecutors() {
	for _, id := range n.executors() {
		n.worker.report(n.id, int32(id), sparkmsg.ExecutorExited, new(int32(0)))
	}
}

// wantEndAfter checks that the application ends with the first probe after limit.
func (a *fakeApp) wantEndAfter(limit time.Duration, code fsm.ReasonCode) {
	w := a.w
	w.t.Helper()
	w.advance(limit - time.Second)
	require.False(w.t, a.entry().State.Finished(), "the application has ended early: %s", a.entry().EndReason)
	w.advance(maxProbeDelay + 2*time.Second)
	a.wantState(fsm.AppFailed)
	wantReasonCodes(w, code)
}

func TestKilledDriverEndsWhenItsExecutorsHaveExited(t *testing.T) {
	for name, before := range map[string]func(notebook){
		"running": func(notebook) {},
		"paused": func(n notebook) {
			n.pause()
			n.wantKept()
		},
		"after an outage": func(n notebook) {
			n.partition()
			n.comeBack()
		},
		"after a failover": func(n notebook) {
			n.failover()
			n.comeBack()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			n := w.notebook()
			before(n)
			n.kill()
			w.advance(time.Second)
			n.wantState(fsm.AppRunning)
			n.exitExecutors()
			w.advance(maxProbeDelay)
			n.wantState(fsm.AppFailed)
			wantReasonCodes(w, fsm.ReasonDisconnected)
		})
	}
}

func TestKilledDriverEndsAfterOfflineTimeout(t *testing.T) {
	for name, start := range map[string]func(*world) *fakeApp{
		"no executors":     func(w *world) *fakeApp { return w.joinedApp(1) },
		"executors run on": func(w *world) *fakeApp { return w.notebook().fakeApp },
		"long spark.network.timeout": func(w *world) *fakeApp {
			return w.notebook(javaOptions("-Dspark.network.timeout=800s")).fakeApp
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := start(newWorld(t))
			a.kill()
			a.wantEndAfter(2*time.Minute, fsm.ReasonDisconnected)
		})
	}
}

func TestCloseIsForgottenWhenDriverResponds(t *testing.T) {
	for name, respond := range map[string]func(notebook){
		"to a probe": func(n notebook) {
			n.w.net.reach[n.addr] = sparkrpc.ProbeTrue
			n.w.advance(maxProbeDelay)
		},
		"to MasterChanged": func(n notebook) {
			n.online()
			n.acknowledge()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			n := w.notebook()
			n.kill()
			respond(n)
			n.dropTraffic()
			w.net.attached[n.addr] = false // No further close is reported, as for a released connection.
			n.exitExecutors()
			w.advance(29 * time.Minute)
			n.wantState(fsm.AppWaiting)
		})
	}
}

// The executors of an unreachable driver exit too.
func TestDriverWhoseConnectionTimedOutKeepsApplication(t *testing.T) {
	for name, outage := range map[string]func(notebook){
		"timeout": func(n notebook) { n.partition() },
		"timeout after a close": func(n notebook) {
			n.kill()
			n.partition()
		},
		"a proxy accepts and closes the next connection": func(n notebook) {
			n.partition()
			n.hangUp()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newWorld(t).notebook()
			outage(n)
			n.exitExecutors()
			n.wantEndAfter(30*time.Minute, fsm.ReasonTimeout)
		})
	}
}

func TestCloseByProxyAfterFailoverKeepsApplication(t *testing.T) {
	w := newWorld(t)
	n := w.notebook()
	n.partition()
	n.exitExecutors()
	n.failover()
	n.hangUp()
	w.advance(29 * time.Minute)
	n.wantState(fsm.AppWaiting)
}

func TestKilledDriverBehindProxyEnds(t *testing.T) {
	a := newWorld(t).joinedApp(1)
	a.kill()
	a.hangUp() // The proxy has accepted another connection.
	a.wantEndAfter(2*time.Minute, fsm.ReasonDisconnected)
}

func TestPausedDriverIsKeptAfterReset(t *testing.T) {
	a := newWorld(t).joinedApp(1)
	a.pause()
	a.hangUp()
	a.w.net.attached[a.addr] = true
	a.wantKept()
	a.resume()
}

func TestDriverThatStandbyReachesIsKeptAfterReset(t *testing.T) {
	w := newWorld(t)
	n := w.notebook()
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": {n.addr}}
	n.kill()
	n.exitExecutors()
	w.advance(5 * time.Minute)
	n.wantState(fsm.AppWaiting)
	w.standbys.reaches["a"] = nil
	w.advance(maxProbeDelay + standbyTimeout + refusalPause)
	n.wantState(fsm.AppFailed)
}

// A firewall can reset the connection of a living driver. When that driver returns, it must learn that its application
// has ended, or it would wait for executors forever.
func TestDriverThatReturnsAfterResetLearnsOfRemoval(t *testing.T) {
	a := newWorld(t).joinedApp(1)
	a.kill()
	a.wantEndAfter(2*time.Minute, fsm.ReasonDisconnected)
	a.wantRemovalOnReturn("FAILED")
}

func TestWorkerThatClosesItsConnectionIsLeftToItsTimeout(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.dropTraffic(fw)
	fw.close()
	w.advance(workerSilence)
	fw.wantState(fsm.WorkerAlive)
	w.advance(time.Second)
	assert.Equal(t, "DEAD Not receiving heartbeat for 75 seconds", workerState(fw.entry()))
}
