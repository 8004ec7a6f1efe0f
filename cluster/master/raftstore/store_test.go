package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	require.NoError(t, s.JoinCluster("c1", nil))
	require.NoError(t, s.Logs().StoreLogs(entries(first, last, term, 100)))
	require.NoError(t, s.Stable().SetUint64([]byte("CurrentTerm"), term))
}

func snapshot(t *testing.T, s *Store, index, term uint64) string {
	t.Helper()
	time.Sleep(time.Millisecond) // A snapshot is named by its term, its index and the time in milliseconds.
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, index, term, raft.Configuration{}, 1, trans)
	require.NoError(t, err)
	_, err = fmt.Fprintf(sink, "state at %d", index)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	return sink.ID()
}

func TestReopen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 20, 3)
	snapshot(t, s, 10, 3)
	id := s.Identity()
	require.NoError(t, s.Close())
	s = open(t, dir)
	got := s.Identity()
	assert.Equal(t, id.NodeID, got.NodeID)
	assert.Equal(t, "c1", got.ClusterID)
	first, last, err := s.Bounds()
	require.NoError(t, err)
	assert.EqualValues(t, 1, first)
	assert.EqualValues(t, 20, last)
	for index, want := range map[uint64]uint64{20: 3, 21: 0} {
		term, err := s.Term(index)
		require.NoError(t, err, "Term(%d)", index)
		assert.Equal(t, want, term, "Term(%d)", index)
	}
	term, err := s.Stable().GetUint64([]byte("CurrentTerm"))
	require.NoError(t, err)
	assert.EqualValues(t, 3, term)
	_, err = s.Stable().Get([]byte("nothing"))
	assert.EqualError(t, err, "not found", "Raft recognizes a missing key by the text")
	meta, err := s.NewestSnapshot()
	require.NoError(t, err)
	require.EqualValues(t, 10, meta.Index)
	_, r, err := s.Snapshots().Open(meta.ID)
	require.NoError(t, err)
	defer r.Close()
	b, err := io.ReadAll(r)
	require.NoError(t, err)
	assert.Equal(t, "state at 10", string(b))
	log, snaps, err := s.Sizes()
	require.NoError(t, err)
	assert.NotZero(t, log)
	assert.NotZero(t, snaps)
}

func TestOpenRejectsLockedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open(t, dir)
	_, err := Open(options(dir))
	assert.ErrorIs(t, err, ErrInUse, "second open")
	assert.ErrorContains(t, err, dir)
	assert.ErrorContains(t, err, fmt.Sprint(os.Getpid()))
}

func TestReadMembersFromSnapshot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 11, 20, 3) // compaction has left no configuration in the log
	configuration := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "m1:7077"}}}
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, 10, 3, configuration, 1, trans)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	require.NoError(t, s.Close())

	members, err := ReadMembers(dir)
	require.NoError(t, err)
	require.Equal(t, []Server{{ID: "n1", Address: "m1:7077"}}, members)
}

// Masters that share a recovery directory may inspect the same state as they start.
func TestReadMembersSharesTheLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	readOnly := options(dir)
	readOnly.ReadOnly = true
	readOnly.sharedLock = true
	writer := open(t, dir)
	_, err := Open(readOnly)
	require.ErrorIs(t, err, ErrInUse, "reader beside a writer")
	require.NoError(t, writer.Close())

	reader, err := Open(readOnly)
	require.NoError(t, err)
	_, err = ReadMembers(dir)
	assert.NoError(t, err, "reader beside a reader")
	_, err = Open(options(dir))
	assert.ErrorIs(t, err, ErrInUse, "writer beside a reader")
	require.NoError(t, reader.Close())
}

func TestJoinClusterRejectsOtherCluster(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	require.NoError(t, s.JoinCluster("one", []Server{{"n", "a:1"}}))
	assert.NoError(t, s.JoinCluster("one", nil), "joining again")
	err := s.JoinCluster("two", nil)
	assert.ErrorIs(t, err, ErrOtherCluster, "joining another")
	assert.ErrorContains(t, err, "cluster one")
	assert.ErrorContains(t, err, "cluster two")
	id := s.Identity()
	assert.Equal(t, "one", id.ClusterID)
	assert.Len(t, id.Bootstrap, 1)
}

// Each case damages an intact directory in one way. The error must name the file.
func TestOpenRejectsDamagedFiles(t *testing.T) {
	t.Parallel()
	overwrite := func(name string, offset int64, b []byte) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
			require.NoError(t, err)
			defer f.Close()
			_, err = f.WriteAt(b, offset)
			require.NoError(t, err)
		}
	}
	truncate := func(name string, size int64) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			require.NoError(t, os.Truncate(filepath.Join(dir, name), size))
		}
	}
	remove := func(name string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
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
			require.NoError(t, s.Logs().DeleteRange(1, 390))
			require.NoError(t, s.Close())
			tc.damage(t, dir)
			s, err := Open(options(dir))
			if err == nil {
				assert.NoError(t, s.Close())
			}
			require.ErrorIs(t, err, tc.want)
			require.ErrorContains(t, err, tc.file)
			if errors.Is(err, ErrDamaged) {
				assert.ErrorContains(t, err, "kill the running jobs")
				assert.ErrorContains(t, err, "backup.md#find-out-what-is-lost")
			}
		})
	}
}

func appendOlderTerm(t *testing.T, dir string) {
	s := open(t, dir)
	require.NoError(t, s.Logs().StoreLogs(entries(501, 501, 1, 10)))
	require.NoError(t, s.Close())
}

