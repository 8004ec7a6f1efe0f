package runner

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/testing/eventually"
)

// helperVariable makes the test binary act as a worker instead of running tests.
const helperVariable = "RUNNER_TEST_HELPER"

func TestMain(m *testing.M) {
	if os.Getenv(helperVariable) != "" {
		runWorkerHelper(os.Args[1], os.Args[2])
	}
	goleak.VerifyTestMain(m)
}

// runWorkerHelper starts a shell script as a child, prints its PID and waits to be killed.
func runWorkerHelper(script, workDir string) {
	r, err := New(workDir, hclog.NewNullLogger())
	if err != nil {
		panic(err)
	}
	p, err := r.Start(shell(r, "app-1/0", script))
	if err != nil {
		panic(err)
	}
	fmt.Println("pid", p.Pid())
	select {}
}

func openRunner(workDir, host string) (*Runner, error) {
	return newForHost(workDir, host, hclog.NewNullLogger())
}

// newRunner returns a runner with its own work directory.
func newRunner(t testing.TB) *Runner {
	t.Helper()
	return newRunnerIn(t, filepath.Join(t.TempDir(), "work"))
}

// newRunnerIn returns a runner that is shut down at the end of the test.
func newRunnerIn(t testing.TB, workDir string) *Runner {
	t.Helper()
	r, err := New(workDir, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(func() { stop(t, r) })
	return r
}

func stop(t testing.TB, r *Runner) {
	t.Helper()
	require.NoError(t, r.Shutdown(0))
	require.NoError(t, r.Close())
}

func (r *Runner) workDir() string { return filepath.Join(r.ledger.dir, "..", "..", "..") }

func (r *Runner) childCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.children)
}

// shell creates the directory for a script and returns its Spec.
func shell(r *Runner, name, script string) Spec {
	dir := filepath.Join(r.workDir(), name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		panic(err)
	}
	return Spec{Name: name, Argv: []string{"/bin/sh", "-c", script}, Env: []string{"PATH=/bin:/usr/bin"}, Dir: dir}
}

func (s Spec) path(name string) string { return filepath.Join(s.Dir, name) }

func start(t testing.TB, r *Runner, s Spec) *Process {
	t.Helper()
	p, err := r.Start(s)
	require.NoError(t, err)
	return p
}

// startIgnoringTERM starts a process and waits until it ignores SIGTERM.
func startIgnoringTERM(t *testing.T, r *Runner, name string) *Process {
	t.Helper()
	s := shell(r, name, `trap "" TERM; echo $$ > ready; exec sleep 600`)
	p := start(t, r, s)
	pidIn(t, s.path("ready"))
	return p
}

func waitFor(t testing.TB, p *Process) Exit {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(eventually.Timeout):
		t.Fatalf("process %d did not exit", p.Pid())
	}
	return p.exit
}

func waitAllReaped(t *testing.T, r *Runner) {
	t.Helper()
	eventually.True(t, "all children to be reaped", func() bool { return r.childCount() == 0 })
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// running reports whether a process exists and is not a zombie.
func running(pid int) bool {
	s, err := readStat(pid)
	return err == nil && s.State != "Z" && s.State != "X"
}

// pidIn waits until a script has written a PID to a file.
func pidIn(t *testing.T, path string) int {
	t.Helper()
	pid := 0
	eventually.True(t, "a PID in "+path, func() bool {
		text, err := os.ReadFile(path)
		if err != nil || !strings.HasSuffix(string(text), "\n") {
			return false
		}
		pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
		return err == nil
	})
	return pid
}

// startWorker runs the worker helper and returns it together with the PID of its child.
func startWorker(t *testing.T, workDir, script string) (*exec.Cmd, int) {
	t.Helper()
	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(exe, script, workDir)
	cmd.Env = append(os.Environ(), helperVariable+"=worker")
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	var pid int
	_, err = fmt.Fscanf(out, "pid %d\n", &pid)
	require.NoError(t, err, "worker did not start its child")
	return cmd, pid
}

// fakeClock advances only through Advance and After.
type fakeClock struct {
	mu     sync.Mutex
	now    time.Time
	delays []time.Duration // the arguments of After
}

func newFakeClock() *fakeClock { return &fakeClock{now: time.UnixMilli(1_700_000_000_000)} }

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// After advances the clock by d and fires at once.
func (c *fakeClock) After(d time.Duration) <-chan time.Time {
	c.delays = append(c.delays, d)
	c.Advance(d)
	return time.After(0)
}

func (c *fakeClock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}
