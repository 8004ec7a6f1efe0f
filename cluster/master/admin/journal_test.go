package admin

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

func openJournal(dir string) *Journal {
	return OpenJournal(filepath.Join(dir, "events.log"), hclog.NewNullLogger())
}

// flush saves all events, as at a shutdown.
func (j *Journal) flush() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	j.Run(ctx)
}

func (j *Journal) addSeqs(seqs ...uint64) {
	for _, seq := range seqs {
		j.Add(fsm.Event{Seq: seq, Kind: fsm.EventWorker})
	}
}

func (j *Journal) seqs() (out []uint64) {
	events := j.All()
	for _, e := range events {
		out = append(out, e.Seq)
	}
	return out
}

func wantSeqs(t *testing.T, j *Journal, want ...uint64) {
	t.Helper()
	assert.Equal(t, want, j.seqs(), "events")
}

func TestJournalIgnoresReplay(t *testing.T) {
	dir := t.TempDir()
	j := openJournal(dir)
	j.addSeqs(100, 0, 200)
	<-j.added
	j.flush()
	j = openJournal(dir)
	j.addSeqs(0, 100, 200, 300)
	j.flush()
	wantSeqs(t, openJournal(dir), 100, 101, 200, 201, 300)
	events := j.After(101)
	require.Len(t, events, 3, "events after 101")
	assert.EqualValues(t, 200, events[0].Seq)
}

func TestJournalFollowsALogThatWasCut(t *testing.T) {
	dir := t.TempDir()
	event := func(seq, term uint64) fsm.Event { return fsm.Event{Seq: seq, Term: term} }
	j := openJournal(dir)
	j.Add(event(100, 1), event(200, 2), event(400, 2), fsm.Event{Node: "m1:7077", Term: 9})
	j.flush()
	j = openJournal(dir)
	j.Add(event(100, 1), event(200, 2)) // a replay
	wantSeqs(t, j, 100, 200, 400, 401)
	j.Add(event(200, 3), event(300, 3))
	j.flush()
	for _, j := range []*Journal{j, openJournal(dir)} {
		wantSeqs(t, j, 100, 200, 300)
		assert.EqualValues(t, 3, j.events[1].Term, "the event of a discarded entry remains")
	}
}

func TestJournalSkipsDamagedLines(t *testing.T) {
	dir := t.TempDir()
	j := openJournal(dir)
	j.addSeqs(100, 200, 300, 400)
	j.flush()
	data, err := os.ReadFile(j.path)
	data = bytes.Replace(data[:len(data)-9], []byte(`"seq":200`), []byte("\x00\x00"), 1)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(j.path, data, 0o600))
	j = openJournal(dir)
	wantSeqs(t, j, 100, 300)
	j.addSeqs(100, 200, 300, 400) // the replay of the log
	wantSeqs(t, j, 100, 200, 300, 400)
	j.flush()
	wantSeqs(t, openJournal(dir), 100, 300, 400)
}

func TestFloodKeepsActionsAndSize(t *testing.T) {
	dir := t.TempDir()
	j := openJournal(dir)
	j.Add(fsm.Event{Kind: fsm.EventOperator, Actor: "ops"})
	for range 2 * fsm.MaxActions {
		j.Add(fsm.Event{Kind: fsm.EventOperator, Node: "m1:7077"}, fsm.Event{Kind: fsm.EventClient})
	}
	for i := range 2 * maxEvents {
		if j.Add(fsm.Event{Kind: fsm.EventExecutor, Reason: strings.Repeat("x", 600)}); i%5000 == 0 {
			j.flush()
		}
	}
	events := j.All()
	require.GreaterOrEqual(t, len(events), maxEvents)
	assert.Equal(t, "ops", events[0].Actor)
	assert.LessOrEqual(t, len(events), maxEvents+maxOldEvents)
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 2)
	for _, f := range files {
		info, err := f.Info()
		require.NoError(t, err)
		assert.LessOrEqual(t, info.Size(), int64(maxJournalBytes*11/10), "size of %s", f.Name())
	}
}

func TestJournalOutlastsFailingDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	j := openJournal(dir)
	j.addSeqs(100)
	j.flush()
	require.NoError(t, os.Mkdir(dir, 0o700))
	j.flush()
	wantSeqs(t, openJournal(dir), 100)
}

func TestAddDoesNotWaitForDisk(t *testing.T) {
	j := openJournal(t.TempDir())
	require.NoError(t, syscall.Mkfifo(j.path, 0o600)) // opening it blocks until there is a reader
	j.addSeqs(1)
	done := make(chan struct{})
	go func() { j.flush(); close(done) }()
	eventually.True(t, "100 more events", func() bool {
		j.addSeqs(make([]uint64, 10)...)
		return len(j.seqs()) > 100
	})
	reader, err := os.OpenFile(j.path, os.O_RDWR, 0)
	require.NoError(t, err)
	defer reader.Close()
	<-done
}

func FuzzJournal(f *testing.F) {
	f.Add([]byte(`{"seq":5,"kind":"worker"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "events.log"), body, 0o600))
		seqs := openJournal(dir).seqs()
		assert.True(t, slices.IsSorted(seqs), "events %v are out of order", seqs)
	})
}

func TestFailuresOutlastRoutineEvents(t *testing.T) {
	dir := t.TempDir()
	j := openJournal(dir)
	j.Add(fsm.Event{Kind: fsm.EventApp, Failure: true})
	for range 2 * maxEvents {
		j.Add(fsm.Event{Kind: fsm.EventExecutor, Reason: strings.Repeat("x", 600)})
	}
	j.flush()
	for name, j := range map[string]*Journal{"in memory": j, "after a restart": openJournal(dir)} {
		events := j.All()
		assert.True(t, events[0].Failure, "%s: the first event is not a failure: %+v", name, events[0])
		assert.False(t, events[1].Failure, "%s: the second event is a failure: %+v", name, events[1])
	}
}
