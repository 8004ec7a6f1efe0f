package runner

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftmaster/cluster/testing/eventually"
)

func TestOutputExitAndHeader(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", `echo out; echo err >&2; echo "$A|$PWD|$(umask)"; exit 7`)
	s.Env = append(s.Env, "A=b c")
	s.Header = "Spark Executor Command: \"x\"\n========\n\n"
	s.TruncateStderr = true
	for _, path := range []string{s.path("stdout"), s.path("stderr")} {
		require.NoError(t, os.WriteFile(path, []byte("before\n"), 0o644))
	}
	e := waitFor(t, start(t, r, s))
	assert.Equal(t, Exit{Code: 7}, e, "exit")
	if got := read(t, s.path("stdout")); !strings.HasPrefix(got, "before\nout\nb c|"+s.Dir+"|") {
		t.Errorf("stdout %q", got)
	}
	assert.Equal(t, s.Header+"err\n", read(t, s.path("stderr")), "stderr of an executor is not truncated")
	s.TruncateStderr = false
	waitFor(t, start(t, r, s))
	assert.Equal(t, s.Header+"err\n"+s.Header+"err\n", read(t, s.path("stderr")),
		"stderr of a driver is not appended to")
}

func TestOtherUsersCannotReadNewLogFiles(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", "exit 0")
	waitFor(t, start(t, r, s))
	old := unix.Umask(0o22)
	unix.Umask(old)
	for path, want := range map[string]os.FileMode{s.path("stdout"): 0o640, s.path("stderr"): 0o640,
		filepath.Join(r.workDir(), stateDir): os.ModeDir | 0o700} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		want &^= os.FileMode(old)
		assert.Equal(t, want, info.Mode(), "mode of %s", path)
	}
}

// Each start gets its own file, as a supervised driver needs after a restart.
func TestArgumentFileExistsWhileTheProcessRuns(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "driver", `stat -c %a "${0#@}"; cat "${0#@}"; echo "$1"`)
	s.ArgFile, s.ArgFileIndex, s.Argv = []byte("content\n"), len(s.Argv), append(s.Argv, "last")
	noFiles := func(when string) {
		left, err := filepath.Glob(filepath.Join(r.ledger.dir, secretsName, "*"))
		require.NoError(t, err)
		assert.Empty(t, left, when)
	}
	for range 2 {
		waitFor(t, start(t, r, s))
		noFiles("after the exit")
	}
	assert.Equal(t, strings.Repeat("600\ncontent\nlast\n", 2), read(t, s.path("stdout")), "stdout")

	s.Argv[0] = "/nonexistent"
	_, err := r.Start(s)
	assert.Error(t, err, "a missing program started")
	noFiles("after a failed start")

	_, err = r.WriteSecret("left", s.ArgFile)
	r.closeOnce.Do(func() { require.NoError(t, errors.Join(err, r.ledger.lock.Close())) }) // as in a crash
	next, err := New(r.workDir(), r.log)
	require.NoError(t, err)
	require.NoError(t, next.Shutdown(0))
	require.NoError(t, next.Close())
	noFiles("after a crash of the worker")
}

func TestChildInheritsNoDescriptor(t *testing.T) {
	r := newRunner(t)
	for name, rolling := range map[string]*Rolling{"app/0": nil, "app/1": {MaxSize: testRollSize}} {
		s := shell(r, name, "exec ls -l /proc/self/fd")
		s.Rolling = rolling
		require.Zero(t, waitFor(t, start(t, r, s)).Code, "exit code")
		want := []string{"0 -> pipe", "1 -> " + s.path("stdout"), "2 -> " + s.path("stderr")}
		if rolling != nil {
			want = []string{"0 -> pipe", "1 -> pipe", "2 -> pipe"}
		}
		var got []string
		for _, line := range strings.Split(read(t, s.path("stdout")), "\n") {
			line, _, _ = strings.Cut(line, ":[") // the inode of a pipe
			fields := strings.Fields(line)
			if len(fields) > 3 && !strings.HasPrefix(fields[len(fields)-1], "/proc/") { // opened by ls
				got = append(got, strings.Join(fields[len(fields)-3:], " "))
			}
		}
		assert.Equal(t, want, got, "descriptors")
	}
}

