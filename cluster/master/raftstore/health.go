package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/disk"
)

const (
	// SyncsPerWrite is the number of syncs in one write: bbolt syncs the data and then the page that points to it.
	SyncsPerWrite = 2
	// StallWrites times the usual duration of a write is the least that counts as a stall. A commit takes two writes in
	// a row, and each may have to wait for another.
	StallWrites = 5
)

const (
	// The disk counts as slow after at least slowWrites consecutive slow writes over at least slowPeriod.
	slowWrites = 3
	slowPeriod = 5 * time.Second
	// largeAppendBytes is the size above which an append may take long without counting as slow.
	largeAppendBytes = 1 << 20
	// largeAppendTime is the time that an append is allowed for each largeAppendBytes.
	largeAppendTime = 50 * time.Millisecond
	// writeTestBytes is the size of the write that tests whether the disk has recovered: about one batch of entries.
	writeTestBytes = 256 << 10
	// writeTestAfter is the time without a write after which CheckDisk tries one.
	writeTestAfter = 2 * time.Second
	// minFreeBytes is the free space below which the log is not written, so that an idle node notices a full disk too.
	// Writes resume at twice as much, so that a nearly full disk does not flap.
	minFreeBytes = 2 << 20
)

// health is the observed state of the disk.
type health struct {
	writeErr    error         // the result of the last log write
	checkErr    error         // the directory is gone or full; no write is attempted while this is set
	appendStart time.Time     // of the append in progress, if any
	checkStart  time.Time     // of the disk check in progress, if any
	allowance   time.Duration // for the size of the append in progress
	lastWrite   time.Time
	recent      [slowWrites]time.Duration // the durations of the last writes, the newest first
	slow        slowRun
}

// slowRun is a sequence of consecutive slow writes.
type slowRun struct {
	count int
	start time.Time
	last  time.Duration
}

func (s *Store) healthState() health {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.health
}

// timeAppend records the start of an append and returns a function that records its end. Raft runs one at a time.
func (s *Store) timeAppend(entries []*raft.Log) (done func()) {
	var bytes int64
	for _, e := range entries {
		bytes += entrySize(e)
	}
	start := time.Now()
	h := &s.health
	s.mu.Lock()
	defer s.mu.Unlock()
	h.appendStart = start
	h.allowance = time.Duration(bytes/largeAppendBytes) * largeAppendTime
	return func() {
		s.mu.Lock()
		h.appendStart = time.Time{}
		h.allowance = 0
		succeeded := h.writeErr == nil
		s.mu.Unlock()
		if succeeded && bytes <= largeAppendBytes {
			s.measureWrite(start, 1)
		}
	}
}

// measureWrite records the duration of a successful write. It replaces the given number of the earlier ones.
func (s *Store) measureWrite(start time.Time, weight int) {
	took := time.Since(start)
	h := &s.health
	s.mu.Lock()
	defer s.mu.Unlock()
	for range weight {
		copy(h.recent[1:], h.recent[:])
		h.recent[0] = took
	}
	if took < s.opts.SlowAfter {
		h.slow = slowRun{}
		return
	}
	if h.slow.count == 0 {
		h.slow.start = start
	}
	h.slow.count++
	h.slow.last = took
}

// WriteTime returns how long a small write takes: the shortest of the last few, so that a single stall does not count.
// It is 0 until there have been that many.
func (s *Store) WriteTime() time.Duration {
	recent := s.healthState().recent
	return slices.Min(recent[:])
}

// SlowWrite returns the duration of the last write if all writes of the last few seconds were slow, and otherwise 0.
func (s *Store) SlowWrite() time.Duration {
	if run := s.healthState().slow; run.count >= slowWrites && time.Since(run.start) >= slowPeriod {
		return run.last
	}
	return 0
}

// PendingWrite returns for how long the append or the disk check in progress has been running, or 0. It leaves out the
// time that the size of a large append explains.
func (s *Store) PendingWrite() (took time.Duration) {
	h := s.healthState()
	for _, start := range []time.Time{h.appendStart, h.checkStart} {
		if !start.IsZero() {
			took = max(took, time.Since(start)-h.allowance)
		}
	}
	return took
}

// Hung returns an error that wraps ErrHung while PendingWrite exceeds both Options.HangAfter and StallWrites times
// WriteTime. It does not access the disk.
func (s *Store) Hung() error {
	if took := s.PendingWrite(); took > max(s.opts.HangAfter, StallWrites*s.WriteTime()) {
		return storageError("write", s.path(LogFile), fmt.Errorf("%w for %v", ErrHung, took.Round(time.Second)))
	}
	return nil
}

// Health returns the reason why Raft cannot write at the moment, or nil. It does not access the disk.
func (s *Store) Health() error {
	if err := s.Hung(); err != nil {
		return err
	}
	if err := s.healthState().writeErr; err != nil {
		return err
	}
	if err := s.TermError(); err != nil {
		return err
	}
	return s.RestartReason()
}

// CheckDisk checks that the data directory still exists and has free space. Unless a recent write succeeded, it also
// tries a write. Call it periodically, from one goroutine: an idle node would otherwise notice neither a fault nor its
// end.
func (s *Store) CheckDisk() error { return s.checkDisk(writeTestAfter, 1) }

// TestWrite is like CheckDisk, but always tries a write. WriteTime is then the duration of that write, so that it shows
// a disk that has only just become slow.
func (s *Store) TestWrite() error { return s.checkDisk(0, slowWrites) }

