package raftstore

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/disk"
)

func openWith(t *testing.T, o Options) *Store {
	t.Helper()
	o.Logger = hclog.NewNullLogger()
	s, err := Open(o)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, s.Close())
	})
	return s
}

func storeOne(s *Store, index uint64) error {
	return s.Logs().StoreLog(&raft.Log{Index: index, Term: 1, Data: []byte("x")})
}

// Writes to a removed or unmounted directory would succeed and be lost, so they are rejected until it is back.
func TestCheckDiskDetectsMissingDirectory(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir, aside := filepath.Join(root, "data"), filepath.Join(root, "aside")
	changes := 0
	s := openWith(t, Options{Dir: dir, OnHealthChange: func() { changes++ }})
	require.NoError(t, storeOne(s, 1))
	require.NoError(t, s.CheckDisk())
	require.NoError(t, os.Rename(dir, aside))
	err := s.CheckDisk()
	assert.ErrorIs(t, err, ErrGone, "CheckDisk")
	assert.ErrorIs(t, err, ErrStorage)
	assert.ErrorContains(t, err, dir)
	assert.ErrorIs(t, storeOne(s, 2), ErrGone, "append")
	// A different directory at the same path does not count.
	require.NoError(t, os.Mkdir(dir, 0o700))
	for _, name := range []string{lockFile, LogFile, stableFile} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	err = s.CheckDisk()
	assert.ErrorIs(t, err, ErrGone, "CheckDisk() with replaced files")
	assert.ErrorContains(t, err, "another file")
	assert.ErrorContains(t, err, "mounted over it, restart this master")
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Rename(aside, dir))
	assert.NoError(t, s.CheckDisk(), "after the directory is back")
	assert.NoError(t, s.Health(), "after the directory is back")
	assert.NoError(t, storeOne(s, 2), "after the directory is back")
	assert.Equal(t, 2, changes, "calls of OnHealthChange")
}

// A machine boots without its data disk, the master creates a directory in the empty mount point, and then the disk is
// mounted over it.
func TestDirectoryMountedOverIsNotModified(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	dir, disk, hidden := filepath.Join(base, "data"), filepath.Join(base, "disk"), filepath.Join(base, "hidden")
	member := openWith(t, Options{Dir: disk})
	require.NoError(t, member.JoinCluster("c1", nil))
	require.NoError(t, member.Close())
	want := member.Identity()
	s := openWith(t, Options{Dir: dir})
	require.NoError(t, os.Rename(dir, hidden))
	require.NoError(t, os.Rename(disk, dir))
	assert.ErrorIs(t, s.JoinCluster("c2", nil), ErrGone)
	assert.ErrorIs(t, s.MarkRecovered([]string{"a"}, 1, ""), ErrGone)
	_, trans := raft.NewInmemTransport("")
	_, err := s.Snapshots().Create(raft.SnapshotVersionMax, 9, 1, raft.Configuration{}, 1, trans)
	assert.ErrorIs(t, err, ErrGone, "create snapshot")
	assert.NoError(t, s.Close())
	got := openWith(t, Options{Dir: dir}).Identity()
	assert.Equal(t, want.NodeID, got.NodeID, "identity on the mounted disk")
	assert.Equal(t, "c1", got.ClusterID)
}

func TestHungWriteIsDetected(t *testing.T) { synctest.Test(t, testHungWrite) }

func testHungWrite(t *testing.T) {
	var hang atomic.Bool
	release, held := make(chan struct{}), make(chan struct{})
	s := openWith(t, Options{Dir: t.TempDir(), BeforeSync: func() {
		if hang.Load() {
			close(held)
			<-release
		}
	}})
	require.NoError(t, storeOne(s, 1))
	hang.Store(true)
	outcome := make(chan error, 1)
	go func() { outcome <- storeOne(s, 2) }()
	<-held
	time.Sleep(defaultHangAfter)
	assert.NoError(t, s.Hung())
	time.Sleep(time.Millisecond)
	assert.ErrorIs(t, s.CheckDisk(), ErrHung)
	assert.ErrorIs(t, s.Health(), ErrHung)
	hang.Store(false)
	close(release)
	assert.NoError(t, <-outcome)
	assert.NoError(t, s.Hung(), "after the write returned")
	assert.NoError(t, s.Health(), "after the write returned")
	assert.NoError(t, s.CheckDisk(), "after the write returned")
}

