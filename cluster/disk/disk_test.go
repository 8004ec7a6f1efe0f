package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkOnlyFile checks the content and the permissions of a file, and that its directory has no other.
func checkOnlyFile(t *testing.T, path, content string, perm fs.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, content, string(got), "content")
	info, err := os.Stat(path)
	require.NoError(t, err)
	assert.Equal(t, perm, info.Mode().Perm(), "mode")
	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	assert.Len(t, entries, 1, "directory")
}

func TestWriteFileIgnoresUmaskAndPreviousPermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, perm := range []fs.FileMode{0o777, 0o600} {
		require.NoError(t, WriteFile(path, []byte(perm.String()), perm))
		checkOnlyFile(t, path, perm.String(), perm)
	}
}

func TestFailedReplacementKeepsPreviousFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, WriteFile(path, []byte("old"), 0o600))
	failure := errors.New("failure")
	err := ReplaceFile(path, 0o600, func(f *os.File) error {
		assert.Equal(t, filepath.Dir(path), filepath.Dir(f.Name()), "directory of the temporary file")
		_, err := f.WriteString("new")
		return errors.Join(err, failure)
	})
	assert.ErrorIs(t, err, failure)
	checkOnlyFile(t, path, "old", 0o600)
}

func TestSpaceOf(t *testing.T) {
	dir := t.TempDir()
	s, err := SpaceOf(dir)
	require.NoError(t, err)
	require.GreaterOrEqual(t, s.Available, int64(0))
	assert.LessOrEqual(t, s.Available, s.Free)
	assert.LessOrEqual(t, s.Free, s.Total)
	_, err = SpaceOf(filepath.Join(dir, "missing"))
	assert.ErrorIs(t, err, fs.ErrNotExist, "SpaceOf(missing directory)")
}
