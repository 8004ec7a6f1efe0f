package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// Reports and acknowledgements fit several wire versions. The leader must keep the narrower set, because MasterChanged
// in the wrong version causes an InvalidClassException.
func TestB117_ResponseDoesNotWidenWireVersions(t *testing.T) {
	w := newWorld(t)
	fw, a := w.joined(1), w.joinedApp(1)
	w.failover()
	fw.online()
	a.online()
	reported := sparkmsg.AllWireVersions &^ sparkmsg.SetOf(sparkmsg.WireA, sparkmsg.WireB)
	fw.versions, a.versions = reported, reported
	fw.schedulerState()
	a.acknowledge()
	w.core.term.announcer.awaitWorker(w.core.term.workers.sessions[fw.id])
	w.advance(defaultMaxMessageDelay)
	for _, to := range []sparkmsg.Address{fw.addr, a.addr} {
		calls := 0
		for _, s := range w.net.outbox[to] {
			if _, ok := s.msg.(*sparkmsg.MasterChanged); !ok {
				continue
			}
			calls++
			assert.Equal(t, sparkmsg.WireE, s.version, "wire version sent to %v", to)
		}
		assert.GreaterOrEqual(t, calls, 2, "MasterChanged to %v", to)
	}
}

func TestB117_NewLeaderAwaitsEveryDriver(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.failover()
	a.online()
	calls := got[*sparkmsg.MasterChanged](w.net, a.addr)
	require.Len(t, calls, 1, "MasterChanged")
	assert.Equal(t, "Master", calls[0].Master.Name, "MasterChanged")
	assert.Equal(t, "master2:7077", calls[0].Master.Address.String())
	assert.Equal(t, "http://master2:8080", calls[0].MasterWebUIURL)
	st := w.core.Status()
	require.Len(t, st.Awaited, 1, "awaited")
	assert.Equal(t, "app", st.Awaited[0].Kind)
	assert.Equal(t, a.id, st.Awaited[0].ID)
	assert.WithinDuration(t, w.clock.now.Add(120*time.Second), st.Awaited[0].Deadline, 0)
	a.acknowledge()
	assert.True(t, a.entry().Confirmed, "B-156: the acknowledged application is not confirmed")
	st = w.core.Status()
	assert.Empty(t, st.Awaited)
	assert.Equal(t, 1, st.AttachedApps)
	assert.WithinDuration(t, w.clock.now, st.LastAttach, 0)
	// The driver gets two reminders, in case a message from the old leader is still in flight.
	w.advance(time.Minute)
	n := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(10 * time.Minute)
	more := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	assert.LessOrEqual(t, n, 3, "MasterChanged, including reminders")
	assert.Equal(t, n, more, "MasterChanged, including reminders")
}

// The interval doubles from 0.1 s to 5 s.
func TestG11_MasterChangedIsRepeatedWithBackoff(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	a := w.joinedApp(1)
	w.failover()
	start, seen := w.clock.now, 1
	var at []time.Duration
	for w.clock.now.Sub(start) < 25*time.Second {
		w.advance(50 * time.Millisecond)
		if n := len(got[*sparkmsg.MasterChanged](w.net, fw.addr)); n > seen {
			seen = n
			at = append(at, w.clock.now.Sub(start))
		}
	}
	want := []time.Duration{100, 300, 700, 1500, 3100, 6300, 11300, 16300, 21300}
	require.Len(t, at, len(want), "want %v ms", want)
	for i := range want {
		assert.Equal(t, want[i]*time.Millisecond, at[i], "repetition %d", i+1)
	}
	assert.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr), seen, "MasterChanged to the driver")
}

func TestG18_LateAcknowledgementKeepsApplicationRunning(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	fw.schedulerState(running(a.id, 0), running(a.id, 1), running(a.id, 2), running(a.id, 3))
	for range 3 {
		a.acknowledge()
		a.wantState(fsm.AppRunning)
	}
}

func TestB168_ReportAloneMakesWorkerSchedulable(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	fw.online()
	fw.schedulerState()
	st := w.core.Status()
	assert.Equal(t, 1, st.AttachedWorkers)
	assert.Empty(t, st.Awaited)
	require.Empty(t, got[*sparkmsg.RegisteredWorker](w.net, fw.addr))
	a := w.joinedApp(1)
	require.Len(t, a.executors(), 4, "executors")
}

// A heartbeat or a repeated registration is not enough.
func TestNewLeaderGivesWorkOnlyToReconciledWorkers(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover()
	fw.online()
	a := w.joinedApp(1)
	fw.heartbeat()
	require.Empty(t, a.executors(), "executors after a heartbeat")
	fw.register()
	fw.latestState()
	require.Empty(t, a.executors(), "executors after its own registration")
	fw.schedulerState()
	require.Len(t, a.executors(), 4, "executors after its report")
}

