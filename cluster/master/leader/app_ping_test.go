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

// longPause is far beyond every timeout of the leader.
const longPause = time.Hour

// pause models SIGSTOP: the connection stays open, and neither pings nor probes get a response.
func (a *fakeApp) pause() {
	delete(a.w.net.asks, a.addr)
	a.w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
}

// wantKept checks that a paused driver keeps its application, and that the leader fills neither its receive buffer nor
// its queue of connections to accept.
func (a *fakeApp) wantKept() {
	w := a.w
	w.t.Helper()
	traffic := func() int {
		n := w.net.probed[a.addr] + w.net.asked[a.addr] + len(w.net.outbox[a.addr])
		return n + len(a.conn.pushes) + len(a.conn.open)
	}
	w.advance(time.Minute)
	before := traffic()
	w.advance(longPause)
	if state := a.entry().State; state.Finished() {
		w.t.Fatalf("the application of a paused driver is %s: %s", state, a.entry().EndReason)
	}
	assert.Zero(w.t, traffic()-before, "probes and messages to a paused driver")
	status := w.core.Status()
	silence := status.SilentApps[a.id]
	assert.True(w.t, silence.Paused, "the driver is not reported as paused")
	assert.GreaterOrEqual(w.t, w.clock.now.Sub(silence.Since), longPause)
	require.Empty(w.t, status.Awaited, "awaited")
}

// resume lets the driver respond again, and checks that it is attached.
func (a *fakeApp) resume() {
	w := a.w
	w.t.Helper()
	before := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	a.online()
	w.advance(maxAnnounceInterval + time.Second)
	require.Greater(w.t, len(got[*sparkmsg.MasterChanged](w.net, a.addr)), before,
		"the driver was not sent MasterChanged")
	a.acknowledge()
	w.advance(5 * time.Minute)
	_, silent := w.core.Status().SilentApps[a.id]
	require.False(w.t, silent, "the driver is silent after the pause")
	assert.False(w.t, a.entry().State.Finished(), "the application is %s after the pause", a.entry().State)
}

func TestPausedDriverIsKept(t *testing.T) {
	for name, disturb := range map[string]func(*fakeApp){
		"on its own connection": func(*fakeApp) {},
		"full receive buffer": func(a *fakeApp) {
			a.wantKept()
			a.partition()
			a.w.advance(time.Second)
			a.pause()
			a.w.net.attached[a.addr] = true
		},
		"short network failure": func(a *fakeApp) {
			a.wantKept()
			a.partition()
			a.w.advance(time.Minute)
			a.pause()
			a.w.net.attached[a.addr] = true
		},
		"failover": func(a *fakeApp) {
			a.w.failover()
			a.pause()
			a.w.net.attached[a.addr] = true
		},
		"failover with authentication": func(a *fakeApp) {
			a.w.failover()
			a.pause()
			a.w.net.handshakes[a.addr] = time.Minute
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newWorld(t).joinedApp(1)
			a.pause()
			disturb(a)
			a.wantKept()
			a.resume()
		})
	}
}

// The connection that the driver opened when the new leader was a standby is the only way to reach it.
func TestPausedDriverThatCannotBeDialedSurvivesFailover(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.failover()
	a.partition()
	a.conn = w.claimant(a.addr)
	a.wantKept()
	a.acknowledge()
	_, silent := w.core.Status().SilentApps[a.id]
	assert.False(t, silent, "the driver is silent after its acknowledgement")
}

func TestOtherHostCannotKeepApplicationAlive(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.claimant(a.addr).host = "impostor"
	a.partition()
	w.advance(testConfig().AppTimeout + 2*time.Second)
	a.wantState(fsm.AppFailed)
}

func TestPausedDriverThatEndsIsRemoved(t *testing.T) {
	for want, probe := range map[fsm.ReasonCode]sparkrpc.ProbeResult{
		fsm.ReasonTimeout:      sparkrpc.ProbeUnreachable, // Its machine has vanished.
		fsm.ReasonDisconnected: sparkrpc.ProbeRefused,
	} {
		w := newWorld(t)
		a := w.joinedApp(1)
		a.pause()
		a.wantKept()
		a.partition()
		w.net.reach[a.addr] = probe
		w.advance(testConfig().AppTimeout)
		a.wantState(fsm.AppFailed)
		wantReasonCodes(w, want)
	}
}

func TestResumedDriverLearnsWhatItMissed(t *testing.T) {
	for _, failover := range []bool{false, true} {
		w := newWorld(t)
		fw := w.joined(1)
		a := w.joinedApp(1)
		fw.runAll()
		a.pause()
		a.wantKept()
		fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(56)))
		a.wantKept()
		if failover {
			w.heartbeating = nil
			w.failover()
			a.pause()
			w.net.attached[a.addr] = true
			a.wantKept()
		}
		a.resume()
		exits := countFunc(a.updates(), func(u *sparkmsg.ExecutorUpdated) bool {
			return u.ID == 0 && u.State == sparkmsg.ExecutorExited
		})
		assert.Equal(t, 1, exits, "failover %v: notifications of the exit", failover)
	}
}

// Earlier leaders have left their MasterChanged in its buffers, and it may read theirs last.
func TestDriverThatWasPausedDuringFailoverIsReminded(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.failover()
	a.pause()
	w.net.attached[a.addr] = true
	a.wantKept()
	a.online()
	a.acknowledge()
	before := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(time.Minute)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr)[before:], 2, "reminders")
}
