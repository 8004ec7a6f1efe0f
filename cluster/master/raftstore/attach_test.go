package raftstore

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// openFaultyStore opens and attaches a store whose writes fail with the errno that the returned pointer holds.
func openFaultyStore(t *testing.T, dir string) (*Store, *atomic.Pointer[syscall.Errno]) {
	t.Helper()
	fault := new(atomic.Pointer[syscall.Errno])
	o := options(dir)
	o.WriteFault = func() error {
		if e := fault.Load(); e != nil {
			return *e
		}
		return nil
	}
	s := openWith(t, o)
	s.Attach()
	return s, fault
}

func setTerm(s *Store, term uint64) chan error {
	outcome := make(chan error, 1)
	go func() { outcome <- s.Stable().SetUint64([]byte("CurrentTerm"), term) }()
	return outcome
}

// Raft panics if saving its term fails, so the store blocks instead.
func TestSaveTermRetriesUntilDiskRecovers(t *testing.T) { synctest.Test(t, testSaveTermRetries) }

func testSaveTermRetries(t *testing.T) {
	s, fault := openFaultyStore(t, t.TempDir())
	if err := <-setTerm(s, 4); err != nil {
		t.Fatal(err)
	}
	readOnly, full := syscall.EROFS, syscall.ENOSPC
	fault.Store(&full)
	if err := <-setTerm(s, 5); err != nil {
		t.Errorf("save term on a full disk: %v", err)
	}
	fault.Store(&readOnly)
	outcome := setTerm(s, 6)
	synctest.Wait()
	if err := s.TermError(); !errors.Is(err, syscall.EROFS) {
		t.Errorf("TermError() = %v, want EROFS", err)
	}
	if err := s.Health(); !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), "stable.db") {
		t.Errorf("Health() = %v, want a storage error that names stable.db", err)
	}
	if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); term != 5 || err != nil {
		t.Errorf("term while blocked = %d, %v; want 5", term, err)
	}
	fault.Store(nil)
	if err := errors.Join(<-outcome, s.TermError(), s.Health()); err != nil {
		t.Errorf("after the disk recovered: %v", err)
	}
	if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); term != 6 || err != nil {
		t.Errorf("term = %d, %v; want 6", term, err)
	}
}

func TestSaveTermStopsOnDetach(t *testing.T) { synctest.Test(t, testSaveTermStopsOnDetach) }

func testSaveTermStopsOnDetach(t *testing.T) {
	s, fault := openFaultyStore(t, t.TempDir())
	if err := <-setTerm(s, 4); err != nil {
		t.Fatal(err)
	}
	broken := syscall.EIO
	fault.Store(&broken)
	outcome := setTerm(s, 5)
	synctest.Wait()
	if s.TermError() == nil {
		t.Error("TermError() = nil while the term is not saved")
	}
	s.Detach()
	if err := <-outcome; err != nil {
		t.Errorf("SetUint64() = %v, which would make Raft panic", err)
	}
	fault.Store(nil) // writes that depend on the unsaved term must still fail
	if err := s.Stable().Set([]byte("LastVoteCand"), []byte("a:1")); !errors.Is(err, ErrStorage) {
		t.Errorf("save vote = %v, want ErrStorage", err)
	}
	if err := storeOne(s, 1); !errors.Is(err, ErrStorage) {
		t.Errorf("append = %v, want ErrStorage", err)
	}
	s.Attach()
	if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); term != 4 || err != nil {
		t.Errorf("term after Attach = %d, %v; want 4", term, err)
	}
	if err := errors.Join(<-setTerm(s, 5), storeOne(s, 1), s.Health()); err != nil {
		t.Error(err)
	}
}

func TestSaveTermFailsWhenNotAttached(t *testing.T) {
	t.Parallel()
	o := options(t.TempDir())
	var fault error
	o.WriteFault = func() error { return fault }
	s := openWith(t, o)
	fault = syscall.EROFS
	if err := <-setTerm(s, 1); !errors.Is(err, syscall.EROFS) || !errors.Is(err, ErrStorage) {
		t.Errorf("got %v, want ErrStorage and EROFS", err)
	}
}

// Raft grants a repeated request from the candidate that it finds in the store without writing the vote again.
func TestUnsavedVoteIsNotReported(t *testing.T) {
	t.Parallel()
	s, fault := openFaultyStore(t, t.TempDir())
	vote := func(term uint64, candidate string) error {
		t.Helper()
		if err := s.Stable().SetUint64([]byte("LastVoteTerm"), term); err != nil {
			t.Fatal(err)
		}
		return s.Stable().Set([]byte("LastVoteCand"), []byte(candidate))
	}
	if err := vote(4, "a:1"); err != nil {
		t.Fatal(err)
	}
	broken := syscall.EIO
	fault.Store(&broken)
	if err := vote(5, "b:1"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("vote = %v, want EIO", err)
	}
	if got, err := s.Stable().Get([]byte("LastVoteCand")); err == nil || err.Error() != "not found" {
		t.Errorf("candidate = %q, %v; want not found", got, err)
	}
	fault.Store(nil)
	if err := vote(5, "a:1"); err != nil {
		t.Fatal(err)
	}
	term, err := s.Stable().GetUint64([]byte("LastVoteTerm"))
	got, err2 := s.Stable().Get([]byte("LastVoteCand"))
	if term != 5 || string(got) != "a:1" || err != nil || err2 != nil {
		t.Errorf("vote = term %d for %q (%v, %v), want term 5 for a:1", term, got, err, err2)
	}
}

