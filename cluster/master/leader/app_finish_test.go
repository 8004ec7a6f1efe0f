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

func TestB110_UnregisterApplicationFinishesIt(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	a.wantState(fsm.AppFinished)
	require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, a.addr), "ApplicationRemoved after a clean end")
	require.Len(t, fw.kills(), 4, "kills")
	a.send(&sparkmsg.UnregisterApplication{AppID: "app-unknown"})
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	require.Len(t, committed[fsm.FinishApplication](w), 1, "FinishApplication commands")
	// B-118: the driver's process then exits, which has no further effect.
	a.close()
	w.advance(5 * time.Minute)
	a.wantState(fsm.AppFinished)
	require.Empty(t, a.conn.pushes, "pushes")
}

// Unlike in Spark (B-111), a closed connection only triggers a probe, and a driver that is gone leaves its application
// FAILED rather than FINISHED.
func TestB111_G32_GoneDriverFailsApplication(t *testing.T) {
	for name, result := range map[string]sparkrpc.ProbeResult{"no endpoint": sparkrpc.ProbeFalse,
		"refused": sparkrpc.ProbeRefused} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			a := w.joinedApp(1)
			fw.runAll()
			w.net.reach[a.addr] = result
			a.close()
			a.wantState(fsm.AppFailed)
			require.Len(t, fw.kills(), 4, "kills")
		})
	}
}

func TestG31_ClosedConnectionOfLiveDriverKeepsApplication(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	w.advance(time.Minute) // well after the takeover
	a.close()
	a.wantState(fsm.AppRunning)
	// A driver whose connection has closed waits for MasterChanged and does not reconnect (B-116).
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr), 1, "MasterChanged")
	w.advance(300 * time.Millisecond)
	assert.GreaterOrEqual(t, len(got[*sparkmsg.MasterChanged](w.net, a.addr)), 2,
		"MasterChanged must be repeated until it is acknowledged")
	require.Len(t, w.core.Status().Awaited, 1, "awaited")
	a.online()
	a.acknowledge()
	require.Empty(t, w.core.Status().Awaited, "awaited")
	n := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(time.Minute)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr), n, "MasterChanged after the acknowledgement")
	require.Len(t, a.executors(), 4, "executors")
}

func TestG31_DriverWithAnotherConnectionIsNotProbed(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	probes := w.net.probed[a.addr]
	w.core.ConnClosed(a.addr, false, false)
	w.settle()
	assert.Equal(t, probes, w.net.probed[a.addr], "driver was probed despite an open connection")
}

// If a driver with another ID responds at the address, the original driver is gone.
func TestG31_AnotherIDAtAddressFailsApplication(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.close()
	id := a.id
	a.online()
	a.id = "app-20200101000000-0007"
	a.acknowledge()
	assert.Equal(t, fsm.AppFailed, w.view().Application(id).State, "original application")
	// The other driver is notified that its application has been removed (B-115).
	require.Len(t, pushed[*sparkmsg.ApplicationRemoved](a.conn), 1, "ApplicationRemoved to the other driver")
}

// Proxies, NAT and firewalls refuse connections too, so a refusal counts only at an address that was reached before.
func TestRefusalByNeverReachedDriverProvesNothing(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.net.reach[a.addr] = sparkrpc.ProbeRefused
	a.register()
	probes := w.net.probed[a.addr]
	delete(w.net.asks, a.addr)
	a.close()
	a.wantState(fsm.AppWaiting)
	w.advance(26 * time.Second)
	assert.Equal(t, 10, w.net.probed[a.addr]-probes, "probes in 26 s, with a backoff from 0.1 s to 5 s")
	a.wantState(fsm.AppWaiting)
	w.advance(95*time.Second + maxProbeDelay)
	a.wantState(fsm.AppFailed)
}

func TestProbeTimeoutDoesNotFailApplication(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	a.close()
	a.wantState(fsm.AppWaiting)
	w.advance(20 * time.Second)
	a.wantState(fsm.AppWaiting)
	w.net.reach[a.addr] = sparkrpc.ProbeTrue
	w.advance(6 * time.Second)
	assert.NotEmpty(t, got[*sparkmsg.MasterChanged](w.net, a.addr), "reachable driver was not sent MasterChanged")
	a.online()
	a.acknowledge()
	w.advance(3 * time.Minute)
	a.wantState(fsm.AppWaiting)
}

func TestIdleDriverIsPingedEvery15Seconds(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.advance(5 * time.Minute)
	n := w.net.asked[a.addr]
	assert.GreaterOrEqual(t, n, 17, "pings in 300 s")
	assert.LessOrEqual(t, n, 20, "pings in 300 s")
	a.wantState(fsm.AppWaiting)
}

func TestActiveDriverIsNotPinged(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	for i := range 10 {
		w.advance(10 * time.Second)
		a.target(int32(i))
	}
	n := w.net.asked[a.addr]
	assert.Zero(t, n, "pings of an active driver")
}

func TestIdleDriverWithoutAppClientFailsAtOnce(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) {
		return &sparkmsg.Boolean{Value: false}, nil
	}
	a.conn.dialed = false
	w.advance(17 * time.Second)
	wantReasonCodes(w, fsm.ReasonDisconnected)
	a.wantState(fsm.AppFailed)
}

