package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

func decommissionUpdates(a *fakeApp) (out []*sparkmsg.ExecutorUpdated) {
	for _, u := range a.updates() {
		if u.State == sparkmsg.ExecutorDecommissioned {
			out = append(out, u)
		}
	}
	return out
}

// The leader dies between the commit and its notifications. Without them the worker would keep running and the driver
// would keep using its executors.
func TestB065_B066_NextLeaderResendsDecommission(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	other := w.joined(2)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	other.runAll()
	var mine []sparkmsg.ExecutorDescription
	w.view().ExecutorsOfWorker(fw.id, func(e *fsm.Executor) bool {
		mine = append(mine, running(e.AppID, int32(e.ID)))
		return true
	})
	require.Len(t, mine, 1, "executors on the worker")
	// The Core never sees this command.
	w.commit(fsm.DecommissionWorkers{Meta: w.meta(), IDs: []string{fw.id}, Notify: true})
	w.failover()
	a.online()
	fw.online()
	other.online()
	require.Len(t, decommissionUpdates(a), 1, "DECOMMISSIONED updates")
	u := decommissionUpdates(a)[0]
	assert.Equal(t, mine[0].ExecID, u.ID)
	assert.Equal(t, new("worker decommissioned"), u.Message)
	assert.Equal(t, new(fw.host), u.WorkerHost)
	// Only the report shows which process is at the worker's address.
	require.Empty(t, pushed[*sparkmsg.DecommissionWorker](fw.conn), "DecommissionWorker before its report")
	require.Empty(t, got[*sparkmsg.DecommissionWorker](w.net, fw.addr), "DecommissionWorker in its outbox")
	fw.schedulerState(mine...)
	require.Len(t, pushed[*sparkmsg.DecommissionWorker](fw.conn), 1, "DecommissionWorker")
	other.schedulerState()
	require.Empty(t, pushed[*sparkmsg.DecommissionWorker](other.conn), "DecommissionWorker to another worker")
	a.acknowledge()
	require.Len(t, decommissionUpdates(a), 1, "DECOMMISSIONED updates")
}

// It notifies the same workers as the first leader would have: those on the hosts that ran the application.
func TestB113_NextLeaderResendsApplicationFinished(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	idle := w.joined(2)
	neighbour := w.worker(9)
	neighbour.host, neighbour.addr.Host = fw.host, fw.host
	neighbour.online()
	neighbour.register()
	w.commit(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppFinished})
	w.failover()
	require.Len(t, got[*sparkmsg.ApplicationFinished](w.net, neighbour.addr), 1, "ApplicationFinished to its neighbour")
	require.Len(t, got[*sparkmsg.ApplicationFinished](w.net, fw.addr), 1, "ApplicationFinished")
	require.Empty(t, got[*sparkmsg.ApplicationFinished](w.net, idle.addr), "ApplicationFinished to a worker without it")
}

func TestB066_DisconnectedDriverGetsDecommissionOnReturn(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	a.acknowledge()
	w.net.reach[a.addr] = sparkrpc.ProbeUnreachable
	a.close()
	w.operator(fsm.DecommissionWorkers{Meta: w.meta(), IDs: []string{fw.id}, Notify: true})
	require.Empty(t, decommissionUpdates(a), "DECOMMISSIONED updates while it is away")
	a.online()
	a.acknowledge()
	require.Len(t, decommissionUpdates(a), 1, "DECOMMISSIONED updates")
}

// It is not repeated if the host has a live worker, whose shuffle output the driver would drop.
func TestB060_NextLeaderResendsWorkerRemoved(t *testing.T) {
	for _, c := range []struct {
		name      string
		age       time.Duration
		neighbour bool
		want      int
	}{
		{"just now", 0, false, 1},
		{"long ago", 2 * resendWindow, false, 0},
		{"beside another worker on its host", 0, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			if c.neighbour {
				n := w.worker(9)
				n.host, n.addr.Host = fw.host, fw.host
				n.online()
				n.register()
			}
			a, unknown := w.joinedApp(1, maxCores(1)), w.joinedApp(2, initialLimit(0))
			fw.runAll()
			w.commit(fsm.RemoveWorker{Meta: w.meta(), ID: fw.id, Reason: "test"})
			w.clock.now = w.clock.now.Add(c.age)
			w.failover()
			notices := got[*sparkmsg.WorkerRemoved](w.net, a.addr)
			require.Len(t, notices, c.want, "WorkerRemoved")
			require.Empty(t, got[*sparkmsg.WorkerRemoved](w.net, unknown.addr),
				"WorkerRemoved to an application that never ran there")
			if c.want > 0 {
				assert.Equal(t, &sparkmsg.WorkerRemoved{ID: fw.id, Host: fw.host, Message: "test"}, notices[0])
			}
		})
	}
}

