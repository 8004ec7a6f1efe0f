package runner

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftmaster/cluster/testing/eventually"
)

func killWorker(t *testing.T, worker *exec.Cmd) {
	t.Helper()
	require.NoError(t, worker.Process.Kill())
	_ = worker.Wait() // reports the signal
}

func expectRecords(t *testing.T, r *Runner, want int) {
	t.Helper()
	entries, err := os.ReadDir(r.ledger.children)
	require.NoError(t, err)
	assert.Len(t, entries, want)
}

const grandchildScript = `sh -c 'trap "" TERM; echo $$ > grandchild; exec sleep 600' & `

// A child and grandchild that ignore the parent-death signal are killed by the next worker.
func TestNextWorkerKillsOrphans(t *testing.T) {
	t.Parallel()
	work := filepath.Join(t.TempDir(), "work")
	worker, pid := startWorker(t, work, `trap 'echo TERM >> got' TERM; `+grandchildScript+
		`while :; do sleep 0.05; done`)
	dir := filepath.Join(work, "app-1", "0")
	grandchild := pidIn(t, filepath.Join(dir, "grandchild"))

	killWorker(t, worker)
	eventually.True(t, "the parent-death signal", func() bool { return exists(filepath.Join(dir, "got")) })

	r := newRunnerIn(t, work)
	r.orphanGrace = 50 * time.Millisecond
	require.NoError(t, r.KillOrphans(t.Context()))
	assert.False(t, running(pid), "an orphan is still running")
	assert.False(t, running(grandchild), "an orphan is still running")
	expectRecords(t, r, 0)
}

func TestRecordIsWrittenAfterLedgerDirectoryWasRemoved(t *testing.T) {
	r := newRunner(t)
	require.NoError(t, os.Remove(r.ledger.children))
	start(t, r, shell(r, "app/0", "exec sleep 600"))
	expectRecords(t, r, 1)
}

func TestChildExitsWhenWorkerDies(t *testing.T) {
	worker, pid := startWorker(t, t.TempDir(), "exec sleep 600")
	killWorker(t, worker)
	eventually.True(t, "the child to exit", func() bool { return !running(pid) })
}

// Records with a reused PID, from another boot or container, or with invalid content never cause a signal.
func TestStaleRecordsKillNothing(t *testing.T) {
	other := newRunner(t)
	s := shell(other, "bystander", "exec sleep 600")
	bystander := start(t, other, s)
	stat, err := readStat(bystander.Pid())
	require.NoError(t, err)

	r := newRunner(t)
	r.orphanGrace = 0
	for name, change := range map[string]func(*record){
		"reused":    func(rec *record) { rec.Start-- },
		"boot":      func(rec *record) { rec.Boot = "another" },
		"namespace": func(rec *record) { rec.Namespace = "pid:[1]" },
		"init":      func(rec *record) { rec.Pid = 1 },
	} {
		rec := record{r.ledger.machine, "app/0", s.Dir, bystander.Pid(), stat.Starttime}
		change(&rec)
		require.NoError(t, writeJSON(filepath.Join(r.ledger.children, name), rec))
	}
	for name, text := range map[string]string{"empty": "", "truncated": `{"pid":1`, "noise": "\x00\xff\n\n"} {
		require.NoError(t, os.WriteFile(filepath.Join(r.ledger.children, name), []byte(text), 0o600))
	}
	require.NoError(t, r.KillOrphans(t.Context()))
	assert.True(t, running(bystander.Pid()), "an unrelated process was killed")
	expectRecords(t, r, 0)
}

// Once the leader is gone, a matching process session ID is not enough.
func TestLeaderlessProcessSessionMustMatchDirectoryAndStart(t *testing.T) {
	const unusedPID = 1 << 30
	cwd, err := os.Readlink("/proc/self/cwd")
	require.NoError(t, err)
	member := procInfo{pid: os.Getpid(), sid: unusedPID, start: 60}
	for rec, want := range map[record]bool{
		{Pid: unusedPID, Start: 50, Dir: cwd}:              true,
		{Pid: unusedPID, Start: 70, Dir: cwd}:              false,
		{Pid: unusedPID, Start: 50, Dir: cwd[:len(cwd)-1]}: false,
		{Pid: unusedPID + 1, Start: 50, Dir: cwd}:          false,
	} {
		assert.Equal(t, want, rec.owns(member), "%+v: owns", rec)
	}
}

