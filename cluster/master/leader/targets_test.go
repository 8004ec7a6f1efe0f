package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

func TestB130_KillExecutors(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(3))
	fw.runAll()
	assert.True(t, w.askBool(&a.addr,
		&sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"1", "x", "99", "-1", "2147483648"}}),
		"response is false")
	kills := fw.kills()
	require.Len(t, kills, 1, "kills")
	assert.EqualValues(t, 1, kills[0].ExecID)
	// The target is unchanged, so the killed executor is replaced under a new ID.
	assert.Equal(t, []int{0, 2, 3}, a.executors())
	assert.False(t, w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: "app-unknown", ExecutorIDs: []string{"0"}}),
		"an unknown application was answered with true")
}

func TestB131_RequestExecutorsSetsTarget(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	require.Empty(t, a.executors(), "executors at first")
	assert.True(t, a.target(3), "response is false")
	require.Len(t, a.executors(), 3, "executors")
	fw.runAll()
	a.target(1) // Lowering the target kills nothing.
	require.Len(t, a.executors(), 3, "executors")
	require.Empty(t, fw.kills(), "kills")
	assert.False(t, w.askBool(&a.addr, &sparkmsg.RequestExecutors{AppID: "app-unknown"}),
		"an unknown application was answered with true")
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	assert.False(t, a.target(1), "a finished application was answered with true")
}

// The first definition of a profile is final.
func TestB132_OmittedProfilesKeepTheirTarget(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a := w.joinedApp(1, initialLimit(1))
	profile := func(cores int64) sparkmsg.ResourceProfile {
		return sparkmsg.ResourceProfile{ID: 7, ExecutorResources: []sparkmsg.ExecutorResourceRequest{
			{ResourceName: "cores", Amount: cores}, {ResourceName: "memory", Amount: 2048},
			{ResourceName: "memoryOverhead", Amount: 99},
			{ResourceName: "offHeap", Amount: 5}, {ResourceName: "pyspark.memory", Amount: 5}}}
	}
	request := func(p sparkmsg.ResourceProfile, total int32) {
		require.True(t, w.askBool(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
			ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: p, Total: total}}}),
			"response is false")
	}
	request(profile(2), 1)
	request(profile(3), 2)
	zero, _ := a.entry().Profile(0)
	seven, ok := a.entry().Profile(7)
	assert.Equal(t, 1, zero.Target)
	require.True(t, ok, "profile 7 is unknown")
	assert.Equal(t, 2, seven.Target)
	assert.Equal(t, 2, *seven.Profile.Cores)
	assert.Equal(t, 2048, seven.Profile.MemoryMB)
	assert.Empty(t, seven.Profile.Resources)
	// Executors get the profile's cores and memory. Overheads are ignored (B-181).
	last := a.added()[len(a.added())-1]
	assert.EqualValues(t, 2, last.Cores)
	assert.EqualValues(t, 2048, last.Memory)
}

// A driver lists every profile that it has ever created, and a long-lived one creates many.
func TestB131_UnusedProfilesAreDropped(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	m := a.request(1)
	for id := int32(1); id <= fsm.MaxProfiles+50; id++ {
		for i := range m.ResourceProfileToTotalExecs {
			m.ResourceProfileToTotalExecs[i].Total = 0
		}
		m.ResourceProfileToTotalExecs = append(m.ResourceProfileToTotalExecs,
			sparkmsg.ProfileTotal{Total: 1, Profile: sparkmsg.ResourceProfile{
				ID: id, ExecutorResources: []sparkmsg.ExecutorResourceRequest{{ResourceName: "cores", Amount: 99}}}})
		require.True(t, w.askBool(&a.addr, m), "the request with profile %d was answered with false", id)
	}
	assert.Len(t, a.entry().Profiles, 2, "only the default profile and the last are kept")
	commands := len(w.proposed)
	assert.True(t, w.askBool(&a.addr, m), "the repeated request was answered with false")
	assert.Empty(t, w.proposed[commands:], "the repeated request was proposed")
	a.target(2)
	require.Len(t, a.executors(), 2, "executors of the default profile")
}

func TestG13_TargetsSurviveTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	a.target(2)
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	a.acknowledge()
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	fw.report(a.id, 0, sparkmsg.ExecutorExited, new(int32(1)))
	assert.Equal(t, []int{1, 2}, a.executors())
}

