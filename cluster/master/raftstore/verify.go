package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

func boltOptions(readOnly bool) *bbolt.Options {
	return &bbolt.Options{
		Timeout: defaultLockTimeout, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true, ReadOnly: readOnly,
	}
}

// boltError classifies an error from opening a bolt file.
func boltError(path string, err error) error {
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("%w: %s is locked by another process", ErrInUse, path)
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum),
		errors.Is(err, berrors.ErrVersionMismatch):
		return damagedError(path, "%v (if raftmaster did not write this file, use another --data-dir)", err)
	}
	return storageError("open", path, err)
}

// recoverDamage turns a panic or a memory fault into an ErrDamaged. bbolt reads pages through a memory map without
// validating them, so a damaged file causes both. Use it as: defer recoverDamage(path, &err)().
func recoverDamage(path string, err *error) func() {
	old := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			*err = damagedError(path, "unreadable: %v", r)
		}
	}
}

// checkBolt rejects a bolt file that is corrupt, truncated or written by another program. It also rejects a missing
// file once the node has joined a cluster: an empty log or a lost vote would break Raft's guarantees.
func (s *Store) checkBolt(path string) (err error) {
	defer recoverDamage(path, &err)()
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		if id := s.identity.ClusterID; id != "" {
			return damagedError(path, "missing or empty, although this node belongs to cluster %s", id)
		}
		return nil
	}
	if err != nil {
		return storageError("stat", path, err)
	}
	db, err := bbolt.Open(path, 0o600, boltOptions(true))
	if err != nil {
		return boltError(path, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return damagedError(path, "truncated to %d of %d bytes", info.Size(), tx.Size())
		}
		return checkPages(path, tx)
	})
}

// checkPages reads every page in use. bbolt does the same in Check and when it opens a file for writing, but on a
// goroutine of its own, where a panic cannot be recovered.
func checkPages(path string, tx *bbolt.Tx) error {
	err := tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		if name := string(name); name != "logs" && name != stableBucket { // the buckets of raft-boltdb
			return fmt.Errorf("%w: %s has the unknown bucket %q; check --data-dir", ErrForeign, path, name)
		}
		return b.ForEach(func(_, _ []byte) error { return nil })
	})
	if err != nil {
		return err
	}
	for problem := range tx.Check() {
		err = errors.Join(err, problem)
	}
	if err != nil {
		return damagedError(path, "%v", err)
	}
	return nil
}

// verifyLog reads the whole log once, because Raft panics on an entry that it cannot read. It checks the checksums,
// that terms never decrease, and that there is no gap after the newest snapshot. It also initializes s.sizes.
//
// A damaged entry that the snapshot covers is removed with all earlier ones, or skipped if the store is read-only.
func (s *Store) verifyLog() (err error) {
	path := s.path(LogFile)
	defer recoverDamage(path, &err)()
	first, last, err := s.Bounds()
	if err != nil {
		return err
	}
	snap, err := s.NewestSnapshot()
	if err != nil {
		return err
	}
	if last > snap.Index && first > snap.Index+1 {
		return damagedError(path, "the log starts at entry %d, but the newest snapshot ends at %d", first, snap.Index)
	}
	s.sizes = &logSizes{}
	if from := s.opts.UnverifiedFrom; from > 0 {
		last = min(last, from-1)
	}
	var prevTerm, dropThrough uint64
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		err := s.Logs().GetLog(i, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound) && i <= snap.Index:
			continue // never read, because the snapshot covers it
		case errors.Is(err, raft.ErrLogNotFound):
			err = fmt.Errorf("read %s: %w", path, entryError(i, "missing"))
		case err == nil && entry.Term < prevTerm:
			err = fmt.Errorf("read %s: %w", path, entryError(i, "term %d follows term %d", entry.Term, prevTerm))
		}
		switch {
		case err == nil:
			prevTerm = entry.Term
			s.sizes.add(i, entrySize(&entry))
		case i <= snap.Index:
			prevTerm, dropThrough = 0, i
		default:
			return err
		}
	}
	if dropThrough == 0 || s.opts.ReadOnly {
		return nil
	}
	s.logger.Error("removing damaged log entries that the snapshot covers; check the disk",
		"path", path, "through", dropThrough, "snapshot_index", snap.Index)
	return s.deleteRange(first, dropThrough)
}

// verifyEntry checks the entry that is stored under index.
func verifyEntry(index uint64, entry *raft.Log) (err error) {
	switch {
	case entry.Index != index:
		return entryError(index, "stored with index %d", entry.Index)
	case entry.Type > raft.LogConfiguration:
		return entryError(index, "unknown type %d", entry.Type)
	case entry.Type == raft.LogCommand:
		_, err = VerifyChecksum(index, entry.Data)
	case entry.Type == raft.LogConfiguration:
		defer func() {
			if cause := recover(); cause != nil { // Raft's only way to report an invalid configuration
				err = entryError(index, "%v", cause)
			}
		}()
		raft.DecodeConfiguration(entry.Data)
	}
	return err
}