// The connection may lead to another process at the last known address of the driver's name.
func TestMissingAppClientOnDialedConnectionIsCheckedByProbe(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) {
		return &sparkmsg.Boolean{Value: false}, nil
	}
	w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	w.advance(17 * time.Second)
	a.wantState(fsm.AppWaiting)
	w.net.reach[a.addr] = sparkrpc.ProbeFalse
	w.advance(maxProbeDelay)
	a.wantState(fsm.AppFailed)
}

// The driver is notified in case it is still running.
func TestSilentDriverFailsAfterAppTimeout(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) { return nil, errNoReference }
	w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	w.advance(testConfig().AppTimeout - time.Second)
	a.wantState(fsm.AppWaiting)
	w.advance(3 * time.Second)
	a.wantState(fsm.AppFailed)
	wantReasonCodes(w, fsm.ReasonTimeout)
	removed := got[*sparkmsg.ApplicationRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "ApplicationRemoved")
	assert.Equal(t, "FAILED", removed[0].Message, "B-114: ApplicationRemoved")
}

// Pings to a driver whose machine has vanished fail, and only the timeout ends it.
func TestSilentDriverIsProbedWithBackoff(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) { return nil, errNoReference }
	w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	w.advance(46 * time.Second) // The backoff has reached its maximum.
	probes := w.net.probed[a.addr]
	w.advance(30 * time.Second)
	n := w.net.probed[a.addr] - probes
	assert.LessOrEqual(t, n, 7, "probes of a silent driver in 30 s")
	a.wantState(fsm.AppWaiting)
}

func TestFailingSilentDriverIsRetried(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.reach[a.addr] = sparkrpc.ProbeRefused
	w.held = true
	a.close()
	require.Len(t, committed[fsm.FinishApplication](w), 1, "FinishApplication")
	w.held = false
	w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) { return nil, errNoReference }
	w.fail(errNotLeader)
	w.advance(20 * time.Second)
	a.wantState(fsm.AppFailed)
}

func TestB112_KilledApplicationIsNotifiedAndFreesCores(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a, b := w.joinedApp(1), w.joinedApp(2)
	b.wantState(fsm.AppWaiting)
	w.operator(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppKilled, Reason: "operator"})
	a.wantState(fsm.AppKilled)
	removed := got[*sparkmsg.ApplicationRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "ApplicationRemoved")
	assert.Equal(t, "KILLED", removed[0].Message, "ApplicationRemoved")
	require.Len(t, b.executors(), 4, "executors of the next application")
	w.advance(3 * time.Second)
	_, ok := w.core.term.apps.sessions[a.id]
	assert.False(t, ok, "killed application still has a session")
	fw.wantState(fsm.WorkerAlive)
}

// Its executors are killed, other applications get the cores, and even DEAD workers of its hosts are notified.
func TestB113_FinishedApplicationNotifiesItsHosts(t *testing.T) {
	w := newWorld(t)
	dead := w.worker(2)
	dead.host = w.worker(1).host
	dead.addr.Host = dead.host
	dead.online()
	dead.register()
	w.advance(workerSilence + time.Second)
	dead.wantState(fsm.WorkerDead)
	fw := w.joined(1)
	a, b := w.joinedApp(1), w.joinedApp(2)
	elsewhere := w.worker(3)
	elsewhere.cores = 0
	elsewhere.register()
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	require.Empty(t, got[*sparkmsg.ApplicationFinished](w.net, elsewhere.addr), "ApplicationFinished on another host")
	for _, x := range []*fakeWorker{fw, dead} {
		finished := got[*sparkmsg.ApplicationFinished](w.net, x.addr)
		require.Len(t, finished, 1, "ApplicationFinished at "+x.id)
		assert.Equal(t, a.id, finished[0].ID)
	}
	e := a.entry()
	assert.Equal(t, w.clock.now.UnixMilli(), e.EndMillis)
	assert.Equal(t, 4, e.CoresGranted)
	require.Len(t, b.executors(), 4, "executors of the next application")
	var killed, finished bool
	for _, m := range w.net.outbox[fw.addr] { // The kills must come first.
		switch m.msg.(type) {
		case *sparkmsg.KillExecutor:
			killed = true
			assert.False(t, finished, "KillExecutor was sent after ApplicationFinished")
		case *sparkmsg.ApplicationFinished:
			finished = true
		}
	}
	assert.True(t, killed, "no executor was killed")
}

func TestB115_AcknowledgementOfKilledApplicationGetsRemoval(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.operator(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppKilled})
	a.acknowledge()
	removed := pushed[*sparkmsg.ApplicationRemoved](a.conn)
	require.Len(t, removed, 1, "ApplicationRemoved")
	assert.Equal(t, "KILLED", removed[0].Message, "ApplicationRemoved")
}

// A driver that has unregistered is stopping by itself. ApplicationRemoved would turn its clean exit into an error.
func TestB115_AcknowledgementOfFinishedApplicationGetsNoRemoval(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	a.acknowledge()
	require.Empty(t, pushed[*sparkmsg.ApplicationRemoved](a.conn))
}

func TestB109_UnregisteredClientLeavesNoState(t *testing.T) {
	w := newWorld(t)
	commands := len(w.proposed)
	a := w.app(1)
	a.close()
	w.advance(time.Minute)
	assert.Empty(t, w.proposed[commands:], "commands for an unregistered client")
	assert.Zero(t, w.net.probed[a.addr], "probes of an unregistered client")
}