// Hosts may share a work directory, for example on NFS, without touching each other's children or local directories.
func TestHostsShareAWorkDirectory(t *testing.T) {
	t.Parallel()
	work, root := t.TempDir(), t.TempDir()
	a, err := openRunner(work, "a")
	require.NoError(t, err)
	defer stop(t, a)
	p := start(t, a, shell(a, "app/0", "exec sleep 600"))
	localA, err := a.NewLocalDirs([]string{root})
	require.NoError(t, err)
	dirs, err := localA.Create("app")
	require.NoError(t, err)

	b, err := openRunner(work, "b/../a")
	require.NoError(t, err)
	defer stop(t, b)
	require.NoError(t, b.KillOrphans(t.Context()))
	localB, err := b.NewLocalDirs([]string{root})
	require.NoError(t, err)
	require.NoError(t, localB.RemoveLeftovers(t.Context()))
	assert.True(t, exists(dirs[0]), "the other host's child or directory is gone")
	assert.True(t, running(p.Pid()), "the other host's child or directory is gone")
	expectRecords(t, a, 1)
}

// A killed container returns under a new host name. The missing lock of another machine proves nothing.
func TestLedgerOfAnotherHostName(t *testing.T) {
	for _, sameKernel := range []bool{true, false} {
		work, local := t.TempDir(), filepath.Join(t.TempDir(), "spark-"+newUUID())
		killed, err := openRunner(work, "old")
		require.NoError(t, err)
		secret, err := killed.WriteSecret("conf", nil)
		rec := record{Name: app1 + "/0", Dir: work, Pid: 2, Start: 1}
		require.NoError(t, err)
		require.NoError(t, os.Mkdir(local, 0o700))
		require.NoError(t, writeJSON(filepath.Join(killed.ledger.children, "2-1"), rec))
		require.NoError(t, writeJSON(filepath.Join(killed.ledger.dir, localDirsName), []string{local}))
		if !sameKernel {
			require.NoError(t, os.WriteFile(filepath.Join(killed.ledger.dir, bootName), []byte("another boot"), 0o600))
		}
		require.NoError(t, killed.Shutdown(0))
		require.NoError(t, killed.ledger.lock.Close())

		r, err := openRunner(work, "new")
		require.NoError(t, err)
		l, err := r.NewLocalDirs([]string{filepath.Dir(local)})
		require.NoError(t, err)
		require.NoError(t, r.KillOrphans(t.Context()))
		require.NoError(t, l.RemoveLeftovers(t.Context()))
		assert.Equal(t, !sameKernel, exists(secret), "whether %s exists", secret)
		assert.Equal(t, !sameKernel, exists(local), "whether %s exists", local)
		dir := old(t, work, app1)
		_, err = NewCleaner(work, time.Minute).Clean(t.Context())
		require.NoError(t, err)
		assert.NoDirExists(t, dir, "same kernel: %t", sameKernel)
		stop(t, r)
	}
}

// A worker does not enter the state directory of another user, but its cleaner respects the records that it can read.
func TestUsersShareAWorkDirectory(t *testing.T) {
	work := t.TempDir()
	other := newRunnerIn(t, work)
	require.NoError(t, writeJSON(filepath.Join(other.ledger.children, "2-1"),
		record{Name: app1, Dir: work, Pid: 2, Start: 1}))
	stateOf := func(uid int) string { return fmt.Sprintf("%s/.raftmaster-worker-%d", work, uid) }
	require.NoError(t, os.Rename(stateOf(os.Getuid()), stateOf(os.Getuid()+1)))
	expectRecords(t, newRunnerIn(t, work), 0)
	dir := old(t, work, app1)
	_, err := NewCleaner(work, time.Minute).Clean(t.Context())
	require.NoError(t, err)
	assert.DirExists(t, dir, "the other user's directory was cleaned")
}

