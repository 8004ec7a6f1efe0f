package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

// countdownContext is canceled after Done has been called a number of times.
type countdownContext struct {
	context.Context
	left   atomic.Int32
	cancel context.CancelFunc
}

// Done implements context.Context.
func (c *countdownContext) Done() <-chan struct{} {
	if c.left.Add(-1) == 0 {
		c.cancel()
	}
	return c.Context.Done()
}

// The staged chunks of an aborted restore would otherwise stay in the memory and the snapshots of every master.
func TestAbortedRestoreDiscardsChunks(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	n := c.leader().node
	for i := range 3 {
		cmd := command()
		name := fmt.Sprintf("app-%d", i)
		app := fsm.RegisterApplication{Meta: cmd.Header(), Name: name, User: "u",
			Driver:       fsm.Address{Host: name, Port: 1},
			DefaultCores: 1, DefaultProfile: fsm.Profile{MemoryMB: 512},
			Payload: bytes.Repeat([]byte{byte(i)}, 400<<10)}
		if _, err := n.commit(context.Background(), app); err != nil {
			t.Fatal(err)
		}
	}
	size := func() int64 {
		t.Helper()
		var b bytes.Buffer
		if err := n.Snapshot().Write(&b); err != nil {
			t.Fatal(err)
		}
		return int64(b.Len())
	}
	var state bytes.Buffer
	if err := n.Snapshot().Write(&state); err != nil {
		t.Fatal(err)
	}
	if state.Len() < 2*fsm.MaxStageBytes {
		t.Fatalf("the state has only %d bytes, want at least two chunks", state.Len())
	}
	n = startAll(t, 1, nil).leader().node // only an empty cluster accepts a restore
	before := size()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	countdown := &countdownContext{Context: ctx, cancel: cancel}
	countdown.left.Store(3)
	if err := n.RestoreSnapshot(countdown, state.Bytes(), ""); !errors.Is(err, context.Canceled) {
		t.Fatalf("aborted restore = %v, want context.Canceled", err)
	}
	if after := size(); after > before+1<<10 {
		t.Errorf("the state has %d bytes after the aborted restore, and had %d before", after, before)
	}
	if err := n.RestoreSnapshot(context.Background(), state.Bytes(), ""); err != nil {
		t.Errorf("second restore: %v", err)
	}
	if after := size(); after > int64(state.Len())+1<<10 {
		t.Errorf("the state has %d bytes after the restore, and had %d", after, before)
	}
}

func TestLaggingFollowerReceivesSnapshot(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, smallSnapshots)
	f := c.followers()[0]
	c.killFollower(f)
	c.proposeMany(50)
	leader := c.leader()
	if err := leader.node.TakeSnapshot(t.Context()); err != nil || leader.node.Status().SnapshotIndex == 0 {
		t.Fatalf("TakeSnapshot() = %v, or no snapshot was written", err)
	}
	f.start()
	c.propose()
	c.converge()
	eventually.True(t, "the follower to restore the snapshot", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.restored > 0
	})
	c.propose()
	c.converge()
}

// A few large entries trigger a snapshot and are then removed from the log.
func TestLogSizeIsBounded(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, func(cfg *Config) { cfg.Faults.snapshotBytes, cfg.Faults.trailingBytes = 3<<20, 2<<20 })
	for range 8 {
		l, ids := c.leader(), []string{}
		for range 100 {
			cmd := command().(fsm.RegisterWorker)
			cmd.WebUIURL = strings.Repeat("x", 8000)
			ids = append(ids, cmd.Header().RequestID)
			l.node.Propose(cmd)
		}
		for _, id := range ids {
			eventually.True(t, "the result", func() bool { return l.has(id) || l.failure(id) != nil })
		}
	}
	for _, m := range c.members {
		eventually.True(t, "a snapshot and a short log on "+m.addr, func() bool {
			st := m.node.Status()
			return st.SnapshotIndex > 0 && st.FirstLogIndex > 1 && st.UncoveredBytes <= 5<<20 &&
				m.node.store.BytesAfter(0) <= max(st.UncoveredBytes, 2<<20)
		})
	}
	c.propose()
	c.converge()
}

// Raft only logs a failed snapshot, but without snapshots the log grows until the disk is full.
func TestFailedSnapshotRaisesAlarm(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	c.propose()
	dir := filepath.Join(m.dir, "snapshots")
	if err := os.Rename(dir, dir+"-aside"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := m.node.TakeSnapshot(t.Context()); err == nil {
		t.Fatal("TakeSnapshot succeeded without a snapshot directory")
	}
	eventually.True(t, "the alarm", func() bool { return m.alarmed(AlarmSnapshotFailed) })
	if err := errors.Join(os.Remove(dir), os.Rename(dir+"-aside", dir)); err != nil {
		t.Fatal(err)
	}
	if err := m.node.TakeSnapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the alarm to clear", func() bool { return !m.alarmed(AlarmSnapshotFailed) })
}

// A snapshot's state may be newer than its label. The entries in between are not applied a second time.
func TestStartFromSnapshotWithOlderLabel(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	c.proposeMany(10)
	state, servers := m.node.Snapshot(), m.node.members()
	m.kill()
	store, err := raftstore.Open(raftstore.Options{Dir: m.dir, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	sink, err := store.Snapshots().Create(raft.SnapshotVersionMax, state.View().Index()-5, state.View().Term(),
		raft.Configuration{Servers: servers}, 1, offlineTransport())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(fsmSnapshot{state}.Persist(sink), store.Close()); err != nil {
		t.Fatal(err)
	}
	m.start()
	if got, want := c.leader().node.View().Digest(), state.View().Digest(); got != want {
		t.Errorf("digest after the start = %s, want %s", got, want)
	}
	c.propose()
}
