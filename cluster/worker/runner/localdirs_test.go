package runner

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLocalDirs(t *testing.T) {
	r := newRunner(t)
	base := t.TempDir()
	file := filepath.Join(base, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	a, b := filepath.Join(base, "a"), filepath.Join(base, "b")
	l, err := r.NewLocalDirs([]string{a, "", a, filepath.Join(file, "x"), b})
	require.NoError(t, err)
	assert.False(t, exists(a), "directory created before its first use")
	first, err := l.Create("app-1")
	require.NoError(t, err)
	require.Len(t, first, 2)
	again, err := l.Create("app-1")
	require.NoError(t, err)
	require.Len(t, again, 2)
	assert.NotEqual(t, first[0], again[0], "executors of one application share directories")
	assert.NotEqual(t, first[1], again[1])
	other, err := l.Create("app-2")
	require.NoError(t, err)
	assert.Equal(t, filepath.Dir(first[0]), filepath.Dir(other[0]))
	assert.NotEqual(t, first[0], other[0])
	const uuid = `[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`
	shape := regexp.MustCompile(`^` + regexp.QuoteMeta(a) + `/spark-` + uuid + `/executor-` + uuid + `$`)
	assert.Regexp(t, shape, first[0], "path")
	for _, dir := range []string{first[0], filepath.Dir(first[0]), first[1]} {
		info, err := os.Stat(dir)
		require.NoError(t, err)
		assert.Equal(t, os.ModeDir|0o700, info.Mode(), "mode of %s", dir)
	}
	precious := filepath.Join(base, "precious")
	require.NoError(t, os.WriteFile(precious, nil, 0o644))
	require.NoError(t, os.Symlink(base, filepath.Join(first[0], "link")))
	used, unused := func(id string) bool { return id == "app-1" }, func(string) bool { return false }
	require.NoError(t, l.Remove("app-1", used))
	assert.DirExists(t, first[0], "Remove of an application in use")
	require.NoError(t, l.Remove("app-1", unused))
	assert.NoDirExists(t, first[0], "after removal")
	assert.NoDirExists(t, again[1], "after removal")
	assert.DirExists(t, other[0], "after removal")
	assert.FileExists(t, precious)
	assert.NoError(t, l.Remove("app-1", unused))
	next, err := l.Create("app-1")
	require.NoError(t, err)
	assert.NotEqual(t, first[0], next[0], "Create after Remove")
	assert.DirExists(t, next[0], "Create after Remove")
	require.NoError(t, l.Close())
	assert.NoDirExists(t, filepath.Dir(first[0]), "after close")
	assert.DirExists(t, a, "after close")
	expectListed(t, l)
}
func expectListed(t *testing.T, l *LocalDirs, want ...string) {
	t.Helper()
	var got []string
	require.NoError(t, readJSON(l.listPath, &got))
	assert.Equal(t, strings.Join(want, "\n"), strings.Join(got, "\n"), "listed directories")
}

func TestLocalDirsAllFail(t *testing.T) {
	r := newRunner(t)
	_, err := r.NewLocalDirs([]string{""})
	assert.Error(t, err, "accepted an empty list of roots")
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	l, err := r.NewLocalDirs([]string{file})
	require.NoError(t, err)
	dirs, err := l.Create("app-1")
	assert.Error(t, err, "created %v below a file", dirs)
	require.NoError(t, os.Remove(file))
	dirs, err = l.Create("app-1")
	require.NoError(t, err)
	assert.Len(t, dirs, 1, "after the root became usable")
}

// The list of local directories is written after the children have exited, so the next worker must still be locked out.
func TestLedgerStaysLockedUntilTheLocalDirsAreGone(t *testing.T) {
	t.Parallel()
	work := t.TempDir()
	r := newRunnerIn(t, work)
	l, err := r.NewLocalDirs([]string{t.TempDir()})
	require.NoError(t, err)
	_, err = l.Create("app")
	require.NoError(t, err)
	require.NoError(t, r.Shutdown(0))
	assert.NotEqual(t, r.ledger.dir, newRunnerIn(t, work).ledger.dir, "the ledger was taken over before Close")
	require.NoError(t, l.Close())
	require.NoError(t, r.Close())
	expectListed(t, l)
	newRunnerIn(t, work)
}

// The next worker removes the directories of a killed one, but no other path in a corrupt list.
func TestLocalDirsOfAKilledWorker(t *testing.T) {
	work, root := t.TempDir(), t.TempDir()
	r := newRunnerIn(t, work)
	l, err := r.NewLocalDirs([]string{root})
	require.NoError(t, err)
	dirs, err := l.Create("app-1")
	require.NoError(t, err)
	stop(t, r) // without l.Close
	victim := filepath.Join(root, "data")
	require.NoError(t, os.Mkdir(victim, 0o755))
	require.NoError(t, writeJSON(l.listPath, []string{filepath.Dir(dirs[0]), victim, "relative", "/", root}))
	next := newRunnerIn(t, work)
	l, err = next.NewLocalDirs([]string{root})
	require.NoError(t, err)
	mine, err := l.Create("app-2")
	require.NoError(t, err)
	require.NoError(t, l.RemoveLeftovers(t.Context()))
	assert.NoDirExists(t, filepath.Dir(dirs[0]))
	assert.DirExists(t, victim)
	assert.DirExists(t, mine[0])
	expectListed(t, l, filepath.Dir(mine[0]))
}

func TestRemoveScratch(t *testing.T) {
	const blocks = "blockmgr-1/0a/"
	shuffle := []string{blocks + "shuffle_0_1_0.checksum.ADLER32", blocks + "shuffle_0_1_0.data",
		blocks + "shuffle_0_1_0.index"}
	scratch := []string{blocks + "temp_local_1", blocks + "shuffle_0_2_0.data.1f-2e", "blockmgr-1/0b/broadcast_1",
		"spark-1/userFiles-1/shuffle_0_1_0.data"}
	cached := []string{blocks + "rdd_1_0"}
	for name, c := range map[string]struct {
		files, want []string
		keepRDDs    bool
	}{
		"shuffle files stay": {slices.Concat(shuffle, scratch, cached), shuffle, false},
		"served blocks stay": {slices.Concat(scratch, cached), cached, true},
		"nothing stays":      {slices.Concat(scratch, cached), nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunner(t)
			l, err := r.NewLocalDirs([]string{t.TempDir()})
			require.NoError(t, err)
			dirs, err := l.Create("app")
			require.NoError(t, err)
			for _, name := range c.files {
				require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dirs[0], name)), 0o700))
				require.NoError(t, os.WriteFile(filepath.Join(dirs[0], name), nil, 0o600))
			}
			outside := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(outside, "precious"), nil, 0o600))
			require.NoError(t, os.Symlink(outside, filepath.Join(dirs[0], "link")))

			require.NoError(t, l.RemoveScratch("app", dirs, c.keepRDDs))
			var left []string
			for _, path := range glob(dirs[0], "*/*/*") {
				left = append(left, strings.TrimPrefix(path, dirs[0]+"/"))
			}
			assert.Equal(t, c.want, left)
			assert.FileExists(t, filepath.Join(outside, "precious"))
			remains := c.want != nil
			assert.Equal(t, remains, exists(dirs[0]), "whether the directory exists")
			assert.Equal(t, remains, len(l.apps) > 0, "known applications: %v", l.apps)
			require.NoError(t, l.Remove("app", func(string) bool { return false }))
			assert.False(t, exists(dirs[0]), "files outlast their application")
		})
	}
}
