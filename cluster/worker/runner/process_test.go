package runner

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"raftmaster/cluster/testing/eventually"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

func TestOutputExitAndHeader(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", `echo out; echo err >&2; echo "$A|$PWD|$(umask)"; exit 7`)
	s.Env = append(s.Env, "A=b c")
	s.Header = "Spark Executor Command: \"x\"\n========\n\n"
	s.TruncateStderr = true
	for _, path := range []string{s.path("stdout"), s.path("stderr")} {
		must(t, os.WriteFile(path, []byte("before\n"), 0o644))
	}
	e := waitFor(t, start(t, r, s))
	if e != (Exit{Code: 7}) {
		t.Errorf("exit %+v", e)
	}
	if got := read(t, s.path("stdout")); !strings.HasPrefix(got, "before\nout\nb c|"+s.Dir+"|") {
		t.Errorf("stdout %q", got)
	}
	if got := read(t, s.path("stderr")); got != s.Header+"err\n" {
		t.Errorf("stderr of an executor is not truncated: %q", got)
	}
	s.TruncateStderr = false
	waitFor(t, start(t, r, s))
	if got := read(t, s.path("stderr")); got != s.Header+"err\n"+s.Header+"err\n" {
		t.Errorf("stderr of a driver is not appended to: %q", got)
	}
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
		must(t, err)
		if want &^= os.FileMode(old); info.Mode() != want {
			t.Errorf("%s has mode %v, want %v", path, info.Mode(), want)
		}
	}
}

// Each start gets its own file, as a supervised driver needs after a restart.
func TestArgumentFileExistsWhileTheProcessRuns(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "driver", `stat -c %a "${0#@}"; cat "${0#@}"; echo "$1"`)
	s.ArgFile, s.ArgFileIndex, s.Argv = []byte("content\n"), len(s.Argv), append(s.Argv, "last")
	noFiles := func(when string) {
		if left, err := filepath.Glob(filepath.Join(r.ledger.dir, secretsName, "*")); err != nil || len(left) > 0 {
			t.Errorf("%s: %q, %v", when, left, err)
		}
	}
	for range 2 {
		waitFor(t, start(t, r, s))
		noFiles("after the exit")
	}
	if got, want := read(t, s.path("stdout")), strings.Repeat("600\ncontent\nlast\n", 2); got != want {
		t.Errorf("stdout %q, want %q", got, want)
	}

	s.Argv[0] = "/nonexistent"
	if _, err := r.Start(s); err == nil {
		t.Error("a missing program started")
	}
	noFiles("after a failed start")

	_, err := r.WriteSecret("left", s.ArgFile)
	r.closeOnce.Do(func() { must(t, errors.Join(err, r.ledger.lock.Close())) }) // as in a crash
	next, err := New(r.workDir(), r.log)
	must(t, err)
	must(t, errors.Join(next.Shutdown(0), next.Close()))
	noFiles("after a crash of the worker")
}

func TestChildInheritsNoDescriptor(t *testing.T) {
	r := newRunner(t)
	for name, rolling := range map[string]*Rolling{"app/0": nil, "app/1": {MaxSize: testRollSize}} {
		s := shell(r, name, "exec ls -l /proc/self/fd")
		s.Rolling = rolling
		if e := waitFor(t, start(t, r, s)); e.Code != 0 {
			t.Fatalf("exit %+v", e)
		}
		want := []string{"0 -> /dev/null", "1 -> " + s.path("stdout"), "2 -> " + s.path("stderr")}
		var got []string
		for _, line := range strings.Split(read(t, s.path("stdout")), "\n") {
			fields := strings.Fields(line)
			if len(fields) > 3 && !strings.HasPrefix(fields[len(fields)-1], "/proc/") { // opened by ls
				got = append(got, strings.Join(fields[len(fields)-3:], " "))
			}
		}
		if rolling != nil && len(got) == 3 && strings.HasPrefix(got[1], "1 -> pipe:") &&
			strings.HasPrefix(got[2], "2 -> pipe:") {
			got = want
		}
		if !slices.Equal(got, want) {
			t.Errorf("descriptors %q, want %q", got, want)
		}
	}
}

