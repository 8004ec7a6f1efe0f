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

func TestB121_LaunchNotifiesWorkerAndDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	l, added := fw.launches(), a.added()
	require.Len(t, l, 1, "launches")
	require.Len(t, added, 1, "ExecutorAdded")
	assert.Equal(t, a.id, l[0].AppID)
	assert.Zero(t, l[0].ExecID)
	assert.Zero(t, l[0].RPID)
	assert.EqualValues(t, 1, l[0].Cores)
	assert.EqualValues(t, 1024, l[0].Memory)
	x := added[0]
	assert.Zero(t, x.ID)
	assert.Equal(t, fw.id, x.WorkerID)
	assert.Equal(t, "host1:7001", x.HostPort)
	assert.EqualValues(t, 1, x.Cores)
	assert.EqualValues(t, 1024, x.Memory)
	e := w.view().Executor(fsm.ExecutorKey{AppID: a.id})
	assert.Equal(t, fsm.ExecutorLaunching, e.State)
	assert.True(t, e.Delivered, "the launch is not marked as delivered")
	require.Len(t, committed[fsm.LaunchReceipts](w), 1, "LaunchReceipts commands")
}

// The update already proves that the launch arrived.
func TestReceiptAfterRunningUpdateIsNotCommitted(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr) // The test delivers the receipt itself.
	a := w.joinedApp(1, maxCores(1))
	q := w.net.receiptFor(t, fw.addr)
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	q.receipt(true, nil)
	w.settle()
	require.Empty(t, committed[fsm.LaunchReceipts](w), "LaunchReceipts commands")
	e := w.view().Executor(fsm.ExecutorKey{AppID: a.id})
	assert.True(t, e.Delivered, "executor is %+v, want delivered", e)
}

func TestB121_UncommittedPlanLaunchesNothingAndIsRetried(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	a := w.app(1, maxCores(1))
	a.register()
	w.applied(w.commit(w.take()...))
	require.Len(t, w.queue, 1, "plans that wait for their commit")
	require.Empty(t, fw.launches(), "launches before the commit")
	w.held = false
	w.fail(errors.New("disk full"))
	require.Empty(t, fw.launches(), "launches of a plan that was not committed")
	w.advance(time.Second)
	require.Len(t, fw.launches(), 1, "launches of the next plan")
}

// take removes and returns the uncommitted commands.
func (w *world) take() []fsm.Command {
	q := w.queue
	w.queue = nil
	return q
}

func TestB122_StateChangesAreForwardedAndFreeWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	u := a.updates()
	require.Len(t, u, 1, "updates")
	assert.Equal(t, sparkmsg.ExecutorRunning, u[0].State)
	assert.Nil(t, u[0].WorkerHost)
	msg := "Command exited with code 1"
	assert.True(t, w.askBool(&fw.addr, &sparkmsg.ExecutorStateChanged{
		AppID: a.id, State: sparkmsg.ExecutorExited, Message: &msg, ExitStatus: new(int32(1)),
	}), "the report was answered with false")
	u = a.updates()
	require.Len(t, u, 2, "updates")
	x := u[1]
	assert.Equal(t, sparkmsg.ExecutorExited, x.State)
	assert.Equal(t, new(msg), x.Message)
	require.NotNil(t, x.ExitStatus)
	assert.EqualValues(t, 1, *x.ExitStatus)
	assert.Nil(t, x.WorkerHost)
	assert.Equal(t, []int{1}, a.executors())
	e := fw.entry()
	assert.Equal(t, 1, e.CoresUsed, "cores in use")
}

