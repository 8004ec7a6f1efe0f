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
		if r := m.Apply(uint64(i+1), 3, c); r.Err != nil {
			t.Fatal(r.Err)
		}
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
	if err != nil || n != int64(b.Len()) {
		t.Fatalf("%d of %d bytes, %v", n, b.Len(), err)
	}
	return b.Bytes()
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	m, b := machine(t), file(t)
	info, state, err := Read(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	want := header()
	want.Index, want.Term, want.StateFormat = 2, 3, fsm.SnapshotFormat
	if info.Header != want || info.Format != Format || info.Size != int64(len(b)) ||
		info.StateSize != int64(len(state)) ||
		info.Digest != m.View().Digest().String() || info.Totals != m.View().Totals() {
		t.Errorf("%+v", info)
	}
	again, err := fsm.Restore(bytes.NewReader(state))
	if err != nil || again.View().Digest() != m.View().Digest() {
		t.Errorf("%v", err)
	}
	if !bytes.Equal(b, file(t)) {
		t.Error("the same state was written as different bytes")
	}
}

// Every truncation and every changed byte is detected.
func TestTruncationAndCorruptionAreDetected(t *testing.T) {
	t.Parallel()
	b := file(t)
	for i := 0; i < len(b); i += 1 + i/40 {
		_, _, err := Read(bytes.NewReader(b[:i]))
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNotOurs) {
			t.Fatalf("%d of %d bytes: %v", i, len(b), err)
		}
		if i >= len(fileMagic)+6 && !strings.Contains(err.Error(), "truncated") {
			t.Errorf("%d bytes: %v", i, err)
		}
		changed := bytes.Clone(b)
		changed[i] ^= 0x10
		if _, _, err := Read(bytes.NewReader(changed)); err == nil {
			t.Fatalf("a change of byte %d was not detected", i)
		}
	}
	if _, _, err := Read(bytes.NewReader(append(bytes.Clone(b), 0))); !errors.Is(err, ErrDamaged) ||
		!strings.Contains(err.Error(), "trailing bytes") {
		t.Errorf("%v", err)
	}
	b[len(fileMagic)+1] = Format + 1
	if _, _, err := Read(bytes.NewReader(b)); !errors.Is(err, ErrNewer) {
		t.Errorf("%v", err)
	}
}

// A backup job keeps working after the masters were upgraded, although it cannot read their state.
func TestNewerStateIsSavedButNotRead(t *testing.T) {
	upgraded := fsm.NewMachine()
	upgraded.Apply(1, 1, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion + 1})
	var file bytes.Buffer
	if _, err := Write(&file, Header{ClusterID: "c1"}, upgraded.Snapshot()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "state.snap")
	save := func(data []byte) (Info, error) {
		return SaveFile(path, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	}

	info, err := save(file.Bytes())
	if err != nil || !info.Newer || info.ProtocolVersion != int(upgraded.View().ProtocolVersion()) ||
		info.Index != 1 || info.Size != int64(file.Len()) {
		t.Fatalf("SaveFile() = %+v, %v", info, err)
	}
	if err := load(path); !errors.Is(err, ErrNewer) || errors.Is(err, ErrDamaged) {
		t.Errorf("load() = %v, want ErrNewer", err)
	}

	damaged := bytes.Clone(file.Bytes())
	damaged[len(damaged)-60] ^= 1
	if _, err := save(damaged); !errors.Is(err, ErrDamaged) {
		t.Errorf("SaveFile() of a damaged file = %v, want ErrDamaged", err)
	}
}

// FuzzRead checks that Read never panics and that an accepted file is consistent.
func FuzzRead(f *testing.F) {
	small := fsm.NewMachine()
	var b bytes.Buffer
	if _, err := Write(&b, header(), small.Snapshot()); err != nil {
		f.Fatal(err)
	}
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
		if err != nil || m.View().Digest().String() != info.Digest || info.Size != int64(len(data)) {
			t.Fatalf("%+v, %v", info, err)
		}
	})
}

