package runner

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftmaster/cluster/testing/capability"
)

func TestStartErrorsHaveHintsAndLeaveNoFiles(t *testing.T) {
	r := newRunner(t)
	script := filepath.Join(r.workDir(), "script")
	require.NoError(t, os.WriteFile(script, []byte("#!/no/such/interpreter\n"), 0o755))
	data := filepath.Join(r.workDir(), "data")
	require.NoError(t, os.WriteFile(data, nil, 0o644))
	for _, c := range []struct {
		name    string
		change  func(*Spec)
		is      error
		mention string
	}{
		{"java", func(s *Spec) { s.Argv[0] = "/opt/none/bin/java" }, unix.ENOENT, "JAVA_HOME"},
		{"interpreter", func(s *Spec) { s.Argv[0] = script }, unix.ENOENT, "interpreter"},
		{"not executable", func(s *Spec) { s.Argv[0] = data }, unix.EACCES, "may not execute"},
		{"argument too big", func(s *Spec) { s.Argv[2] = strings.Repeat("x", 200<<10) }, unix.E2BIG, "ulimit -s"},
		{"dir is a file", func(s *Spec) { s.Dir = data }, unix.ENOTDIR, data},
		{"NUL byte", func(s *Spec) { s.Argv[2] = "a\x00b" }, unix.EINVAL, "/bin/sh"},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := descriptors(t)
			s := shell(r, "app/0", "exit 0")
			c.change(&s)
			s.Header = "header"
			_, err := r.Start(s)
			require.ErrorIs(t, err, c.is)
			require.ErrorContains(t, err, c.mention)
			assert.NotContains(t, err.Error(), "xxxx", "the error repeats arguments")
			assert.LessOrEqual(t, len(err.Error()), 600)
			onlyEntries(t, filepath.Join(r.workDir(), "app", "0"))
			expectRecords(t, r, 0)
			assert.LessOrEqual(t, descriptors(t), before, "open descriptors")
		})
	}
}

func TestScriptWithoutInterpreterLineRuns(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", "")
	s.Argv = []string{s.path("java"), "7"}
	syscall.ForkLock.RLock() // A concurrent fork would keep the script open for writing.
	err := os.WriteFile(s.Argv[0], []byte("exit $1\n"), 0o755)
	syscall.ForkLock.RUnlock()
	require.NoError(t, err)
	assert.Equal(t, 7, waitFor(t, start(t, r, s)).Code, "exit code")
}