// After 30 s the leader requests a report. An unlisted executor fails, and the worker is excluded for the application.
func TestDeliveredLaunchThatNeverRunsExcludesWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.advance(29 * time.Second)
	require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
	w.advance(2 * time.Second)
	require.NotEmpty(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), "no report was requested")
	fw.schedulerState()
	assert.Equal(t, []string{fw.id}, a.entry().ExcludedWorkers)
	require.Len(t, fw.kills(), 1, "kills")
	u := a.updates()
	require.Len(t, u, 1, "updates")
	assert.Equal(t, sparkmsg.ExecutorFailed, u[0].State)
	assert.NotNil(t, u[0].Message)
	require.Empty(t, a.executors(), "executors")
	other := w.joined(2)
	require.Len(t, other.launches(), 1, "launches on another worker")
	b := w.joinedApp(2, maxCores(1))
	require.Len(t, b.executors(), 1, "executors of another application")
}

// The replacement gets a new ID.
func TestG34_UndeliveredLaunchIsPlannedAgain(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.net.receipts[fw.addr] = false
	a := w.joinedApp(1, maxCores(1))
	w.advance(31 * time.Second)
	assert.Equal(t, []int{1}, a.executors())
	require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
	kills := fw.kills()
	require.Len(t, kills, 1, "kills in case the launch still arrives")
	assert.Zero(t, kills[0].ExecID)
	assert.Zero(t, a.entry().RetryCount)
	assert.Equal(t, 1, fw.entry().CoresUsed, "cores in use")
}

func TestRunningLaunchDoesNotTimeOut(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	w.advance(20 * time.Second)
	fw.runAll()
	w.advance(time.Minute)
	require.Len(t, a.executors(), 1, "executors")
	require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
	require.Empty(t, fw.kills(), "kills")
}

func TestLaunchListedAsLaunchingGetsMoreTime(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.report(a.id, 0, sparkmsg.ExecutorLaunching, nil)
	launching := running(a.id, 0)
	launching.State = sparkmsg.ExecutorLaunching
	for range 3 {
		w.advance(31 * time.Second)
		fw.schedulerState(launching)
		require.Empty(t, a.entry().ExcludedWorkers, "excluded workers")
		require.Len(t, a.executors(), 1, "executors")
	}
	w.advance(31 * time.Second)
	fw.schedulerState()
	require.Len(t, a.entry().ExcludedWorkers, 1, "excluded workers")
	require.Empty(t, a.executors(), "executors")
}

// Only a receipt without an error, from a process that has a Worker endpoint, marks launches as delivered.
func TestOnlyValidReceiptMarksLaunchDelivered(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	a := w.joinedApp(1, maxCores(1))
	q := w.net.receiptFor(t, fw.addr)
	for _, tc := range []struct {
		exists    bool
		err       error
		delivered bool
	}{{true, sparkrpc.ErrMoved, false}, {false, nil, false}, {true, nil, true}} {
		q.receipt(tc.exists, tc.err)
		w.settle()
		assert.Equal(t, tc.delivered, w.view().Executor(fsm.ExecutorKey{AppID: a.id}).Delivered,
			"after receipt (%t, %v): Delivered", tc.exists, tc.err)
	}
}

// receiptFor removes and returns the pending receipt request for a peer.
func (n *fakeNet) receiptFor(t *testing.T, to sparkmsg.Address) pendingRequest {
	t.Helper()
	for i, q := range n.open {
		if q.to == to && q.receipt != nil {
			n.open = slices.Delete(n.open, i, i+1)
			return q
		}
	}
	t.Fatalf("no receipt was requested from %s", to.String())
	return pendingRequest{}
}

func TestOneReceiptPerBatchAndWorker(t *testing.T) {
	w := newWorld(t)
	one, two := w.joined(1), w.joined(2)
	delete(w.net.receipts, one.addr)
	delete(w.net.receipts, two.addr)
	w.joinedApp(1)
	receipts := 0
	for _, q := range w.net.open {
		if q.receipt != nil && (q.to == one.addr || q.to == two.addr) {
			receipts++
		}
	}
	assert.Equal(t, 2, receipts, "receipts for 8 launches on 2 workers")
}

func TestApplicationWaitsOnlyWhileItWantsAnExecutorAndHasNone(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, initialLimit(0))
	a.wantState(fsm.AppRunning)
	a.target(1)
	a.wantState(fsm.AppWaiting)
	w.joined(1)
	a.wantState(fsm.AppRunning)
	a.target(0)
	w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}})
	a.wantState(fsm.AppRunning)
	assert.Zero(t, w.view().Totals().AppsWaiting, "waiting applications")
}
