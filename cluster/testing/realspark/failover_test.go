package realspark

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/tier"
	"raftmaster/transport/adminapi"
)

// waitFollowing waits until m knows the leader and has applied all committed entries.
func waitFollowing(t *testing.T, c *Cluster, m *Master) {
	t.Helper()
	Eventually(t, startTimeout, m.Name()+" follows", func() error {
		leader, err := c.findLeader(nil)
		if err != nil {
			return err
		}
		want, err := leader.Status()
		if err != nil {
			return err
		}
		have, err := m.Status()
		if err != nil {
			return err
		}
		if have.Term != want.Term || have.Leader == nil || have.AppliedIndex < want.CommitIndex {
			return fmt.Errorf("term %d and index %d, the leader has %d and %d", have.Term, have.AppliedIndex, want.Term,
				want.CommitIndex)
		}
		return nil
	})
}

// waitAttached waits until all workers and applications have re-attached to the leader, and returns its status.
func waitAttached(t *testing.T, leader *Master) adminapi.Status {
	t.Helper()
	var s adminapi.Status
	Eventually(t, startTimeout, "all peers attached to "+leader.Name(), func() error {
		var err error
		if s, err = leader.Status(); err != nil {
			return err
		}
		if s.State != "ALIVE" {
			return fmt.Errorf("it is %s", s.State)
		}
		if s.Takeover != nil && len(s.Takeover.Awaited) > 0 {
			return fmt.Errorf("it awaits %+v", s.Takeover.Awaited)
		}
		return nil
	})
	return s
}

// waitRunningOnTwoWorkers waits until the leader lists two live workers and the application RUNNING with two cores.
func waitRunningOnTwoWorkers(t *testing.T, c *Cluster, a *App) {
	t.Helper()
	c.WaitState(startTimeout, "the application RUNNING with its cores", func(s State) error {
		app, err := s.App(a.ID)
		if err != nil {
			return err
		}
		if app.State != "RUNNING" || app.Cores != 2 || s.CoresUsed != 2 || s.AliveWorkers != 2 {
			return fmt.Errorf("%+v in %+v", app, s)
		}
		return nil
	})
}

// The leader dies while executors are being launched. The application gets exactly its maximum, with unique IDs.
func TestLeaderKilledDuringLaunch_S16(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 4, ExecutorCores: 1})
		a.WaitScript()
		deadline := time.Now().Add(startTimeout)
		for {
			list, err := leader.Executors()
			if err == nil && len(list) > 0 {
				break
			}
			require.False(t, time.Now().After(deadline), "no executor is being launched: %v", err)
			time.Sleep(2 * time.Millisecond)
		}
		leader.Kill()
		next := c.WaitLeader(leader)
		leader.Start()
		a.WaitRegistered()
		waitLive(t, a, 4)
		waitAttached(t, next)
		a.Run(8, 0.2)
		waitCoresUsed(t, c, 4)
		checkExecutorIDs(t, a)
		Eventually(t, startTimeout, "four executors RUNNING", func() error {
			list, err := next.Executors() // any master serves the replicated state
			if err != nil {
				return err
			}
			running := 0
			for _, e := range list {
				if e.State == "RUNNING" {
					running++
				}
			}
			if running != 4 || len(list) != 4 {
				return fmt.Errorf("%+v", list)
			}
			return nil
		})
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		waitCoresUsed(t, c, 0)
		checkEachTaskOnce(t, a)
		for _, w := range workers {
			assert.True(t, w.Running(), "%s has exited", w.Name)
		}
	})
}

// A leader's death in the middle of a job does not affect the job.
func TestLeaderKilledDuringJob_S06(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Begin(8, 1)
		time.Sleep(1500 * time.Millisecond)
		leader.Kill()
		next := c.WaitLeader(leader)
		waitAttached(t, next)
		waitRunningOnTwoWorkers(t, c, a)
		a.End(8)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
		waitCoresUsed(t, c, 0)
	})
}

// On SIGTERM the leader transfers leadership and exits with code 0.
func TestLeaderStopsGracefully_SIGTERM(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Begin(6, 0.5)
		assert.Zero(t, leader.Stop(), "exit code of the leader")
		next := c.WaitLeader(leader)
		waitAttached(t, next)
		a.End(6)
		leader.Start()
		waitFollowing(t, c, leader)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
	})
}

// Twenty leaders in a row are killed under one running application.
func TestTwentyLeaderKills_S08_S16(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) { killLeaders(t, spark, 20, WorkerOptions{}, 2) })
}

// Fifty, with more workers.
func TestFiftyLeaderKills_S08(t *testing.T) {
	tier.Need(t, tier.Long)
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) { killLeaders(t, spark, 50, WorkerOptions{}, 4) })
}

