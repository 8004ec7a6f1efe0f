package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

func javaOptions(options ...string) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) { d.Command.JavaOpts = options }
}

// notebook is an application whose executors 0 to 3 run on all cores of the only worker.
type notebook struct {
	*fakeApp
	worker *fakeWorker
}

func (w *world) notebook(change ...func(*sparkmsg.ApplicationDescription)) notebook {
	n := notebook{worker: w.joined(1)}
	n.fakeApp = w.joinedApp(1, change...)
	n.worker.runAll()
	require.Equal(w.t, []int{0, 1, 2, 3}, n.executors())
	return n
}

// wantStopAfter checks that the executors, and not the application, end when limit has passed.
func (n notebook) wantStopAfter(limit time.Duration) {
	w := n.w
	w.t.Helper()
	w.advance(limit - time.Second)
	require.Len(w.t, n.executors(), 4, "executors before the limit")
	w.advance(3 * time.Second)
	require.Empty(w.t, n.executors(), "executors after the limit")
	assert.Len(w.t, n.worker.kills(), 4, "KillExecutor messages")
	n.wantState(fsm.AppWaiting)
}

// failover elects a leader that reaches the worker, but not the driver.
func (n notebook) failover() {
	var running []sparkmsg.ExecutorDescription
	for _, id := range n.executors() {
		running = append(running, sparkmsg.ExecutorDescription{
			AppID: n.id, ExecID: int32(id), Cores: 1, MemoryMB: 1024, State: sparkmsg.ExecutorRunning,
		})
	}
	n.w.failover()
	n.w.net.reach[n.addr] = sparkrpc.ProbeUnreachable
	n.worker.online()
	n.worker.schedulerState(running...)
}

// comeBack reconnects the driver, and returns the ends of executors that it is sent from then on.
func (n notebook) comeBack() map[int32]*sparkmsg.ExecutorUpdated {
	w := n.w
	w.t.Helper()
	delete(w.net.outbox, n.addr) // The Network has dropped these.
	n.online()
	w.advance(maxProbeDelay)
	require.NotEmpty(w.t, got[*sparkmsg.MasterChanged](w.net, n.addr), "MasterChanged")
	n.acknowledge()
	w.advance(time.Second)
	ends := map[int32]*sparkmsg.ExecutorUpdated{}
	for _, u := range n.updates() {
		if u.State.Finished() {
			ends[u.ID] = u
		}
	}
	return ends
}

func TestUnreachableDriverLosesExecutorsAndThenApplication(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Settings.MaxExecutorRetries = 1 })
	n := w.notebook()
	next := w.joinedApp(2)
	n.partition()
	n.wantStopAfter(2 * time.Minute)
	assert.Len(t, next.executors(), 4, "executors of the next application")
	assert.Zero(t, n.entry().RetryCount, "failures")
	w.view().RemovedExecutors(n.id, func(e *fsm.RemovedExecutor) bool {
		assert.Equal(t, fsm.ExecutorKilled, e.State)
		assert.Contains(t, e.Message, "driver was unreachable")
		assert.False(t, e.Failed(), "failed")
		assert.False(t, e.Evicted(), "evicted")
		return true
	})

	n.worker.runAll()
	logged := w.log.Len()
	w.advance(27*time.Minute + 55*time.Second)
	n.wantState(fsm.AppWaiting)
	assert.Empty(t, w.log.String()[logged:], "log between the two steps")
	w.advance(5 * time.Second)
	n.wantState(fsm.AppFailed)
	wantReasonCodes(w, fsm.ReasonTimeout)
	assert.Equal(t, 1, strings.Count(w.log.String(), "[WARN]  stopping the executors"), "warnings")
}

func TestLongRecoveryTimeoutKeepsExecutors(t *testing.T) {
	n := newWorld(t, func(c *Config) { c.RecoveryTimeout = 5 * time.Minute }).notebook()
	n.partition()
	n.wantStopAfter(5 * time.Minute)
}