func TestEachChildHasAnOpenAndEmptyInput(t *testing.T) {
	r := newRunner(t)
	waitFor(t, start(t, r, shell(r, "other", "echo input > /proc/self/fd/0")))
	s := shell(r, "service", "exec timeout 0.5 cat")
	p := start(t, r, s)
	runtime.GC() // closes any file that nothing refers to
	const timedOut = 124
	assert.Equal(t, timedOut, waitFor(t, p).Code, "exit code")
	assert.Empty(t, read(t, s.path("stdout")), "input")
}

func TestChildLeadsItsProcessSession(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	s, err := readStat(p.Pid())
	require.NoError(t, err)
	assert.Equal(t, p.Pid(), s.PGRP)
	assert.Equal(t, p.Pid(), s.Session)
	assert.Equal(t, os.Getpid(), s.PPID)
}

// macOS, and Linux before 5.11, find the descriptors in a directory.
func TestSetCloseOnExecListed(t *testing.T) {
	fd, err := unix.Open(os.DevNull, unix.O_RDONLY, 0)
	require.NoError(t, err)
	defer unix.Close(fd)
	require.NoError(t, setCloseOnExecListed("/dev/fd"))
	for fd, want := range map[int]int{fd: unix.FD_CLOEXEC, unix.Stderr: 0} {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		require.NoError(t, err, "descriptor %d", fd)
		assert.Equal(t, want, flags, "descriptor %d", fd)
	}
}

// Linux before 5.2 has no pidfd.
func TestWaitWithoutPidfd(t *testing.T) {
	cmd := exec.Command("/bin/sh", "-c", "exit 7")
	require.NoError(t, cmd.Start())
	status, err := handle{pid: cmd.Process.Pid}.waitExited()
	require.NoError(t, err)
	assert.Equal(t, exitStatus{code: 7}, status)
	_ = cmd.Wait()
	assert.Equal(t, 7, cmd.ProcessState.ExitCode(), "waitExited reaped the process")
}

func TestSignalIsReportedAsByAJVM(t *testing.T) {
	r := newRunner(t)
	e := waitFor(t, start(t, r, shell(r, "app/0", "kill -TERM $$")))
	assert.Equal(t, Exit{Code: 143}, e, "exit")
	e = waitFor(t, start(t, r, shell(r, "app/1", "kill -KILL $$")))
	assert.Equal(t, 137, e.Code)
	assert.Contains(t, e.Hint, "out-of-memory")
}

func TestOOMCounter(t *testing.T) {
	file := filepath.Join(t.TempDir(), "memory.events")
	write := func(n int) {
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "oom_kill_disable 0\noom 3\noom_kill %d\n", n), 0o644))
	}
	write(2)
	r := newRunner(t)
	r.oom = oomCounter(file)
	p := start(t, r, shell(r, "app/0", "sleep 60 & wait"))
	write(3)
	require.NoError(t, unix.Kill(p.Pid(), unix.SIGKILL))
	e := waitFor(t, p)
	assert.Equal(t, 137, e.Code)
	assert.Contains(t, e.Hint, "reached its memory limit")
	got := oomCandidates([]procfs.Cgroup{
		{HierarchyID: 4, Controllers: []string{"memory"}, Path: "/a/b"}, {Path: "/"},
		{HierarchyID: 5, Controllers: []string{"cpu"}, Path: "/x"},
	})
	want := []string{"/sys/fs/cgroup/memory/a/b/memory.oom_control", "/sys/fs/cgroup/memory/memory.oom_control",
		"/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory.events"}
	assert.Equal(t, want, got, "candidates")
}

func TestKillEscalates(t *testing.T) {
	r := newRunner(t)
	assert.Equal(t, Exit{Code: 143}, start(t, r, shell(r, "app/0", "exec sleep 600")).kill(time.Minute),
		"process that obeys SIGTERM")
	assert.Equal(t, Exit{Code: 137}, startIgnoringTERM(t, r, "app/1").kill(50*time.Millisecond),
		"process that ignores SIGTERM")
	p := start(t, r, shell(r, "app/2", "exit 3"))
	waitFor(t, p)
	assert.Equal(t, Exit{Code: 3}, p.kill(time.Minute), "process that has already exited")
}

