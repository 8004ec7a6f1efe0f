package master_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/race"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// queue returns the ids of the active applications in queue order.
func (m *member) queue() []string {
	var ids []string
	m.Server().State().ActiveApplications(func(a *fsm.Application) bool {
		ids = append(ids, a.ID)
		return true
	})
	return ids
}

// S16, S17, S18: leaders are killed in quick succession, usually before the previous one has caught up, while an
// application registers in each round. No id repeats, and the queue keeps the registration order.
func TestManyLeaderKills(t *testing.T) {
	t.Parallel()
	c := start(t, 3, shortFailover)
	c.readyWorker(sparkmsg.WireB, 1)
	first := c.readyApp(sparkmsg.WireB, 1)
	executor, exits := c.waitRunning(first, 1)[0], ended(first) // an election can disturb the first launch
	rounds := leaderKills
	if testing.Short() {
		rounds = 3
	} else if race.Enabled {
		t.Log("LEFT OUT under -race: more than half of the rounds")
	}
	ids := []string{first.ID()}
	for range rounds {
		old := c.leader()
		a := c.app(sparkmsg.WireB, 1, func(cfg *testpeer.AppConfig) { cfg.RegisterEvery = 50 * time.Millisecond })
		old.Kill()
		ids = append(ids, registered(t, a))
		old.Start()
	}
	slices.Sort(ids)
	assert.Len(t, slices.Compact(ids), rounds+1, "duplicate ids: %v", ids)
	c.settle()
	// Each application registered after the previous one had its id, so that is the commit order.
	want := make([]string, len(c.apps))
	for i, a := range c.apps {
		want[i] = a.ID()
	}
	for _, m := range c.masters {
		assert.Equal(t, want, m.queue(), "the queue of %s", m)
	}
	assert.Equal(t, executor, c.waitRunning(first, 1)[0])
	assert.Equal(t, exits, ended(first))
	for i := range 3 { // each freed core goes to the next application in the queue, across another failover
		old := c.leader()
		old.Kill()
		c.waitTakeover()
		old.Start()
		c.unregister(c.apps[i])
		c.waitRunning(c.apps[i+1], 1)
	}
}

// S05, S06: after a failover an application is RUNNING if it has executors, and WAITING if it has none.
func TestAppStatesAfterFailover(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireE, 2)
	a := c.readyApp(sparkmsg.WireE, 2)
	c.waitRunning(a, 2)
	b := c.readyApp(sparkmsg.WireE, 2)
	look := func() {
		t.Helper()
		eventually.NoError(t, "/json/ of the leader", func() error {
			var s sparkState
			c.leader().getJSON(t, "/json/", &s)
			if len(s.ActiveApps) != 2 || s.CoresUsed != 2 {
				return fmt.Errorf("%+v", s)
			}
			if x := s.ActiveApps[0]; x.ID != a.ID() || x.State != "RUNNING" || x.Cores != 2 {
				return fmt.Errorf("first %+v", x)
			}
			if x := s.ActiveApps[1]; x.ID != b.ID() || x.State != "WAITING" || x.Cores != 0 {
				return fmt.Errorf("second %+v", x)
			}
			return nil
		})
	}
	look()
	c.leader().Kill()
	c.waitTakeover()
	look()
	c.StartAll()
}

// S16: the id of an executor that ended before a failover is not reused after it.
func TestExecutorIDsAreNotReusedAfterFailover(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireB, 2)
	w2 := c.readyWorker(sparkmsg.WireB, 1)
	a := c.readyApp(sparkmsg.WireB, 0)
	c.waitRunning(a, 3)
	w2.kill()
	c.waitRunning(a, 2)
	c.leader().Kill()
	c.waitTakeover()
	c.StartAll()
	c.readyWorker(sparkmsg.WireB, 1)
	assert.EqualValues(t, 3, c.waitRunning(a, 3)[2], "ID of the new executor")
}

// G-13: an application's executor target survives failovers.
func TestTargetsAreKept(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3)
	w := c.readyWorker(sparkmsg.WireB, 8)
	none := int32(0)
	a := c.app(sparkmsg.WireB, 0, func(cfg *testpeer.AppConfig) { cfg.InitialLimit = &none })
	idle := c.app(sparkmsg.WireB, 0, func(cfg *testpeer.AppConfig) { cfg.InitialLimit = &none })
	registered(t, a)
	registered(t, idle)
	ok, err := a.RequestExecutors(3)
	require.NoError(t, err)
	require.True(t, ok, "the request was refused")
	c.waitRunning(a, 3)
	c.leader().Kill()
	c.waitTakeover()
	c.StartAll()
	w.EndExecutor(a.ID(), 1, 1)
	eventually.True(t, "a replacement", func() bool { return slices.Equal(c.waitRunning(a, 3), []int32{0, 2, 3}) })
	assert.Empty(t, c.waitRunning(idle, 0), "executors of the idle application")
	// Lowering the target kills nothing. An executor killed afterwards is not replaced, even by the next leader.
	ok, err = a.RequestExecutors(2)
	require.NoError(t, err)
	require.True(t, ok, "the request was refused")
	ok, err = a.KillExecutors("0")
	require.NoError(t, err)
	require.True(t, ok, "the request was refused")
	c.leader().Kill()
	c.waitTakeover()
	c.StartAll()
	assert.Equal(t, []int32{2, 3}, c.waitRunning(a, 2), "executors")
}

// The cluster is secured, so the standbys must authenticate for their probes.
func TestLeaderThatLosesItsPeersIsReplaced(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, harness.WithSecret("the secret of the isolated leader"), func(cfg *config.Config) {
		cfg.Deploy.WorkerTimeout = 10 * time.Second
	})
	workers := []*worker{c.readyWorker(sparkmsg.WireB, 1), c.readyWorker(sparkmsg.WireB, 1)}
	app := c.readyApp(sparkmsg.WireB, 2)
	c.waitRunning(app, 2)
	exits := ended(app)

	old := c.leader()
	old.Server().CutSparkTraffic()
	eventually.True(t, "another leader", func() bool {
		l := c.findLeader()
		return l != nil && l != old
	})
	for _, w := range workers {
		wait(t, w.Log(), "MasterChanged")
	}
	c.settle()
	events := c.leader().Server().Events()
	assert.True(t, slices.ContainsFunc(events, func(e adminapi.Event) bool { return e.Kind == leader.EventIsolated }),
		"no event gives the reason: %+v", events)
	assert.False(t,
		slices.ContainsFunc(events, func(e adminapi.Event) bool { return e.Kind == fsm.EventWorker && e.Failure }),
		"a worker was removed: %+v", events)
	assert.Equal(t, exits, ended(app), "executor exits")
}