func TestChildLeadsItsProcessSession(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	if s, err := readStat(p.Pid()); err != nil || s.PGRP != p.Pid() || s.Session != p.Pid() || s.PPID != os.Getpid() {
		t.Errorf("%+v, %v", s, err)
	}
}

// macOS, and Linux before 5.11, find the descriptors in a directory.
func TestSetCloseOnExecListed(t *testing.T) {
	fd, err := unix.Open(os.DevNull, unix.O_RDONLY, 0)
	must(t, err)
	defer unix.Close(fd)
	must(t, setCloseOnExecListed("/dev/fd"))
	for fd, want := range map[int]int{fd: unix.FD_CLOEXEC, unix.Stderr: 0} {
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err != nil || flags != want {
			t.Errorf("descriptor %d has flags %d, %v; want %d", fd, flags, err, want)
		}
	}
}

// Linux before 5.2 has no pidfd.
func TestWaitWithoutPidfd(t *testing.T) {
	cmd := exec.Command("/bin/sh", "-c", "exit 7")
	must(t, cmd.Start())
	status, err := handle{pid: cmd.Process.Pid}.waitExited()
	if err != nil || status != (exitStatus{code: 7}) {
		t.Errorf("status %+v, %v", status, err)
	}
	if _ = cmd.Wait(); cmd.ProcessState.ExitCode() != 7 {
		t.Error("waitExited reaped the process")
	}
}

func TestSignalIsReportedAsByAJVM(t *testing.T) {
	r := newRunner(t)
	e := waitFor(t, start(t, r, shell(r, "app/0", "kill -TERM $$")))
	if e != (Exit{Code: 143}) {
		t.Errorf("exit %+v", e)
	}
	e = waitFor(t, start(t, r, shell(r, "app/1", "kill -KILL $$")))
	if e.Code != 137 || !strings.Contains(e.Hint, "out-of-memory") {
		t.Errorf("exit %+v", e)
	}
}

func TestOOMCounter(t *testing.T) {
	file := filepath.Join(t.TempDir(), "memory.events")
	write := func(n int) {
		must(t, os.WriteFile(file, fmt.Appendf(nil, "oom_kill_disable 0\noom 3\noom_kill %d\n", n), 0o644))
	}
	write(2)
	r := newRunner(t)
	r.oom = oomCounter(file)
	p := start(t, r, shell(r, "app/0", "sleep 60 & wait"))
	write(3)
	must(t, unix.Kill(p.Pid(), unix.SIGKILL))
	if e := waitFor(t, p); e.Code != 137 || !strings.Contains(e.Hint, "reached its memory limit") {
		t.Errorf("exit %+v", e)
	}
	got := oomCandidates([]procfs.Cgroup{
		{HierarchyID: 4, Controllers: []string{"memory"}, Path: "/a/b"}, {Path: "/"},
		{HierarchyID: 5, Controllers: []string{"cpu"}, Path: "/x"},
	})
	want := []string{"/sys/fs/cgroup/memory/a/b/memory.oom_control", "/sys/fs/cgroup/memory/memory.oom_control",
		"/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory.events"}
	if !slices.Equal(got, want) {
		t.Errorf("candidates %q", got)
	}
}

func TestKillEscalates(t *testing.T) {
	r := newRunner(t)
	if e := start(t, r, shell(r, "app/0", "exec sleep 600")).kill(time.Minute); e != (Exit{Code: 143}) {
		t.Errorf("process that obeys SIGTERM: exit %+v", e)
	}
	if e := startIgnoringTERM(t, r, "app/1").kill(50 * time.Millisecond); e != (Exit{Code: 137}) {
		t.Errorf("process that ignores SIGTERM: exit %+v", e)
	}
	p := start(t, r, shell(r, "app/2", "exit 3"))
	waitFor(t, p)
	if e := p.kill(time.Minute); e != (Exit{Code: 3}) {
		t.Errorf("process that has already exited: exit %+v", e)
	}
}

