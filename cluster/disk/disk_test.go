package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// checkOnlyFile checks the content and the permissions of a file, and that its directory has no other.
func checkOnlyFile(t *testing.T, path, content string, perm fs.FileMode) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("content = %q, %v; want %q", got, err, content)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != perm {
		t.Errorf("mode = %v, want %v", info.Mode(), perm)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("directory = %v, %v; want one file", entries, err)
	}
}

func TestWriteFileIgnoresUmaskAndPreviousPermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, perm := range []fs.FileMode{0o777, 0o600} {
		if err := WriteFile(path, []byte(perm.String()), perm); err != nil {
			t.Fatal(err)
		}
		checkOnlyFile(t, path, perm.String(), perm)
	}
}

func TestFailedReplacementKeepsPreviousFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	failure := errors.New("failure")
	err := ReplaceFile(path, 0o600, func(f *os.File) error {
		if filepath.Dir(f.Name()) != filepath.Dir(path) {
			t.Errorf("the temporary file is %s, want it beside %s", f.Name(), path)
		}
		_, err := f.WriteString("new")
		return errors.Join(err, failure)
	})
	if !errors.Is(err, failure) {
		t.Errorf("ReplaceFile() = %v, want %v", err, failure)
	}
	checkOnlyFile(t, path, "old", 0o600)
}

func TestSpaceOf(t *testing.T) {
	dir := t.TempDir()
	if s, err := SpaceOf(dir); err != nil || s.Available < 0 || s.Available > s.Free || s.Free > s.Total {
		t.Errorf("SpaceOf() = %+v, %v", s, err)
	}
	if _, err := SpaceOf(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("SpaceOf(missing directory) = %v, want ErrNotExist", err)
	}
}
