package raftstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
)

// dirWithSnapshots returns a data directory whose log starts at first, and the paths of its two snapshots.
func dirWithSnapshots(t *testing.T, first uint64) (dir, older, newest string) {
	dir = t.TempDir()
	s := open(t, dir)
	fill(t, s, first, 50, 2)
	older = filepath.Join(dir, snapshotDir, snapshot(t, s, 20, 2))
	newest = filepath.Join(dir, snapshotDir, snapshot(t, s, 40, 2))
	require.NoError(t, s.Close())
	return dir, older, newest
}

func assertNotDamage(t *testing.T, dir, path string, cause error) {
	t.Helper()
	for _, readOnly := range []bool{true, false} {
		err := openAndClose(dir, readOnly)
		assert.ErrorIs(t, err, ErrStorage, path)
		assert.ErrorIs(t, err, cause, path)
		assert.ErrorContains(t, err, path)
		assert.NoDirExists(t, filepath.Join(dir, damagedDir), path)
	}
}

func TestSnapshotWithoutPermissionIsKept(t *testing.T) {
	capability.DropRoot(t)
	for name, first := range map[string]uint64{"complete log": 1, "compacted log": 41} {
		t.Run(name, func(t *testing.T) {
			dir, older, newest := dirWithSnapshots(t, first)
			for _, path := range []string{newest, newest + "/meta.json", newest + "/state.bin", older} {
				require.NoError(t, os.Chmod(path, 0))
				assertNotDamage(t, dir, path, fs.ErrPermission)
				require.NoError(t, os.Chmod(path, 0o700))
			}
			meta, err := open(t, dir).NewestSnapshot()
			require.NoError(t, err)
			assert.EqualValues(t, 40, meta.Index)
		})
	}
}

// The older snapshot may be all that is needed. A loop of links stands for any failure of a system call.
func TestDamagedSnapshotStaysWhileTheOlderCannotBeOpened(t *testing.T) {
	t.Parallel()
	dir, older, newest := dirWithSnapshots(t, 21)
	damageSnapshot(t, dir, filepath.Base(newest))
	path := filepath.Join(older, snapshotState)
	require.NoError(t, os.Remove(path))
	require.NoError(t, os.Symlink(path, path))
	assertNotDamage(t, dir, path, syscall.ELOOP)
}

func TestSnapshotThatLacksAFileIsSetAside(t *testing.T) {
	t.Parallel()
	for _, name := range []string{snapshotMeta, snapshotState} {
		dir, _, newest := dirWithSnapshots(t, 21)
		require.NoError(t, os.Remove(filepath.Join(newest, name)))
		open(t, dir)
		assert.DirExists(t, filepath.Join(dir, damagedDir, filepath.Base(newest)), name)
	}
}
