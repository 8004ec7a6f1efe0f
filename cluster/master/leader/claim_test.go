package leader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// eventLog is an Observer that keeps the events.
type eventLog struct {
	nopObserver
	events []fsm.Event
}

func (l *eventLog) Event(e fsm.Event) { l.events = append(l.events, e) }

func (l *eventLog) has(kind, text string, conn Conn) bool {
	return slices.ContainsFunc(l.events, func(e fsm.Event) bool {
		return e.Kind == kind && strings.Contains(e.Message, text) && e.Remote == conn.RemoteAddr()
	})
}

func (w *world) recordEvents() *eventLog {
	log := &eventLog{}
	w.observer.Observer = log
	return log
}

func respondTrue(sparkmsg.Message) (sparkmsg.Message, error) {
	return &sparkmsg.Boolean{Value: true}, nil
}

func timeOut(sparkmsg.Message) (sparkmsg.Message, error) { return nil, sparkrpc.ErrTimeout }

// double returns a worker with the same ID and address, on a connection of its own that is not attached.
func (fw *fakeWorker) double() *fakeWorker {
	other := *fw
	other.conn = fw.w.claimant(fw.addr)
	return &other
}

func TestMessagesCountOnlyOnTheOwnersConnection(t *testing.T) {
	w := newWorld(t)
	fw, a := w.joined(1), w.joinedApp(1, maxCores(1))
	other := w.joinedApp(2, maxCores(0))
	fw.runAll()
	events := w.recordEvents()
	before, lastSeen := len(w.proposed), w.core.term.workers.sessions[fw.id].lastSeen
	w.clock.now = w.clock.now.Add(time.Second)
	for _, tc := range []struct {
		victim sparkmsg.Address
		msg    sparkmsg.Message
		ask    bool
	}{
		{a.addr, &sparkmsg.UnregisterApplication{AppID: a.id}, false},
		{a.addr, &sparkmsg.MasterChangeAcknowledged{AppID: a.id}, false},
		{a.addr, a.request(7), true},
		{a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}}, true},
		{fw.addr, &sparkmsg.Heartbeat{WorkerID: fw.id, Worker: fw.ref()}, false},
		{fw.addr, &sparkmsg.WorkerDecommissioning{ID: fw.id, WorkerRef: fw.ref()}, false},
		{fw.addr, &sparkmsg.WorkerLatestState{ID: fw.id}, false},
		{fw.addr, &sparkmsg.WorkerSchedulerStateResponse{ID: fw.id}, false},
		{fw.addr, &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorFailed}, true},
		{fw.addr, &sparkmsg.DriverStateChanged{DriverID: "d", State: sparkmsg.DriverFailed}, false},
	} {
		for _, conn := range []*fakeConn{w.claimant(tc.victim), other.conn} {
			if tc.ask {
				w.core.Ask(conn, &tc.victim, tc.msg, func(sparkmsg.Message, error) {})
			} else {
				w.core.OneWay(conn, &tc.victim, endpointMaster, wireE, tc.msg)
			}
			w.settle()
			if !events.has(EventRefused, tc.msg.MessageName(), conn) {
				t.Errorf("%s from %s was not refused", tc.msg.MessageName(), conn.RemoteAddr())
			}
		}
	}
	// These would show that another driver has taken the address.
	for _, id := range []string{"", "app-unknown"} {
		w.core.OneWay(w.claimant(a.addr), &a.addr, endpointMaster, wireE, &sparkmsg.MasterChangeAcknowledged{AppID: id})
	}
	require.Empty(t, w.proposed[before:], "commands")
	assert.WithinDuration(t, lastSeen, w.core.term.workers.sessions[fw.id].lastSeen, 0,
		"a forged message counted as a sign of life")
}

func TestEventsAndLogNameTheConnection(t *testing.T) {
	w := newWorld(t)
	events := w.recordEvents()
	w.joined(1)
	a, client := w.joinedApp(1), clientConn()
	var id string
	w.core.Ask(client, nil, &sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(m sparkmsg.Message, _ error) { id = *m.(*sparkmsg.SubmitDriverResponse).DriverID })
	w.settle()
	w.core.Ask(client, nil, &sparkmsg.RequestKillDriver{DriverID: id}, func(sparkmsg.Message, error) {})
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	require.Len(t, events.events, 1)
	assert.True(t, events.has(fsm.EventClient, "kill", client), "the client's kill is not in %+v", events.events)
	assert.Equal(t, id, events.events[0].Subject)
	want := `reason=FINISHED remote=` + a.conn.RemoteAddr()
	assert.Contains(t, w.log.String(), want)
	w.heartbeating = nil
	w.log.Reset()
	w.advance(2 * time.Minute)
	log := w.log.String()
	assert.Contains(t, log, "Removing worker", "the timeout is not logged")
	assert.NotContains(t, log, "remote=", "the timeout is attributed to a peer")
}

