package realspark

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/app"
	"raftmaster/transport/spark/sparkmsg"
)

// A PySpark job on raftmaster workers keeps the same executor processes through twenty leader kills.
func TestTwentyLeaderKillsWithGoWorkers_S08_S16(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) { killLeaders(t, spark, 20, WorkerOptions{Kind: WorkerRaft}, 2) })
}

// A raftmaster worker is killed and restarted while one of its executors is stopped with SIGSTOP. The new process kills
// the orphans and offers their cores again, and the job continues on new executors.
func TestGoWorkerRestartAfterKill(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 2})[0]
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Run(4, 0.05)
		before := c.ExecutorPIDs(a.ID)
		require.Len(t, before, 2)
		locals := localDirsOf(t, c)
		a.Begin(8, 0.5)
		time.Sleep(300 * time.Millisecond) // tasks are running
		require.NoError(t, syscall.Kill(before[0], syscall.SIGSTOP))
		w.Kill()
		w.Restart()
		// The worker may register twice, because the master probes the address of the lost process.
		Eventually(t, startTimeout, "registration of the worker", func() error {
			if w.Registrations() == 0 {
				return errors.New("none")
			}
			return nil
		})
		// Orphans are killed before the worker offers their cores.
		for _, pid := range before {
			assert.Empty(t, commandLine(pid), "an executor of the killed worker is left: %d", pid)
		}
		waitReplaced(t, a, 2, 2)
		a.End(8)
		// The first process is listed as DEAD only if the master had not noticed its loss before the second registered
		// (B-014, B-015).
		c.WaitState(startTimeout, "one worker ALIVE, with its two cores in use", func(s State) error {
			if s.AliveWorkers != 1 || s.Cores != 2 || s.CoresUsed != 2 {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
		h := checkExecutorIDs(t, a)
		require.GreaterOrEqual(t, len(h.ExecutorsAdded), 4, "executors added %v", h.ExecutorsAdded)
		assert.NotEmpty(t, h.ExecutorsRemoved["0"], "executors removed: %v", h.ExecutorsRemoved)
		assert.NotEmpty(t, h.ExecutorsRemoved["1"], "executors removed: %v", h.ExecutorsRemoved)
		for dir := range localDirsOf(t, c) {
			assert.False(t, locals[dir], "local directory of the killed worker is left: %s", dir)
		}
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		waitCoresUsed(t, c, 0)
		waitOnlyDaemons(t, c)
	})
}

// localDirsOf returns the applications' local directories on all workers.
func localDirsOf(t *testing.T, c *Cluster) map[string]bool {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(c.Dir(), "tmp", "spark-*", "executor-*"))
	require.NoError(t, err)
	out := map[string]bool{}
	for _, dir := range found {
		out[dir] = true
	}
	return out
}

// waitOnlyDaemons waits until there is no process of the cluster but masters and workers.
func waitOnlyDaemons(t *testing.T, c *Cluster) {
	t.Helper()
	Eventually(t, startTimeout, "no process is left", func() error {
		if strays := c.OtherProcesses(c.Daemons()...); len(strays) > 0 {
			return fmt.Errorf("%s", strings.Join(strays, "\n"))
		}
		return nil
	})
}

// A launch that cannot succeed ends in a state that gives the reason, and leaves nothing behind.
func TestGoWorkerBadInput(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, restConf())
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 1})[0]
		for _, step := range []struct {
			name string
			run  func(t *testing.T, c *Cluster, w *Worker)
		}{
			{"missing jar", missingJar},
			{"no java", missingJava},
			{"unresponsive executor", unresponsiveExecutor},
		} {
			t.Run(step.name, func(t *testing.T) {
				defer c.For(t)()
				step.run(t, c, w)
				waitCoresUsed(t, c, 0)
				waitOnlyDaemons(t, c)
			})
		}
	})
}

func missingJar(t *testing.T, c *Cluster, _ *Worker) {
	server := http.Server{Handler: http.NotFoundHandler()}
	listener, err := net.Listen("tcp", net.JoinHostPort(c.host(harnessHost), "0"))
	require.NoError(t, err)
	go func() { _ = server.Serve(listener) }() // returns when the server closes
	defer func() { _ = server.Close() }()
	closed := net.JoinHostPort(c.host(harnessHost), "9") // a closed port
	for jar, want := range map[string]string{
		"http://" + listener.Addr().String() + "/job.jar": "404",
		"http://" + closed + "/job.jar":                   "refused",
		"file:///no/such/job.jar":                         "no such file",
		"hdfs://somewhere/job.jar":                        "hdfs",
	} {
		d := c.SubmitDriver(light(DriverOptions{Jar: jar}))
		s := c.WaitDriver(d.ID, "ERROR")
		assert.Contains(t, strings.ToLower(s.Message), want, jar)
		d.ExpectNoRun()
	}
}

func missingJava(t *testing.T, c *Cluster, w *Worker) {
	a := newAppClient(t, c, w.opts.Spark, func(cfg *app.Config) {
		cfg.MaxCores = 1
		cfg.Environment = []sparkmsg.EnvVar{{Name: "JAVA_HOME", Value: "/no/such/java"}}
	})
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	require.NoError(t, a.Start(ctx))
	list, err := a.Wait(ctx, func(list []app.Executor) bool { return len(list) > 0 && list[0].Failure != nil })
	require.NoError(t, err, "%+v", list)
	assert.Equal(t, sparkmsg.ExecutorFailed, list[0].State)
	assert.Contains(t, list[0].Failure.Reason, "/no/such/java")
	t.Logf("%+v", *list[0].Failure)
	if err := a.Stop(ctx); a.Err() == nil { // the master may have removed the application already
		require.NoError(t, err)
	}
}

func unresponsiveExecutor(t *testing.T, c *Cluster, w *Worker) {
	a := newAppClient(t, c, w.opts.Spark, func(cfg *app.Config) { cfg.MaxCores = 1 })
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	require.NoError(t, a.Start(ctx))
	list, err := a.Wait(ctx, allReached(1, app.StepLaunched))
	require.NoError(t, err, "%+v", list)
	pids := c.ExecutorPIDs(a.ID())
	require.Len(t, pids, 1)
	require.NoError(t, syscall.Kill(pids[0], syscall.SIGSTOP))
	require.NoError(t, a.RequestExecutors(ctx, 0)) // prevent a replacement
	require.NoError(t, a.KillExecutors(ctx, []int32{0}))
	pattern := `Executor ` + a.ID() + `/0 finished with state KILLED .*exitStatus 137`
	Eventually(t, startTimeout, "its end by SIGKILL", func() error {
		if n := len(w.LogMatches(pattern)); n != 1 {
			return fmt.Errorf("%d times", n)
		}
		return nil
	})
	require.NoError(t, a.Stop(ctx))
}
