package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func options(dir string) Options {
	return Options{Dir: dir, Logger: hclog.NewNullLogger(), LockTimeout: 10 * time.Millisecond}
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	return openWith(t, options(dir))
}

// entries returns commands of the given size with indexes first to last.
func entries(first, last, term uint64, size int) (logs []*raft.Log) {
	for i := first; i <= last; i++ {
		data := AddChecksum(bytes.Repeat([]byte{byte(i)}, size))
		logs = append(logs, &raft.Log{Index: i, Term: term, Type: raft.LogCommand, Data: data})
	}
	return logs
}

// fill joins a cluster and appends the entries first to last.
func fill(t *testing.T, s *Store, first, last, term uint64) {
	t.Helper()
	if err := s.JoinCluster("c1", nil); err != nil {
		t.Fatal(err)
	}
	if err := s.Logs().StoreLogs(entries(first, last, term, 100)); err != nil {
		t.Fatal(err)
	}
	if err := s.Stable().SetUint64([]byte("CurrentTerm"), term); err != nil {
		t.Fatal(err)
	}
}

func snapshot(t *testing.T, s *Store, index, term uint64) string {
	t.Helper()
	time.Sleep(time.Millisecond) // A snapshot is named by its term, its index and the time in milliseconds.
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, index, term, raft.Configuration{}, 1, trans)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprintf(sink, "state at %d", index); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	return sink.ID()
}

func TestReopen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 20, 3)
	snapshot(t, s, 10, 3)
	id := s.Identity()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	if got := s.Identity(); got.NodeID != id.NodeID || got.ClusterID != "c1" {
		t.Errorf("identity %+v, was %+v", got, id)
	}
	first, last, err := s.Bounds()
	if err != nil || first != 1 || last != 20 {
		t.Errorf("log %d to %d, %v", first, last, err)
	}
	for index, want := range map[uint64]uint64{20: 3, 21: 0} {
		if term, err := s.Term(index); term != want || err != nil {
			t.Errorf("Term(%d) = %d, %v; want %d", index, term, err, want)
		}
	}
	if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); term != 3 || err != nil {
		t.Errorf("stable term %d, %v", term, err)
	}
	if _, err := s.Stable().Get([]byte("nothing")); err == nil || err.Error() != "not found" {
		t.Errorf("Raft recognizes a missing key by the text %q, got %v", "not found", err)
	}
	meta, err := s.NewestSnapshot()
	if err != nil || meta.Index != 10 {
		t.Fatalf("snapshot %+v, %v", meta, err)
	}
	_, r, err := s.Snapshots().Open(meta.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if b, err := io.ReadAll(r); err != nil || string(b) != "state at 10" {
		t.Errorf("snapshot holds %q, %v", b, err)
	}
	if log, snaps, err := s.Sizes(); err != nil || log == 0 || snaps == 0 {
		t.Errorf("sizes %d %d %v", log, snaps, err)
	}
}

func TestOpenRejectsLockedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open(t, dir)
	_, err := Open(options(dir))
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), dir) ||
		!strings.Contains(err.Error(), fmt.Sprint(os.Getpid())) {
		t.Errorf("second open: %v", err)
	}
}

func TestJoinClusterRejectsOtherCluster(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	if err := s.JoinCluster("one", []Server{{"n", "a:1"}}); err != nil {
		t.Fatal(err)
	}
	if err := s.JoinCluster("one", nil); err != nil {
		t.Errorf("joining again: %v", err)
	}
	err := s.JoinCluster("two", nil)
	if !errors.Is(err, ErrOtherCluster) || !strings.Contains(err.Error(), "cluster one") ||
		!strings.Contains(err.Error(), "cluster two") {
		t.Errorf("joining another: %v", err)
	}
	if id := s.Identity(); id.ClusterID != "one" || len(id.Bootstrap) != 1 {
		t.Errorf("identity %+v", id)
	}
}