// Each registration names the address of a worker that runs an executor.
func TestForgedRegistrationLeavesWorkerInPlace(t *testing.T) {
	for name, setUp := range map[string]func(w *world, fw *fakeWorker){
		"dialed":     func(*world, *fakeWorker) {},
		"registered": func(_ *world, fw *fakeWorker) { fw.conn.dialed = false },
		"behind NAT": func(w *world, fw *fakeWorker) {
			fw.conn.dialed, w.net.reach[fw.addr] = false, sparkrpc.ProbeRefused
		},
		"paused": func(w *world, fw *fakeWorker) {
			fw.conn.dialed, fw.conn.answer, w.net.reach[fw.addr] = false, timeOut, sparkrpc.ProbeUnreachable
		},
		"after a failover": func(w *world, fw *fakeWorker) {
			w.failover()
			w.net.reach[fw.addr] = sparkrpc.ProbeTrue
		},
	} {
		for forgery, forge := range map[string]func(impostor *fakeWorker){
			"same ID":  func(f *fakeWorker) { f.cores, f.versions = 64, wireB; f.register() },
			"other ID": func(f *fakeWorker) { f.id = "impostor"; f.register() },
			"other address": func(f *fakeWorker) {
				f.addr.Port++
				f.register()
			},
		} {
			t.Run(name+"/"+forgery, func(t *testing.T) {
				w := newWorld(t)
				fw := w.joined(1)
				w.joinedApp(1, maxCores(1))
				fw.conn.answer = respondTrue
				setUp(w, fw)
				impostor := fw.double()
				forge(impostor)
				e := fw.entry()
				assert.True(t, e.Live(), "the worker is %s", e.State)
				assert.Equal(t, 4, e.Cores)
				assert.Equal(t, toFSMAddress(fw.addr), e.Address)
				require.Len(t, committed[fsm.RegisterWorker](w), 1, "registrations")
				require.Empty(t, got[*sparkmsg.RegisterWorkerFailed](w.net, fw.addr), "failures")
				assert.True(t, impostor.conn.unattached, "the impostor's connection is attached")
				assert.Equal(t, wireE, w.core.term.workers.sessions[fw.id].versions)
			})
		}
	}
}

func TestForgedRegistrationLeavesApplicationInPlace(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.conn.answer = respondTrue
	impostor := *a
	impostor.conn, impostor.desc = w.claimant(a.addr), w.app(2).desc
	impostor.register()
	impostor.send(&sparkmsg.MasterChangeAcknowledged{})
	a.acknowledge()
	require.Len(t, committed[fsm.RegisterApplication](w), 1, "registrations")
	s := w.core.term.apps.sessions[a.id]
	assert.True(t, s.schedulable(), "the session is not schedulable: %+v", s)
	assert.True(t, impostor.conn.unattached, "the impostor's connection is attached")
}

func TestApplicationCannotTakeWorkersAddress(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	w.net.reach[fw.addr] = sparkrpc.ProbeFalse // The worker has no AppClient endpoint.
	a := w.app(1)
	a.addr, a.conn = fw.addr, w.claimant(fw.addr)
	a.register()
	assert.Empty(t, a.id)
	assert.True(t, a.conn.unattached, "the application gets the worker's messages")
}

func TestWorkerDisplacesImpostorThatRegisteredFirst(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	impostor := fw.double()
	impostor.id, impostor.conn.answer = "impostor", respondTrue
	impostor.register()
	own := fw.double()
	own.register()
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), 1, "queries")
	impostor.schedulerState()

	fw.online() // the master's dial
	fw.conn.answer = respondTrue
	fw.schedulerState()
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](fw.conn), 1, "requests to register")
	own.register()
	require.Empty(t, pushed[*sparkmsg.RegisterWorkerFailed](own.conn), "failures")
	e := w.view().WorkerAt(&fw.addr)
	require.NotNil(t, e)
	assert.Equal(t, fw.id, e.ID)
}

func TestDefaultWorkerIDBelongsToItsAddress(t *testing.T) {
	w := newWorld(t)
	fw, impostor := w.worker(1), w.worker(2)
	impostor.id, impostor.conn.answer = fw.id, respondTrue
	impostor.register()
	fw.register()
	e := fw.entry()
	assert.Equal(t, toFSMAddress(fw.addr), e.Address)
}

func TestWorkerBehindNATReplacesHalfOpenConnection(t *testing.T) {
	for host, want := range map[string]bool{"host1": true, "elsewhere": false} {
		w := newWorld(t)
		fw := w.worker(1)
		fw.conn.dialed, fw.conn.answer, w.net.reach[fw.addr] = false, timeOut, sparkrpc.ProbeUnreachable
		fw.register()
		again := fw.double()
		again.conn.host = host
		again.register()
		assert.Equal(t, want, !again.conn.unattached, "connection from %s: attached", host)
	}
}

func TestOnlyUndialablePeerIsInvitedOnItsOwnConnection(t *testing.T) {
	for result, want := range map[sparkrpc.ProbeResult]bool{sparkrpc.ProbeRefused: true, sparkrpc.ProbeTrue: false} {
		w := newWorld(t)
		a := w.joinedApp(1)
		w.failover()
		w.net.reach[a.addr], a.conn = result, w.claimant(a.addr)
		w.advance(minAnnounceInterval)
		invited := len(pushed[*sparkmsg.MasterChanged](a.conn)) > 0
		a.acknowledge()
		attached := w.core.term.apps.sessions[a.id].attached()
		assert.Equal(t, want, invited, "probe %v", result)
		assert.Equal(t, want, attached, "probe %v", result)
	}
}