// They are dropped in batches, because an oversized command would be rejected forever.
func TestB035_ManyDeadEntriesAreDropped(t *testing.T) {
	w := newWorld(t)
	const workers = 2500
	for i := range workers {
		id := fmt.Sprintf("worker-%04d-%s", i, strings.Repeat("x", 240))
		for _, cmd := range []fsm.Command{
			fsm.RegisterWorker{
				Meta: w.meta(), ID: id, Host: "host", Port: i + 1, Address: fsm.Address{Host: "host", Port: i + 1},
				Cores: 1, MemoryMB: 1,
			},
			fsm.RemoveWorker{Meta: w.meta(), ID: id, Reason: "test"},
		} {
			w.index++ // Bypass commit, which checks all invariants each time.
			w.machine.Apply(w.index, w.term, cmd)
		}
	}
	w.proposed = nil
	w.advance(17 * time.Minute)
	require.Empty(t, func() (left []string) {
		w.view().Workers(func(f *fsm.Worker) bool { left = append(left, f.ID); return true })
		return left
	}(), "entries")
	for _, cmd := range committed[fsm.ReapWorkers](w) {
		_, err := fsm.EncodeCommand(cmd)
		assert.NoError(t, err, "a command for %d entries", len(cmd.IDs))
	}
}

func TestS22_RepeatedRegistrationsAreBufferedOnce(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	for range 1000 {
		a.register()
	}
	assert.Len(t, w.core.buffer.entries, 1, "registrations buffered")
	w.advance(registrationTimeout + time.Minute)
	assert.Empty(t, w.core.buffer.entries)
	assert.Zero(t, w.core.buffer.budget.total)
}

func TestS22_BufferExpiresAfterStepDown(t *testing.T) {
	w := newWorld(t)
	w.core.Deposed(w.term)
	w.app(1).register()
	w.term++
	w.lease = func() *bool { yes := true; return &yes }()
	w.elect()
	w.core.Deposed(w.term)
	require.Len(t, bufferedAddresses(w), 1, "buffered")
	w.advance(registrationTimeout + time.Minute)
	require.Empty(t, bufferedAddresses(w), "buffered")
}

func bufferedAddresses(w *world) (out []string) {
	for addr := range w.core.buffer.entries {
		out = append(out, addr.String())
	}
	return out
}

func TestApplicationFinishedTwiceIsLoggedOnce(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.held = true
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	w.core.term.apps.sessions[a.id].cancelEnding()
	w.core.term.appMonitor.finishDriverGone(w.core.term.apps.sessions[a.id], "test")
	w.held = false
	w.settle()
	a.wantState(fsm.AppFinished)
	text := w.log.String()
	assert.NotContains(t, text, "FAILED")
	assert.Equal(t, 1, strings.Count(text, "FINISHED"))
	assert.Empty(t, w.core.term.removals.driverGone)
}

func TestB060_ResendToleratesClockSkew(t *testing.T) {
	for _, ahead := range []time.Duration{-time.Hour, 0, time.Hour} {
		w := newWorld(t)
		fw := w.joined(1)
		a := w.joinedApp(1, maxCores(1))
		fw.runAll()
		old := w.core
		lost := w.commit(fsm.RemoveWorker{Meta: w.meta(), ID: fw.id, Reason: "test"})
		old.Deposed(w.term)
		w.queue = nil
		w.term++
		w.clock.now = w.clock.now.Add(ahead)
		w.newCore(testConfig())
		w.applied(lost) // as a standby
		w.elect()
		require.Len(t, got[*sparkmsg.WorkerRemoved](w.net, a.addr), 1,
			"WorkerRemoved with a clock that is ahead by "+ahead.String())
	}
}

// A host that submits often reuses the ports of earlier clients.
func TestFinishedDriverMatchesOnlyItsOwnSubmission(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	client := sparkmsg.Address{Host: "client", Port: 4000}
	submit := func(d *sparkmsg.DriverDescription) string {
		answer, err := w.ask(&client, &sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, d, sparkmsg.WireE)})()
		require.NoError(t, err)
		return *answer.(*sparkmsg.SubmitDriverResponse).DriverID
	}
	first := submit(driverDesc())
	fw.driverExits(first, sparkmsg.DriverFinished)
	w.wantDriver(first, fsm.DriverStateFinished)
	w.failover()
	assert.Equal(t, first, submit(driverDesc()), "the repeated submission")
	assert.NotEqual(t, first, submit(driverDesc(driverSize(2, 512))),
		"another submission got the ID of the finished driver")
}

func TestDuplicateSubmissionIsDetectedDespiteClockSkew(t *testing.T) {
	w := newWorld(t)
	client := sparkmsg.Address{Host: "client", Port: 4000}
	desc := bound(t, driverDesc(), sparkmsg.WireE)
	submit := func() string {
		answer, err := w.ask(&client, &sparkmsg.RequestSubmitDriver{DriverDescription: desc})()
		require.NoError(t, err)
		return *answer.(*sparkmsg.SubmitDriverResponse).DriverID
	}
	first := submit()
	last := w.commit(fsm.CheckDigest{Meta: w.meta()})
	w.core.Deposed(w.term)
	w.queue = nil
	w.term++
	w.clock.now = w.clock.now.Add(2 * DuplicateWindow)
	w.newCore(testConfig())
	w.applied(last)
	w.elect()
	assert.Equal(t, first, submit(), "the next leader")
}
