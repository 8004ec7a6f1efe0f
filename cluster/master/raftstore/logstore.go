package raftstore

import (
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/raft"
	berrors "go.etcd.io/bbolt/errors"
)

// entryOverhead is the approximate size of an entry without its data, in bytes.
const entryOverhead = 128

func entrySize(e *raft.Log) int64 { return int64(len(e.Data)+len(e.Extensions)) + entryOverhead }

// logStore is the raft.LogStore: raft-boltdb with checksum verification and tracking of failed writes.
//
// It deliberately is not a raft.MonotonicLogStore, for which Raft would delete the whole log whenever it installs a
// snapshot. snapshotStore does that only if the log conflicts with the snapshot.
type logStore struct{ s *Store }

// FirstIndex implements raft.LogStore.
func (l logStore) FirstIndex() (uint64, error) {
	first, _, err := l.bounds()
	return first, err
}

// LastIndex implements raft.LogStore.
func (l logStore) LastIndex() (uint64, error) {
	_, last, err := l.bounds()
	return last, err
}

// bounds hides entries whose removal is pending, or Raft would acknowledge them to a leader.
func (l logStore) bounds() (first, last uint64, err error) {
	first, last, err = l.s.Bounds()
	if from := l.s.attachment().truncateFrom; from > 0 {
		last = min(last, from-1)
	}
	if last < first {
		return 0, 0, err
	}
	return first, last, err
}

// GetLog implements raft.LogStore. It verifies the entry, so that a damaged one is never replicated. Errors other than
// raft.ErrLogNotFound wrap ErrDamaged, unless the store is closed.
func (l logStore) GetLog(index uint64, entry *raft.Log) error {
	err := l.s.log.GetLog(index, entry)
	switch {
	case errors.Is(err, raft.ErrLogNotFound), errors.Is(err, berrors.ErrDatabaseNotOpen):
		return err
	case err != nil:
		err = entryError(index, "%v", err)
	default:
		err = verifyEntry(index, entry)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", l.s.path(LogFile), err)
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l logStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l logStore) StoreLogs(entries []*raft.Log) error {
	s := l.s
	if err := s.checkLogWritable(); err != nil || len(entries) == 0 {
		return err
	}
	defer s.timeAppend(entries)()
	if err := s.writeLog(func() error { return s.log.StoreLogs(entries) }); err != nil {
		s.requireRestart(entries[0].Index, err)
		return err
	}
	for _, e := range entries {
		s.sizes.add(e.Index, entrySize(e))
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (l logStore) DeleteRange(from, to uint64) error {
	if err := l.s.checkLogWritable(); err != nil {
		return err
	}
	return l.s.deleteRange(from, to)
}

// deleteRange removes a prefix or a suffix of the log. A prefix that fails to go is harmless. After a failure on a
// suffix it is unknown where the log ends, so the removal is repeated before Raft reads the log again.
func (s *Store) deleteRange(from, to uint64) error {
	_, last, err := s.Bounds()
	if err != nil {
		s.requireRestart(from, err)
		return err
	}
	if err := s.writeLog(func() error { return s.log.DeleteRange(from, to) }); err != nil {
		if to >= last {
			s.requireRestart(from, err)
		}
		return err
	}
	s.sizes.remove(from, to)
	return nil
}

// Bounds returns the first and last index of the log, or zeros if it is empty.
func (s *Store) Bounds() (first, last uint64, err error) {
	last, err = s.log.LastIndex()
	if err != nil {
		return 0, 0, storageError("read", s.path(LogFile), err)
	}
	if last == 0 {
		return 0, 0, nil
	}
	first, err = s.log.FirstIndex()
	if err != nil {
		return 0, 0, storageError("read", s.path(LogFile), err)
	}
	if first == 0 { // the log was emptied between the two reads
		return 0, 0, nil
	}
	return first, last, nil
}

// Term returns the term of a log entry, or 0 if the log does not contain the entry.
func (s *Store) Term(index uint64) (uint64, error) {
	var entry raft.Log
	err := s.log.GetLog(index, &entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return 0, nil
	}
	return entry.Term, storageError("read", s.path(LogFile), err)
}

// TruncateFrom removes the entry at index and all later ones. Raft must not be running, because it caches the last
// index.
func (s *Store) TruncateFrom(index uint64) error {
	s.logger.Warn("removing log entries that conflict with the committed log", "from", index)
	return s.deleteRange(index, math.MaxUint64)
}

// BytesAfter returns the size of the entries after index, accurate to about 1 MiB.
func (s *Store) BytesAfter(index uint64) int64 { return s.sizes.after(index) }

// TrimTo removes the oldest entries until at most maxBytes remain, but none after snapshotIndex. It complements Raft's
// own compaction, which only counts entries.
func (s *Store) TrimTo(maxBytes int64, snapshotIndex uint64) error {
	to := min(s.sizes.excessThrough(maxBytes), snapshotIndex)
	if to == 0 {
		return nil
	}
	first, _, err := s.Bounds()
	if first == 0 || first > to {
		return err
	}
	s.logger.Info("compacting log to its size limit", "from", first, "to", to)
	return s.deleteRange(first, to)
}
