package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

const tempPattern = "raftmaster-state-*"

// TempDir creates a data directory in the first of parents that is writable, and returns a function that removes it.
// It also removes the directories that killed processes have left there.
//
// The directory itself stays locked until then, which also keeps systemd-tmpfiles from deleting old files in it.
func TempDir(parents ...string) (dir string, remove func() error, err error) {
	var failures error
	for _, parent := range parents {
		removeAbandoned(parent)
		dir, err := os.MkdirTemp(parent, tempPattern)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		lock, err := lockDir(dir)
		if err != nil {
			return "", nil, errors.Join(err, os.Remove(dir))
		}
		return dir, func() error { return errors.Join(os.RemoveAll(dir), lock.Close()) }, nil
	}
	return "", nil, fmt.Errorf("create a temporary data directory: %w; set TMPDIR or --data-dir", failures)
}

// removeAbandoned ignores errors, because the directories may belong to other users. It skips a directory without an
// identity, which its process may not have locked yet.
func removeAbandoned(parent string) {
	identities, _ := filepath.Glob(filepath.Join(parent, tempPattern, identityFile))
	for _, path := range identities {
		if lock, err := lockDir(filepath.Dir(path)); err == nil {
			_ = os.RemoveAll(lock.Path())
			_ = lock.Close()
		}
	}
}

func lockDir(dir string) (*flock.Flock, error) {
	lock := flock.New(dir, flock.SetFlag(os.O_RDONLY))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	if !locked {
		return nil, fmt.Errorf("lock %s: %w", dir, ErrInUse)
	}
	return lock, nil
}
