package leader

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestB112_KillApplication(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	kill := func(id string) (found bool, err error) {
		w.core.KillApplication(id, func(f bool, e error) { found, err = f, e })
		w.settle()
		return found, err
	}
	found, err := kill(a.id)
	require.NoError(t, err)
	require.True(t, found, "the application was not found")
	a.wantState(fsm.AppKilled)
	removed := got[*sparkmsg.ApplicationRemoved](w.net, a.addr)
	require.Len(t, removed, 1, "ApplicationRemoved")
	assert.Equal(t, "KILLED", removed[0].Message, "ApplicationRemoved")
	require.Len(t, fw.kills(), 1, "KillExecutor")
	for _, id := range []string{a.id, "app-unknown"} {
		found, err := kill(id)
		require.False(t, found, "the kill of %s", id)
		assert.NoError(t, err, "the kill of %s", id)
	}
	_, err = newStandby(t).killApplication("x")
	assert.ErrorAs(t, err, new(*NotLeaderError))
}

func (w *world) killApplication(id string) (found bool, err error) {
	w.core.KillApplication(id, func(f bool, e error) { found, err = f, e })
	w.settle()
	return found, err
}

func decommissionOn(c *Config) { c.DecommissionEnabled = true }

// B-065: workers that are already decommissioned count as matches, and each worker is notified.
func TestB065_DecommissionWorkers(t *testing.T) {
	w := newWorld(t, decommissionOn)
	one, two := w.joined(1), w.joined(2)
	ask := func(ids ...string) int {
		n, failure := -1, error(nil)
		w.core.DecommissionWorkers(ids, func(got fsm.DecommissionResult, err error) { n, failure = got.Matched, err })
		w.settle()
		assert.NoError(t, failure, "%v", ids)
		return n
	}
	assert.Equal(t, 1, ask(one.id, "nowhere", one.id), "matching workers")
	one.wantState(fsm.WorkerDecommissioned)
	two.wantState(fsm.WorkerAlive)
	require.Len(t, got[*sparkmsg.DecommissionWorker](w.net, one.addr), 1, "DecommissionWorker")
	assert.Equal(t, 2, ask(one.id, two.id), "matching workers")
	assert.Zero(t, ask("nowhere"))
}

func TestG42_DecommissionReplacesExecutorsAtOnce(t *testing.T) {
	w := newWorld(t, decommissionOn)
	one := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	one.runAll()
	two := w.joined(2)
	n := 0
	w.core.DecommissionWorkers([]string{one.id, one.id, "worker-unknown"}, func(got fsm.DecommissionResult, _ error) {
		n = got.Matched
	})
	w.settle()
	assert.Equal(t, 1, n, "matching workers")
	require.Len(t, two.launches(), 1, "launches elsewhere")
	require.Len(t, a.executors(), 2, "executors") // The old one keeps running.
}

// The worker would ignore the request and keep running.
func TestS33_DecommissionIsRefusedWhileDisabled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	var failure error
	w.core.DecommissionWorkers([]string{fw.id}, func(_ fsm.DecommissionResult, err error) { failure = err })
	w.settle()
	assert.ErrorIs(t, failure, ErrDecommissionDisabled)
	fw.wantState(fsm.WorkerAlive)
}

// The worker keeps what it runs, and the mark survives a failover.
func TestDrainedWorkerGetsNoNewWork(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	runs := w.submitted()
	drain := func(on, idleOnly bool) (n int) {
		w.core.DrainHost(fw.host, on, idleOnly, func(got fsm.DrainResult, _ error) {
			n = len(got.Workers)
		})
		w.settle()
		return n
	}
	assert.Zero(t, drain(true, true), "idleOnly drained a busy worker")
	assert.Equal(t, 1, drain(true, false), "workers drained")
	w.wantDriver(runs, fsm.DriverStateRunning)
	waits := w.submitted()
	w.wantDriver(waits, fsm.DriverStateSubmitted)
	w.failover()
	fw.online()
	fw.schedulerDrivers(runs)
	w.wantDriver(waits, fsm.DriverStateSubmitted)
	drain(false, false)
	w.wantDriver(waits, fsm.DriverStateRunning)
}

func (w *world) clearExclusions(workerID, appID string) (n int, err error) {
	n = -1
	w.core.ClearExclusions(workerID, appID, func(got int, e error) { n, err = got, e })
	w.settle()
	return n, err
}