// A file saved during a restore omits the staged chunks.
func TestStagedChunksAreOmitted(t *testing.T) {
	t.Parallel()
	m := machine(t)
	want := m.View().Digest().String()
	if r := m.Apply(3, 3, fsm.StageRestore{RestoreID: "r", Data: bytes.Repeat([]byte("staged"), 1<<10)}); r.Err != nil {
		t.Fatal(r.Err)
	}
	var b bytes.Buffer
	if _, err := Write(&b, header(), m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	info, state, err := Read(&b)
	if err != nil || info.Digest != want || info.Index != 3 || bytes.Contains(state, []byte("staged")) {
		t.Errorf("%+v, %v", info, err)
	}
}

// Target follows links and rejects anything that SaveFile must not replace.
func TestTargetIsAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.WriteFile(in("old"), nil, 0o600), os.Symlink("old", in("link")),
		os.Symlink("nowhere", in("dangling")),
		os.Symlink("/dev/null", in("device")), syscall.Mkfifo(in("pipe"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{in("new"): in("new"), in("old"): in("old"), in("link"): in("old")} {
		if got, err := Target(path); err != nil || got != want {
			t.Errorf("%s: %s, %v", path, got, err)
		}
	}
	for _, path := range []string{"", dir, in("dangling"), in("device"), in("pipe"), "/dev/null"} {
		if got, err := Target(path); err == nil {
			t.Errorf("%q: %s", path, got)
		}
	}
	for _, path := range []string{dir, in("device"), in("pipe")} { // opening a pipe without a writer would block
		if err := load(path); !errors.Is(err, ErrNoFile) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestSaveFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := os.WriteFile(path, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	b := file(t)
	for name, data := range map[string][]byte{"truncated file": b[:len(b)-1], "empty file": nil} {
		if _, err := SaveFile(path, writeOf(data)); err == nil {
			t.Errorf("%s was saved", name)
		}
	}
	if _, err := SaveFile(path, func(io.Writer) error { return errors.New("the network is gone") }); err == nil {
		t.Error("a failed download was saved")
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "old" {
		t.Errorf("the existing file changed to %.20q, %v", got, err)
	}
	if _, err := SaveFile(path, writeOf(b)); err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadDir(dir)
	if err != nil || len(list) != 1 {
		t.Errorf("%v, %v", list, err)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 || st.Size() != int64(len(b)) {
		t.Errorf("%v, %v", st, err)
	}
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
	if r := s.m.Apply(v.Index()+1, v.Term(), fsm.CheckDigest{}); r.Err != nil {
		t.Fatal(r.Err)
	}
	s.now = s.now.Add(time.Hour)
}

func (s *schedule) files(t *testing.T) []string {
	t.Helper()
	list, err := os.ReadDir(s.o.Dir)
	if err != nil {
		t.Fatal(err)
	}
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
		if _, err := s.Save(); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Save(); err != nil { // nothing has changed
			t.Fatal(err)
		}
	}
	got := s.files(t)
	want := []string{"raftmaster-20260102T060405Z-000000000005-01234567.snapshot",
		"raftmaster-20260102T070405Z-000000000006-01234567.snapshot",
		"raftmaster-20260102T080405Z-000000000007-01234567.snapshot"}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	for _, name := range got {
		path := filepath.Join(s.o.Dir, name)
		if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("%v, %v", st.Mode(), err)
		}
		if err := load(path); err != nil {
			t.Error(err)
		}
	}
	if st, err := os.Stat(s.o.Dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", st.Mode(), err)
	}
	if st := s.Stats(); st.Files != 3 || st.Failures != 0 || st.Age != 0 || st.Bytes == 0 {
		t.Errorf("%+v", st)
	}
}

// New files are kept even if older ones have later timestamps (the clock was ahead) or higher indexes (an older copy of
// the data directory was put back).
func TestScheduleAfterClockWasAhead(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 2, 0)
	save := func() {
		t.Helper()
		if _, err := s.Save(); err != nil {
			t.Fatal(err)
		}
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
		if len(got) != 2 || !strings.Contains(fmt.Sprint(got), fmt.Sprintf("-%012d-", index)) {
			t.Errorf("at index %d: %v", index, got)
		}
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
		if _, err := s.Save(); err != nil {
			t.Fatal(err)
		}
		if err := remove(); err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(time.Hour)
		if _, err := s.Save(); err != nil {
			t.Fatal(err)
		}
		got, index := s.files(t), fmt.Sprintf("-%012d-", s.m.View().Index())
		if n := strings.Count(fmt.Sprint(got), index); n != 1 {
			t.Errorf("%d files hold the current state, want 1: %v", n, got)
		}
	}
}

// ramfs and an unlimited tmpfs report 0 of 0 bytes free but are not full.
func TestScheduleOnAFileSystemWithoutASize(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	s.diskSpace = func(string) (disk.Space, error) { return disk.Space{}, nil }
	if saved, err := s.Save(); err != nil || !saved || len(s.files(t)) != 1 {
		t.Errorf("%t, %v, %v", saved, err, s.files(t))
	}
}

// Pruning leaves other nodes' and operators' files alone, removes the node's own incomplete files, and always keeps the
// newest snapshot.
func TestSchedulePrunesOnlyOwnFiles(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 1, 90*time.Minute)
	if _, err := s.Save(); err != nil {
		t.Fatal(err)
	}
	others := []string{"raftmaster-20200102T060405Z-000000000005-99999999.snapshot", "before-upgrade.snapshot",
		".raftmaster-20200102T060405Z-000000000005-99999999.snapshot1"}
	left := ".raftmaster-20200102T060405Z-000000000005-01234567.snapshot1"
	for _, name := range append(others, left) {
		if err := os.WriteFile(filepath.Join(s.o.Dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.now = s.now.Add(100 * time.Hour)
	if _, err := s.Save(); err != nil { // nothing has changed: the old file stays
		t.Fatal(err)
	}
	if got := s.files(t); len(got) != 4 || strings.Contains(fmt.Sprint(got), left) {
		t.Errorf("%v", got)
	}
	s.change(t)
	if _, err := s.Save(); err != nil {
		t.Fatal(err)
	}
	if got := s.files(t); len(got) != 4 || !strings.Contains(fmt.Sprint(got), "000000000003-01234567") {
		t.Errorf("%v", got)
	}
}

func TestScheduleLeavesTheReserve(t *testing.T) {
	t.Parallel()
	s := newSchedule(t, 3, 0)
	s.free = reserveBytes
	if _, err := s.Save(); err == nil || !strings.Contains(err.Error(), "reserve") {
		t.Fatalf("%v", err)
	}
	if s.Alarm() == "" || s.Stats().Failures != 1 || len(s.files(t)) != 0 {
		t.Errorf("%q, %+v, %v", s.Alarm(), s.Stats(), s.files(t))
	}
	s.now = s.now.Add(time.Minute)
	if age := s.Stats().Age; age != time.Minute {
		t.Errorf("age %v without a success", age)
	}
	s.free = 2 * reserveBytes
	if _, err := s.Save(); err != nil || s.Alarm() != "" || len(s.files(t)) != 1 {
		t.Errorf("%v, %q", err, s.Alarm())
	}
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
			if got := s.Stats().Files; got != step.files {
				t.Fatalf("%d files after a further %v, want %d", got, step.wait, step.files)
			}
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
	if err := os.WriteFile(blocker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s.Run(ctx)
	if alarm := s.Alarm(); !strings.Contains(alarm, blocker) {
		t.Errorf("alarm before the first backup: %q", alarm)
	}
	if err := os.Remove(blocker); err != nil {
		t.Fatal(err)
	}
	if saved, err := s.Save(); saved || err != nil || s.Alarm() != "" {
		t.Errorf("with a usable directory: %t, %v, %q", saved, err, s.Alarm())
	}
	if left := s.files(t); len(left) != 0 {
		t.Errorf("files of the write test remain: %v", left)
	}
}

// Peers lists live workers first, then the drivers of applications, up to the limit.
func TestPeerAddresses(t *testing.T) {
	t.Parallel()
	m := machine(t)
	check := func(want string) {
		t.Helper()
		if got := fmt.Sprint(peerAddresses(m.View())); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	check("[h:1 d:1]")
	m.Apply(3, 3, fsm.RemoveWorker{ID: "w", Reason: "gone"})
	check("[d:1]")
	for port := 2; port < 10; port++ {
		m.Apply(m.View().Index()+1, 3,
			fsm.RegisterWorker{
				ID: fmt.Sprint("w", port), Host: "h", Port: port, Address: fsm.Address{Host: "h", Port: port},
			})
	}
	check("[h:2 h:3 h:4 h:5 h:6 h:7]")
}

func load(path string) error {
	f, err := Open(path)
	if err != nil {
		return err
	}
	_, _, err = Read(f)
	return errors.Join(err, f.Close())
}
