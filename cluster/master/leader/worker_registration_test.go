package leader

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// A master contacts no worker by itself, and each new worker adds capacity at once.
func TestB010_WorkerInitiatesAndAddsCapacity(t *testing.T) {
	w := newWorld(t)
	require.Empty(t, w.net.order, "messages before any registration")
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors without workers")
	w.joined(1)
	require.Len(t, a.executors(), 4, "executors with one worker")
	w.joined(2)
	require.Len(t, a.executors(), 8, "executors with two workers")
}

func TestB011_RegisterWorkerAtStandbyAnswersMasterInStandby(t *testing.T) {
	w := newStandby(t)
	fw := w.worker(1)
	fw.register()
	require.Len(t, pushed[*sparkmsg.MasterInStandby](fw.conn), 1, "MasterInStandby")
	require.Empty(t, w.proposed, "commands")
	assert.False(t, fw.conn.trusted, "standby lifted the frame limit")
}

// Such a leader does not know whether it still leads, so it waits for Raft's verdict.
func TestB011_RegisterWorkerWithoutLeaseIsNotAnswered(t *testing.T) {
	w := newWorld(t)
	*w.lease = false
	w.held = true
	fw := w.worker(1)
	fw.register()
	w.core.Deposed(w.term)
	w.fail(errors.New("not the leader"))
	require.Empty(t, w.net.outbox[fw.addr], "RegisteredWorker")
	require.Empty(t, fw.conn.pushes, "pushes")
	fw.register()
	require.Len(t, pushed[*sparkmsg.MasterInStandby](fw.conn), 1, "MasterInStandby of the deposed master")
}

func TestB012_RegisterWorkerKnownIDAnswersDuplicate(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	before := a.executors()
	commands := len(w.proposed)
	fw.register()
	answers := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	require.Len(t, answers, 2, "RegisteredWorker")
	assert.False(t, answers[0].Duplicate, "the first response is marked as a duplicate")
	assert.True(t, answers[1].Duplicate, "the second response is not marked as a duplicate")
	require.Empty(t, pushed[*sparkmsg.RegisterWorkerFailed](fw.conn))
	assert.Empty(t, w.proposed[commands:], "unchanged registration was committed")
	require.Len(t, a.executors(), len(before), "executors kept")
	require.Empty(t, fw.kills(), "kills")
}

// The response follows the commit and precedes any launch. It echoes the address that the worker dialed.
func TestB013_RegisterWorkerNewIDIsStoredAnsweredAndScheduled(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	fw := w.worker(1)
	w.held = true
	fw.register()
	require.Empty(t, w.net.outbox[fw.addr], "responses before the commit")
	w.held = false
	w.settle()
	e := fw.entry()
	require.NotNil(t, e)
	require.Equal(t, fsm.WorkerAlive, e.State)
	require.Equal(t, 4, e.Cores)
	require.Equal(t, 8192, e.MemoryMB)
	require.Equal(t, 4, e.CoresUsed)
	require.Equal(t, toFSMAddress(fw.addr), e.Address)
	require.Equal(t, fw.url, e.WebUIURL)
	msgs := w.net.outbox[fw.addr]
	first, ok := msgs[0].msg.(*sparkmsg.RegisteredWorker)
	require.True(t, ok, "the first message is a %T, want RegisteredWorker", msgs[0].msg)
	require.Equal(t, "Worker", msgs[0].endpoint)
	require.False(t, first.Duplicate, "the response is marked as a duplicate")
	assert.Equal(t, fw.registration().MasterAddress, first.MasterAddress, "RegisteredWorker")
	assert.Equal(t, "http://master1:8080", first.MasterWebUIURL)
	require.Len(t, a.executors(), 4, "executors")
	for _, l := range fw.launches() {
		assert.Equal(t, "spark://"+first.Master.Address.String(), l.MasterURL)
	}
	assert.True(t, fw.conn.trusted, "frame limit was not lifted for a registered worker")
}

func TestB013_WorkerResourcesAreKept(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	m := fw.registration()
	m.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"2", "10", "0"}}}
	fw.send(m)
	e := fw.entry()
	require.Len(t, e.Resources, 1)
	require.Equal(t, "0,10,2", strings.Join(e.Resources[0].Addresses, ","))
	fw.send(m)
	require.Len(t, committed[fsm.RegisterWorker](w), 1, "RegisterWorker commands after a repetition")
}