func (s *Store) setCheckStart(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.health.checkStart = t
}

func (s *Store) checkDisk(idle time.Duration, weight int) error {
	if err := s.Hung(); err != nil {
		return s.recordWrite(err) // another write would block as well
	}
	s.setCheckStart(time.Now())
	defer s.setCheckStart(time.Time{})
	err := s.checkDirectory()
	s.mu.Lock()
	s.health.checkErr = err
	healthy := s.health.writeErr == nil
	s.mu.Unlock()
	if err != nil {
		return s.recordWrite(err)
	}
	// An append that is under way tests the disk as well, and a slow one must not be delayed further.
	h := s.healthState()
	busy := idle > 0 && !h.appendStart.IsZero()
	if healthy && (busy || time.Since(h.lastWrite) < idle) {
		return nil
	}
	start := time.Now()
	if err := s.writeLog(func() error { return s.writeTest(healthy) }); err != nil {
		return err
	}
	if healthy { // otherwise the test was several writes
		s.measureWrite(start, weight)
	}
	return nil
}

// checkDirectory checks that the data directory still exists and has free space.
func (s *Store) checkDirectory() error {
	if err := s.checkPresent(); err != nil {
		return err
	}
	return s.checkFreeSpace()
}

// writeTest writes to the log file without changing the log. A disk that was not healthy must take writeTestBytes.
func (s *Store) writeTest(healthy bool) error {
	key := []byte("write-test")
	if !healthy {
		if err := s.log.Set(key, make([]byte, writeTestBytes)); err != nil {
			return err
		}
	}
	return s.log.Set(key, nil)
}

// writeLog runs a write to the log file and records the result.
func (s *Store) writeLog(write func() error) error {
	return s.recordWrite(storageError("write", s.path(LogFile), s.attemptWrite(write)))
}

func (s *Store) attemptWrite(write func() error) error {
	s.injectDelay()
	if err := s.healthState().checkErr; err != nil {
		return err
	}
	if err := s.injectedFault(); err != nil {
		return err
	}
	return write()
}

// recordWrite stores the result of a log write and returns it.
func (s *Store) recordWrite(err error) error {
	s.mu.Lock()
	previous := s.health.writeErr
	s.health.writeErr = err
	s.health.lastWrite = time.Now()
	s.mu.Unlock()
	s.reportHealthChange(LogFile, previous, err)
	return err
}

// reportHealthChange logs and notifies if a file has become unwritable or writable again.
func (s *Store) reportHealthChange(file string, previous, current error) {
	switch {
	case (previous == nil) == (current == nil):
		return
	case current != nil:
		s.logger.Error("disk write failed, this master cannot lead until the disk recovers", "error", current)
	default:
		s.logger.Info("disk is writable again", "path", s.path(file))
	}
	if s.opts.OnHealthChange != nil {
		s.opts.OnHealthChange()
	}
}

func (s *Store) injectDelay() {
	if s.opts.BeforeSync != nil {
		s.opts.BeforeSync()
	}
}

func (s *Store) injectedFault() error {
	if s.opts.WriteFault == nil {
		return nil
	}
	return s.opts.WriteFault()
}

func (s *Store) checkFreeSpace() error {
	need := int64(minFreeBytes)
	if errors.Is(s.healthState().checkErr, syscall.ENOSPC) {
		need *= 2
	}
	free, err := s.opts.freeBytes(s.Dir())
	if err == nil && free < need {
		err = fmt.Errorf("%w: %d KiB free, %d KiB needed", syscall.ENOSPC, free>>10, need>>10)
	}
	return storageError("check free space of", s.Dir(), err)
}

// FreeUnbounded is the free space reported for a file system without a size; see disk.Space.
const FreeUnbounded int64 = 1 << 60

// FreeBytes returns the space that is left for the store, or FreeUnbounded.
func (s *Store) FreeBytes() (int64, error) { return s.opts.freeBytes(s.Dir()) }

// FreeBytes returns the bytes available to this process on the file system of dir, or FreeUnbounded.
func FreeBytes(dir string) (int64, error) {
	space, err := disk.SpaceOf(dir)
	if err != nil {
		return 0, err
	}
	return availableBytes(space, os.Geteuid() == 0), nil
}

func availableBytes(space disk.Space, root bool) int64 {
	switch {
	case space.Total == 0:
		return FreeUnbounded
	case root:
		return space.Free
	}
	return space.Available
}

// recordOpenFiles records the identity of the open files for checkPresent.
func (s *Store) recordOpenFiles() error {
	s.openFiles = make(map[string]fs.FileInfo)
	for _, name := range []string{lockFile, LogFile, stableFile} {
		path := s.path(name)
		info, err := os.Stat(path)
		if err != nil {
			return storageError("stat", path, err)
		}
		s.openFiles[path] = info
	}
	return nil
}

// checkPresent returns an error that wraps ErrGone if the open files are no longer at their paths.
func (s *Store) checkPresent() error {
	for path, opened := range s.openFiles {
		info, err := os.Stat(path)
		if err == nil && !os.SameFile(info, opened) {
			err = fmt.Errorf("%s was replaced by another file", path)
		}
		if err != nil {
			return fmt.Errorf("%w: %w: %w; if the volume with its data was mounted over it, restart this master; "+
				"otherwise make the directory appear at its path again, and this master resumes; replace it only if "+
				"the data is lost", ErrStorage, ErrGone, err)
		}
	}
	return nil
}
