package leader

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// withSharing turns sharing on. The tests run at the first protocol version, so cores are not overcommitted.
func withSharing(c *Config) { c.Sharing = fsm.Sharing{On: true, GraceMillis: 60_000} }

// executorSize gives an application's executors the size of a whole worker's cores, and the given memory.
func executorSize(memoryMB int64) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) {
		d.DefaultProfile.ExecutorResources = []sparkmsg.ExecutorResourceRequest{
			{ResourceName: "cores", Amount: 4}, {ResourceName: "memory", Amount: memoryMB}}
	}
}

func executorEnv(name, value string) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) {
		d.Command.Environment = append(d.Command.Environment, sparkmsg.EnvVar{Name: name, Value: value})
	}
}

// fullCluster is a cluster with sharing whose two workers are taken by one application.
type fullCluster struct {
	*world
	workers [2]*fakeWorker
	first   *fakeApp
}

func newFullCluster(t *testing.T, change ...func(*sparkmsg.ApplicationDescription)) *fullCluster {
	c := &fullCluster{world: newWorld(t, withSharing)}
	c.workers = [2]*fakeWorker{c.joined(1), c.joined(2)}
	c.first = c.joinedApp(1, change...)
	for _, fw := range c.workers {
		fw.runAll()
	}
	return c
}

// report makes a worker return to a new leader.
func (c *fullCluster) report(fw *fakeWorker) {
	var list []sparkmsg.ExecutorDescription
	c.view().ExecutorsOfWorker(fw.id, func(e *fsm.Executor) bool {
		list = append(list, running(e.AppID, int32(e.ID)))
		return true
	})
	fw.online()
	fw.schedulerState(list...)
}

func (c *fullCluster) kills() int { return len(c.workers[0].kills()) + len(c.workers[1].kills()) }

func wantParkedUpdates(t *testing.T, a *fakeApp, want int) {
	t.Helper()
	updates := decommissionUpdates(a)
	require.Len(t, updates, want, "DECOMMISSIONED updates")
	for _, u := range updates {
		if u.WorkerHost != nil {
			t.Errorf("the update names host %s, whose shuffle files the driver would drop", *u.WorkerHost)
		}
	}
}

func TestSecondApplicationStartsBesideTheFirst(t *testing.T) {
	c := newFullCluster(t, executorSize(1024))
	c.commit(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	second := c.joinedApp(2, executorSize(1024))
	require.Len(t, second.added(), 2, "executors of the second application")
	wantParkedUpdates(t, c.first, 0)
}

func TestFinalizedUpgradeServesWaitingApplications(t *testing.T) {
	c := newFullCluster(t, executorSize(1024))
	c.joinedApp(2, executorSize(1024))
	third := c.joinedApp(3, executorSize(1024))
	require.Empty(t, third.added(), "executors before the upgrade is finalized")
	c.operator(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	require.Len(t, third.added(), 2, "executors afterwards")
}

func TestParkedExecutorEndsWithItsGracePeriod(t *testing.T) {
	c := newFullCluster(t, executorSize(1024))
	c.advance(executorStartLimit)
	second := c.joinedApp(2, executorSize(1024))
	require.Len(t, second.added(), 1, "executors of the second application")
	c.advance(59 * time.Second)
	wantParkedUpdates(t, c.first, 1)
	early := c.kills()
	c.advance(time.Second)
	if diff := cmp.Diff([]int{0, 1}, []int{early, c.kills()}); diff != "" {
		t.Errorf("kills before and after the grace period (-want +got):\n%s", diff)
	}
}

func taskCPUs(amount float64) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) {
		d.DefaultProfile.TaskResources = []sparkmsg.TaskResourceRequest{
			{ResourceName: "gpu", Amount: 8}, {ResourceName: "cpus", Amount: amount}}
	}
}