func TestNetworkTimeoutOfJobKeepsExecutors(t *testing.T) {
	const option = "-Dspark.network.timeout="
	for options, want := range map[string]time.Duration{
		option + "800s":                       800 * time.Second,
		option + "10min":                      10 * time.Minute,
		option + "600":                        10 * time.Minute,
		option + "300000ms":                   5 * time.Minute,
		option + "30s":                        2 * time.Minute,
		option + "soon":                       2 * time.Minute,
		option + "-600":                       2 * time.Minute,
		option + "600s " + option + "300s":    5 * time.Minute,
		"-Dspark.network.timeoutInterval=600": 2 * time.Minute,
	} {
		t.Run(options, func(t *testing.T) {
			n := newWorld(t).notebook(javaOptions(strings.Fields(options)...))
			n.partition()
			n.wantStopAfter(want)
		})
	}
}

func TestNetworkTimeoutOfJobDoesNotExtendAppTimeout(t *testing.T) {
	w := newWorld(t)
	n := w.notebook(javaOptions("-Dspark.network.timeout=10000000"))
	n.partition()
	w.advance(30*time.Minute - time.Second)
	assert.Len(t, n.executors(), 4)
	w.advance(3 * time.Second)
	n.wantState(fsm.AppFailed)
}

func TestReturningDriverGetsNewExecutors(t *testing.T) {
	const away = 10 * time.Minute
	for name, absence := range map[string]func(notebook){
		"same leader": func(n notebook) { n.w.advance(away) },
		"failover before the stop": func(n notebook) {
			n.failover()
			n.w.advance(away)
		},
		"failover after the stop": func(n notebook) {
			n.w.advance(away)
			n.failover()
			n.w.advance(away)
		},
		"failover just before the return": func(n notebook) {
			n.w.advance(away)
			n.failover()
			n.w.net.reach[n.addr] = sparkrpc.ProbeTrue
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newWorld(t).notebook()
			n.partition()
			absence(n)
			require.Empty(t, n.executors())
			ends := n.comeBack()
			require.Len(t, ends, 4, "ends of executors")
			assert.Equal(t, new(int32(56)), ends[0].ExitStatus, "a status that fails no task")
			assert.Nil(t, ends[0].WorkerHost, "a host would cost the shuffle files of its shuffle service")
			assert.Equal(t, []int{4, 5, 6, 7}, n.executors())
			n.worker.runAll()
			n.w.advance(time.Hour)
			assert.Equal(t, []int{4, 5, 6, 7}, n.executors(), "executors an hour later")
		})
	}
}