func TestCheckDiskDetectsFrozenDiskWithoutAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay time.Duration
		s := openWith(t, Options{Dir: t.TempDir(), BeforeSync: func() { time.Sleep(delay) }})
		require.NoError(t, storeOne(s, 1))
		delay = time.Hour
		time.Sleep(writeTestAfter)
		checked := make(chan error)
		go func() { checked <- s.CheckDisk() }()
		time.Sleep(time.Minute)
		assert.ErrorIs(t, s.Health(), ErrHung)
		assert.NoError(t, <-checked, "after the write returned")
		assert.NoError(t, s.Health(), "after the write returned")
	})
}

// The disk is slow if all appends over several seconds are. A fast write test ends that, and large appends do not
// count.
func TestSlowDiskDetection(t *testing.T) { synctest.Test(t, testSlowDisk) }

func testSlowDisk(t *testing.T) {
	const slow = 2 * time.Second
	delay := slow
	s := openWith(t, Options{Dir: t.TempDir(), BeforeSync: func() { time.Sleep(delay) }})
	check := func(when string, err error, want time.Duration) {
		t.Helper()
		got := s.SlowWrite()
		require.NoError(t, err, when)
		assert.Equal(t, want, got, when)
	}
	check("one slow append", storeOne(s, 1), 0)
	check("two slow appends", storeOne(s, 2), 0)
	check("three slow appends", storeOne(s, 3), slow)
	time.Sleep(writeTestAfter)
	check("slow disk check", s.CheckDisk(), slow)
	delay = 0
	time.Sleep(writeTestAfter)
	check("fast disk check", s.CheckDisk(), 0)
	delay = slow
	for i := uint64(4); i < 9; i++ {
		check("large append", s.Logs().StoreLog(&raft.Log{Index: i, Term: 1, Data: make([]byte, largeAppendBytes)}), 0)
	}
}

// A disk that is always slow must not count as hanging, or no master with such a disk could lead.
func TestHangLimitFollowsWriteTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 2 * defaultHangAfter
		delay := slow
		s := openWith(t, Options{Dir: t.TempDir(), BeforeSync: func() { time.Sleep(delay) }})
		check := func(when string, err error, want time.Duration) {
			t.Helper()
			got := s.WriteTime()
			require.NoError(t, err, when)
			assert.Equal(t, want, got, when)
		}
		check("one stall", storeOne(s, 1), 0)
		check("a term", s.Stable().SetUint64([]byte(KeyCurrentTerm), 2), 0)
		check("three slow writes", storeOne(s, 2), slow)

		delay = time.Hour
		outcome := make(chan error)
		go func() { outcome <- storeOne(s, 3) }()
		time.Sleep(2 * slow)
		assert.NoError(t, s.Hung(), "after twice the usual time")
		time.Sleep(StallWrites * slow)
		assert.ErrorIs(t, s.Hung(), ErrHung)
		check("a hang", <-outcome, slow)

		delay = 0
		check("one fast write", storeOne(s, 4), 0)
		delay = time.Second
		check("a test on request", s.TestWrite(), time.Second)
	})
}

func TestCheckDiskDetectsLowFreeSpace(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 30)
	s := openWith(t, Options{Dir: t.TempDir(), freeBytes: func(string) (int64, error) { return free.Load(), nil }})
	require.NoError(t, s.CheckDisk())
	require.NoError(t, storeOne(s, 1))
	free.Store(minFreeBytes - 1)
	err := s.CheckDisk()
	assert.ErrorIs(t, err, ErrStorage, "CheckDisk")
	assert.ErrorIs(t, err, syscall.ENOSPC)
	assert.ErrorIs(t, storeOne(s, 2), syscall.ENOSPC, "append")
	free.Store(2*minFreeBytes - 1)
	assert.ErrorIs(t, s.CheckDisk(), syscall.ENOSPC, "CheckDisk() just below the resume threshold")
	free.Store(2 * minFreeBytes)
	assert.NoError(t, s.CheckDisk())
	assert.NoError(t, s.Health())
	assert.NoError(t, storeOne(s, 2))
}

// A file system without a size reports zero blocks, while a full one has blocks but none free.
func TestAvailableBytes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		space disk.Space
		root  bool
		want  int64
	}{
		"ramfs":         {disk.Space{}, false, FreeUnbounded},
		"ramfs as root": {disk.Space{}, true, FreeUnbounded},
		"full":          {disk.Space{Total: 100 * 4096, Free: 5 * 4096}, false, 0},
		"reserve":       {disk.Space{Total: 100 * 4096, Free: 5 * 4096}, true, 5 * 4096},
		"some":          {disk.Space{Total: 100 * 4096, Free: 5 * 4096, Available: 3 * 4096}, false, 3 * 4096},
	} {
		assert.Equal(t, tc.want, availableBytes(tc.space, tc.root), name)
	}
}