// Each case damages an intact directory in one way. The error must name the file.
func TestOpenRejectsDamagedFiles(t *testing.T) {
	t.Parallel()
	overwrite := func(name string, offset int64, b []byte) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.WriteAt(b, offset); err != nil {
				t.Fatal(err)
			}
		}
	}
	truncate := func(name string, size int64) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			if err := os.Truncate(filepath.Join(dir, name), size); err != nil {
				t.Fatal(err)
			}
		}
	}
	remove := func(name string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	garbage := bytes.Repeat([]byte{0xDB}, 64<<10)
	for name, tc := range map[string]struct {
		damage func(*testing.T, string)
		want   error
		file   string
	}{
		"log: not a bolt file": {overwrite("raft.db", 0, garbage[:16384]), ErrDamaged, "raft.db"},
		"log: text file": {overwrite("raft.db", 0, bytes.Repeat([]byte("hello "), 4000)),
			ErrDamaged, "raft.db"},
		"log: pages overwritten": {overwrite("raft.db", 16384, garbage), ErrDamaged, "raft.db"},
		"log: truncated":         {truncate("raft.db", 12288), ErrDamaged, "raft.db"},
		"log: bit flip":          {flipInCommand, ErrDamaged, "log entry 450: checksum mismatch"},
		"log: term decreases":    {appendOlderTerm, ErrDamaged, "raft.db: data directory is damaged: log entry 501"},
		"log: missing":           {remove("raft.db"), ErrDamaged, "raft.db"},
		"log: empty":             {truncate("raft.db", 0), ErrDamaged, "raft.db"},
		"log: other program":     {foreignBolt, ErrForeign, "raft.db"},
		"vote: missing":          {remove("stable.db"), ErrDamaged, "stable.db"},
		"vote: not a bolt file":  {overwrite("stable.db", 0, garbage[:16384]), ErrDamaged, "stable.db"},
		"identity: missing":      {remove("identity.json"), ErrDamaged, "identity.json"},
		"identity: not JSON":     {overwrite("identity.json", 0, []byte("xx")), ErrDamaged, "identity.json"},
		"identity: newer format": {writeNewerFormat, ErrForeign, "identity.json"},
		"snapshots: all missing": {remove("snapshots"), ErrDamaged, "raft.db"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := open(t, dir)
			fill(t, s, 1, 500, 2)
			snapshot(t, s, 400, 2)
			if err := s.Logs().DeleteRange(1, 390); err != nil {
				t.Fatal(err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			tc.damage(t, dir)
			s, err := Open(options(dir))
			if err == nil {
				t.Error(s.Close())
			}
			if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.file) {
				t.Fatalf("got: %v", err)
			}
		})
	}
}

func appendOlderTerm(t *testing.T, dir string) {
	s := open(t, dir)
	if err := errors.Join(s.Logs().StoreLogs(entries(501, 501, 1, 10)), s.Close()); err != nil {
		t.Fatal(err)
	}
}

func writeNewerFormat(t *testing.T, dir string) {
	text := fmt.Sprintf(`{"format":%d,"node_id":"x"}`, DataFormat+1)
	if err := os.WriteFile(filepath.Join(dir, "identity.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func foreignBolt(t *testing.T, dir string) {
	path := filepath.Join(dir, "raft.db")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("users"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func damageSnapshot(t *testing.T, dir, id string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "snapshots", id, "state.bin"), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestDamagedSnapshotFallback(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		firstKept uint64 // first index left in the log
		both      bool   // damage the older snapshot too
		ok        bool
	}{
		"covered":       {firstKept: 21, ok: true},
		"log too short": {firstKept: 22},
		"both damaged":  {firstKept: 21, both: true},
		"complete log":  {firstKept: 1, ok: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := open(t, dir)
			fill(t, s, 1, 50, 2)
			old := snapshot(t, s, 20, 2)
			newest := snapshot(t, s, 40, 2)
			if tc.firstKept > 1 {
				if err := s.Logs().DeleteRange(1, tc.firstKept-1); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			damageSnapshot(t, dir, newest)
			if tc.both {
				damageSnapshot(t, dir, old)
			}
			s, err := Open(options(dir))
			if !tc.ok {
				if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), newest) {
					t.Fatalf("got: %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			meta, err := s.NewestSnapshot()
			if err != nil || meta.Index != 20 {
				t.Errorf("newest snapshot %+v, %v", meta, err)
			}
			if _, err := os.Stat(filepath.Join(dir, "damaged", newest)); err != nil {
				t.Errorf("the damaged snapshot was not kept: %v", err)
			}
		})
	}
}

func TestUnfinishedSnapshotsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	left := filepath.Join(dir, "snapshots", "2-9-1.tmp")
	if err := os.MkdirAll(left, 0o700); err != nil {
		t.Fatal(err)
	}
	open(t, dir)
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("the unfinished snapshot was not removed: %v", err)
	}
}

func TestInstalledSnapshotClearsConflictingLog(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		index, term uint64
		expected    bool
		kept        bool
	}{
		"entry matches":        {30, 2, true, true},
		"other term":           {30, 3, true, false},
		"beyond the log":       {60, 3, true, false},
		"local":                {60, 3, false, true},
		"older than local":     {5, 1, true, true},
		"local, entry matches": {30, 2, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, t.TempDir())
			fill(t, s, 1, 50, 2)
			snapshot(t, s, 10, 2)
			if tc.expected {
				if err := s.ExpectInstall(tc.index, tc.term); err != nil {
					t.Fatal(err)
				}
			}
			snapshot(t, s, tc.index, tc.term)
			_, last, err := s.Bounds()
			if err != nil || (last == 50) != tc.kept {
				t.Errorf("last index = %d, %v", last, err)
			}
		})
	}
}

