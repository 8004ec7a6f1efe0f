package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/disk"
)

func openWith(t *testing.T, o Options) *Store {
	t.Helper()
	o.Logger = hclog.NewNullLogger()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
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
	if err := errors.Join(storeOne(s, 1), s.CheckDisk()); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(dir, aside); err != nil {
		t.Fatal(err)
	}
	if err := s.CheckDisk(); !errors.Is(err, ErrGone) || !errors.Is(err, ErrStorage) ||
		!strings.Contains(err.Error(), dir) {
		t.Errorf("CheckDisk: %v", err)
	}
	if err := storeOne(s, 2); !errors.Is(err, ErrGone) {
		t.Errorf("append = %v, want ErrGone", err)
	}
	// A different directory at the same path does not count.
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{lockFile, logFile, stableFile} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.CheckDisk(); !errors.Is(err, ErrGone) || !strings.Contains(err.Error(), "another file") {
		t.Errorf("CheckDisk() with replaced files = %v, want ErrGone", err)
	}
	if err := errors.Join(os.RemoveAll(dir), os.Rename(aside, dir)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.CheckDisk(), s.Health(), storeOne(s, 2)); err != nil {
		t.Errorf("after the directory is back: %v", err)
	}
	if changes != 2 {
		t.Errorf("OnHealthChange was called %d times, want 2", changes)
	}
}

// A machine boots without its data disk, the master creates a directory in the empty mount point, and then the disk is
// mounted over it.
func TestDirectoryMountedOverIsNotModified(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	dir, disk, hidden := filepath.Join(base, "data"), filepath.Join(base, "disk"), filepath.Join(base, "hidden")
	member := openWith(t, Options{Dir: disk})
	if err := errors.Join(member.JoinCluster("c1", nil), member.Close()); err != nil {
		t.Fatal(err)
	}
	want := member.Identity()
	s := openWith(t, Options{Dir: dir})
	if err := errors.Join(os.Rename(dir, hidden), os.Rename(disk, dir)); err != nil {
		t.Fatal(err)
	}
	if err := s.JoinCluster("c2", nil); !errors.Is(err, ErrGone) {
		t.Errorf("JoinCluster() = %v, want ErrGone", err)
	}
	if err := s.MarkRecovered([]string{"a"}, 1, ""); !errors.Is(err, ErrGone) {
		t.Errorf("MarkRecovered() = %v, want ErrGone", err)
	}
	_, trans := raft.NewInmemTransport("")
	if _, err := s.Snapshots().Create(raft.SnapshotVersionMax, 9, 1, raft.Configuration{}, 1,
		trans); !errors.Is(err, ErrGone) {
		t.Errorf("create snapshot = %v, want ErrGone", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if got := openWith(t, Options{Dir: dir}).Identity(); got.NodeID != want.NodeID || got.ClusterID != "c1" {
		t.Errorf("identity on the mounted disk = %+v, want %+v", got, want)
	}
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
	if err := storeOne(s, 1); err != nil {
		t.Fatal(err)
	}
	hang.Store(true)
	outcome := make(chan error, 1)
	go func() { outcome <- storeOne(s, 2) }()
	<-held
	time.Sleep(defaultHangAfter)
	if err := s.Hung(); err != nil {
		t.Errorf("Hung() = %v before the limit", err)
	}
	time.Sleep(time.Millisecond)
	if err := s.CheckDisk(); !errors.Is(err, ErrHung) || !errors.Is(s.Health(), ErrHung) {
		t.Errorf("CheckDisk: %v, Health: %v", err, s.Health())
	}
	hang.Store(false)
	close(release)
	if err := <-outcome; err != nil {
		t.Error(err)
	}
	if err := errors.Join(s.Hung(), s.Health(), s.CheckDisk()); err != nil {
		t.Errorf("after the write returned: %v", err)
	}
}

func TestCheckDiskDetectsFrozenDiskWithoutAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay time.Duration
		s := openWith(t, Options{Dir: t.TempDir(), BeforeSync: func() { time.Sleep(delay) }})
		if err := storeOne(s, 1); err != nil {
			t.Fatal(err)
		}
		delay = time.Hour
		time.Sleep(writeTestAfter)
		checked := make(chan error)
		go func() { checked <- s.CheckDisk() }()
		time.Sleep(time.Minute)
		if err := s.Health(); !errors.Is(err, ErrHung) {
			t.Errorf("Health() = %v, want ErrHung", err)
		}
		if err := errors.Join(<-checked, s.Health()); err != nil {
			t.Errorf("after the write returned: %v", err)
		}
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
		if got := s.SlowWrite(); err != nil || got != want {
			t.Errorf("%s: SlowWrite() = %v, want %v (%v)", when, got, want, err)
		}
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
			if got := s.WriteTime(); err != nil || got != want {
				t.Errorf("%s: WriteTime() = %v, want %v (%v)", when, got, want, err)
			}
		}
		check("one stall", storeOne(s, 1), 0)
		check("a term", s.Stable().SetUint64([]byte(KeyCurrentTerm), 2), 0)
		check("three slow writes", storeOne(s, 2), slow)

		delay = time.Hour
		outcome := make(chan error)
		go func() { outcome <- storeOne(s, 3) }()
		time.Sleep(2 * slow)
		if err := s.Hung(); err != nil {
			t.Errorf("Hung() = %v after twice the usual time", err)
		}
		time.Sleep(StallWrites * slow)
		if err := s.Hung(); !errors.Is(err, ErrHung) {
			t.Errorf("Hung() = %v, want ErrHung", err)
		}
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
	if err := errors.Join(s.CheckDisk(), storeOne(s, 1)); err != nil {
		t.Fatal(err)
	}
	free.Store(minFreeBytes - 1)
	if err := s.CheckDisk(); !errors.Is(err, ErrStorage) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("CheckDisk: %v", err)
	}
	if err := storeOne(s, 2); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("append = %v, want ENOSPC", err)
	}
	free.Store(2*minFreeBytes - 1)
	if err := s.CheckDisk(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("CheckDisk() just below the resume threshold = %v, want ENOSPC", err)
	}
	free.Store(2 * minFreeBytes)
	if err := errors.Join(s.CheckDisk(), s.Health(), storeOne(s, 2)); err != nil {
		t.Error(err)
	}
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
		if got := availableBytes(tc.space, tc.root); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
