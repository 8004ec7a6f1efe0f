package realspark

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/app"
	"raftmaster/transport/spark/sparkmsg"
)

// appClientKinds returns the masters to test the application client against. It must work with Spark's master too.
func appClientKinds() []MasterKind {
	if MasterKind(*mastersFlag) == KindSpark {
		return []MasterKind{KindSpark}
	}
	return []MasterKind{KindRaft, KindSpark}
}

// newAppClient creates an application client with its own address. It logs to the cluster's log directory.
func newAppClient(t *testing.T, c *Cluster, spark Spark, tune func(*app.Config)) *app.App {
	t.Helper()
	host := c.host(firstApp + len(c.apps))
	log, err := os.Create(filepath.Join(c.dir, "log", "appclient.log"))
	require.NoError(t, err)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	cfg := app.Config{
		Masters: []string{c.URL()}, Release: spark.Release, Host: host, Name: "appclient",
		CoresPerExecutor: 1, MemoryMB: 512,
		Properties: []sparkmsg.Property{{Key: "spark.executor.heartbeatInterval", Value: "1s"}},
		Dial:       dialer.DialContext,
		Timers:     app.Timers{Stop: startTimeout},
		Log:        hclog.New(&hclog.LoggerOptions{Name: "app", Level: hclog.Debug, Output: log}),
	}
	if tune != nil {
		tune(&cfg)
	}
	a, err := app.New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() {
		a.Close()
		assert.NoError(t, log.Close())
	})
	return a
}

// allReached returns a condition that holds when exactly n executors are alive and have reached step s.
func allReached(n int, s app.Step) func([]app.Executor) bool {
	return func(list []app.Executor) bool {
		for i := range list {
			if !list[i].Reached(app.StepRegistered) || !list[i].Ended.IsZero() || !list[i].Reached(s) {
				return false
			}
		}
		return len(list) == n
	}
}

// Two executor JVMs register with the Go driver, send heartbeats, return a thread dump and exit with status 0.
func TestAppClientHoldsRealExecutors(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		for _, kind := range appClientKinds() {
			t.Run(string(kind), func(t *testing.T) { holdExecutors(t, kind, spark) })
		}
	})
}

// The executor messages differ between almost all Spark release lines, so each line is tested.
func TestEachReleaseGivesTheAppClientExecutors(t *testing.T) {
	skipUnlessAll(t)
	for _, release := range everyRelease(t) {
		t.Run(release, func(t *testing.T) { holdExecutors(t, KindRaft, install(t, release)) })
	}
}

