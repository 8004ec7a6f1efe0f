package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/disk"
	"raftmaster/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func machine(t testing.TB) *fsm.Machine {
	t.Helper()
	m := fsm.NewMachine()
	for i, c := range []fsm.Command{
		fsm.RegisterWorker{
			Meta: fsm.Meta{NowMillis: 5}, ID: "w", Host: "h", Port: 1, Address: fsm.Address{Host: "h", Port: 1},
			Cores: 4, MemoryMB: 1024,
		},
		fsm.RegisterApplication{Meta: fsm.Meta{NowMillis: 6, Stamp: "20260102030405"}, Name: "n", User: "u",
			Driver:         fsm.Address{Host: "d", Port: 1},
			DefaultProfile: fsm.Profile{MemoryMB: 64}, Payload: bytes.Repeat([]byte("secret "), 50_000)},
	} {
		require.NoError(t, m.Apply(uint64(i+1), 3, c).Err)
	}
	return m
}

func header() Header {
	return Header{
		ClusterID: "c1", TakenMillis: 1_767_322_985_123, Node: "0123456789abcdef", Address: "h:7077", Release: "1.0",
	}
}

func file(t testing.TB) []byte {
	t.Helper()
	var b bytes.Buffer
	n, err := Write(&b, header(), machine(t).Snapshot())
	require.NoError(t, err)
	require.EqualValues(t, b.Len(), n, "bytes written")
	return b.Bytes()
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	m, b := machine(t), file(t)
	info, state, err := Read(bytes.NewReader(b))
	require.NoError(t, err)
	want := header()
	want.Index, want.Term, want.StateFormat = 2, 3, fsm.SnapshotFormat
	assert.Equal(t, want, info.Header)
	assert.Equal(t, Format, info.Format)
	assert.Equal(t, int64(len(b)), info.Size)
	assert.Equal(t, int64(len(state)), info.StateSize)
	assert.Equal(t, m.View().Digest().String(), info.Digest)
	assert.Equal(t, m.View().Totals(), info.Totals)
	again, err := fsm.Restore(bytes.NewReader(state))
	require.NoError(t, err)
	assert.Equal(t, m.View().Digest(), again.View().Digest())
	assert.Equal(t, file(t), b, "the same state was written as different bytes")
}

// Every truncation and every changed byte is detected.
func TestTruncationAndCorruptionAreDetected(t *testing.T) {
	t.Parallel()
	b := file(t)
	for i := 0; i < len(b); i += 1 + i/40 {
		_, _, err := Read(bytes.NewReader(b[:i]))
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNotOurs) {
			t.Fatalf("%d of %d bytes: got %v, want ErrDamaged or ErrNotOurs", i, len(b), err)
		}
		if i >= len(fileMagic)+6 {
			assert.ErrorContains(t, err, "truncated", "%d bytes", i)
		}
		changed := bytes.Clone(b)
		changed[i] ^= 0x10
		_, _, err = Read(bytes.NewReader(changed))
		require.Error(t, err, "a change of byte %d was not detected", i)
	}
	_, _, err := Read(bytes.NewReader(append(bytes.Clone(b), 0)))
	assert.ErrorIs(t, err, ErrDamaged)
	assert.ErrorContains(t, err, "trailing bytes")
	b[len(fileMagic)+1] = Format + 1
	_, _, err = Read(bytes.NewReader(b))
	assert.ErrorIs(t, err, ErrNewer)
}

// A backup job keeps working after the masters were upgraded, although it cannot read their state.
func TestNewerStateIsSavedButNotRead(t *testing.T) {
	upgraded := fsm.NewMachine()
	upgraded.Apply(1, 1, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion + 1})
	var file bytes.Buffer
	_, err := Write(&file, Header{ClusterID: "c1"}, upgraded.Snapshot())
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "state.snap")
	save := func(data []byte) (Info, error) {
		return SaveFile(path, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	}

	info, err := save(file.Bytes())
	require.NoError(t, err)
	require.True(t, info.Newer, "Newer")
	require.Equal(t, int(upgraded.View().ProtocolVersion()), info.ProtocolVersion)
	require.EqualValues(t, 1, info.Index)
	require.Equal(t, int64(file.Len()), info.Size)
	err = load(path)
	assert.ErrorIs(t, err, ErrNewer)
	assert.NotErrorIs(t, err, ErrDamaged)

	damaged := bytes.Clone(file.Bytes())
	damaged[len(damaged)-60] ^= 1
	_, err = save(damaged)
	assert.ErrorIs(t, err, ErrDamaged, "SaveFile() of a damaged file")
}

