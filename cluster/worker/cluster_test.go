package worker

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/sparkmsg"
)

func TestLaunchAndKill(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	w := startWorker(t, settings(t, c.Addresses(), 4), fakeJava(t, `echo "$@"; exec sleep 600`))
	w.waitRegistered()
	a := startApp(t, c, 2)
	eventually.True(t, "two executors", func() bool { return running(a) == 2 && len(w.pids()) == 2 })
	s := w.View()
	assert.Equal(t, 2, s.CoresUsed)
	assert.Equal(t, 256, s.MemoryUsedMB)
	id := w.View().Executors[0]
	dir := filepath.Join(w.cfg.Settings.WorkDir, id.AppID, "0")
	eventually.True(t, "output", func() bool {
		out, err := os.ReadFile(filepath.Join(dir, "stdout"))
		return err == nil && strings.Contains(string(out), "--worker-url spark://Worker@"+w.Address().String()) &&
			strings.Contains(string(out), "--executor-id 0")
	})
	ok, err := a.KillExecutors("0")
	require.NoError(t, err)
	require.True(t, ok, "the kill was refused")
	eventually.True(t, "executor 0 to be killed", func() bool {
		for _, e := range w.View().FinishedExecutors {
			if e.ID == 0 && e.State == "KILLED" && e.ExitCode != nil && *e.ExitCode == 143 {
				return true
			}
		}
		return false
	})
	a.Unregister()
	eventually.True(t, "an idle worker", func() bool { return w.View().CoresUsed == 0 })
	eventually.True(t, "no local directories", func() bool {
		left, err := filepath.Glob(filepath.Join(w.cfg.Settings.LocalDirs[0], "spark-*", "executor-*"))
		return err == nil && len(left) == 0
	})
}

func TestManyLaunchesAtOnce(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	w := startWorker(t, settings(t, c.Addresses(), 200), fakeJava(t, "exec sleep 600"))
	w.waitRegistered()
	a := startApp(t, c, 0)
	eventually.True(t, "two hundred executors", func() bool { return running(a) == 200 })
	pids := w.pids()
	require.Len(t, pids, 200, "processes")
	w.stop()
	for name, pid := range pids {
		assert.False(t, alive(pid), "the process of %s is still running", name)
	}
	eventually.True(t, "the application to lose its executors", func() bool { return running(a) == 0 })
}

// A launch that cannot succeed finishes with a message that explains why.
func TestExecutorsThatCannotStart(t *testing.T) {
	t.Parallel()
	for want, java := range map[string]string{
		"failed to create directory": "",
		"Command exited with code 7": fakeJava(t, "exit 7"),
	} {
		m, w := startWithFakeMaster(t, java)
		if java == "" {
			// Block the directory with a file, because permissions would not stop root.
			write(t, filepath.Join(w.cfg.Settings.WorkDir, "app"), "", 0o644)
		}
		m.SendWorker(w.Address(), testExecutor(t, m, "app", 0))
		eventually.True(t, "the executor to finish", func() bool { return len(w.View().FinishedExecutors) == 1 })
		assert.Contains(t, w.View().FinishedExecutors[0].Message, want, "message")
	}
}

// No executor is lost or started twice across repeated failovers.
func TestTwentyLeadersKilled(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := harness.Start(t, 3, harness.WithFailoverTimeout(time.Second)) // Kill on a leader takes this long
	w := startWorker(t, settings(t, c.Addresses(), 8), fakeJava(t, sleepScript))
	w.waitRegistered()
	a := startApp(t, c, 0)
	eventually.True(t, "eight executors", func() bool { return running(a) == 8 && len(w.pids()) == 8 })
	before := w.pids()
	for round := range 20 {
		old := c.Leader()
		old.Kill()
		eventually.True(t, "contact with the new leader", func() bool {
			s, leader := w.View(), c.FindLeader()
			return leader != nil && s.Connected && s.MasterURL == "spark://"+leader.String()
		})
		// A process that a parallel test is forking can briefly keep the old ports open.
		eventually.NoError(t, "the old leader to restart", old.TryStart)
		require.Equal(t, before, w.pids(), "round %d: executors", round)
	}
	// A wrong kill or launch would reach the worker before its next heartbeats.
	last := w.View().LastHeartbeatMillis
	eventually.True(t, "two heartbeats", func() bool { return w.View().LastHeartbeatMillis > last+1500 })
	assert.Empty(t, w.View().FinishedExecutors)
	assert.Equal(t, before, w.pids())
	assert.Equal(t, 8, running(a))
}

// After a crash, the next worker kills the orphans and its cores are assigned again.
func TestWorkerRestartAfterCrash(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	s := settings(t, c.Addresses(), 2)
	// The executors ignore the parent-death signal.
	child, _ := startChild(t, s, fakeJava(t, `trap '' TERM; `+sleepScript))
	a := startApp(t, c, 0)
	eventually.True(t, "two executors", func() bool { return running(a) == 2 })
	var orphans []int
	eventually.True(t, "their processes", func() bool { orphans = processesIn(t, s.WorkDir); return len(orphans) >= 2 })
	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait(), "the killed worker exited with status 0")
	w := startWorker(t, s, fakeJava(t, "exec sleep 600"))
	w.waitRegistered()
	for _, pid := range orphans {
		assert.False(t, alive(pid), "orphan %d is still running", pid)
	}
	eventually.True(t, "two executors on the new worker", func() bool {
		return running(a) == 2 && w.View().CoresUsed == 2
	})
	a.Unregister()
	eventually.True(t, "an idle worker", func() bool { return w.View().CoresUsed == 0 })
}