// The leader retries instead of returning an error, because Spark's worker waits two minutes after one. Only a deposed
// leader returns an error.
func TestB128_ExecutorUpdateIsAnsweredAfterCommit(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	report := &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorExited, ExitStatus: new(int32(0))}
	w.held = true
	var errs []error
	answered := func(_ sparkmsg.Message, err error) { errs = append(errs, err) }
	w.core.Ask(fw.conn, &fw.addr, report, answered)
	w.fail(errors.New("outcome unknown"))
	w.fail(errors.New("leadership is being transferred"))
	require.Empty(t, errs, "responses before the commit")
	w.held = false
	w.advance(retryDelay)
	require.Len(t, errs, 1, "responses")
	require.NoError(t, errs[0])
	require.Len(t, a.executors(), 1, "executors")
	report = &sparkmsg.ExecutorStateChanged{
		AppID: a.id, ExecID: 1, State: sparkmsg.ExecutorExited, ExitStatus: new(int32(0)),
	}
	w.held = true
	w.core.Ask(fw.conn, &fw.addr, report, answered)
	w.fail(errors.New("leadership is being transferred"))
	require.Len(t, errs, 1, "responses while it leads")
	w.core.Deposed(w.term)
	require.Len(t, errs, 2, "responses")
	require.Error(t, errs[1])
	w.held = false
	w.term++
	w.elect()
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(0)))
	// The executor is unknown by now, and the response is still true.
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(0)))
}

func TestB123_ExecutorFailureCounting(t *testing.T) {
	cases := []struct {
		name  string
		state sparkmsg.ExecutorState
		exit  *int32
		want  int
	}{
		{"exit 0", sparkmsg.ExecutorExited, new(int32(0)), 0},
		{"exit 1", sparkmsg.ExecutorExited, new(int32(1)), 1},
		{"killed without status", sparkmsg.ExecutorKilled, nil, 1},
		{"failed without status", sparkmsg.ExecutorFailed, nil, 1},
		{"lost without status", sparkmsg.ExecutorLost, nil, 1},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			a := w.joinedApp(1, maxCores(1))
			fw.report(a.id, 0, c.state, c.exit)
			assert.Equal(t, c.want, a.entry().RetryCount, "failures counted")
		})
	}
}

func TestB124_TenFailuresWithoutRunningFailApplication(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	for i := range int32(9) {
		fw.report(a.id, i, sparkmsg.ExecutorFailed, nil)
		a.wantState(fsm.AppRunning)
	}
	fw.report(a.id, 9, sparkmsg.ExecutorFailed, nil)
	a.wantState(fsm.AppFailed)
	removed := got[*sparkmsg.ApplicationRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "B-114: ApplicationRemoved")
	assert.Equal(t, "FAILED", removed[0].Message, "ApplicationRemoved")
	_, ok := w.core.term.apps.sessions[a.id]
	assert.False(t, ok, "failed application still has a session")
}

func TestB124_B177_OneBrokenWorkerDoesNotFailApplication(t *testing.T) {
	w := newWorld(t)
	healthy, broken := w.joined(1), w.joined(2) // Among equal workers the higher ID is chosen first.
	a := w.joinedApp(1, maxCores(1))
	for i := range int32(3) {
		broken.awaitLaunch(int(i))
		broken.report(a.id, i, sparkmsg.ExecutorFailed, nil)
	}
	require.Len(t, got[*sparkmsg.LaunchExecutor](w.net, broken.addr), 3, "launches on the broken worker")
	require.Len(t, got[*sparkmsg.LaunchExecutor](w.net, healthy.addr), 1, "launches on the healthy worker")
	a.wantState(fsm.AppRunning)
}

func TestB124_RunningExecutorOrNegativeLimitKeepsApplication(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	for i := range int32(20) {
		fw.awaitLaunch(int(i) + 1)
		fw.report(a.id, i+1, sparkmsg.ExecutorFailed, nil)
	}
	a.wantState(fsm.AppRunning)
	w = newWorld(t, func(c *Config) { c.Settings.MaxExecutorRetries = -1 })
	fw = w.joined(1)
	a = w.joinedApp(1, maxCores(1))
	for i := range int32(30) {
		fw.awaitLaunch(int(i))
		fw.report(a.id, i, sparkmsg.ExecutorFailed, nil)
	}
	fw.awaitLaunch(30)
	a.wantState(fsm.AppRunning)
}

// awaitLaunch advances the clock until the worker receives the executor's launch, which a crash loop delays.
func (fw *fakeWorker) awaitLaunch(id int) {
	fw.w.t.Helper()
	for range 100 {
		if all := fw.launches(); len(all) > 0 && int(all[len(all)-1].ExecID) == id {
			return
		}
		fw.w.advance(time.Second)
	}
	fw.w.t.Fatalf("executor %d was never launched", id)
}