// FuzzRead checks that Read never panics and that an accepted file is consistent.
func FuzzRead(f *testing.F) {
	small := fsm.NewMachine()
	var b bytes.Buffer
	_, err := Write(&b, header(), small.Snapshot())
	require.NoError(f, err)
	f.Add(b.Bytes())
	f.Add(b.Bytes()[:30])
	f.Add([]byte(fileMagic + "\x00\x01\xff\xff\xff\xff"))
	f.Add([]byte(fileMagic + "\x00\x01\x00\x00\x00\x02{}\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		info, state, err := Read(bytes.NewReader(data))
		if err != nil {
			return
		}
		m, err := fsm.Restore(bytes.NewReader(state))
		require.NoError(t, err)
		require.Equal(t, info.Digest, m.View().Digest().String())
		require.Equal(t, int64(len(data)), info.Size)
	})
}

// A file saved during a restore omits the staged chunks.
func TestStagedChunksAreOmitted(t *testing.T) {
	t.Parallel()
	m := machine(t)
	want := m.View().Digest().String()
	require.NoError(t, m.Apply(3, 3, fsm.StageRestore{RestoreID: "r", Data: bytes.Repeat([]byte("staged"), 1<<10)}).Err)
	var b bytes.Buffer
	_, err := Write(&b, header(), m.Snapshot())
	require.NoError(t, err)
	info, state, err := Read(&b)
	require.NoError(t, err)
	assert.Equal(t, want, info.Digest)
	assert.EqualValues(t, 3, info.Index)
	assert.NotContains(t, string(state), "staged")
}

// Target follows links and rejects anything that SaveFile must not replace.
func TestTargetIsAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	require.NoError(t, os.WriteFile(in("old"), nil, 0o600))
	require.NoError(t, os.Symlink("old", in("link")))
	require.NoError(t, os.Symlink("nowhere", in("dangling")))
	require.NoError(t, os.Symlink("/dev/null", in("device")))
	require.NoError(t, syscall.Mkfifo(in("pipe"), 0o600))
	for path, want := range map[string]string{in("new"): in("new"), in("old"): in("old"), in("link"): in("old")} {
		got, err := Target(path)
		require.NoError(t, err, path)
		assert.Equal(t, want, got, path)
	}
	for _, path := range []string{"", dir, in("dangling"), in("device"), in("pipe"), "/dev/null"} {
		got, err := Target(path)
		assert.Error(t, err, "%q was accepted as %s", path, got)
	}
	for _, path := range []string{dir, in("device"), in("pipe")} { // opening a pipe without a writer would block
		assert.ErrorIs(t, load(path), ErrNoFile, path)
	}
}

func TestSaveFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o644))
	b := file(t)
	for name, data := range map[string][]byte{"truncated file": b[:len(b)-1], "empty file": nil} {
		_, err := SaveFile(path, writeOf(data))
		assert.Error(t, err, "%s was saved", name)
	}
	_, err := SaveFile(path, func(io.Writer) error { return errors.New("the network is gone") })
	assert.Error(t, err, "a failed download was saved")
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "old", string(got))
	_, err = SaveFile(path, writeOf(b))
	require.NoError(t, err)
	list, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, list, 1)
	st, err := os.Stat(path)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, st.Mode().Perm())
	assert.Equal(t, int64(len(b)), st.Size())
}

// schedule is a Schedule with a fake clock and fake free space.
type schedule struct {
	*Schedule
	m    *fsm.Machine
	now  time.Time
	free uint64
}

func newSchedule(t *testing.T, keep int, maxAge time.Duration) *schedule {
	s := &schedule{m: machine(t), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), free: 100 << 30}
	s.restart(Options{
		Dir: filepath.Join(t.TempDir(), "saved"), Interval: time.Hour, Keep: keep, MaxAge: maxAge,
		Log:  hclog.NewNullLogger(),
		Take: func() (Header, fsm.Snapshot, bool) { return header(), s.m.Snapshot(), true },
	})
	return s
}