func TestTaskCoresAreStoredOnceTheUpgradeIsFinalized(t *testing.T) {
	w := newWorld(t)
	got := []int{w.joinedApp(1, taskCPUs(4)).entry().Profiles[0].Profile.TaskCores}
	w.commit(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	for i, amount := range []float64{4, 0.5, -1, math.NaN(), math.Inf(1)} {
		got = append(got, w.joinedApp(2+i, taskCPUs(amount)).entry().Profiles[0].Profile.TaskCores)
	}
	if diff := cmp.Diff([]int{0, 4, 1, 0, 0, 0}, got); diff != "" {
		t.Errorf("task cores (-want +got):\n%s", diff)
	}
}

func TestDriverIsRemindedWhileAParkedExecutorMayBeStarting(t *testing.T) {
	c := newFullCluster(t, executorSize(1024))
	c.commit(fsm.SetSharing{Sharing: fsm.Sharing{On: true, GraceMillis: fsm.MaxGraceMillis}})
	c.joinedApp(2, executorSize(1024))
	wantParkedUpdates(t, c.first, 1)
	c.advance(time.Second)
	wantParkedUpdates(t, c.first, 2)
	c.advance(2 * executorStartLimit)
	all := len(decommissionUpdates(c.first))
	assert.GreaterOrEqual(t, all, 10, "updates to the driver")
	assert.LessOrEqual(t, all, 20, "updates to the driver")
	c.advance(2 * executorStartLimit)
	wantParkedUpdates(t, c.first, all)
}

func TestEvictionFollowsTheGracePeriodAcrossAFailover(t *testing.T) {
	c := newFullCluster(t, executorSize(8192))
	c.advance(executorStartLimit)
	second := c.joinedApp(2, executorSize(8192))
	c.advance(30 * time.Second)
	c.failover() // to a master that is not configured for sharing
	c.first.online()
	second.online()
	wantParkedUpdates(t, c.first, 1)
	c.report(c.workers[0])
	c.report(c.workers[1])
	c.first.acknowledge()
	c.advance(2 * time.Second)
	second.acknowledge()

	c.advance(27 * time.Second)
	got := c.view().Totals()
	require.Zero(t, c.kills(), "within the grace period")
	require.Equal(t, 1, got.ExecutorsParked)
	require.Empty(t, c.first.added())
	c.advance(time.Second)
	assert.Equal(t, 1, c.kills(), "kills after the grace period")
	require.Len(t, second.added(), 1, "executors of the second application")
}

// The leader dies between the commit and its notifications.
func TestNextLeaderRepeatsAnEviction(t *testing.T) {
	c := newFullCluster(t, executorSize(8192))
	c.advance(executorStartLimit)
	second := c.joinedApp(2, executorSize(8192))
	c.clock.now = c.clock.now.Add(time.Minute)
	c.commit(fsm.ReclaimExecutors{Meta: c.meta(), Evict: []fsm.Reclaim{
		{Executor: committed[fsm.ReclaimExecutors](c.world)[0].Park[0].Executor, For: second.id}}})
	c.failover()
	updates := c.first.updates()
	wantParkedUpdates(t, c.first, 1)
	last := updates[len(updates)-1]
	assert.Equal(t, sparkmsg.ExecutorKilled, last.State)
	assert.Equal(t, new(int32(56)), last.ExitStatus, "the exit status must not blame the application")
	assert.Nil(t, last.WorkerHost)
}

func TestNothingIsParkedWhileAWorkerMayStillBringRoom(t *testing.T) {
	c := newFullCluster(t, executorSize(1024), maxCores(8))
	idle := c.joined(3)
	c.failover()
	c.first.online()
	c.first.acknowledge()
	c.report(c.workers[0])
	c.report(c.workers[1])
	second := c.joinedApp(2, executorSize(1024))
	c.report(idle)
	require.Len(t, second.added(), 1, "executors of the second application")
	wantParkedUpdates(t, c.first, 0)
}

func TestExecutorEnvironmentNamesTheUserAndOptsOut(t *testing.T) {
	c := newFullCluster(t, executorEnv("SPARK_USER", "ann"), executorEnv("RAFTMASTER_RECLAIM", "never"))
	assert.Equal(t, "ann", c.first.entry().SharingUser())
	second := c.joinedApp(2)
	assert.Equal(t, "etl", second.entry().SharingUser(), "without SPARK_USER, the user")
	wantParkedUpdates(t, c.first, 0)
}

func TestHandOverFailsIfTheTermEndsBeforeTheReceipts(t *testing.T) {
	for _, receiptsRequested := range []bool{false, true} {
		c := newFullCluster(t)
		c.joinedApp(2)
		delete(c.net.receipts, c.first.addr)
		var results []error
		c.core.PrepareHandOver("spark:7077", func(err error) { results = append(results, err) })
		c.settle()
		if receiptsRequested {
			c.advance(0)
		}
		c.core.Deposed(c.term)
		c.advance(2 * handOverReceiptTimeout)
		require.Len(t, results, 1, "receipts requested: %t", receiptsRequested)
		assert.ErrorIs(t, results[0], errNotLeader, "receipts requested: %t", receiptsRequested)
	}
}

// The end of the term drops queued messages, and a raftmaster worker without the announcement rejects Spark's master.
func TestHandOverWaitsUntilWorkersHaveTheAnnouncement(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	var results []error
	w.core.PrepareHandOver("spark:7077", func(err error) { results = append(results, err) })
	w.settle()
	w.advance(0)
	require.Empty(t, results, "results without the receipt")
	w.net.receipts[fw.addr] = false // the request times out
	w.settle()
	assert.Equal(t, []error{nil}, results, "calls of done after the timeout")
}

func TestParkedExecutorsAreEvictedBeforeAHandOver(t *testing.T) {
	c := newFullCluster(t)
	c.joinedApp(2)
	prepared := false
	c.net.receipts[c.first.addr] = true
	c.core.PrepareHandOver("spark:7077", func(err error) { prepared = err == nil && c.kills() == 4 })
	c.settle()
	c.advance(0)
	c.joinedApp(3)
	got := c.view().Totals().ExecutorsParked
	require.True(t, prepared, "not prepared after the kills")
	assert.Zero(t, got)
	c.advance(handOverWindow) // the handover has failed
	assert.NotZero(t, c.view().Totals().ExecutorsParked, "sharing has not resumed")
}