func TestB014_DeadWorkerAtSameAddressIsDropped(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.register()
	w.advance(workerSilence + time.Second)
	old.wantState(fsm.WorkerDead)
	newcomer := w.worker(1)
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	assert.Nil(t, old.entry(), "the DEAD entry is still there")
	newcomer.wantState(fsm.WorkerAlive)
}

// The new leader must stop sending MasterChanged for the old entry.
func TestB014_DroppedDeadWorkerIsNoLongerAwaited(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.register()
	w.advance(workerSilence + time.Second)
	w.failover()
	newcomer := w.joined(1)
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	newcomer.latestState()
	w.advance(10 * time.Second)
	n := len(got[*sparkmsg.MasterChanged](w.net, newcomer.addr))
	w.advance(30 * time.Second)
	assert.Len(t, got[*sparkmsg.MasterChanged](w.net, newcomer.addr), n,
		"MasterChanged went on to the address of the dropped entry")
	require.Empty(t, w.core.Status().Awaited, "awaited peers")
}

// A worker that has not responded to the takeover is replaced at once, and its executors are lost.
func TestB015_SameAddressAfterTakeoverReplacesSilentWorker(t *testing.T) {
	w := newWorld(t)
	old := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	old.runAll()
	w.failover()
	w.heartbeating = nil
	a.online()
	a.acknowledge()
	newcomer := w.worker(1)
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	old.wantState(fsm.WorkerDead)
	newcomer.wantState(fsm.WorkerAlive)
	removed := got[*sparkmsg.WorkerRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "WorkerRemoved")
	assert.Equal(t, old.id, removed[0].ID, "WorkerRemoved")
	assert.Equal(t, "Worker replaced by a new worker with same address", removed[0].Message)
	lost := 0
	for _, u := range a.updates() {
		if u.State == sparkmsg.ExecutorLost && u.WorkerHost != nil && *u.WorkerHost == "host1" {
			lost++
		}
	}
	assert.Equal(t, 2, lost, "executors reported LOST")
	require.Len(t, newcomer.launches(), 2, "launches on the new worker")
	w.advance(20 * time.Second)
	for _, aw := range w.core.Status().Awaited {
		t.Errorf("still awaited: %+v", aw)
	}
}

// The old worker's death has gone unnoticed. Spark would reject the new one.
func TestG04_SameAddressReplacesUnresponsiveWorker(t *testing.T) {
	w := newWorld(t)
	old := w.joined(1)
	newcomer := old.double()
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	require.Len(t, old.conn.open, 1, "requests to the first worker")
	require.Empty(t, newcomer.conn.pushes, "responses before the first worker's timeout")
	old.wantState(fsm.WorkerAlive)
	old.conn.open[0](nil, errors.New("connection closed"))
	w.settle()
	dialed := *newcomer
	dialed.online()
	dialed.conn.answer = respondTrue
	dialed.schedulerState()
	newcomer.register() // on ReconnectWorker
	old.wantState(fsm.WorkerDead)
	newcomer.wantState(fsm.WorkerAlive)
	require.Empty(t, pushed[*sparkmsg.RegisterWorkerFailed](newcomer.conn))
}

func TestG04_SameAddressOnSameConnectionReplacesWorker(t *testing.T) {
	w := newWorld(t)
	old := w.joined(1)
	newcomer := *old
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	old.wantState(fsm.WorkerDead)
	newcomer.wantState(fsm.WorkerAlive)
}

// The successor would answer each request, and each of its reports would end its unconfirmed launches.
func TestReplacedWorkerIsNotAskedWhileItsSuccessorHasTheAddress(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.register()
	successor := *old
	successor.id = "worker-20260301130000-host1-7001"
	successor.register()
	old.wantState(fsm.WorkerDead)
	requests := func() int { return len(got[*sparkmsg.MasterChanged](w.net, old.addr)) }

	w.failover()
	successor.online()
	successor.schedulerState()
	atTakeover := requests()
	w.advance(40 * time.Second)
	assert.Equal(t, atTakeover, requests(), "MasterChanged to the address")
	successor.wantState(fsm.WorkerAlive)

	w.operator(fsm.RemoveWorker{Meta: w.meta(), ID: successor.id, Reason: "gone"})
	w.advance(maxAnnounceInterval)
	assert.Greater(t, requests(), atTakeover, "MasterChanged once the address is free")
}

