package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// fakeJava creates a JAVA_HOME whose java is a shell script.
func fakeJava(t *testing.T, script string) string {
	t.Helper()
	home := t.TempDir()
	write(t, filepath.Join(home, "bin", "java"), "#!/bin/sh\n[ \"$1\" = -version ] && exit\n"+script+"\n", 0o755)
	return home
}

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	// A concurrent fork would inherit the open file, and executing it would then fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), mode))
}

// fakeHome creates a Spark 3.5 installation that consists of one empty jar.
func fakeHome(t *testing.T) *launcher.Home {
	t.Helper()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "jars", "spark-core_2.12-3.5.9.jar"), "", 0o644)
	home, err := launcher.OpenHome(dir)
	require.NoError(t, err)
	return home
}

// settings returns the settings of a worker on its own loopback address.
func settings(t *testing.T, list []frame.Address, cores int) *config.Worker {
	host := harness.NewHost(t)
	s := &config.Worker{
		Host: host, BindHost: host, WebUIHost: host, PublicHost: host, Cores: cores, MemoryMB: 1 << 20,
		WorkDir: filepath.Join(t.TempDir(), "work"), LocalDirs: []string{t.TempDir()}, Timeout: 4 * time.Second,
		InitialRegistrationRetries: 6, MaxRegistrationRetries: 1000, ExecutorStateSyncMaxAttempts: 5,
		FetchTimeout:           time.Minute,
		DriverTerminateTimeout: time.Second, DecommissionEnabled: true, RetainedExecutors: 1000, RetainedDrivers: 1000,
		IDPattern: config.DefaultWorkerIDPattern, AskTimeout: 5 * time.Second,
	}
	s.UI.RedactionRegex = "(?i)secret|password|token"
	for _, a := range list {
		s.Masters = append(s.Masters, config.Address{Host: a.Host, Port: int(a.Port)})
	}
	return s
}

// newConfig returns the configuration of a worker that uses the Java in javaHome, or else one that exits.
func newConfig(t *testing.T, s *config.Worker, javaHome string) (Config, *harness.Log) {
	if javaHome == "" {
		javaHome = fakeJava(t, "")
	}
	log, output := harness.NewLogger(t, "worker")
	environ := []string{"PATH=" + os.Getenv("PATH"), "JAVA_HOME=" + javaHome}
	return Config{
		Settings: s, Home: fakeHome(t), Log: log, RetryShort: 500 * time.Millisecond,
		Environ: func(context.Context) ([]string, error) { return environ, nil },
	}, output
}

// testWorker is a worker that runs in this process.
type testWorker struct {
	*Worker
	t    *testing.T
	log  *harness.Log
	stop func() // fails the test unless the shutdown is clean
}

// startWorker runs a worker until the end of the test.
func startWorker(t *testing.T, s *config.Worker, javaHome string) *testWorker {
	t.Helper()
	cfg, log := newConfig(t, s, javaHome)
	w, err := New(cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-done, "Run")
	})
	t.Cleanup(stop)
	return &testWorker{Worker: w, t: t, log: log, stop: stop}
}

// startChild runs a worker in a process of its own, until the end of the test at most.
func startChild(t *testing.T, s *config.Worker, javaHome string) (*exec.Cmd, *harness.Log) {
	t.Helper()
	environ := []string{"PATH=" + os.Getenv("PATH"), "JAVA_HOME=" + javaHome}
	text, err := json.Marshal(childConfig{Settings: *s, Home: fakeHome(t).Dir, Environ: environ})
	require.NoError(t, err)
	_, log := harness.NewLogger(t, "child")
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childVariable+"="+string(text))
	child.Stderr = log
	require.NoError(t, child.Start())
	t.Cleanup(func() {
		// Both fail if the test has already waited for the process.
		_ = child.Process.Kill()
		_ = child.Wait()
	})
	return child, log
}

func (w *testWorker) waitRegistered() {
	w.t.Helper()
	eventually.True(w.t, "registration", func() bool { return w.View().Connected })
}

// startApp registers an application with one core per executor. maxCores 0 means no limit.
func startApp(t *testing.T, c *harness.Cluster, maxCores int32) *testpeer.App {
	t.Helper()
	cfg := testpeer.AppConfig{
		Common:           testpeer.Common{Host: harness.NewHost(t), Masters: c.Addresses(), Auth: c.Auth()},
		CoresPerExecutor: new(int32(1)), MemoryMB: 128, RegisterEvery: time.Second, RegisterTries: 500,
	}
	if maxCores > 0 {
		cfg.MaxCores = &maxCores
	}
	a, err := testpeer.NewApp(cfg)
	require.NoError(t, err)
	t.Cleanup(a.Close)
	_, err = a.WaitRegistered(eventually.Timeout)
	require.NoError(t, err)
	return a
}

// submitDriver submits a driver and returns its ID. It uses a new client each time, because the master treats a quick
// second submission from one client as a retry.
func submitDriver(t *testing.T, c *harness.Cluster, class, jarURL string) (*testpeer.SubmitClient, string) {
	t.Helper()
	job := testpeer.DriverJob(class, 1, 128, false, c.Addresses()...)
	job.JarURL = jarURL
	return submitJob(t, c, job)
}

func submitJob(t *testing.T, c *harness.Cluster, job *sparkmsg.DriverDescription) (*testpeer.SubmitClient, string) {
	t.Helper()
	common := testpeer.Common{Host: harness.NewHost(t), Masters: c.Addresses(), Auth: c.Auth()}
	client, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: common})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	r, err := client.Submit(t.Context(), job)
	require.NoError(t, err)
	require.True(t, r.Success, r.Message)
	require.NotNil(t, r.DriverID)
	return client, *r.DriverID
}

// running counts the RUNNING executors of an application.
func running(a *testpeer.App) (n int) {
	for _, e := range a.Executors() {
		if e.State == sparkmsg.ExecutorRunning {
			n++
		}
	}
	return n
}

// pids returns the PIDs of the worker's executors, keyed by "app/id".
func (w *testWorker) pids() map[string]int {
	out := map[string]int{}
	for _, e := range w.View().Executors {
		if e.PID != 0 {
			out[fmt.Sprintf("%s/%d", e.AppID, e.ID)] = e.PID
		}
	}
	return out
}

func (w *testWorker) waitDriverRunning(id string) {
	w.t.Helper()
	eventually.True(w.t, id+" to be the only driver", func() bool {
		d := w.View().Drivers
		return len(d) == 1 && d[0].ID == id && d[0].PID != 0
	})
}

// alive reports whether a process exists and is not a zombie.
func alive(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	stat, err := p.Stat()
	return err == nil && stat.State != "Z"
}
