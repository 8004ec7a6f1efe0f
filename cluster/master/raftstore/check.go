package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
)

// Check returns the error with which Open would fail, other than ErrInUse, and leaves dir as it is. used reports
// whether a master has run in dir.
func Check(dir string) (used bool, err error) {
	for _, name := range []string{identityFile, LogFile, stableFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			used = true
		}
	}
	if used {
		if err := openAndClose(dir, true); err != nil && !errors.Is(err, ErrInUse) {
			return true, err
		}
	}
	return used, checkWritable(dir)
}

// checkWritable creates a store in dir or, if that does not exist yet, in its nearest parent, and removes it.
func checkWritable(dir string) error {
	parent := dir
	trial, err := os.MkdirTemp(parent, ".raftmaster-check-")
	for errors.Is(err, fs.ErrNotExist) && parent != filepath.Dir(parent) {
		parent = filepath.Dir(parent)
		trial, err = os.MkdirTemp(parent, ".raftmaster-check-")
	}
	if err != nil {
		return storageError("write to the data directory", dir, err)
	}
	return errors.Join(openAndClose(trial, false), os.RemoveAll(trial))
}

func openAndClose(dir string, readOnly bool) error {
	s, err := Open(Options{Dir: dir, Logger: hclog.NewNullLogger(), ReadOnly: readOnly})
	if err != nil {
		return err
	}
	return s.Close()
}