// The first MasterChanged was lost. The worker registers by itself and responds to the next one.
func TestG08_S02_WorkerRegisteringDuringTakeoverStaysAlive(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.failover()
	a.online()
	a.acknowledge()
	w.advance(10 * time.Second)
	fw.online()
	fw.register()
	fw.wantState(fsm.WorkerAlive)
	n := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
	w.advance(5 * time.Second)
	assert.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), n+1, "the next MasterChanged did not come within 5 s")
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	w.advance(2 * time.Minute)
	fw.wantState(fsm.WorkerAlive)
	require.Len(t, a.executors(), 2, "executors")
	require.Empty(t, w.core.Status().Awaited, "awaited")
}

// It applies whether it is shorter or longer than the worker timeout.
func TestS03_RecoveryTimeoutAppliesToSilentWorkers(t *testing.T) {
	for _, limit := range []time.Duration{10 * time.Second, 0, 150 * time.Second} {
		w := newWorld(t)
		fw := w.worker(1)
		fw.register()
		w.failover(func(c *Config) { c.RecoveryTimeout = limit })
		end := limit
		if end == 0 {
			end = 60 * time.Second
		}
		st := w.core.Status()
		require.Len(t, st.Awaited, 1, "limit %s", limit)
		assert.Equal(t, fw.id, st.Awaited[0].ID, "limit %s", limit)
		assert.WithinDuration(t, w.clock.now.Add(end), st.Awaited[0].Deadline, 0, "limit %s", limit)
		assert.False(t, st.Awaited[0].Dead, "limit %s: the worker is awaited as dead", limit)
		w.advance(end - time.Second)
		fw.wantState(fsm.WorkerAlive)
		w.advance(3 * time.Second)
		fw.wantState(fsm.WorkerDead)
		assert.Equal(t, "Not responding for recovery", fw.entry().RemovalReason, "limit %s: the reason", limit)
	}
}

func TestS03_EmptyClusterIsReadyAtOnce(t *testing.T) {
	w := newWorld(t)
	st := w.core.Status()
	assert.True(t, st.Leading, "not leading")
	assert.Empty(t, st.Awaited)
	assert.True(t, w.askBool(nil, &sparkmsg.RequestReadyz{}), "not ready")
}

func TestS03_HeartbeatingWorkerOutlivesRecoveryTimeout(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.failover(func(c *Config) { c.RecoveryTimeout = 20 * time.Second })
	w.advance(3 * time.Minute)
	fw.wantState(fsm.WorkerAlive)
}

func TestS05S06_ApplicationStatesSurviveTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a, b := w.joinedApp(1), w.joinedApp(2)
	fw.runAll()
	w.failover()
	fw.online()
	a.acknowledge()
	b.acknowledge()
	fw.schedulerState(running(a.id, 0), running(a.id, 1), running(a.id, 2), running(a.id, 3))
	w.advance(2 * time.Minute)
	a.wantState(fsm.AppRunning)
	b.wantState(fsm.AppWaiting)
	assert.Equal(t, 4, a.entry().CoresGranted, "cores of the running application")
}

func TestS17_QueueOrderSurvivesTakeovers(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.cores = 1
	fw.register()
	fw.latestState()
	w.heartbeating = []*fakeWorker{fw}
	hog := w.joinedApp(0)
	var queue []*fakeApp
	for i := range 5 {
		queue = append(queue, w.joinedApp(i+1, maxCores(1)))
	}
	w.failover()
	w.failover()
	fw.online()
	fw.schedulerState(running(hog.id, 0))
	for _, a := range queue {
		a.online()
		a.acknowledge()
	}
	current := hog
	for _, next := range queue {
		current.send(&sparkmsg.UnregisterApplication{AppID: current.id})
		for _, other := range queue {
			n := len(other.executors())
			require.Equal(t, other == next, n == 1, "after %s ended, %s has %d executors", current.id, other.id, n)
		}
		current = next
	}
}

// The worker's executors are replaced after one timeout, although its loss went unnoticed before the takeover.
func TestS24_WorkerAndLeaderLostTogether(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	w.heartbeating = nil
	w.failover()
	a.online()
	a.acknowledge()
	spare := w.joined(2)
	w.advance(62 * time.Second)
	fw.wantState(fsm.WorkerDead)
	require.Len(t, spare.launches(), 1, "launches on the spare worker")
}

func TestB170_RequestsAreServedDuringTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.failover()
	spare := w.joined(2)
	require.Len(t, w.core.Status().Awaited, 2, "awaited")
	assert.True(t, a.target(1), "RequestExecutors was answered with false")
	b := w.joinedApp(2, maxCores(1))
	require.Len(t, spare.launches(), 1, "launches for a new application")
	spare.report(b.id, 0, sparkmsg.ExecutorRunning, nil)
	assert.True(t, w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}}),
		"KillExecutors was answered with false")
	spare.send(&sparkmsg.WorkerDecommissioning{ID: spare.id, WorkerRef: spare.ref()})
	spare.wantState(fsm.WorkerDecommissioned)
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	a.wantState(fsm.AppFinished)
	require.Len(t, fw.kills(), 2, "kills")
}

