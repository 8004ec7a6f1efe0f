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

// partition takes a driver's machine off the network.
func (a *fakeApp) partition() {
	a.dropTraffic()
	a.close()
}

// dropTraffic makes the leader's probes and pings of a driver fail.
func (a *fakeApp) dropTraffic() {
	a.w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	a.w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) {
		return nil, errors.New("connection closed")
	}
}

// wantRemovalOnReturn reconnects the driver and checks that it is notified once of its application's removal.
func (a *fakeApp) wantRemovalOnReturn(want string) {
	a.w.t.Helper()
	a.online()
	before := len(got[*sparkmsg.MasterChanged](a.w.net, a.addr))
	a.w.advance(maxProbeDelay + time.Second)
	require.Greater(a.w.t, len(got[*sparkmsg.MasterChanged](a.w.net, a.addr)), before,
		"reachable driver was not sent MasterChanged")
	a.acknowledge()
	removed := pushed[*sparkmsg.ApplicationRemoved](a.conn)
	require.Len(a.w.t, removed, 1, "ApplicationRemoved")
	assert.Equal(a.w.t, want, removed[0].Message, "ApplicationRemoved")
	calls := len(got[*sparkmsg.MasterChanged](a.w.net, a.addr))
	a.w.advance(time.Minute)
	require.Len(a.w.t, got[*sparkmsg.MasterChanged](a.w.net, a.addr), calls, "MasterChanged after the notification")
	assert.Empty(a.w.t, a.w.core.term.removals.pending, "pending removal notices")
}

// A driver never reconnects by itself, and would wait for executors forever.
func TestB116_PartitionedDriverIsNotifiedOfRemoval(t *testing.T) {
	kill := func(w *world, a *fakeApp) {
		w.core.KillApplication(a.id, func(bool, error) {})
		w.settle()
	}
	for name, c := range map[string]struct {
		want string
		end  func(*world, *fakeApp)
	}{
		"timeout":  {"FAILED", func(w *world, a *fakeApp) { a.partition(); w.advance(33 * time.Minute) }},
		"operator": {"KILLED", func(w *world, a *fakeApp) { a.partition(); kill(w, a); w.advance(5 * time.Minute) }},
		"connection breaks with the notice": {"KILLED", func(w *world, a *fakeApp) {
			kill(w, a)
			w.net.receipts[a.addr] = false
			a.partition()
			w.advance(5 * time.Minute)
		}},
		"timeout and failover": {"FAILED", func(w *world, a *fakeApp) {
			a.partition()
			w.advance(33 * time.Minute)
			w.failover()
			w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
			w.advance(5 * time.Minute)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.joinedApp(1)
			a.acknowledge()
			c.end(w, a)
			e := a.entry()
			require.True(t, e.State.Finished(), "the application is %s", e.State)
			a.wantRemovalOnReturn(c.want)
		})
	}
}

// Probing stops when the driver is proven to be gone, or after the retention time of DEAD workers.
func TestB116_RemovalNoticeExpires(t *testing.T) {
	for name, c := range map[string]struct {
		result sparkrpc.ProbeResult
		after  time.Duration
	}{
		"gone":        {sparkrpc.ProbeRefused, time.Minute},
		"unreachable": {sparkrpc.ProbeUnreachable, 17 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.joinedApp(1)
			a.partition()
			w.advance(31 * time.Minute)
			a.wantState(fsm.AppFailed)
			require.Len(t, w.core.term.removals.pending, 1, "pending removal notices")
			w.net.reach[a.addr] = c.result
			w.advance(c.after)
			probes := w.net.probed[a.addr]
			w.advance(time.Minute)
			assert.Zero(t, w.net.probed[a.addr]-probes, "further probes")
			assert.Empty(t, w.core.term.removals.pending)
			assert.False(t, w.core.reach.reached[a.addr], "the address is still remembered")
		})
	}
}

func TestB131_RequestForFinishedApplicationTriggersRemovalNotice(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.operator(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppKilled})
	w.advance(20 * time.Minute)
	assert.False(t, a.target(1), "the request was answered with true")
	a.wantRemovalOnReturn("KILLED")
}

// The old application finishes while the new driver is being asked for its ID. The new driver gets no removal notice
// and is registered when it responds.
func TestB102_NewDriverOutlivesApplicationAtItsAddress(t *testing.T) {
	for name, end := range map[string]func(*world, *fakeApp){
		"own command": func(w *world, a *fakeApp) { w.core.KillApplication(a.id, func(bool, error) {}) },
		"foreign command": func(w *world, a *fakeApp) {
			w.operator(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppKilled})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			old := w.joinedApp(1)
			old.acknowledge()
			newcomer := w.app(1)
			addr := newcomer.addr
			w.core.OneWay(newcomer.conn, &addr, endpointMaster, wireE,
				&sparkmsg.RegisterApplication{AppDescription: newcomer.desc,
					Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}})
			w.settle()
			require.Len(t, pushed[*sparkmsg.MasterChanged](newcomer.conn), 1, "MasterChanged to the new driver")
			end(w, old)
			w.settle()
			old.wantState(fsm.AppKilled)
			require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, addr))
			newcomer.queries = 1
			newcomer.acknowledge()
			ids := newcomer.ids()
			require.Len(t, ids, 2, "IDs given at the address")
			assert.NotEqual(t, old.id, ids[1])
			require.Empty(t, pushed[*sparkmsg.ApplicationRemoved](newcomer.conn))
		})
	}
}