func writeNewerFormat(t *testing.T, dir string) {
	text := fmt.Sprintf(`{"format":%d,"node_id":"x"}`, DataFormat+1)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "identity.json"), []byte(text), 0o600))
}

func foreignBolt(t *testing.T, dir string) {
	path := filepath.Join(dir, "raft.db")
	require.NoError(t, os.Remove(path))
	db, err := bbolt.Open(path, 0o600, nil)
	require.NoError(t, err)
	defer db.Close()
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("users"))
		return err
	})
	require.NoError(t, err)
}

func damageSnapshot(t *testing.T, dir, id string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "snapshots", id, "state.bin"), []byte("garbage"), 0o600))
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
				require.NoError(t, s.Logs().DeleteRange(1, tc.firstKept-1))
			}
			require.NoError(t, s.Close())
			damageSnapshot(t, dir, newest)
			if tc.both {
				damageSnapshot(t, dir, old)
			}
			s, err := Open(options(dir))
			if !tc.ok {
				require.ErrorIs(t, err, ErrDamaged)
				require.ErrorContains(t, err, newest)
				return
			}
			require.NoError(t, err)
			defer s.Close()
			meta, err := s.NewestSnapshot()
			require.NoError(t, err)
			assert.EqualValues(t, 20, meta.Index)
			_, err = os.Stat(filepath.Join(dir, "damaged", newest))
			assert.NoError(t, err, "the damaged snapshot was not kept")
		})
	}
}

func TestUnfinishedSnapshotsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	require.NoError(t, s.Close())
	left := filepath.Join(dir, "snapshots", "2-9-1.tmp")
	require.NoError(t, os.MkdirAll(left, 0o700))
	open(t, dir)
	_, err := os.Stat(left)
	assert.ErrorIs(t, err, os.ErrNotExist, "the unfinished snapshot was not removed")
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
				require.NoError(t, s.ExpectInstall(tc.index, tc.term))
			}
			snapshot(t, s, tc.index, tc.term)
			_, last, err := s.Bounds()
			require.NoError(t, err)
			assert.Equal(t, tc.kept, last == 50, "whether the log is kept; it ends at %d", last)
		})
	}
}

func TestTruncateFrom(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	fill(t, s, 1, 50, 2)
	for _, step := range []struct{ from, last uint64 }{{60, 50}, {50, 49}, {10, 9}} {
		require.NoError(t, s.TruncateFrom(step.from))
		_, last, err := s.Bounds()
		require.NoError(t, err)
		assert.Equal(t, step.last, last, "last index after TruncateFrom(%d)", step.from)
	}
}
func TestTrimToBoundsLogSize(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	const size = spanBytes + crc32.Size + entryOverhead // one entry per span
	require.NoError(t, s.Logs().StoreLogs(entries(1, 6, 1, spanBytes)))
	for _, step := range []struct{ snapshotIndex, first uint64 }{{0, 1}, {2, 3}, {6, 5}} {
		require.NoError(t, s.TrimTo(2*size, step.snapshotIndex))
		first, _, err := s.Bounds()
		bytes := s.BytesAfter(0)
		require.NoError(t, err, "snapshot at %d", step.snapshotIndex)
		assert.Equal(t, step.first, first, "snapshot at %d", step.snapshotIndex)
		assert.Equal(t, int64(7-first)*size, bytes, "snapshot at %d", step.snapshotIndex)
	}
	require.NoError(t, s.TruncateFrom(6))
	assert.EqualValues(t, size, s.BytesAfter(0), "after truncation")
	assert.Zero(t, s.BytesAfter(5))
}

func TestFullDiskRecovers(t *testing.T) {
	t.Parallel()
	var fault error
	o := options(t.TempDir())
	o.WriteFault = func() error { return fault }
	s := openWith(t, o)
	fault = syscall.ENOSPC
	err := s.Logs().StoreLog(&raft.Log{Index: 1, Term: 1})
	assert.ErrorIs(t, err, ErrStorage, "write")
	assert.ErrorIs(t, err, syscall.ENOSPC)
	assert.ErrorContains(t, err, "raft.db")
	assert.ErrorIs(t, s.CheckDisk(), syscall.ENOSPC)
	assert.Error(t, s.Health())
	fault = nil
	require.NoError(t, s.CheckDisk())
	assert.NoError(t, s.Health(), "after the disk has space")
}

func TestVoteIsSavedAtomically(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	vote := func(term uint64, candidate string) {
		t.Helper()
		require.NoError(t, s.Stable().SetUint64([]byte("LastVoteTerm"), term))
		if candidate == "" {
			return
		}
		require.NoError(t, s.Stable().Set([]byte("LastVoteCand"), []byte(candidate)))
	}
	check := func(term uint64, candidate string) {
		t.Helper()
		gotTerm, err := s.Stable().GetUint64([]byte("LastVoteTerm"))
		got, err2 := s.Stable().Get([]byte("LastVoteCand"))
		assert.Equal(t, term, gotTerm)
		assert.Equal(t, candidate, string(got))
		require.NoError(t, err)
		assert.NoError(t, err2)
	}
	vote(4, "a:1")
	check(4, "a:1")
	vote(5, "") // crash between the two halves
	check(5, "a:1")
	require.NoError(t, s.Close())
	s = open(t, dir)
	check(4, "a:1")
	vote(6, "b:1")
	require.NoError(t, s.Close())
	s = open(t, dir)
	check(6, "b:1")
}