func TestTruncateFrom(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	fill(t, s, 1, 50, 2)
	for _, step := range []struct{ from, last uint64 }{{60, 50}, {50, 49}, {10, 9}} {
		if err := s.TruncateFrom(step.from); err != nil {
			t.Fatal(err)
		}
		if _, last, err := s.Bounds(); last != step.last || err != nil {
			t.Errorf("last index after TruncateFrom(%d) = %d, %v", step.from, last, err)
		}
	}
}
func TestTrimToBoundsLogSize(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	const size = spanBytes + crc32.Size + entryOverhead // one entry per span
	if err := s.Logs().StoreLogs(entries(1, 6, 1, spanBytes)); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ snapshotIndex, first uint64 }{{0, 1}, {2, 3}, {6, 5}} {
		if err := s.TrimTo(2*size, step.snapshotIndex); err != nil {
			t.Fatal(err)
		}
		first, _, err := s.Bounds()
		if bytes := s.BytesAfter(0); err != nil || first != step.first || bytes != int64(7-first)*size {
			t.Errorf("snapshot at %d: %d bytes from entry %d, want from %d (%v)",
				step.snapshotIndex, bytes, first, step.first, err)
		}
	}
	if err := s.TruncateFrom(6); err != nil || s.BytesAfter(0) != size || s.BytesAfter(5) != 0 {
		t.Errorf("after truncation: %d bytes, want %d (%v)", s.BytesAfter(0), size, err)
	}
}

func TestFullDiskRecovers(t *testing.T) {
	t.Parallel()
	var fault error
	o := options(t.TempDir())
	o.WriteFault = func() error { return fault }
	s := openWith(t, o)
	fault = syscall.ENOSPC
	err := s.Logs().StoreLog(&raft.Log{Index: 1, Term: 1})
	if !errors.Is(err, ErrStorage) || !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "raft.db") {
		t.Errorf("write: %v", err)
	}
	if err := s.CheckDisk(); !errors.Is(err, syscall.ENOSPC) || s.Health() == nil {
		t.Errorf("disk check: %v, health: %v", err, s.Health())
	}
	fault = nil
	if err := s.CheckDisk(); err != nil || s.Health() != nil {
		t.Errorf("after the disk has space: disk check %v, health %v", err, s.Health())
	}
}

func TestVoteIsSavedAtomically(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	vote := func(term uint64, candidate string) {
		t.Helper()
		if err := s.Stable().SetUint64([]byte("LastVoteTerm"), term); err != nil {
			t.Fatal(err)
		}
		if candidate == "" {
			return
		}
		if err := s.Stable().Set([]byte("LastVoteCand"), []byte(candidate)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(term uint64, candidate string) {
		t.Helper()
		gotTerm, err := s.Stable().GetUint64([]byte("LastVoteTerm"))
		got, err2 := s.Stable().Get([]byte("LastVoteCand"))
		if gotTerm != term || string(got) != candidate || err != nil || err2 != nil {
			t.Errorf("vote of term %d for %q, want %d for %q (%v, %v)", gotTerm, got, term, candidate, err, err2)
		}
	}
	vote(4, "a:1")
	check(4, "a:1")
	vote(5, "") // crash between the two halves
	check(5, "a:1")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	check(4, "a:1")
	vote(6, "b:1")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	check(6, "b:1")
}