func TestB016_SameAddressIsRejectedWhileFirstWorkerResponds(t *testing.T) {
	w := newWorld(t)
	old := w.joined(1)
	old.conn.answer = func(m sparkmsg.Message) (sparkmsg.Message, error) {
		assert.Equal(t, &sparkmsg.CheckExistence{Name: "Worker"}, m)
		return &sparkmsg.Boolean{Value: true}, nil
	}
	newcomer := old.double()
	newcomer.id = "worker-20260301130000-host1-7001"
	newcomer.register()
	old.schedulerState()
	refused := pushed[*sparkmsg.RegisterWorkerFailed](newcomer.conn)
	require.Len(t, refused, 1, "RegisterWorkerFailed")
	assert.Equal(t, "Attempted to re-register worker at same address: host1:7001", refused[0].Message,
		"RegisterWorkerFailed")
	old.wantState(fsm.WorkerAlive)
	assert.Nil(t, newcomer.entry(), "the refused worker has an entry")
}

func TestB017_RegistrationIsAcceptedDuringTakeover(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a := w.joinedApp(1, maxCores(100))
	w.failover()
	a.online()
	a.acknowledge()
	w.heartbeating = nil
	fw := w.joined(2)
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, fw.launches(), 4, "launches on the new worker")
	require.Len(t, a.executors(), 8, "executors")
}

// A worker registers with all masters at once.
func TestB018_OnlyLeaderAcceptsWorker(t *testing.T) {
	leader, standby := newWorld(t), newStandby(t)
	atLeader, atStandby := leader.worker(1), standby.worker(1)
	atStandby.register()
	atLeader.register()
	require.Len(t, pushed[*sparkmsg.MasterInStandby](atStandby.conn), 1, "MasterInStandby")
	require.Empty(t, standby.net.order, "RegisteredWorker of the standby")
	require.Len(t, got[*sparkmsg.RegisteredWorker](leader.net, atLeader.addr), 1, "RegisteredWorker of the leader")
}

// The worker exits on RegisterWorkerFailed, so it is sent only for permanent failures.
func TestB020_InvalidWorkerRegistrationIsRejected(t *testing.T) {
	bad := map[string]func(*sparkmsg.RegisterWorker){
		"no id":                func(m *sparkmsg.RegisterWorker) { m.ID = "" },
		"long id":              func(m *sparkmsg.RegisterWorker) { m.ID = strings.Repeat("x", fsm.MaxIDBytes+1) },
		"NUL in id":            func(m *sparkmsg.RegisterWorker) { m.ID = "a\x00b" },
		"port":                 func(m *sparkmsg.RegisterWorker) { m.Port = 70000 },
		"negative cores":       func(m *sparkmsg.RegisterWorker) { m.Cores = -1 },
		"negative memory":      func(m *sparkmsg.RegisterWorker) { m.Memory = -1 },
		"no reference":         func(m *sparkmsg.RegisterWorker) { m.Worker.Address = nil },
		"port of reference":    func(m *sparkmsg.RegisterWorker) { m.Worker.Address.Port = 0 },
		"resource named twice": func(m *sparkmsg.RegisterWorker) { m.Resources = twice("gpu") },
	}
	for name, corrupt := range bad {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.worker(1)
			m := fw.registration()
			corrupt(m)
			fw.send(m)
			require.Len(t, pushed[*sparkmsg.RegisterWorkerFailed](fw.conn), 1, "RegisterWorkerFailed")
			assert.Zero(t, w.machine.View().WorkerCounts().Alive, "workers registered")
		})
	}
}

func twice(name string) []sparkmsg.ResourceInformation {
	r := sparkmsg.ResourceInformation{Name: name, Addresses: []string{"0"}}
	return []sparkmsg.ResourceInformation{r, r}
}