// Spark resets the count on RUNNING. Here the executor must keep running for a while.
func TestB125_G44_SustainedRunningResetsFailureCount(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	for i := range int32(5) {
		fw.report(a.id, i, sparkmsg.ExecutorFailed, nil)
	}
	fw.report(a.id, 5, sparkmsg.ExecutorRunning, nil)
	assert.Equal(t, 5, a.entry().RetryCount, "failures counted at the moment of RUNNING")
	w.advance(31 * time.Second)
	fw.report(a.id, 5, sparkmsg.ExecutorFailed, nil)
	assert.Equal(t, 1, a.entry().RetryCount, "only the last failure counts")
}

func TestB126_KilledExecutorIsFreedAtOnceWithoutUpdate(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	a.target(1)
	updates := len(a.updates())
	assert.True(t, w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}}),
		"KillExecutors was answered with false")
	kills := fw.kills()
	require.Len(t, kills, 1, "kills")
	assert.Zero(t, kills[0].ExecID)
	assert.Equal(t, "spark://master1:7077", kills[0].MasterURL)
	assert.Equal(t, 1, fw.entry().CoresUsed, "cores in use")
	// The worker's own update comes later and is answered with true (B-127).
	fw.report(a.id, 0, sparkmsg.ExecutorKilled, new(int32(143)))
	require.Len(t, a.updates(), updates, "updates")
}

func TestB127_UnknownExecutorIsAnsweredWithTrue(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	commands := len(w.proposed)
	fw.report("app-unknown", 3, sparkmsg.ExecutorExited, new(int32(1)))
	assert.Empty(t, w.proposed[commands:], "an unknown executor was committed")
	require.Empty(t, fw.kills(), "kills of a finished executor")
}

// A launch that was written off has arrived after all, and would run next to its replacement.
func TestB127_UnknownRunningExecutorIsKilled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	fw.report("app-unknown", 3, sparkmsg.ExecutorRunning, nil)
	require.Len(t, fw.kills(), 1, "kills")
	unknown := w.worker(2)
	unknown.report("app-unknown", 3, sparkmsg.ExecutorRunning, nil)
	require.Empty(t, unknown.kills(), "kills on an unknown worker")
}

func TestB127_UpdateFromOtherWorkerIsIgnored(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	other := w.joined(2)
	other.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	require.Len(t, a.executors(), 1, "executors")
	assert.Equal(t, 1, a.entry().RunningCount, "another worker ended the executor")
}

func TestG15_S16_ExecutorIDsAreNeverReused(t *testing.T) {
	w := newWorld(t)
	one, two := w.worker(1), w.worker(2)
	one.cores, two.cores = 2, 1
	one.register()
	two.register()
	one.latestState()
	two.latestState()
	w.heartbeating = []*fakeWorker{one, two}
	a := w.joinedApp(1)
	one.runAll()
	two.runAll()
	require.Len(t, a.executors(), 3, "executors")
	w.net.reach[two.addr] = sparkrpc.ProbeRefused
	w.heartbeating = []*fakeWorker{one}
	two.close()
	w.failover()
	one.online()
	a.online()
	a.acknowledge()
	three := w.worker(3)
	three.cores = 1
	three.register()
	launches := three.launches()
	require.Len(t, launches, 1, "launches")
	assert.EqualValues(t, 3, launches[0].ExecID, "the IDs 0, 1 and 2 are used up")
}

// RUNNING may be repeated after a takeover or a lost response.
func TestG16_RepeatedRunningIsIdempotent(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	w.failover()
	fw.online()
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
	e := a.entry()
	assert.Equal(t, 1, e.RunningCount)
	assert.Equal(t, 1, e.CoresGranted)
	require.Empty(t, a.updates(), "updates of the new leader")
}

func TestG38_ExecutorExitDuringTakeoverIsCommitted(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.failover()
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(0)))
	e := a.entry()
	assert.Equal(t, 1, e.CoresGranted)
	assert.Equal(t, 1, e.ExecutorCount)
	require.Len(t, a.updates(), 1, "updates before the driver's acknowledgement")
}