// An executor that is already exiting runs rm, and logs a stack trace if that is killed.
func TestKillSparesTheChildrenOfAnExitingProcess(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", `trap 'touch signaled; wait $!; exit $?' TERM
sh -c 'echo $$ > ready; until [ -e signaled ]; do sleep 0.01; done; exit 7' &
while :; do sleep 0.01; done`)
	p := start(t, r, s)
	pidIn(t, filepath.Join(s.Dir, "ready"))
	if got, want := p.kill(time.Minute), (Exit{Code: 7}); got != want {
		t.Errorf("exit %+v, want the child's own status, %+v", got, want)
	}
}

func TestStoppedProcessIsKilled(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "kill -STOP $$"))
	eventually.True(t, "the process to stop", func() bool {
		s, err := readStat(p.Pid())
		return err == nil && s.State == "T"
	})
	if e := p.kill(20 * time.Millisecond); e.Code != 137 {
		t.Errorf("exit %+v", e)
	}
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
			if how == "killed" && (err != nil || b.PGRP == p.Pid() || b.Session != p.Pid()) {
				t.Fatalf("the second grandchild has no group of its own: %+v %v", b, err)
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
		if running(grandchild) {
			t.Fatalf("leader was reaped before its group exited: %+v %v", stat, err)
		}
	}
	eventually.True(t, "the leader is reaped", func() bool {
		_, err := readStat(p.Pid())
		return errors.Is(err, os.ErrNotExist)
	})
}

func TestProcessThatSurvivesKillIsOrphaned(t *testing.T) {
	r := newRunner(t)
	r.killTimeout = 10 * time.Millisecond
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	p.mu.Lock()
	p.released = true // suppresses signals, as if they had no effect
	p.mu.Unlock()
	if e := p.kill(time.Millisecond); e != (Exit{Code: -1, Orphaned: true}) {
		t.Errorf("exit %+v", e)
	}
	err := r.Shutdown(time.Millisecond)
	if !errors.Is(err, errSurvivedKill) || !strings.Contains(err.Error(), "app/0") {
		t.Errorf("Shutdown = %v", err)
	}
	must(t, unix.Kill(p.Pid(), unix.SIGKILL))
	<-p.reaped
}

func descriptors(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	return len(entries)
}

func threads(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/task")
	must(t, err)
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
					if (err != nil) != (i%10 == 9) {
						t.Errorf("%d: %v", i, err)
					}
					if err == nil {
						mu.Lock()
						all = append(all, p)
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			if n := threads(t); n > 100 {
				t.Errorf("%d threads wait for 180 children", n)
			}
			if len(all) != 180 || r.childCount() != 180 {
				t.Fatalf("%d started, %d running", len(all), r.childCount())
			}
			for _, p := range all {
				wg.Go(func() { p.kill(time.Minute) })
			}
			wg.Wait()
			for _, p := range all {
				if e := waitFor(t, p); e.Code != 143 {
					t.Errorf("exit %+v", e)
				}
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
			if err != nil {
				t.Error(err)
			}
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
	must(t, r.Shutdown(50*time.Millisecond))
	if e := waitFor(t, p); e.Code != 137 {
		t.Errorf("exit %+v", e)
	}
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
	must(t, r.Shutdown(time.Minute))
	if e := waitFor(t, p); e.Code != 143 {
		t.Errorf("exit %+v", e)
	}
	if _, err := r.Start(shell(r, "app/1", "exit 0")); !errors.Is(err, ErrClosed) {
		t.Errorf("start after close: %v", err)
	}
}