// Start does not follow a link or open a pipe that an executor put in place of its log.
func TestHostileLogFiles(t *testing.T) {
	r := newRunner(t)
	s := shell(r, "app/0", "echo evil")
	target := filepath.Join(t.TempDir(), "target")
	require.NoError(t, os.WriteFile(target, []byte("precious"), 0o644))
	require.NoError(t, os.Symlink(target, s.path("stderr")))
	s.TruncateStderr = true
	_, err := r.Start(s)
	assert.ErrorIs(t, err, unix.ELOOP, "symbolic link")
	assert.Equal(t, "precious", read(t, target), "target")
	require.NoError(t, os.Remove(s.path("stderr")))
	require.NoError(t, unix.Mkfifo(s.path("stderr"), 0o600))
	_, err = r.Start(s)
	assert.Error(t, err, "accepted a named pipe as a log file")
	reader, err := os.OpenFile(s.path("stderr"), os.O_RDONLY|unix.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer reader.Close()
	_, err = r.Start(s)
	assert.ErrorContains(t, err, "regular file", "named pipe with a reader")
}

func TestLimitErrorsAreExplained(t *testing.T) {
	for err, mention := range map[error]string{unix.EAGAIN: "pids.max", unix.ENOMEM: "memory",
		unix.EMFILE: "ulimit -n"} {
		assert.Contains(t, execError("/bin/true", err).Error(), mention, "%v", err)
	}
	for err, mention := range map[error]string{unix.ENOSPC: "out of inodes", unix.EDQUOT: "over quota",
		unix.EROFS: "disk error", unix.EACCES: "write access"} {
		wrapped := fileError(&os.PathError{Op: "mkdir", Path: "/w", Err: err})
		text := wrapped.Error()
		assert.Contains(t, text, mention)
		assert.Equal(t, 1, strings.Count(text, "/w"), "mentions of the path in %q", text)
		assert.ErrorIs(t, wrapped, err)
	}
}

func TestUnusableWorkDirectory(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	_, err := openRunner(filepath.Join(file, "work"), "h")
	assert.ErrorIs(t, err, unix.ENOTDIR, "below a file")
	_, err = openRunner("/proc/no-such-work", "h")
	assert.ErrorContains(t, err, "/proc/no-such-work", "in /proc")
	link := filepath.Join(dir, "link")
	state := filepath.Join(hostDir(link, "h"), "1")
	require.NoError(t, os.MkdirAll(state, 0o755))
	require.NoError(t, os.Symlink(file, filepath.Join(state, lockName)))
	_, err = openRunner(link, "h")
	assert.ErrorIs(t, err, unix.ELOOP, "the lock is a link")
}

func tmpfs(t *testing.T, options string) string {
	t.Helper()
	dir := t.TempDir()
	mountTmpfs(t, dir, options)
	return dir
}

func mountTmpfs(t *testing.T, dir, options string) {
	t.Helper()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, options); err != nil {
		capability.Missing(t, "no permission to mount a file system: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

func fill(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "ballast")
	file, err := os.Create(path)
	require.NoError(t, err)
	defer file.Close()
	block := make([]byte, 4096)
	for err == nil {
		_, err = file.Write(block)
	}
	require.ErrorIs(t, err, unix.ENOSPC)
	return path
}

func TestFullDisk(t *testing.T) {
	dir := tmpfs(t, "size=1m")
	r := newRunnerIn(t, filepath.Join(dir, "work"))
	ballast := fill(t, dir)
	s := shell(r, "app/0", "exit 0")
	s.Header = "header"
	_, err := r.Start(s)
	assert.ErrorIs(t, err, unix.ENOSPC, "start on a full disk")
	assert.ErrorContains(t, err, "the disk is full")
	onlyEntries(t, s.Dir)
	// A worker must start on a full disk, because its cleaner may free space.
	stop(t, r)
	again := newRunnerIn(t, r.workDir())
	require.NoError(t, os.Remove(ballast))
	assert.Zero(t, waitFor(t, start(t, again, s)).Code, "exit code")
}

func TestReadOnlyDisk(t *testing.T) {
	dir := tmpfs(t, "size=1m")
	require.NoError(t, unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	_, err := openRunner(filepath.Join(dir, "work"), "h")
	assert.ErrorIs(t, err, unix.EROFS, "read-only")
	assert.ErrorContains(t, err, "disk error")
}

func TestNoInodesLeft(t *testing.T) {
	dir := tmpfs(t, "size=1m,nr_inodes=32")
	r := newRunnerIn(t, filepath.Join(dir, "work"))
	s := shell(r, "app/0", "exit 0")
	var err error
	for i := 0; err == nil; i++ {
		err = os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600)
	}
	_, err = r.Start(s)
	assert.ErrorIs(t, err, unix.ENOSPC, "start without inodes")
	assert.ErrorContains(t, err, "inodes")
}

func TestWorkDirectoryOfAnotherUser(t *testing.T) {
	capability.NeedRoot(t, "change the file system user")
	dir := t.TempDir()
	// The file system user is an attribute of the thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	require.NoError(t, unix.Setfsuid(65534))
	_, err := openRunner(filepath.Join(dir, "work"), "h")
	require.NoError(t, unix.Setfsuid(0))
	assert.ErrorIs(t, err, unix.EACCES, "open without permission")
	assert.ErrorContains(t, err, "needs write access")
}