func TestUndialablePeerIsPreferredFromItsOriginalSource(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	impostor, own := fw.double(), fw.double()
	impostor.conn.host = "elsewhere"
	impostor.register()
	w.advance(minAnnounceInterval)
	impostor.schedulerState()
	own.schedulerState()
	assert.True(t, impostor.conn.unattached, "the impostor's connection is attached in place of the worker's")
	assert.False(t, own.conn.unattached, "the worker's connection is not attached")
}

func TestClaimsDoNotOutliveTheTerm(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1).double()
	fw.register()
	w.term++
	w.elect()
	assert.True(t, fw.conn.unattached, "the connection is still attached")
}

func TestChallengeIsReturnedOnlyOnDialedConnection(t *testing.T) {
	for dialed, want := range map[bool]int{true: 1, false: 0} {
		w := newWorld(t)
		fw := w.joined(1)
		w.joinedApp(1, maxCores(1))
		fw.runAll()
		fw.conn.dialed = dialed
		own, before := fw.double(), len(w.proposed)
		challenge := &sparkmsg.WorkerLatestState{ID: fw.id, DriverIDs: []string{sparkmsg.ChallengePrefix + "x"}}
		own.send(challenge)
		own.send(challenge) // within challengeInterval
		require.Len(t, pushed[*sparkmsg.KillDriver](fw.conn), want, "responses")
		require.Empty(t, own.conn.pushes, "messages to the sender")
		fw.send(challenge)
		require.Empty(t, w.proposed[before:], "commands")
	}
}

// A raftmaster worker would trust the addresses in the announcement.
func TestMigrationAnnouncementIsNotRelayed(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.conn.dialed = true
	before := len(w.proposed)
	fw.double().send(&sparkmsg.WorkerLatestState{ID: fw.id, DriverIDs: []string{sparkmsg.MigrationPrefix + "x:1"}})
	require.Empty(t, pushed[*sparkmsg.KillDriver](fw.conn), "relayed messages")
	require.Empty(t, w.proposed[before:], "commands")
}

// The response releases a MasterChanged that the worker holds, so a deposed leader could take the worker with it.
func TestChallengeIsNotReturnedWithoutLease(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	*w.lease = false
	fw.send(&sparkmsg.WorkerLatestState{ID: fw.id, DriverIDs: []string{sparkmsg.ChallengePrefix + "x"}})
	require.Empty(t, pushed[*sparkmsg.KillDriver](fw.conn), "responses")
}

// The first registration makes the leader dial the worker, and the others arrive before the dial has completed.
func TestRepeatedForgeryDoesNotChangeWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.conn.dialed, fw.conn.answer = false, respondTrue
	impostor := fw.double()
	impostor.cores = 64
	for range 3 {
		impostor.register()
	}
	require.Len(t, committed[fsm.RegisterWorker](w), 1, "registrations")
}

// With spark.worker.preferConfiguredMasterAddress, a worker reconnects to the address in RegisteredWorker.
func TestForgedMasterAddressDoesNotReachWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.conn.answer = respondTrue
	forged := fw.registration()
	forged.MasterAddress.Host = "impostor"
	fw.double().send(forged)
	responses := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	last := responses[len(responses)-1]
	assert.True(t, last.Duplicate, "the response is not marked as a duplicate")
	assert.Equal(t, w.core.cfg.Self, last.MasterAddress)
}

// relayConn carries a message that a standby has passed on.
type relayConn struct{ *fakeConn }

func (relayConn) Relayed() bool { return true }

// relay sends the worker's registration by way of a standby, without waiting for the outcome.
func (fw *fakeWorker) relay() {
	fw.w.conns++
	conn := relayConn{&fakeConn{id: fw.w.conns, net: fw.w.net, peer: fw.addr, unattached: true}}
	fw.w.core.OneWay(conn, &fw.addr, endpointMaster, fw.versions, fw.registration())
}

func TestCopiesOfAWorkerRegistrationGetOneResponse(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	w.net.attached[fw.addr] = true
	responses := func(when string, want int) {
		t.Helper()
		w.settle()
		require.Len(t, got[*sparkmsg.RegisteredWorker](w.net, fw.addr), want, "responses "+when)
	}
	fw.relay()
	fw.relay()
	responses("to concurrent copies", 1)
	fw.conn.answer = respondTrue
	fw.double().register()
	responses("after the worker's own copy", 1)
	fw.latestState()

	w.advance(sparkrpc.RelayTimeout)
	fw.relay()
	responses("after a later attempt", 2)
	a := w.joinedApp(1, maxCores(1))
	require.Len(t, fw.launches(), 1, "launches")
	fw.relay()
	fw.latestState() // The worker sent it before the launch arrived.
	responses("after a copy that follows a launch", 2)
	require.Empty(t, a.updates(), "executor updates")

	fw.close()
	fw.online()
	fw.relay()
	responses("after the connection has closed", 3)
}