// restart replaces the Schedule, as a restart of the master does.
func (s *schedule) restart(o Options) {
	s.Schedule = NewSchedule(o)
	s.Schedule.now, s.lastSave = func() time.Time { return s.now }, s.now
	s.diskSpace = func(string) (disk.Space, error) {
		return disk.Space{Total: 100 << 30, Available: int64(s.free)}, nil
	}
}

// change advances the state's index and the clock by an hour.
func (s *schedule) change(t *testing.T) {
	t.Helper()
	v := s.m.View()
	require.NoError(t, s.m.Apply(v.Index()+1, v.Term(), fsm.CheckDigest{}).Err)
	s.now = s.now.Add(time.Hour)
}

func (s *schedule) files(t *testing.T) []string {
	t.Helper()
	list, err := os.ReadDir(s.o.Dir)
	require.NoError(t, err)
	var out []string
	for _, e := range list {
		out = append(out, e.Name())
	}
	return out
}

func TestScheduleRetention(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	for range 5 {
		s.change(t)
		_, err := s.Save()
		require.NoError(t, err)
		_, err = s.Save() // nothing has changed
		require.NoError(t, err)
	}
	got := s.files(t)
	want := []string{"raftmaster-20260102T060405Z-000000000005-01234567.snapshot",
		"raftmaster-20260102T070405Z-000000000006-01234567.snapshot",
		"raftmaster-20260102T080405Z-000000000007-01234567.snapshot"}
	assert.Equal(t, want, got)
	for _, name := range got {
		path := filepath.Join(s.o.Dir, name)
		st, err := os.Stat(path)
		require.NoError(t, err)
		assert.EqualValues(t, 0o600, st.Mode().Perm())
		assert.NoError(t, load(path))
	}
	st, err := os.Stat(s.o.Dir)
	require.NoError(t, err)
	assert.EqualValues(t, 0o700, st.Mode().Perm())
	stats := s.Stats()
	assert.Equal(t, 3, stats.Files)
	assert.Zero(t, stats.Failures)
	assert.Zero(t, stats.Age)
	assert.NotZero(t, stats.Bytes)
}

// New files are kept even if older ones have later timestamps (the clock was ahead) or higher indexes (an older copy of
// the data directory was put back).
func TestScheduleAfterClockWasAhead(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 2, 0)
	save := func() {
		t.Helper()
		_, err := s.Save()
		require.NoError(t, err)
	}
	for _, ahead := range []time.Duration{1e4 * time.Hour, 0, -1e4 * time.Hour} {
		s.now = s.now.Add(ahead)
		for range 2 {
			s.change(t)
			save()
		}
	}
	last := func() {
		t.Helper()
		got, index := s.files(t), s.m.View().Index()
		require.Len(t, got, 2, "at index %d", index)
		assert.Contains(t, fmt.Sprint(got), fmt.Sprintf("-%012d-", index), "at index %d", index)
	}
	last()
	s.m, s.now = machine(t), s.now.Add(-1e4*time.Hour)
	s.restart(s.o)
	save()
	last()
	s.change(t)
	save()
	last()
}

// An unchanged state is saved again if its file has disappeared.
func TestScheduleReplacesDeletedFile(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	for _, remove := range []func() error{
		func() error { return nil },
		func() error { return os.Remove(filepath.Join(s.o.Dir, s.files(t)[len(s.files(t))-1])) },
		func() error { return os.RemoveAll(s.o.Dir) },
	} {
		s.change(t)
		_, err := s.Save()
		require.NoError(t, err)
		require.NoError(t, remove())
		s.now = s.now.Add(time.Hour)
		_, err = s.Save()
		require.NoError(t, err)
		got, index := s.files(t), fmt.Sprintf("-%012d-", s.m.View().Index())
		assert.Equal(t, 1, strings.Count(fmt.Sprint(got), index), "files with the current state among %v", got)
	}
}

// ramfs and an unlimited tmpfs report 0 of 0 bytes free but are not full.
func TestScheduleOnAFileSystemWithoutASize(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	s.diskSpace = func(string) (disk.Space, error) { return disk.Space{}, nil }
	saved, err := s.Save()
	require.NoError(t, err)
	require.True(t, saved, "nothing was saved")
	assert.Len(t, s.files(t), 1)
}

