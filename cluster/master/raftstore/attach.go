package raftstore

import (
	"errors"
	"fmt"
	"math"
	"syscall"
	"time"
)

// termRetryInterval is the time between attempts to save a new term.
const termRetryInterval = 250 * time.Millisecond

var errDetached = fmt.Errorf("%w: Raft is shutting down", ErrStorage)

// attachment is the state of the Raft instance that uses the store.
type attachment struct {
	done     chan struct{} // closed by Detach; nil before the first Attach
	detached bool

	failure      error  // the first failed log write
	truncateFrom uint64 // if not 0, the log must be truncated here before the next instance reads it
	termErr      error  // why the new term is not saved yet, while Raft waits for it
}

func (s *Store) attachment() attachment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attached
}

// Attach prepares the store for a Raft instance that is about to start.
//
// Raft reads the end of the log, the term and the membership once, and then relies on its cached copies. A failed write
// can leave them different from the disk, so two rules apply until Detach (ADR 0027):
//
//   - After a failed log write, all further ones are rejected and RestartReason reports the failure.
//   - Saving a new term is retried until it succeeds, because Raft panics if it fails.
//
// Attach removes entries that the previous instance's failed writes may have left behind. If that fails too, they
// are hidden from Raft and RestartReason is set again.
func (s *Store) Attach() {
	s.mu.Lock()
	from := s.attached.truncateFrom
	s.attached = attachment{done: make(chan struct{})}
	s.mu.Unlock()
	if from > 0 {
		if err := s.deleteRange(from, math.MaxUint64); err != nil {
			s.requireRestart(0, err)
			return
		}
	}
	if err := s.dropLogBehindSnapshot(); err != nil {
		s.requireRestart(0, err)
	}
}

// dropLogBehindSnapshot empties a log that ends before the newest snapshot. This happens if the process exits or the
// disk fails between installing a snapshot and clearing the log (see snapshotStore). As leader, this node could
// otherwise replicate entries that conflict with the snapshot.
func (s *Store) dropLogBehindSnapshot() error {
	snap, err := s.NewestSnapshot()
	if err != nil {
		return err
	}
	first, last, err := s.Bounds()
	if last == 0 || last >= snap.Index {
		return err
	}
	s.logger.Info("discarding log that ends before the newest snapshot",
		"from", first, "to", last, "snapshot_index", snap.Index)
	return s.deleteRange(first, last)
}

// Detach releases a Raft instance that is shutting down from waiting for the disk, and rejects its further writes.
func (s *Store) Detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := &s.attached; a.done != nil && !a.detached {
		a.detached = true
		close(a.done)
	}
}

// RestartReason returns the failed log write after which Raft must be restarted, or nil.
func (s *Store) RestartReason() error { return s.attachment().failure }

// TermError returns the reason why Raft is blocked saving a new term, or nil.
func (s *Store) TermError() error { return s.attachment().termErr }

// requireRestart records a failed log write. If from is not 0, the entries from that index on are in doubt.
func (s *Store) requireRestart(from uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.attached
	if a.done == nil {
		return // no Raft instance has cached anything
	}
	if a.failure == nil {
		a.failure = err
	}
	if from > 0 && (a.truncateFrom == 0 || from < a.truncateFrom) {
		a.truncateFrom = from
	}
}

// checkLogWritable rejects a write by a Raft instance whose cached state may differ from the log.
func (s *Store) checkLogWritable() error {
	a := s.attachment()
	switch {
	case a.detached:
		return errDetached
	case a.failure != nil:
		return fmt.Errorf("log is read-only until Raft restarts: %w", a.failure)
	}
	return nil
}

// checkStableWritable runs before each write of the term or a vote.
func (s *Store) checkStableWritable() error {
	s.injectDelay()
	if s.attachment().detached {
		return errDetached
	}
	// A full disk does not affect stable.db, whose space is reserved.
	if err := s.injectedFault(); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

// retryTerm calls save until it succeeds. After Detach it reports success without having saved the term, to keep Raft
// from panicking; that is safe because the store and the transport reject everything that could depend on the term.
// If no Raft instance is attached, save is called once.
func (s *Store) retryTerm(save func() error) error {
	done := s.attachment().done
	for {
		err := save()
		if done == nil {
			return err
		}
		s.setTermError(err)
		if err == nil {
			return nil
		}
		select {
		case <-done:
			return nil
		case <-time.After(termRetryInterval):
		}
	}
}

func (s *Store) setTermError(err error) {
	s.mu.Lock()
	previous := s.attached.termErr
	s.attached.termErr = err
	s.mu.Unlock()
	s.reportHealthChange(stableFile, previous, err)
}