// The exclusion of another application stays.
func TestS35_OperatorClearsApplicationExclusion(t *testing.T) {
	events := &recordingObserver{}
	w := newStandby(t)
	w.observer.Observer = events
	w.elect()
	fw := w.joined(1)
	one, two := w.joinedApp(1, maxCores(1)), w.joinedApp(2, maxCores(1))
	w.advance(31 * time.Second)
	fw.schedulerState() // lists neither executor
	for _, a := range []*fakeApp{one, two} {
		require.Len(t, a.entry().ExcludedWorkers, 1, "excluded workers of %s", a.id)
		require.Empty(t, a.executors(), "executors")
	}
	for _, ids := range [][2]string{{"worker-unknown", ""}, {fw.id, "app-unknown"}} {
		n, err := w.clearExclusions(ids[0], ids[1])
		require.NoError(t, err, "clearing %v", ids)
		assert.Zero(t, n, "clearing %v", ids)
	}
	n, err := w.clearExclusions(fw.id, one.id)
	require.NoError(t, err)
	require.Equal(t, 1, n, "clearing one exclusion")
	require.Empty(t, one.entry().ExcludedWorkers, "exclusions")
	require.Len(t, two.entry().ExcludedWorkers, 1, "exclusions of the other application")
	require.Len(t, one.executors(), 1, "executors, at once")
	n, err = w.clearExclusions(fw.id, "")
	require.NoError(t, err)
	assert.Equal(t, 1, n, "clearing all exclusions")
	require.Len(t, two.executors(), 1, "executors, at once")
	standby := newStandby(t)
	_, err = standby.clearExclusions("x", "")
	assert.ErrorAs(t, err, new(*NotLeaderError))
}

// Driver exclusions are not replicated.
func TestS35_OperatorClearsDriverExclusion(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.submitted()
	w.advance(launchTimeout + time.Second)
	fw.schedulerDrivers()
	d := w.driver(w.submitted())
	w.advance(2 * time.Minute)
	w.wantDriver(d.ID, fsm.DriverStateSubmitted)
	got := w.core.Status().DriverExclusions[fw.id]
	require.Len(t, got, 1)
	require.Equal(t, d.WireVersions, got[0])
	n, err := w.clearExclusions(fw.id, "app-unknown")
	require.NoError(t, err)
	assert.Zero(t, n, "clearing for an unknown application")
	w.wantDriver(d.ID, fsm.DriverStateSubmitted)
	n, err = w.clearExclusions(fw.id, "")
	require.NoError(t, err)
	assert.Equal(t, 1, n, "clearing all exclusions")
	w.wantDriver(d.ID, fsm.DriverStateRunning)
	require.Empty(t, w.core.Status().DriverExclusions[fw.id], "driver exclusions")
}

func TestServiceOperatorCalls(t *testing.T) {
	svc, p, stop := startService(t)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	svc.Deposed(1)
	_, err := svc.KillDriver(ctx, "d")
	assert.ErrorAs(t, err, new(*NotLeaderError))
	assert.False(t, svc.Ready(), "a standby is ready")
	svc.Elected(1, Election{Reason: "test"})
	eventually.True(t, "ready", svc.Ready)
	s, err := svc.SubmitDriver(ctx, DriverRequest{Desc: driverDesc(), WireVersions: wireE, Release: "4.3.0"})
	require.NoError(t, err)
	require.True(t, s.Success, "the submission was refused: %s", s.Message)
	st, err := svc.DriverStatus(ctx, s.ID)
	require.NoError(t, err)
	assert.True(t, st.Found, "the driver was not found")
	assert.Equal(t, sparkmsg.DriverSubmitted, st.State)
	k, err := svc.KillDriver(ctx, s.ID)
	require.NoError(t, err)
	assert.True(t, k.Success, "the kill was refused: %+v", k)
	k, err = svc.KillAllDrivers(ctx)
	require.NoError(t, err)
	assert.True(t, k.Success, "the kill was refused: %+v", k)
	found, err := svc.KillApplication(ctx, "x")
	require.NoError(t, err)
	assert.False(t, found, "an unknown application was found")
	_, err = svc.DecommissionWorkers(ctx, []string{"x"})
	assert.Error(t, err, "decommissioning succeeded although it is disabled")
	n, err := svc.ClearExclusions(ctx, "x", "")
	require.NoError(t, err)
	assert.Zero(t, n, "ClearExclusions for an unknown worker")
	drain, err := svc.DrainHost(ctx, "x", true, false)
	require.NoError(t, err)
	assert.True(t, drain.Changed, "a host without workers was not drained")
	assert.NoError(t, svc.ClearCompleted(ctx), "clearing failed")
	p.hold()
	done := make(chan error, 1)
	go func() {
		_, err := svc.KillAllDrivers(ctx)
		done <- err
	}()
	eventually.True(t, "the command", func() bool { st, err := svc.Status(ctx); return err == nil && st.Pending > 0 })
	stop()
	err = <-done
	assert.ErrorIs(t, err, ErrUnknownOutcome, "request in flight")
	_, err = svc.KillDriver(ctx, s.ID)
	require.Error(t, err)
	assert.False(t, svc.Ready(), "a stopped service is ready")
}