// Here no leader has stopped an executor, so the state does not show that the driver was away.
func TestReturningDriverLearnsOfExitUnderEarlierLeader(t *testing.T) {
	w := newWorld(t)
	n := w.notebook(javaOptions("-Dspark.network.timeout=1h"))
	n.partition()
	n.worker.report(n.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	w.advance(10 * time.Minute)
	n.failover()
	w.advance(time.Minute)
	assert.Contains(t, n.comeBack(), int32(0))
	assert.Equal(t, []int{1, 2, 3, 4}, n.executors())
}

// The new leader has never reached the port, and no executor has exited, so a refusal alone proves nothing at first.
func TestRefusingDriverIsRemovedWithoutWaitingForAppTimeout(t *testing.T) {
	for _, refusesFrom := range []time.Duration{0, 10 * time.Minute} {
		w := newWorld(t)
		n := w.notebook(javaOptions("-Dspark.network.timeout=800s"))
		n.failover()
		w.advance(refusesFrom)
		w.net.reach[n.addr] = sparkrpc.ProbeRefused
		w.advance(max(0, 2*time.Minute-refusesFrom))
		n.wantState(fsm.AppRunning)
		w.advance(maxProbeDelay + time.Second)
		n.wantState(fsm.AppUnknown)
	}
}

func TestPausedDriverKeepsExecutors(t *testing.T) {
	n := newWorld(t).notebook()
	n.pause()
	n.wantKept()
	assert.Equal(t, []int{0, 1, 2, 3}, n.executors())
	assert.NotContains(t, n.w.log.String(), "machine responds", "only the open connection is known")
}

func TestAppTimeoutOfOperator(t *testing.T) {
	for _, timeout := range []time.Duration{45 * time.Second, 2 * time.Minute, 5 * time.Minute, time.Hour} {
		t.Run(timeout.String(), func(t *testing.T) {
			w := newWorld(t, func(c *Config) { c.AppTimeout = timeout })
			n := w.notebook()
			n.partition()
			w.advance(timeout - time.Second)
			assert.Equal(t, timeout > 2*time.Minute, len(n.executors()) == 0, "the executors are stopped first")
			assert.False(t, n.entry().State.Finished(), "the application has ended early")
			w.advance(3 * time.Second)
			n.wantState(fsm.AppFailed)
			assert.Len(t, n.worker.kills(), 4, "KillExecutor messages")
		})
	}
}

func TestStopOfExecutorsIsRepeatedOnlyAfterFailure(t *testing.T) {
	w := newWorld(t)
	n := w.notebook()
	n.partition()
	w.advance(2 * time.Minute)
	w.held = true
	w.advance(5 * time.Second)
	assert.Len(t, w.queue, 4, "proposals")
	assert.Empty(t, n.worker.kills(), "KillExecutor before the commit")
	w.held = false
	w.fail(errNotLeader)
	w.advance(time.Second)
	assert.Empty(t, n.executors())
	assert.Len(t, n.worker.kills(), 4, "KillExecutor messages")
}

// When the machine returns, a standby's probe may reach it before the leader's.
func TestReturnOfOfflineDriverMovesNoLeadership(t *testing.T) {
	w := newWorld(t)
	n := w.notebook()
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": {n.worker.addr}}
	n.partition()
	w.advance(3 * time.Minute)
	probes := w.standbys.probes
	w.standbys.reaches["a"] = []sparkmsg.Address{n.worker.addr, n.addr}
	w.advance(time.Minute)
	w.standbys.wantTransfers()
	assert.Equal(t, probes, w.standbys.probes, "probes by standbys")
}

// Drills and migrations wait for the end of a takeover.
func TestTakeoverDoesNotWaitForOfflineDriver(t *testing.T) {
	for name, tc := range map[string]struct{ before, after time.Duration }{
		"lost with the old leader": {0, 2*time.Minute + 3*time.Second},
		"lost long before":         {10 * time.Minute, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			n := w.notebook()
			n.partition()
			w.advance(tc.before)
			n.failover()
			w.advance(tc.after)
			assert.Empty(t, w.core.Status().Awaited)
			assert.Contains(t, w.log.String(), "Recovery complete")
		})
	}
}

// Fair sharing keeps free cores for an application that is below its share, even while its driver is silent.
func TestOfflineDriverHasNoShare(t *testing.T) {
	for name, waiting := range map[string]bool{"with executors": false, "without executors": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, withSharing)
			a := w.joinedApp(1)
			if waiting {
				a.partition()
			}
			fw := w.joined(1)
			fw.runAll()
			a.partition()
			next := w.joinedApp(2)
			fw.runAll()
			w.advance(2*time.Minute + 2*time.Second)
			assert.Len(t, next.executors(), 4, "executors of the next application")
			status := w.core.Status()
			forecast := fsm.Plan(w.machine.View(), status.PlanParams(w.core.cfg.PlanParams(), w.clock.now))
			assert.Zero(t, forecast.Shares[0].Cores, "the share that operators see")

			fw.runAll()
			notebook{a, fw}.comeBack()
			assert.Equal(t, 2, next.entry().ParkedCount, "executors that are parked after the return")
		})
	}
}
