package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
)

// The copy is complete and next to the directory, however the directory is named, or it does not exist at all.
func TestBackUp(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "data")
	for name, text := range map[string]string{
		"raft.db": "log", "snapshots/1/state.bin": "state", "lost+found/x": "no",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(base, "link")
	if err := os.Symlink("data", link); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	now := time.Unix(1e9, 0)
	for name, want := range map[string]string{".": dir, dir + "/": dir, link: link} {
		to, err := backUp(name, "", now)
		if err != nil || to != want+".before-recover-20010909T014640" {
			t.Fatalf("%s: %s, %v", name, to, err)
		}
		if b, err := os.ReadFile(filepath.Join(to, "snapshots/1/state.bin")); err != nil || string(b) != "state" {
			t.Errorf("%s: %q, %v", name, b, err)
		}
		if _, err := os.Stat(filepath.Join(to, "lost+found")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := backUp(name, "", now); !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s, a second time: %v", name, err)
		}
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
	}
	other := t.TempDir()
	if to, err := backUp(".", other, now); err != nil ||
		to != filepath.Join(other, "data.before-recover-20010909T014640") {
		t.Errorf("%s, %v", to, err)
	}
	if _, err := backUp(link, filepath.Join(dir, "snapshots"), now); !errors.Is(err, errCopyInside) {
		t.Errorf("copy into itself = %v, want errCopyInside", err)
	}
	if err := os.Symlink("/etc/hostname", filepath.Join(dir, "symlink")); err != nil {
		t.Fatal(err)
	}
	if _, err := backUp(dir, "", now); err == nil || !strings.Contains(err.Error(), "symlink") {
		t.Errorf("directory with a symbolic link: %v", err)
	}
	if _, err := backUp(dir, filepath.Join(base, "nowhere"), now); !errors.Is(err, ErrBackupFailed) {
		t.Errorf("missing parent = %v, want ErrBackupFailed", err)
	}
	for _, pattern := range []string{dir + ".*", dir + "/snapshots/*before*"} {
		if left, err := filepath.Glob(pattern); err != nil || len(left) != 0 {
			t.Errorf("a partial copy remains: %v, %v", left, err)
		}
	}
}

// An interrupted copy cannot be mistaken for a complete one, and does not block a later attempt.
func TestInterruptedBackUp(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := errors.Join(os.MkdirAll(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "raft.db"), []byte("log"), 0o600)); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1e9, 0)
	name := dir + ".before-recover-20010909T014640"
	if err := os.Mkdir(name+partialSuffix, 0o700); err != nil { // left by a process killed in the same second
		t.Fatal(err)
	}
	if _, err := backUp(dir, "", now); !errors.Is(err, ErrBackupFailed) {
		t.Errorf("in the same second: %v", err)
	}
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an incomplete copy has the final name: %v", err)
	}
	to, err := backUp(dir, "", now.Add(time.Second))
	if err != nil || strings.Contains(to, partialSuffix) {
		t.Fatalf("%s, %v", to, err)
	}
	if _, err := os.Stat(to + partialSuffix); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the partial name still exists: %v", err)
	}
}

// An offline tool that runs as root leaves no files that the master cannot read.
func TestOfflineToolsPreserveOwner(t *testing.T) {
	capability.NeedRoot(t, "change the owner of a file")
	dir := filepath.Join(t.TempDir(), "data")
	s, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	const owner = 12345
	if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, owner, owner))
	}); err != nil {
		t.Fatal(err)
	}
	owned := func(label, dir string) {
		t.Helper()
		if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			if st, ok := info.Sys().(*syscall.Stat_t); !ok || st.Uid != owner || st.Gid != owner {
				t.Errorf("%s: %s belongs to user %d", label, path, st.Uid)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := DumpLog(dir, 0, 0, hclog.NewNullLogger(), func(LogEntry) error { return nil }); err != nil {
		t.Fatal(err)
	}
	owned("log dump", dir)
	if _, err := Recover(context.Background(),
		RecoverOptions{DataDir: dir, DryRun: true, Logger: hclog.NewNullLogger()}); !errors.Is(err, ErrUnsafe) {
		t.Errorf("never part of a cluster: %v", err)
	}
	owned("recover", dir)
	to, err := backUp(dir, "", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	owned("the copy", to)
}