// An executor that is already exiting runs rm, and logs a stack trace if that is killed.
func TestKillSparesTheChildrenOfAnExitingProcess(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", `trap 'touch signaled; wait $!; exit $?' TERM
sh -c 'echo $$ > ready; until [ -e signaled ]; do sleep 0.01; done; exit 7' &
while :; do sleep 0.01; done`)
	p := start(t, r, s)
	pidIn(t, filepath.Join(s.Dir, "ready"))
	assert.Equal(t, Exit{Code: 7}, p.kill(time.Minute), "want the child's own status")
}

func TestStoppedProcessIsKilled(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "kill -STOP $$"))
	eventually.True(t, "the process to stop", func() bool {
		s, err := readStat(p.Pid())
		return err == nil && s.State == "T"
	})
	assert.Equal(t, 137, p.kill(20*time.Millisecond).Code, "exit code")
}

// The grandchildren are a member of the group, a leader of its own group in the process session (like pyspark.daemon),
// and one that ignores SIGTERM.
func TestGrandchildrenAreKilledWithTheirLeader(t *testing.T) {
	const script = `
sh -c 'echo $$ > a; exec sleep 600' &
set -m
sh -c 'echo $$ > b; exec sleep 600' &
set +m
sh -c 'trap "" TERM; echo $$ > c; while :; do sleep 1; done' &
while [ ! -s a ] || [ ! -s b ] || [ ! -s c ]; do sleep 0.01; done
echo x > ready
`
	for _, how := range []string{"killed", "exits"} {
		t.Run(how, func(t *testing.T) {
			r := newRunner(t)
			r.groupGrace = 100 * time.Millisecond
			tail := "exit 0"
			if how == "killed" {
				tail = "wait"
			}
			s := shell(r, "app/0", script+tail)
			s.Argv[0] = "/bin/bash" // sh has no job control without a terminal
			p := start(t, r, s)
			var pids []int
			for _, name := range []string{"a", "b", "c"} {
				pids = append(pids, pidIn(t, filepath.Join(s.Dir, name)))
			}
			eventually.True(t, "ready", func() bool { return exists(filepath.Join(s.Dir, "ready")) })
			b, err := readStat(pids[1])
			if how == "killed" {
				require.NoError(t, err)
				require.NotEqual(t, p.Pid(), b.PGRP, "the second grandchild has no group of its own")
				require.Equal(t, p.Pid(), b.Session, "the session of the second grandchild")
			}
			if how == "killed" {
				p.kill(100 * time.Millisecond)
			}
			waitFor(t, p)
			for _, pid := range pids {
				eventually.True(t, "a grandchild to exit", func() bool { return !running(pid) })
			}
			waitAllReaped(t, r)
		})
	}
}

// The zombie keeps the group ID from being reused while the group is signaled.
func TestLeaderStaysAZombieUntilItsGroupIsGone(t *testing.T) {
	r := newRunner(t)
	r.groupGrace = 200 * time.Millisecond
	s := shell(r, "app/0",
		`sh -c 'trap "" TERM; echo $$ > a; while :; do sleep 1; done' & while [ ! -s a ]; do sleep 0.01; done; exit 0`)
	p := start(t, r, s)
	waitFor(t, p)
	grandchild := pidIn(t, filepath.Join(s.Dir, "a"))
	for running(grandchild) {
		stat, err := readStat(p.Pid())
		if err == nil && stat.State == "Z" {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		require.False(t, running(grandchild), "leader was reaped before its group exited: %+v %v", stat, err)
	}
	eventually.True(t, "the leader is reaped", func() bool {
		_, err := readStat(p.Pid())
		return errors.Is(err, os.ErrNotExist)
	})
}

func TestPauseBeforeSIGKILLIsNotTakenForSurvival(t *testing.T) {
	r := newRunner(t)
	r.killTimeout = 2 * time.Second
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	require.NoError(t, unix.Kill(p.Pid(), unix.SIGSTOP)) // so that only SIGKILL ends it
	const grace = 100 * time.Millisecond
	pause := sync.OnceFunc(func() { time.Sleep(grace + r.killTimeout) })
	assert.NoError(t, r.terminate(t.Context(), "app/0", grace, func(info procInfo) bool {
		pause()
		return info.pid == p.Pid()
	}))
	<-p.reaped
}

func TestProcessThatSurvivesKillIsOrphaned(t *testing.T) {
	r := newRunner(t)
	r.killTimeout = 10 * time.Millisecond
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	p.mu.Lock()
	p.released = true // suppresses signals, as if they had no effect
	p.mu.Unlock()
	assert.Equal(t, Exit{Code: -1, Orphaned: true}, p.kill(time.Millisecond), "exit")
	err := r.Shutdown(time.Millisecond)
	assert.ErrorIs(t, err, errSurvivedKill, "Shutdown")
	assert.ErrorContains(t, err, "app/0")
	require.NoError(t, unix.Kill(p.Pid(), unix.SIGKILL))
	<-p.reaped
}

func descriptors(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	return len(entries)
}

func threads(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/task")
	require.NoError(t, err)
	return len(entries)
}

func Test200AtOnce(t *testing.T) {
	for _, rolled := range []bool{false, true} {
		t.Run(fmt.Sprintf("rolling=%v", rolled), func(t *testing.T) {
			r := newRunner(t)
			waitFor(t, start(t, r, shell(r, "warm", "exit 0")))
			waitAllReaped(t, r)
			before := descriptors(t)
			var wg sync.WaitGroup
			var mu sync.Mutex
			var all []*Process
			// On a slow disk each Start occupies a thread while it opens files. Those must not count as waiting ones.
			starting := make(chan struct{}, 32)
			for i := range 200 {
				wg.Go(func() {
					starting <- struct{}{}
					defer func() { <-starting }()
					s := shell(r, fmt.Sprintf("app/%d", i), "echo hello; exec sleep 600")
					if rolled {
						s.Rolling = &Rolling{MaxSize: testRollSize}
					}
					if i%10 == 9 {
						s.Argv = []string{"/no/such/java"}
					}
					p, err := r.Start(s)
					assert.Equal(t, i%10 == 9, err != nil, "whether start %d fails: %v", i, err)
					if err == nil {
						mu.Lock()
						all = append(all, p)
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			assert.LessOrEqual(t, threads(t), 100, "threads that wait for 180 children")
			require.Len(t, all, 180)
			require.Equal(t, 180, r.childCount())
			for _, p := range all {
				wg.Go(func() { p.kill(time.Minute) })
			}
			wg.Wait()
			for _, p := range all {
				assert.Equal(t, 143, waitFor(t, p).Code, "exit code")
			}
			waitAllReaped(t, r)
			eventually.True(t, "descriptors closed", func() bool { return descriptors(t) <= before })
			expectRecords(t, r, 0)
		})
	}
}

// Threads of this process terminate while children run. Only the forking thread may trigger the parent-death signal.
func TestDeathSignalDoesNotComeFromOtherThreads(t *testing.T) {
	r := newRunner(t)
	var processes []*Process
	for i := range 20 {
		ready := make(chan *Process)
		go func() {
			runtime.LockOSThread() // the thread terminates with this goroutine
			p, err := r.Start(shell(r, fmt.Sprintf("app/%d", i), "exec sleep 600"))
			assert.NoError(t, err)
			ready <- p
		}()
		if p := <-ready; p != nil {
			processes = append(processes, p)
		}
	}
	time.Sleep(200 * time.Millisecond)
	for _, p := range processes {
		if !running(p.Pid()) {
			t.Errorf("process %d exited with a thread: %+v", p.Pid(), p.exit)
		}
	}
}

// Shutdown applies its own grace period, even if an earlier kill had a longer one.
func TestShutdownOverridesEarlierKill(t *testing.T) {
	r := newRunner(t)
	p := startIgnoringTERM(t, r, "app/0")
	go p.kill(time.Hour)
	require.NoError(t, r.Shutdown(50*time.Millisecond))
	assert.Equal(t, 137, waitFor(t, p).Code, "exit code")
}

func BenchmarkStart(b *testing.B) {
	r := newRunner(b)
	s := shell(r, "app/0", "")
	s.Argv = []string{"/bin/true"}
	b.ReportAllocs()
	for b.Loop() {
		waitFor(b, start(b, r, s))
	}
}

func TestShutdownKillsChildrenAndRejectsStarts(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	require.NoError(t, r.Shutdown(time.Minute))
	assert.Equal(t, 143, waitFor(t, p).Code, "exit code")
	_, err := r.Start(shell(r, "app/1", "exit 0"))
	assert.ErrorIs(t, err, ErrClosed, "start after close")
}
