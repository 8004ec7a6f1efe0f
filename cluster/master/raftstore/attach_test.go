package raftstore

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	require.NoError(t, <-setTerm(s, 4))
	readOnly, full := syscall.EROFS, syscall.ENOSPC
	fault.Store(&full)
	assert.NoError(t, <-setTerm(s, 5), "save term on a full disk")
	fault.Store(&readOnly)
	outcome := setTerm(s, 6)
	synctest.Wait()
	assert.ErrorIs(t, s.TermError(), syscall.EROFS)
	err := s.Health()
	assert.ErrorIs(t, err, ErrStorage)
	assert.ErrorContains(t, err, "stable.db")
	term, err := s.Stable().GetUint64([]byte("CurrentTerm"))
	require.NoError(t, err)
	assert.EqualValues(t, 5, term, "term while blocked")
	fault.Store(nil)
	assert.NoError(t, <-outcome, "after the disk recovered")
	assert.NoError(t, s.TermError(), "after the disk recovered")
	assert.NoError(t, s.Health(), "after the disk recovered")
	term, err = s.Stable().GetUint64([]byte("CurrentTerm"))
	require.NoError(t, err)
	assert.EqualValues(t, 6, term, "term")
}

func TestSaveTermStopsOnDetach(t *testing.T) { synctest.Test(t, testSaveTermStopsOnDetach) }

func testSaveTermStopsOnDetach(t *testing.T) {
	s, fault := openFaultyStore(t, t.TempDir())
	require.NoError(t, <-setTerm(s, 4))
	broken := syscall.EIO
	fault.Store(&broken)
	outcome := setTerm(s, 5)
	synctest.Wait()
	assert.Error(t, s.TermError(), "TermError() = nil while the term is not saved")
	s.Detach()
	assert.NoError(t, <-outcome, "an error from SetUint64 would make Raft panic")
	fault.Store(nil) // writes that depend on the unsaved term must still fail
	assert.ErrorIs(t, s.Stable().Set([]byte("LastVoteCand"), []byte("a:1")), ErrStorage, "save vote")
	assert.ErrorIs(t, storeOne(s, 1), ErrStorage, "append")
	s.Attach()
	term, err := s.Stable().GetUint64([]byte("CurrentTerm"))
	require.NoError(t, err)
	assert.EqualValues(t, 4, term, "term after Attach")
	assert.NoError(t, <-setTerm(s, 5))
	assert.NoError(t, storeOne(s, 1))
	assert.NoError(t, s.Health())
}

func TestSaveTermFailsWhenNotAttached(t *testing.T) {
	t.Parallel()
	o := options(t.TempDir())
	var fault error
	o.WriteFault = func() error { return fault }
	s := openWith(t, o)
	fault = syscall.EROFS
	err := <-setTerm(s, 1)
	assert.ErrorIs(t, err, syscall.EROFS)
	assert.ErrorIs(t, err, ErrStorage)
}

// Raft grants a repeated request from the candidate that it finds in the store without writing the vote again.
func TestUnsavedVoteIsNotReported(t *testing.T) {
	t.Parallel()
	s, fault := openFaultyStore(t, t.TempDir())
	vote := func(term uint64, candidate string) error {
		t.Helper()
		require.NoError(t, s.Stable().SetUint64([]byte("LastVoteTerm"), term))
		return s.Stable().Set([]byte("LastVoteCand"), []byte(candidate))
	}
	require.NoError(t, vote(4, "a:1"))
	broken := syscall.EIO
	fault.Store(&broken)
	require.ErrorIs(t, vote(5, "b:1"), syscall.EIO, "vote")
	got, err := s.Stable().Get([]byte("LastVoteCand"))
	assert.EqualError(t, err, "not found", "candidate = %q", got)
	fault.Store(nil)
	require.NoError(t, vote(5, "a:1"))
	term, err := s.Stable().GetUint64([]byte("LastVoteTerm"))
	got, err2 := s.Stable().Get([]byte("LastVoteCand"))
	assert.EqualValues(t, 5, term, "vote")
	assert.Equal(t, "a:1", string(got))
	require.NoError(t, err)
	assert.NoError(t, err2)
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
				require.NoError(t, tc.before(s))
			}
			broken := syscall.EIO
			fault.Store(&broken)
			require.ErrorIs(t, tc.failing(s), syscall.EIO, "failing write")
			fault.Store(nil)
			assert.NoError(t, s.CheckDisk())
			err := s.Logs().StoreLogs(entries(21, 21, 2, 10))
			require.Equal(t, tc.broken, err != nil, "whether the next append fails: %v", err)
			require.Equal(t, tc.broken, s.RestartReason() != nil, "whether Raft must restart: %v", s.RestartReason())
			require.Equal(t, tc.broken, s.Health() != nil, "whether the store is unhealthy: %v", s.Health())
			if !tc.broken {
				return
			}
			assert.ErrorIs(t, err, ErrStorage, "next append")
			assert.ErrorIs(t, err, syscall.EIO)
			fault.Store(&broken)
			s.Detach()
			s.Attach() // the repair fails too
			last, err := s.Logs().LastIndex()
			require.NoError(t, err)
			assert.Equal(t, tc.last, last)
			assert.Error(t, s.RestartReason())
			fault.Store(nil)
			s.Detach()
			s.Attach()
			_, last, err = s.Bounds()
			require.NoError(t, err)
			assert.Equal(t, tc.last, last, "last index after repair")
			assert.NoError(t, s.RestartReason())
			assert.NoError(t, s.Logs().StoreLogs(entries(tc.last+1, tc.last+3, 2, 10)))
		})
	}
}

// If only the final sync of an append fails, its entries are in the file although Raft saw an error.
func TestAttachRemovesEntriesOfFailedWrite(t *testing.T) {
	t.Parallel()
	s, _ := openFaultyStore(t, t.TempDir())
	fill(t, s, 1, 20, 1)
	require.NoError(t, s.log.StoreLogs(entries(21, 25, 1, 10)))
	s.requireRestart(21, syscall.EIO)
	s.Detach()
	s.Attach()
	_, last, err := s.Bounds()
	require.NoError(t, err)
	assert.EqualValues(t, 20, last, "last index")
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
			require.NoError(t, s.Close())
			s, _ = openFaultyStore(t, dir)
			_, last, err := s.Bounds()
			require.NoError(t, err)
			assert.Equal(t, tc.last, last, "last index")
			assert.NoError(t, s.RestartReason())
			var l raft.Log
			err = s.Logs().GetLog(10, &l)
			assert.Equal(t, tc.last > 0, err == nil, "whether entry 10 can be read: %v", err)
		})
	}
}

// When the leader repeats the installation, the snapshot exists already, but the log must still be cleared.
func TestAttachRepairsFailedSnapshotInstall(t *testing.T) {
	t.Parallel()
	s, fault := openFaultyStore(t, t.TempDir())
	fill(t, s, 1, 50, 2)
	require.NoError(t, s.ExpectInstall(60, 3))
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, 60, 3, raft.Configuration{}, 1, trans)
	require.NoError(t, err)
	broken := syscall.EIO
	fault.Store(&broken)
	require.ErrorIs(t, sink.Close(), syscall.EIO)
	fault.Store(nil)
	require.NoError(t, s.ExpectInstall(60, 3))
	snapshot(t, s, 60, 3)
	require.Error(t, s.RestartReason(), "RestartReason() = nil, so Raft would keep the old log")
	s.Detach()
	s.Attach()
	_, last, err := s.Bounds()
	require.NoError(t, err)
	assert.Zero(t, last, "last index")
}
