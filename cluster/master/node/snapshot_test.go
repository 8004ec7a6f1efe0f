package node

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
		_, err := n.commit(context.Background(), app)
		require.NoError(t, err)
	}
	size := func() int64 {
		t.Helper()
		var b bytes.Buffer
		require.NoError(t, n.Snapshot().Write(&b))
		return int64(b.Len())
	}
	var state bytes.Buffer
	require.NoError(t, n.Snapshot().Write(&state))
	require.GreaterOrEqual(t, state.Len(), 2*fsm.MaxStageBytes, "the state must fill two chunks")
	n = startAll(t, 1, nil).leader().node // only an empty cluster accepts a restore
	before := size()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	countdown := &countdownContext{Context: ctx, cancel: cancel}
	countdown.left.Store(3)
	require.ErrorIs(t, n.RestoreSnapshot(countdown, state.Bytes(), ""), context.Canceled, "aborted restore")
	// On a busy machine, RestoreSnapshot stops waiting before the entry that discards the chunks is applied.
	require.NoError(t, n.instance.Load().raft.Barrier(0).Error())
	assert.LessOrEqual(t, size(), before+1<<10, "bytes of state after the aborted restore")
	assert.NoError(t, n.RestoreSnapshot(context.Background(), state.Bytes(), ""), "second restore")
	assert.LessOrEqual(t, size(), int64(state.Len())+1<<10, "bytes of state after the restore")
}

func TestLaggingFollowerReceivesSnapshot(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, smallSnapshots)
	f := c.followers()[0]
	c.killFollower(f)
	c.proposeMany(50)
	leader := c.leader()
	require.NoError(t, leader.node.TakeSnapshot(t.Context()))
	require.NotZero(t, leader.node.Status().SnapshotIndex, "no snapshot was written")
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
	require.NoError(t, os.Rename(dir, dir+"-aside"))
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	require.Error(t, m.node.TakeSnapshot(t.Context()), "TakeSnapshot succeeded without a snapshot directory")
	eventually.True(t, "the alarm", func() bool { return m.alarmed(AlarmSnapshotFailed) })
	require.NoError(t, os.Remove(dir))
	require.NoError(t, os.Rename(dir+"-aside", dir))
	require.NoError(t, m.node.TakeSnapshot(t.Context()))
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
	require.NoError(t, err)
	sink, err := store.Snapshots().Create(raft.SnapshotVersionMax, state.View().Index()-5, state.View().Term(),
		raft.Configuration{Servers: servers}, 1, offlineTransport())
	require.NoError(t, err)
	require.NoError(t, fsmSnapshot{state}.Persist(sink))
	require.NoError(t, store.Close())
	m.start()
	got, want := c.leader().node.View().Digest(), state.View().Digest()
	assert.Equal(t, want, got, "digest after the start")
	c.propose()
}