// A worker leaves the children and directories of running instances alone, and takes over those of all killed ones.
func TestInstancesShareAWorkDirectory(t *testing.T) {
	t.Parallel()
	work, root := filepath.Join(t.TempDir(), "w[1]"), t.TempDir()
	var workers []*exec.Cmd
	var children []int
	for range 3 {
		worker, pid := startWorker(t, work, `trap "" TERM; echo $$ > $$; exec sleep 600`)
		pidIn(t, filepath.Join(work, "app-1", "0", fmt.Sprint(pid)))
		workers, children = append(workers, worker), append(children, pid)
	}
	var locals []string
	host, err := os.Hostname()
	require.NoError(t, err)
	for i := range workers {
		locals = append(locals, filepath.Join(root, "spark-"+newUUID()))
		require.NoError(t, os.Mkdir(locals[i], 0o700))
		require.NoError(t, writeJSON(filepath.Join(hostDir(work, host), fmt.Sprint(i+1), localDirsName), locals[i:]))
	}
	restart := func(wantRunning ...bool) {
		t.Helper()
		r := newRunnerIn(t, work)
		r.orphanGrace = 0
		require.NoError(t, r.KillOrphans(t.Context()))
		l, err := r.NewLocalDirs([]string{root})
		require.NoError(t, err)
		require.NoError(t, l.RemoveLeftovers(t.Context()))
		for i, want := range wantRunning {
			assert.Equal(t, want, running(children[i]), "whether the child of instance %d runs", i+1)
			assert.Equal(t, want, exists(locals[i]), "whether the directory of instance %d exists", i+1)
		}
	}
	killWorker(t, workers[0])
	killWorker(t, workers[2])
	restart(false, true, false)
	killWorker(t, workers[1])
	restart(false, false, false)
}

// The executor dies with its worker, but its Python worker does not.
func TestLeaderlessGroupIsFound(t *testing.T) {
	work := t.TempDir()
	worker, pid := startWorker(t, work, grandchildScript+"wait")
	grandchild := pidIn(t, filepath.Join(work, "app-1", "0", "grandchild"))
	killWorker(t, worker)
	eventually.True(t, "the leader to exit", func() bool { return !running(pid) })
	r := newRunnerIn(t, work)
	r.orphanGrace = 20 * time.Millisecond
	require.NoError(t, r.KillOrphans(t.Context()))
	assert.False(t, running(grandchild), "the grandchild is still running")
}

func TestKillOrphansIsCanceled(t *testing.T) {
	work := t.TempDir()
	worker, pid := startWorker(t, work, `trap "" TERM; echo $$ > ready; exec sleep 600`)
	pidIn(t, filepath.Join(work, "app-1", "0", "ready"))
	killWorker(t, worker)
	r := newRunnerIn(t, work)
	r.orphanGrace = time.Hour
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	err := r.KillOrphans(ctx)
	assert.ErrorIs(t, err, context.DeadlineExceeded, "KillOrphans")
	assert.ErrorContains(t, err, "app-1/0")
	r.orphanGrace = 0 // the record was kept for another attempt
	require.NoError(t, r.KillOrphans(t.Context()))
	assert.False(t, running(pid), "the orphan is still running")
}

func TestSignalExactlyChecksStartTime(t *testing.T) {
	r := newRunner(t)
	p := start(t, r, shell(r, "app/0", "exec sleep 600"))
	stat, err := readProc(p.Pid())
	require.NoError(t, err)
	earlier := stat
	earlier.start--
	require.NoError(t, signalExactly(earlier, unix.SIGKILL))
	require.NoError(t, signalExactly(stat, unix.SIGTERM))
	assert.Equal(t, 143, waitFor(t, p).Code, "want the exit code of the second signal")
	waitAllReaped(t, r)
	require.NoError(t, signalExactly(stat, unix.SIGKILL))
}

func FuzzReadRecord(f *testing.F) {
	f.Add([]byte(`{"boot":"b","pidns":"n","name":"x","dir":"/d","pid":5,"start":6}`))
	f.Add([]byte(`{"boot":"b","dir":"/d","pid":1,"start":6}`))
	f.Add([]byte("\n\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		path := filepath.Join(t.TempDir(), "record")
		require.NoError(t, os.WriteFile(path, text, 0o600))
		if rec, err := readRecord(path); err == nil {
			assert.Greater(t, rec.Pid, 1)
			assert.NotZero(t, rec.Start)
			assert.True(t, filepath.IsAbs(rec.Dir), "accepted the directory %q", rec.Dir)
		}
	})
}