// A rejection would make the worker exit. Without a response it retries.
func TestB021_UncommittedRegistrationIsNotAnswered(t *testing.T) {
	w := newWorld(t)
	w.held = true
	fw := w.worker(1)
	fw.register()
	w.held = false
	w.fail(errors.New("leadership lost"))
	require.Empty(t, fw.conn.pushes, "pushes")
	require.Empty(t, w.net.outbox[fw.addr], "messages")
	fw.register()
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, got[*sparkmsg.RegisteredWorker](w.net, fw.addr), 1, "RegisteredWorker")
}

// A worker retries up to 16 times, and no retry changes the state.
func TestB023_EveryRegistrationRetryIsAnswered(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	for range 16 {
		w.advance(10 * time.Second)
		fw.register()
		fw.latestState(running(a.id, 0), running(a.id, 1), running(a.id, 2), running(a.id, 3))
	}
	answers := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	require.Len(t, answers, 17, "responses")
	require.Empty(t, fw.kills(), "kills")
	require.Len(t, a.executors(), 4, "executors")
	assert.Equal(t, fsm.Counts{Alive: 1}, w.machine.View().WorkerCounts(), "workers")
}

// Changed fields are committed, and the worker keeps its executors.
func TestG05_DuplicateRegistrationUpdatesWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	fw.cores, fw.memory, fw.url = 8, 16384, "http://elsewhere:8081"
	fw.conn.answer = func(sparkmsg.Message) (sparkmsg.Message, error) { return nil, errors.New("connection closed") }
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.addr.Port++
	fw.online()
	fw.register()
	e := fw.entry()
	assert.Equal(t, 8, e.Cores)
	assert.Equal(t, 16384, e.MemoryMB)
	assert.Equal(t, fw.url, e.WebUIURL)
	assert.Equal(t, toFSMAddress(fw.addr), e.Address)
	assert.Equal(t, 2, e.CoresUsed)
	answers := got[*sparkmsg.RegisteredWorker](w.net, fw.addr)
	require.Len(t, answers, 1, "RegisteredWorker at the new address")
	assert.True(t, answers[0].Duplicate, "response is not marked as a duplicate")
	require.Len(t, a.executors(), 2, "executors")
}

func TestG05_EachChangedFieldIsCommitted(t *testing.T) {
	for name, change := range map[string]func(*sparkmsg.RegisterWorker){
		"host":      func(m *sparkmsg.RegisterWorker) { m.Host = "other" },
		"port":      func(m *sparkmsg.RegisterWorker) { m.Port++ },
		"address":   func(m *sparkmsg.RegisterWorker) { m.Worker.Address.Port++ },
		"cores":     func(m *sparkmsg.RegisterWorker) { m.Cores++ },
		"memory":    func(m *sparkmsg.RegisterWorker) { m.Memory++ },
		"web UI":    func(m *sparkmsg.RegisterWorker) { m.WorkerWebUIURL += "/x" },
		"resources": func(m *sparkmsg.RegisterWorker) { m.Resources = twice("gpu")[:1] },
		"nothing":   func(*sparkmsg.RegisterWorker) {},
	} {
		w := newWorld(t)
		fw := w.joined(1)
		m := fw.registration()
		change(m)
		fw.send(m)
		want := 2
		if name == "nothing" {
			want = 1
		}
		require.Len(t, committed[fsm.RegisterWorker](w), want, "RegisterWorker commands for "+name)
	}
}

func TestS08_RegistrationsRacingWithTakeoversLoseNothing(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	list := []sparkmsg.ExecutorDescription{running(a.id, 0), running(a.id, 1), running(a.id, 2), running(a.id, 3)}
	for i := range 50 {
		w.failover()
		fw.online()
		a.online()
		if i%2 == 0 { // The registration and its early report come first.
			fw.register()
			fw.latestState(list...)
			fw.schedulerState(list...)
		} else {
			fw.schedulerState(list...)
			fw.register()
			fw.latestState(list...)
		}
		a.acknowledge()
		w.advance(3 * time.Second)
		require.Empty(t, pushed[*sparkmsg.RegisterWorkerFailed](fw.conn))
		require.Empty(t, fw.kills(), "kills")
		require.Len(t, a.executors(), 4, "executors")
		fw.wantState(fsm.WorkerAlive)
	}
}