// Pruning leaves other nodes' and operators' files alone, removes the node's own incomplete files, and always keeps the
// newest snapshot.
func TestSchedulePrunesOnlyOwnFiles(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 1, 90*time.Minute)
	_, err := s.Save()
	require.NoError(t, err)
	others := []string{"raftmaster-20200102T060405Z-000000000005-99999999.snapshot", "before-upgrade.snapshot",
		".raftmaster-20200102T060405Z-000000000005-99999999.snapshot1"}
	left := ".raftmaster-20200102T060405Z-000000000005-01234567.snapshot1"
	for _, name := range append(others, left) {
		require.NoError(t, os.WriteFile(filepath.Join(s.o.Dir, name), nil, 0o600))
	}
	s.now = s.now.Add(100 * time.Hour)
	_, err = s.Save() // nothing has changed: the old file stays
	require.NoError(t, err)
	got := s.files(t)
	require.Len(t, got, 4)
	assert.NotContains(t, fmt.Sprint(got), left)
	s.change(t)
	_, err = s.Save()
	require.NoError(t, err)
	got = s.files(t)
	require.Len(t, got, 4)
	assert.Contains(t, fmt.Sprint(got), "000000000003-01234567")
}

func TestScheduleLeavesTheReserve(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	s.free = reserveBytes
	_, err := s.Save()
	require.ErrorContains(t, err, "reserve")
	assert.NotEmpty(t, s.Alarm())
	assert.Equal(t, 1, s.Stats().Failures)
	assert.Empty(t, s.files(t))
	s.now = s.now.Add(time.Minute)
	assert.Equal(t, time.Minute, s.Stats().Age)
	s.free = 2 * reserveBytes
	_, err = s.Save()
	require.NoError(t, err)
	assert.Empty(t, s.Alarm())
	assert.Len(t, s.files(t), 1)
}

func TestScheduleRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(t, 3, 0)
		s.Schedule.now, s.lastSave = time.Now, time.Now() // unlike s.now, safe to read from Run's goroutine
		go s.Run(t.Context())
		for _, step := range []struct {
			wait  time.Duration
			files int
		}{{retryPause - time.Second, 0}, {time.Second, 1}, {s.o.Interval, 2}} {
			time.Sleep(step.wait)
			synctest.Wait()
			require.Equal(t, step.files, s.Stats().Files, "files after a further %v", step.wait)
			s.change(t)
		}
	})
}

func writeOf(b []byte) func(io.Writer) error {
	return func(w io.Writer) error { _, err := w.Write(b); return err }
}

// An unusable directory raises the alarm at once, even with nothing to save yet, and the alarm clears with its cause.
func TestUnusableDirectoryRaisesAlarmAtStart(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	s.o.Take = func() (Header, fsm.Snapshot, bool) { return Header{}, fsm.Snapshot{}, false }
	blocker := s.o.Dir
	s.o.Dir = filepath.Join(blocker, "below")
	require.NoError(t, os.WriteFile(blocker, nil, 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s.Run(ctx)
	assert.Contains(t, s.Alarm(), blocker, "alarm before the first backup")
	require.NoError(t, os.Remove(blocker))
	saved, err := s.Save()
	require.NoError(t, err)
	require.False(t, saved, "a file was saved")
	assert.Empty(t, s.Alarm())
	assert.Empty(t, s.files(t), "files of the write test remain")
}

// Peers lists live workers first, then the drivers of applications, up to the limit.
func TestPeerAddresses(t *testing.T) {
	t.Parallel()
	m := machine(t)
	check := func(want string) {
		t.Helper()
		assert.Equal(t, want, fmt.Sprint(peerAddresses(m.View())))
	}
	check("[h:1 d:1]")
	m.Apply(3, 3, fsm.RemoveWorker{ID: "w", Reason: "gone"})
	check("[d:1]")
	m.Apply(4, 3, fsm.RegisterWorker{
		ID: "v6", Host: "[fd00::1]", Port: 1, Address: fsm.Address{Host: "[fd00::1]", Port: 1},
	})
	check("[[fd00::1]:1 d:1]")
	for port := 2; port < 10; port++ {
		m.Apply(m.View().Index()+1, 3,
			fsm.RegisterWorker{
				ID: fmt.Sprint("w", port), Host: "h", Port: port, Address: fsm.Address{Host: "h", Port: port},
			})
	}
	check("[[fd00::1]:1 h:2 h:3 h:4 h:5 h:6]")
}

func load(path string) error {
	f, err := Open(path)
	if err != nil {
		return err
	}
	_, _, err = Read(f)
	return errors.Join(err, f.Close())
}