// Raft caches the end of the log from before a failed write, and would append after a gap.
func TestFailedWriteBlocksLogUntilRestart(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		before, failing func(*Store) error
		broken          bool
		last            uint64 // after the next Attach
	}{
		"append after truncation": {
			func(s *Store) error { return s.Logs().DeleteRange(11, 20) },
			func(s *Store) error { return s.Logs().StoreLogs(entries(11, 12, 2, 10)) }, true, 10,
		},
		"append":     {nil, func(s *Store) error { return s.Logs().StoreLogs(entries(21, 22, 1, 10)) }, true, 20},
		"truncation": {nil, func(s *Store) error { return s.Logs().DeleteRange(11, 20) }, true, 10},
		"compaction": {nil, func(s *Store) error { return s.Logs().DeleteRange(1, 10) }, false, 20},
	} {
		t.Run(name, func(t *testing.T) {
			s, fault := openFaultyStore(t, t.TempDir())
			fill(t, s, 1, 20, 1)
			if tc.before != nil {
				if err := tc.before(s); err != nil {
					t.Fatal(err)
				}
			}
			broken := syscall.EIO
			fault.Store(&broken)
			if err := tc.failing(s); !errors.Is(err, syscall.EIO) {
				t.Fatalf("failing write = %v, want EIO", err)
			}
			fault.Store(nil)
			if err := s.CheckDisk(); err != nil {
				t.Errorf("CheckDisk() = %v after the disk recovered", err)
			}
			err := s.Logs().StoreLogs(entries(21, 21, 2, 10))
			if (err != nil) != tc.broken || (s.RestartReason() != nil) != tc.broken ||
				(s.Health() != nil) != tc.broken {
				t.Fatalf("next append = %v, RestartReason() = %v, Health() = %v", err, s.RestartReason(), s.Health())
			}
			if !tc.broken {
				return
			}
			if !errors.Is(err, ErrStorage) || !errors.Is(err, syscall.EIO) {
				t.Errorf("next append = %v, want ErrStorage and EIO", err)
			}
			fault.Store(&broken)
			s.Detach()
			s.Attach() // the repair fails too
			if last, err := s.Logs().LastIndex(); last != tc.last || err != nil || s.RestartReason() == nil {
				t.Errorf("LastIndex() = %d, want %d (%v); RestartReason() = %v", last, tc.last, err, s.RestartReason())
			}
			fault.Store(nil)
			s.Detach()
			s.Attach()
			if _, last, err := s.Bounds(); last != tc.last || err != nil || s.RestartReason() != nil {
				t.Errorf("last index after repair = %d, want %d (%v, %v)", last, tc.last, err, s.RestartReason())
			}
			if err := s.Logs().StoreLogs(entries(tc.last+1, tc.last+3, 2, 10)); err != nil {
				t.Error(err)
			}
		})
	}
}

// If only the final sync of an append fails, its entries are in the file although Raft saw an error.
func TestAttachRemovesEntriesOfFailedWrite(t *testing.T) {
	t.Parallel()
	s, _ := openFaultyStore(t, t.TempDir())
	fill(t, s, 1, 20, 1)
	if err := s.log.StoreLogs(entries(21, 25, 1, 10)); err != nil {
		t.Fatal(err)
	}
	s.requireRestart(21, syscall.EIO)
	s.Detach()
	s.Attach()
	if _, last, err := s.Bounds(); last != 20 || err != nil {
		t.Errorf("last index = %d, %v; want 20", last, err)
	}
}

// Simulates a crash between installing a snapshot and clearing the log.
func TestAttachDropsLogBehindSnapshot(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ index, last uint64 }{
		"installed":      {60, 0},
		"one entry more": {51, 0},
		"local":          {50, 50},
		"older":          {30, 50},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s, _ := openFaultyStore(t, dir)
			fill(t, s, 1, 50, 2)
			snapshot(t, s, tc.index, 3)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s, _ = openFaultyStore(t, dir)
			if _, last, err := s.Bounds(); last != tc.last || err != nil || s.RestartReason() != nil {
				t.Errorf("last index = %d, want %d (%v, %v)", last, tc.last, err, s.RestartReason())
			}
			var l raft.Log
			if err := s.Logs().GetLog(10, &l); (err == nil) != (tc.last > 0) {
				t.Errorf("entry 10: %v", err)
			}
		})
	}
}

// When the leader repeats the installation, the snapshot exists already, but the log must still be cleared.
func TestAttachRepairsFailedSnapshotInstall(t *testing.T) {
	t.Parallel()
	s, fault := openFaultyStore(t, t.TempDir())
	fill(t, s, 1, 50, 2)
	if err := s.ExpectInstall(60, 3); err != nil {
		t.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, 60, 3, raft.Configuration{}, 1, trans)
	if err != nil {
		t.Fatal(err)
	}
	broken := syscall.EIO
	fault.Store(&broken)
	if err := sink.Close(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("Close() = %v, want EIO", err)
	}
	fault.Store(nil)
	if err := s.ExpectInstall(60, 3); err != nil {
		t.Fatal(err)
	}
	snapshot(t, s, 60, 3)
	if s.RestartReason() == nil {
		t.Fatal("RestartReason() = nil, so Raft would keep the old log")
	}
	s.Detach()
	s.Attach()
	if _, last, err := s.Bounds(); last != 0 || err != nil {
		t.Errorf("last index = %d, %v; want an empty log", last, err)
	}
}