func holdExecutors(t *testing.T, kind MasterKind, spark Spark) {
	c := NewCluster(t, Options{Kind: kind, Workers: defaultWorkers(t), Spark: spark})
	c.StartMasters()
	workers := c.StartWorkers(2, WorkerOptions{Cores: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 2*startTimeout)
	defer cancel()
	a := newAppClient(t, c, spark, func(cfg *app.Config) { cfg.MaxCores = 2 })
	require.NoError(t, a.Start(ctx))
	list, err := a.Wait(ctx, allReached(2, app.StepHeartbeat))
	require.NoError(t, err, "%+v", list)
	for _, e := range list {
		checkSteps(t, e)
		dump, err := a.ThreadDump(ctx, e.ID)
		require.NoError(t, err, "thread dump of executor %d", e.ID)
		assert.NotZero(t, dump.Threads, "threads of executor %d", e.ID)
		t.Logf("executor %d: %d threads", e.ID, dump.Threads)
	}
	assert.Len(t, c.ExecutorPIDs(a.ID()), 2, "executor processes")
	require.NoError(t, a.Stop(ctx))
	for _, e := range a.Executors() {
		checkCleanExit(t, e)
	}
	for _, w := range workers {
		Eventually(t, startTimeout, "EXITED 0 in the log of "+w.Name, func() error {
			pattern := `Executor ` + a.ID() +
				`/\d+ finished with state EXITED message Command exited with code 0 exitStatus 0`
			if n := len(w.LogMatches(pattern)); n != 1 {
				return fmt.Errorf("%d executors reported it", n)
			}
			return nil
		})
		assert.Equal(t, 1, w.Executors(), "executors launched by %s", w.Name)
	}
	waitCompleted(t, c, a.ID(), "FINISHED")
	waitCoresUsed(t, c, 0)
	Eventually(t, startTimeout, "no process is left", func() error {
		if n := len(c.ExecutorPIDs(a.ID())); n != 0 {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
}

// checkSteps checks that the steps of a healthy executor are in order. Reporting LAUNCHING is optional for workers.
func checkSteps(t *testing.T, e app.Executor) {
	t.Helper()
	text, last := "", e.Times[app.StepGranted]
	for s := range app.StepCount {
		if !e.Reached(s) {
			assert.Equal(t, app.StepLaunching, s, "executor %d: only this step may lack a time", e.ID)
			continue
		}
		// Messages from the master and from the executor arrive on different connections.
		if s > app.StepConfigAsked && e.Times[s].Before(last) {
			t.Errorf("executor %d: step %d is out of order", e.ID, s)
		}
		last = e.Times[s]
		text += fmt.Sprintf(" step %d: %d", s, last.Sub(e.Times[app.StepGranted]).Milliseconds())
	}
	t.Logf("executor %d on %s, ms after its grant:%s", e.ID, e.WorkerAddr, text)
}

func checkCleanExit(t *testing.T, e app.Executor) {
	t.Helper()
	assert.Equal(t, sparkmsg.ExecutorExited, e.State, "executor %d", e.ID)
	assert.Nil(t, e.Failure, "executor %d", e.ID)
	require.NotNil(t, e.ExitStatus, "exit status of executor %d", e.ID)
	assert.Zero(t, *e.ExitStatus, "exit status of executor %d", e.ID)
}

// The executors survive a failover, and the application continues with the new leader.
func TestAppClientKeepsItsExecutorsThroughAFailover(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		needSeveralMasters(t)
		c, leader := newCluster(t, spark, nil)
		c.StartWorkers(1, WorkerOptions{Cores: 2})
		ctx, cancel := context.WithTimeout(t.Context(), 2*startTimeout)
		defer cancel()
		zero := int32(0)
		a := newAppClient(t, c, spark, func(cfg *app.Config) { cfg.InitialExecutors = &zero })
		require.NoError(t, a.Start(ctx))
		require.NoError(t, a.RequestExecutors(ctx, 1))
		list, err := a.Wait(ctx, allReached(1, app.StepLaunched))
		require.NoError(t, err, "%+v", list)
		leader.Kill()
		// The request is sent during the election and answered by the next leader.
		require.NoError(t, a.RequestExecutors(ctx, 2))
		list, err = a.Wait(ctx, allReached(2, app.StepLaunched))
		require.NoError(t, err, "%+v", list)
		assert.Zero(t, list[0].ID)
		assert.EqualValues(t, 1, list[1].ID)
		addr, up := a.Master()
		assert.NotEqual(t, leader.Address(), addr)
		assert.True(t, up, "connected to the master")
		// One is decommissioned, the other is killed by the master; neither is replaced.
		require.NoError(t, a.RequestExecutors(ctx, 0))
		require.NoError(t, a.DecommissionExecutor(0))
		require.NoError(t, a.KillExecutors(ctx, []int32{1}))
		list, err = a.Wait(ctx, func(list []app.Executor) bool {
			return len(list) == 2 && !list[0].Ended.IsZero() && !list[1].Ended.IsZero()
		})
		require.NoError(t, err, "%+v", list)
		checkCleanExit(t, list[0])
		assert.Equal(t, sparkmsg.ExecutorKilled, list[1].State)
		assert.Nil(t, list[1].Failure)
		require.NoError(t, a.Stop(ctx))
		waitCompleted(t, c, a.ID(), "FINISHED")
		waitCoresUsed(t, c, 0)
	})
}

// The failure of an executor that cannot start names the failed step.
func TestAppClientNamesTheStepThatFailed(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		c.StartWorkers(1, WorkerOptions{Cores: 1})
		ctx, cancel := context.WithTimeout(t.Context(), 2*startTimeout)
		defer cancel()
		a := newAppClient(t, c, spark, func(cfg *app.Config) {
			cfg.MaxCores = 1
			cfg.JavaOpts = []string{"-XX:NoSuchCollector", "-XX:-IgnoreUnrecognizedVMOptions"}
		})
		require.NoError(t, a.Start(ctx))
		start := time.Now()
		list, err := a.Wait(ctx, func(list []app.Executor) bool {
			return len(list) > 0 && list[0].Failure != nil
		})
		require.NoError(t, err, "%+v", list)
		assert.Equal(t, app.StepConfigAsked, list[0].Failure.Step)
		require.NotNil(t, list[0].ExitStatus)
		assert.EqualValues(t, 1, *list[0].ExitStatus)
		t.Logf("after %s: %+v", time.Since(start), *list[0].Failure)
		require.NoError(t, a.Stop(ctx))
		waitCoresUsed(t, c, 0)
	})
}