func TestTakeoverResendsRecentNotifications(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a, b := w.joinedApp(1, maxCores(2)), w.joinedApp(2, maxCores(1))
	fw.runAll()
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	b.send(&sparkmsg.UnregisterApplication{AppID: b.id})
	w.failover()
	finished := got[*sparkmsg.ApplicationFinished](w.net, fw.addr)
	require.Len(t, finished, 1, "ApplicationFinished")
	assert.Equal(t, b.id, finished[0].ID)
	u := a.updates()
	require.Len(t, u, 1, "updates")
	assert.Zero(t, u[0].ID)
	assert.Equal(t, sparkmsg.ExecutorExited, u[0].State)
	assert.Equal(t, new(int32(1)), u[0].ExitStatus)
	w.advance(2 * time.Minute)
	w.failover()
	require.Empty(t, got[*sparkmsg.ApplicationFinished](w.net, fw.addr), "notifications older than the resend window")
}

// It becomes a standby at once and needs no restart.
func TestR20_DeposedLeaderCanLeadAgain(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	old, oldNet := w.failover()
	st := old.Status()
	assert.False(t, st.Leading, "still leading after the step-down")
	assert.Nil(t, st.Awaited)
	_, ok := old.NextDeadline()
	assert.False(t, ok, "the old leader still has timers")
	// When it is elected again, it relies only on the replicated state.
	w.core.Deposed(w.term)
	w.term++
	*oldNet.lease, w.lease = true, oldNet.lease
	w.core, w.net = old, oldNet
	w.elect()
	b := w.joinedApp(2)
	assert.NotEqual(t, a.id, b.id)
	assert.NotEmpty(t, b.id)
}

func TestStepDownDropsOutboxesAndFailsRequests(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.held = true
	errs := map[string]error{}
	ask := func(from *sparkmsg.Address, m sparkmsg.Message) {
		w.core.Ask(w.connFrom(from), from, m, func(answer sparkmsg.Message, err error) {
			assert.Nil(t, answer, m.MessageName())
			assert.NotContains(t, errs, m.MessageName(), "answered twice")
			errs[m.MessageName()] = err
		})
	}
	ask(&fw.addr, &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorRunning})
	ask(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
		ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: 7}}})
	ask(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}})
	ask(nil, &sparkmsg.RequestClearCompletedDriversAndApps{})
	require.Empty(t, sortedKeys(errs), "responses before the step-down")
	*w.lease = false
	w.core.Deposed(w.term)
	assert.Len(t, errs, 4, "an executor of another wire version was answered")
	for name, err := range errs {
		assert.ErrorIs(t, err, errNotLeader, name)
	}
	assert.Equal(t, 1, w.net.drops, "drops of the outboxes")
	// Effects of later commits are the next leader's to send.
	sent := len(w.net.order)
	w.applied(w.commit(w.take()...))
	assert.Len(t, w.net.order, sent, "a deposed leader sends effects")
	assert.Zero(t, w.net.dropped)
	_, ok := w.core.NextDeadline()
	assert.False(t, ok, "a deposed leader has timers")
}

func TestS19_NoEffectIsSentWithoutLease(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	a := w.app(1)
	a.register()
	*w.lease = false
	w.held = false
	w.settle()
	require.Empty(t, a.ids(), "RegisteredApplication")
	require.Empty(t, fw.launches(), "launches")
	require.Empty(t, committed[fsm.PlaceExecutors](w), "plans")
}

func TestRepeatedElectionFailsOpenRequests(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.held = true
	var errs []error
	w.core.Ask(fw.conn, &fw.addr, &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorRunning},
		func(_ sparkmsg.Message, err error) {
			errs = append(errs, err)
		})
	w.term++
	w.core.Elected(w.term, Election{Reason: "again"})
	require.Len(t, errs, 1, "responses")
	assert.Error(t, errs[0])
}

// The Core may see another leader's command before Raft reports the step-down.
func TestEffectsOfLaterTermAreNotSent(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.term++
	sent := len(w.net.order)
	w.applied(w.commit(fsm.FinishApplication{Meta: w.meta(), AppID: a.id, State: fsm.AppKilled}))
	assert.Empty(t, w.net.order[sent:], "further messages")
	fw.wantState(fsm.WorkerAlive)
}

func TestElectionIsRecorded(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Settings.RetainedApplications = 3 })
	h := w.machine.View().LeaderHistory()
	require.Len(t, h, 1, "history")
	assert.Equal(t, "m1", h[0].NodeID)
	assert.EqualValues(t, 1, h[0].Term)
	assert.Equal(t, "test", h[0].Reason)
	assert.Equal(t, 3, w.machine.View().Settings().RetainedApplications, "the settings were not replicated")
	assert.Contains(t, w.log.String(), "I have been elected leader! New state: ALIVE",
		"the election is not logged as Spark does")
}
