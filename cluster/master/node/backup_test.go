package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
)

// The copy is complete and next to the directory, however the directory is named, or it does not exist at all.
func TestBackUp(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "data")
	for name, text := range map[string]string{
		"raft.db": "log", "snapshots/1/state.bin": "state", "lost+found/x": "no",
	} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	link := filepath.Join(base, "link")
	require.NoError(t, os.Symlink("data", link))
	t.Chdir(dir)
	now := time.Unix(1e9, 0)
	for name, want := range map[string]string{".": dir, dir + "/": dir, link: link} {
		to, err := backUp(name, "", now)
		require.NoError(t, err, name)
		require.Equal(t, want+".before-recover-20010909T014640", to, name)
		b, err := os.ReadFile(filepath.Join(to, "snapshots/1/state.bin"))
		require.NoError(t, err, name)
		assert.Equal(t, "state", string(b), name)
		_, err = os.Stat(filepath.Join(to, "lost+found"))
		assert.ErrorIs(t, err, fs.ErrNotExist, name)
		_, err = backUp(name, "", now)
		assert.ErrorIs(t, err, fs.ErrExist, "%s, a second time", name)
		require.NoError(t, os.RemoveAll(to))
	}
	other := t.TempDir()
	to, err := backUp(".", other, now)
	require.NoError(t, err)
	assert.Equal(t, filepath.Join(other, "data.before-recover-20010909T014640"), to)
	_, err = backUp(link, filepath.Join(dir, "snapshots"), now)
	assert.ErrorIs(t, err, errCopyInside, "copy into itself")
	require.NoError(t, os.Symlink("/etc/hostname", filepath.Join(dir, "symlink")))
	_, err = backUp(dir, "", now)
	assert.ErrorContains(t, err, "symlink", "directory with a symbolic link")
	_, err = backUp(dir, filepath.Join(base, "nowhere"), now)
	assert.ErrorIs(t, err, ErrBackupFailed, "missing parent")
	for _, pattern := range []string{dir + ".*", dir + "/snapshots/*before*"} {
		left, err := filepath.Glob(pattern)
		require.NoError(t, err)
		assert.Empty(t, left, "a partial copy remains")
	}
}

// An interrupted copy cannot be mistaken for a complete one, and does not block a later attempt.
func TestInterruptedBackUp(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "raft.db"), []byte("log"), 0o600))
	now := time.Unix(1e9, 0)
	name := dir + ".before-recover-20010909T014640"
	require.NoError(t, os.Mkdir(name+partialSuffix, 0o700)) // left by a process killed in the same second
	_, err := backUp(dir, "", now)
	assert.ErrorIs(t, err, ErrBackupFailed, "in the same second")
	_, err = os.Stat(name)
	assert.ErrorIs(t, err, fs.ErrNotExist, "an incomplete copy has the final name")
	to, err := backUp(dir, "", now.Add(time.Second))
	require.NoError(t, err)
	require.NotContains(t, to, partialSuffix)
	_, err = os.Stat(to + partialSuffix)
	assert.ErrorIs(t, err, fs.ErrNotExist, "the partial name still exists")
}

// An offline tool that runs as root leaves no files that the master cannot read.
func TestOfflineToolsPreserveOwner(t *testing.T) {
	capability.NeedRoot(t, "change the owner of a file")
	dir := filepath.Join(t.TempDir(), "data")
	s, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	const owner = 12345
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, owner, owner))
	})
	require.NoError(t, err)
	owned := func(label, dir string) {
		t.Helper()
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			st := info.Sys().(*syscall.Stat_t)
			assert.EqualValues(t, owner, st.Uid, "%s: user of %s", label, path)
			assert.EqualValues(t, owner, st.Gid, "%s: group of %s", label, path)
			return nil
		})
		require.NoError(t, err)
	}
	require.NoError(t, DumpLog(dir, 0, 0, hclog.NewNullLogger(), func(LogEntry) error { return nil }))
	owned("log dump", dir)
	_, err = Recover(context.Background(), RecoverOptions{DataDir: dir, DryRun: true, Logger: hclog.NewNullLogger()})
	assert.ErrorIs(t, err, ErrUnsafe, "never part of a cluster")
	owned("recover", dir)
	to, err := backUp(dir, "", time.Now())
	require.NoError(t, err)
	owned("the copy", to)
}

// The root of a volume often belongs to root, and is writable for the master's group.
func TestRecoveryTakesTheOwnerFromTheFiles(t *testing.T) {
	capability.NeedRoot(t, "change the owner of a file")
	const user, group = 12345, 54321
	for _, dirOwner := range []int{0, 777} {
		m := startAll(t, 1, nil).leader()
		m.c.propose()
		m.kill()
		require.NoError(t, walkDataDir(m.dir, func(root *os.Root, path string, _ fs.FileInfo) error {
			return root.Lchown(path, user, group)
		}))
		require.NoError(t, os.Chown(m.dir, dirOwner, group))

		report, err := Recover(t.Context(), RecoverOptions{DataDir: m.dir, Logger: hclog.NewNullLogger()})
		require.NoError(t, err)
		for dir, rootOwner := range map[string]int{m.dir: dirOwner, report.Backup: user} {
			require.NoError(t, walkDataDir(dir, func(_ *os.Root, path string, info fs.FileInfo) error {
				want := user
				if path == "." {
					want = rootOwner
				}
				st := info.Sys().(*syscall.Stat_t)
				assert.EqualValues(t, want, st.Uid, "user of %s in %s", path, dir)
				assert.EqualValues(t, group, st.Gid, "group of %s in %s", path, dir)
				return nil
			}))
		}
	}
}

// A workaround can restart Raft in a master that has lost its leader, which may be the last survivor.
func TestCommitIndexOutlastsARestartOfRaft(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	survivor := c.followers()[0]
	for _, m := range c.members {
		if m != survivor {
			m.kill()
		}
	}
	n := survivor.node
	before := n.Status()
	old := n.instance.Load()
	n.restartRaft(old, "test", nil)
	eventually.True(t, "the new instance", func() bool { return n.instance.Load() != old })
	after := n.Status()
	assert.GreaterOrEqual(t, after.CommitIndex, before.CommitIndex, "commit index")
	assert.False(t, after.Replaying, "replaying")
}