// processesIn lists the processes whose working directory is below dir.
func processesIn(t *testing.T, dir string) (pids []int) {
	procs, err := procfs.AllProcs()
	require.NoError(t, err)
	for _, p := range procs {
		if cwd, err := p.Cwd(); err == nil && strings.HasPrefix(cwd, dir+"/") {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// The three drivers finish, are killed, and have no jar.
func TestDrivers(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	java := fakeJava(t, `case "$*" in *quick*) exit 0;; *) exec sleep 600;; esac`)
	w := startWorker(t, settings(t, c.Addresses(), 4), java)
	w.waitRegistered()
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	jar := filepath.Join(t.TempDir(), "job.jar")
	write(t, jar, "jar", 0o644)
	finalState := func(client *testpeer.SubmitClient, id string) *sparkmsg.DriverStatusResponse {
		r, err := client.WaitDriver(ctx, id, func(r *sparkmsg.DriverStatusResponse) bool {
			return r.State != nil && r.State.Finished()
		})
		require.NoError(t, err)
		return r
	}
	assert.Equal(t, sparkmsg.DriverFinished, *finalState(submitDriver(t, c, "quick", "file:"+jar)).State,
		"driver that exits with 0")
	client, slow := submitDriver(t, c, "slow", "file:"+jar)
	w.waitDriverRunning(slow)
	killed, err := client.Kill(ctx, slow)
	require.NoError(t, err)
	require.True(t, killed.Success, killed.Message)
	assert.Equal(t, sparkmsg.DriverKilled, *finalState(client, slow).State, "killed driver")
	r := finalState(submitDriver(t, c, "quick", "file:/no/such/job.jar"))
	assert.Equal(t, sparkmsg.DriverError, *r.State, "driver without a jar")
	require.NotNil(t, r.Exception)
	assert.Contains(t, r.Exception.Message, "job.jar")
	s := w.View()
	assert.Zero(t, s.CoresUsed)
	assert.Len(t, s.FinishedDrivers, 3)
}

// A worker that could run no executor fails before it registers.
func TestUnusableHostIsRefused(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	write(t, file, "", 0o644)
	for want, change := range map[string]func(*config.Worker) (javaHome string){
		"set --work-dir":       func(s *config.Worker) string { s.WorkDir = file; return "" },
		"set SPARK_LOCAL_DIRS": func(s *config.Worker) string { s.LocalDirs = []string{file}; return "" },
		"set JAVA_HOME":        func(*config.Worker) string { return "/nonexistent" },
	} {
		s := settings(t, nil, 1)
		_, err := runUntilError(t, s, change(s))
		assert.ErrorContains(t, err, want)
	}
}

func runUntilError(t *testing.T, s *config.Worker, javaHome string) (*harness.Log, error) {
	cfg, log := newConfig(t, s, javaHome)
	w, err := New(cfg)
	if err != nil {
		return log, err
	}
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	return log, w.Run(ctx)
}

// Two workers with the same settings both run executors, and the exit of one does not affect the other.
func TestTwoWorkersWithOneWorkDirectory(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	s, java := settings(t, c.Addresses(), 1), fakeJava(t, sleepScript)
	s.Port, s.WebUIPort, s.PortMaxRetries = 7078, 8081, 100
	first, a := startWorker(t, s, java), startApp(t, c, 0)
	eventually.True(t, "an executor", func() bool { return len(first.pids()) == 1 })
	second := startWorker(t, s, java)
	eventually.True(t, "two executors", func() bool { return running(a) == 2 && len(second.pids()) == 1 })
	second.stop()
	v := first.View()
	require.Empty(t, v.FinishedExecutors, "first worker")
	assert.True(t, alive(v.Executors[0].PID), "the first worker's executor has exited")
}

func TestDriverWithJavaHomeOfSubmitter(t *testing.T) {
	t.Parallel()
	java := fakeJava(t, `echo "$JAVA_HOME"`)
	m, w := startWithFakeMaster(t, java)
	l := testDriver(t, "driver-1")
	l.DriverDesc.Command.Environment = []sparkmsg.EnvVar{{Name: "JAVA_HOME", Value: "/opt/jdk-of-laptop"}}
	require.NoError(t, l.DriverDesc.Bind(sparkmsg.WireB))
	m.SendWorker(w.Address(), l)
	end := fakemaster.Next[*sparkmsg.DriverStateChanged](m)
	require.Equal(t, sparkmsg.DriverFinished, end.State, "%v", end.Exception)
	out, err := os.ReadFile(filepath.Join(w.cfg.Settings.WorkDir, "driver-1", "stdout"))
	require.NoError(t, err)
	assert.Equal(t, java+"\n", string(out), "the driver's JAVA_HOME")
	assert.Contains(t, w.log.String(), "/opt/jdk-of-laptop")
}

// The link to the master leads to the proxy if either side is configured for it.
func TestMasterLinkBehindReverseProxy(t *testing.T) {
	t.Parallel()
	const proxy = "https://spark.example.org"
	for _, onMaster := range []bool{true, false} {
		c := harness.Start(t, 1, func(cfg *config.Config) {
			cfg.UI.ReverseProxy, cfg.UI.ReverseProxyURL = onMaster, proxy
		})
		s := settings(t, c.Addresses(), 1)
		s.UI.ReverseProxy, s.UI.ReverseProxyURL = !onMaster, proxy+"/"
		w := startWorker(t, s, "")
		w.waitRegistered()
		assert.Equal(t, proxy+"/", w.View().MasterWebURL, "configured on the master %v: link", onMaster)
	}
}