func killLeaders(t *testing.T, spark Spark, kills int, options WorkerOptions, nWorkers int) {
	c, _ := newCluster(t, spark, nil)
	workers := c.StartWorkers(nWorkers, options)
	a := c.StartApp(AppOptions{Cores: nWorkers, ExecutorCores: 1}).WaitStarted()
	waitExecutors(t, a, nWorkers, 0)
	a.Run(2*nWorkers, 0.1) // wait out the load of JVM start-up
	processes := c.ExecutorPIDs(a.ID)
	leader := c.WaitLeader()
	settled := waitAttached(t, leader)
	for kill := range kills {
		a.Begin(2*nWorkers, 0.5)
		time.Sleep(200 * time.Millisecond) // so that tasks are running
		before, err := leader.Status()
		require.NoError(t, err, "kill %d: status of %s", kill+1, leader.Name())
		assert.Equal(t, settled.Term, before.Term, "before kill %d: unexpected election", kill+1)
		assert.Equal(t, "ALIVE", before.State, "before kill %d: unexpected election", kill+1)
		dead := leader
		dead.Kill()
		leader = c.WaitLeader(dead)
		settled = waitAttached(t, leader)
		dead.Start()
		waitFollowing(t, c, dead)
		a.End(2 * nWorkers)
	}
	list, err := leader.Executors()
	require.NoError(t, err)
	assert.Len(t, list, nWorkers, "executors at the last leader")
	checkDigests(t, c)
	now := c.ExecutorPIDs(a.ID)
	assert.Equal(t, processes, now)
	assert.Len(t, now, nWorkers)
	a.Finish()
	waitCompleted(t, c, a.ID, "FINISHED")
	checkUndisturbed(t, a, nWorkers, workers...)
	c.WaitState(startTimeout, "each worker once, nothing in use", func(s State) error {
		if len(s.Workers) != nWorkers || s.AliveWorkers != nWorkers || s.CoresUsed != 0 || s.MemoryUsed != 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	checkDigests(t, c)
}

// The application survives the simultaneous restart of all masters.
func TestAllMastersRestart_R15_S03(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Begin(8, 1)
		for _, m := range c.Masters() {
			m.Kill()
		}
		time.Sleep(500 * time.Millisecond) // leave the cluster without masters for a moment
		c.StartMasters()
		waitRunningOnTwoWorkers(t, c, a)
		a.End(8)
		a.Run(4, 0.1)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
		if MasterKind(*mastersFlag) == KindRaft {
			checkDigests(t, c)
		}
	})
}

// Jobs keep running while two of three masters are down for 45 s, and the application re-attaches afterwards.
func TestQuorumLostFor45Seconds_S22_R21(t *testing.T) {
	tier.Need(t, tier.Long)
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		other := c.Standbys(leader)[0]
		leader.Kill()
		other.Kill()
		var late *App
		for i := range 15 {
			if i == 5 {
				// A driver tries to register at 0, 20 and 40 s and gives up at 60 s (B-106). Its last attempt must come
				// after the outage.
				late = c.StartApp(AppOptions{Name: "late"})
				late.WaitScript()
			}
			a.Run(2, 3)
			require.Empty(t, c.Leaders(), "leaders without a quorum")
		}
		leader.Start()
		other.Start()
		waitAttached(t, c.WaitLeader())
		late.WaitRegistered()
		a.Run(4, 0.1)
		a.Finish()
		checkUndisturbed(t, a, 2) // the workers launch executors of the other application as well
		for _, w := range workers {
			assert.True(t, w.Running(), "%s has exited", w.Name)
		}
		late.Run(4, 0.1)
		late.Finish()
	})
}

// A paused leader is replaced. After it resumes, it follows and never reports itself as a second leader.
func TestLeaderPausedThenBack_R19_R20(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Begin(8, 0.5)
		leader.Pause()
		next := c.WaitLeader(leader)
		waitAttached(t, next)
		leader.Resume()
		for range 100 {
			require.LessOrEqual(t, len(c.Leaders()), 1, "simultaneous leaders")
			time.Sleep(10 * time.Millisecond)
		}
		waitFollowing(t, c, leader)
		a.End(8)
		a.Run(4, 0.1)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
		checkDigests(t, c)
	})
}

// checkDigests waits until all masters report the same state digest at the same index.
func checkDigests(t *testing.T, c *Cluster) {
	t.Helper()
	Eventually(t, startTimeout, "one digest on all masters", func() error {
		var first digest
		for i, m := range c.Masters() {
			d, err := m.digest()
			if err != nil {
				return err
			}
			if d.Digest == "" {
				return errors.New(m.Name() + " gives no digest")
			}
			if i == 0 {
				first = d
			}
			if d != first {
				return fmt.Errorf("%s has %+v, %s has %+v", c.Masters()[0].Name(), first, m.Name(), d)
			}
		}
		return nil
	})
}

// digest is the hash of the replicated state of one master at an index.
type digest struct {
	Index  uint64 `json:"state_index"`
	Digest string `json:"state_digest"`
}

func (m *Master) digest() (digest, error) {
	var d digest
	return d, m.getJSON("/v1/status", &d)
}
