package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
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

// ReadIdentity returns the identity in dir, or the zero value if there is none. It takes no lock.
func ReadIdentity(dir string) (Identity, error) {
	s := &Store{opts: Options{Dir: dir, ReadOnly: true}}
	if _, err := os.Stat(s.path(identityFile)); errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil
	}
	err := s.loadIdentity()
	return s.identity, err
}

// ReadMembers returns the latest Raft configuration in dir, and leaves dir as it is. It fails as Open does.
func ReadMembers(dir string) (members []Server, err error) {
	s, err := Open(Options{Dir: dir, Logger: hclog.NewNullLogger(), ReadOnly: true, sharedLock: true})
	if err != nil {
		return nil, err
	}
	latest, err := s.latestConfiguration()
	for _, server := range latest.Servers {
		members = append(members, Server{ID: string(server.ID), Address: string(server.Address)})
	}
	return members, errors.Join(err, s.Close())
}

func (s *Store) latestConfiguration() (raft.Configuration, error) {
	snap, err := s.NewestSnapshot()
	if err != nil {
		return raft.Configuration{}, err
	}
	_, last, err := s.Bounds()
	if err != nil {
		return raft.Configuration{}, err
	}
	for i := last; i > snap.Index; i-- {
		var entry raft.Log
		if err := s.Logs().GetLog(i, &entry); err != nil {
			return raft.Configuration{}, err
		}
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data), nil
		}
	}
	return snap.Configuration, nil
}
