package raftnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file runs real Raft nodes on a simulated network inside a testing/synctest bubble, where times are exact.

const (
	simFailoverTimeout = 500 * time.Millisecond
	simTimeout         = 2 * time.Second
)

// simNode is a Raft node with its disk and its network link. It is its own state machine, log and snapshot store.
type simNode struct {
	*raft.InmemStore
	id        raft.ServerID
	snapshots *raft.InmemSnapshotStore
	raft      *raft.Raft
	trans     *Transport

	refusing atomic.Bool  // connections are reset
	cut      atomic.Bool  // nothing arrives
	rate     atomic.Int64 // of each incoming connection, in bytes per second; 0 is unlimited
	diskFull atomic.Bool
	noRoom   atomic.Bool  // there is space for entries, but not for a snapshot
	diskTime atomic.Int64 // the duration of an append or a restore

	state    atomic.Int64 // the total size of the applied commands, which is also the size of a snapshot
	received atomic.Int64 // bytes
	rejected atomic.Int64 // appends that Raft logged as rejected
	restores atomic.Int64
	match    atomic.Uint64 // as last acknowledged to a leader
}

func (n *simNode) StoreLogs(logs []*raft.Log) error {
	if n.diskFull.Load() {
		return syscall.ENOSPC
	}
	time.Sleep(time.Duration(n.diskTime.Load()))
	return n.InmemStore.StoreLogs(logs)
}

func (n *simNode) Apply(l *raft.Log) any { return n.state.Add(int64(len(l.Data))) }

func (n *simNode) Snapshot() (raft.FSMSnapshot, error) { return simSnapshot(n.state.Load()), nil }

func (n *simNode) Restore(r io.ReadCloser) error {
	time.Sleep(time.Duration(n.diskTime.Load()))
	size, err := io.Copy(io.Discard, r)
	n.state.Store(size)
	n.restores.Add(1)
	return err
}

type simSnapshot int64

func (s simSnapshot) Release() {}

func (s simSnapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(make([]byte, s))
	return errors.Join(err, sink.Close())
}

// seekableSnapshots opens snapshots as an io.Seeker, as package raftstore does.
type seekableSnapshots struct{ raft.SnapshotStore }

func (s seekableSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	data, err := io.ReadAll(r)
	return meta, struct {
		io.ReadSeeker
		io.Closer
	}{bytes.NewReader(data), r}, err
}

// rejectionCounter is a Raft logger that counts the appends whose previous entry does not match.
type rejectionCounter struct {
	hclog.Logger
	count *atomic.Int64
}

func (l rejectionCounter) Warn(msg string, _ ...any) {
	if msg == "previous log term mis-match" || msg == "failed to get previous log" {
		l.count.Add(1)
	}
}

type simCluster struct {
	t     *testing.T
	nodes map[raft.ServerID]*simNode
	links sync.WaitGroup
}

// newSimCluster starts three nodes.
func newSimCluster(t *testing.T) *simCluster {
	c := &simCluster{t: t, nodes: make(map[raft.ServerID]*simNode)}
	var members raft.Configuration
	for _, id := range []raft.ServerID{"a", "b", "c"} {
		c.nodes[id] = &simNode{id: id, InmemStore: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()}
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	for _, n := range c.nodes {
		c.start(n)
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.refusing.Store(true)
			shutdown := n.raft.Shutdown()
			assert.NoError(t, n.trans.Close())
			assert.NoError(t, shutdown.Error())
		}
		c.links.Wait()
	})
	time.Sleep(time.Millisecond) // orders the starts before the first election for the race detector
	require.NoError(t, c.nodes["a"].raft.BootstrapCluster(members).Error())
	c.write(1, 1)
	time.Sleep(time.Second)
	return c
}

func (c *simCluster) start(n *simNode) {
	epoch, cfg := time.Now().Add(-time.Hour), testConfig(n.id, string(n.id))
	started := make(chan struct{})
	defer close(started)
	node := func() *raft.Raft {
		<-started
		return n.raft
	}
	cfg.Timeout, cfg.Now = simTimeout, func() time.Duration { return time.Since(epoch) }
	cfg.Dial = func(id, _ string, timeout time.Duration) (net.Conn, error) {
		return c.dial(n, c.nodes[raft.ServerID(id)], timeout)
	}
	cfg.State = func() (raft.RaftState, uint64) { return node().State(), node().CurrentTerm() }
	cfg.Replicating = func(_ raft.ServerID, term uint64) bool {
		return node().State() == raft.Leader && node().CurrentTerm() == term
	}
	cfg.Snapshot = func() (index, term uint64) {
		stats := node().Stats()
		index, _ = strconv.ParseUint(stats["last_snapshot_index"], 10, 64)
		term, _ = strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
		return index, term
	}
	cfg.Admit = func(any) error {
		if node().State() == raft.Shutdown {
			return raft.ErrRaftShutdown // requests that queue on a mutex would stop the bubble's clock
		}
		return nil
	}
	spool := cfg.Spool
	cfg.Spool = func(req *raft.InstallSnapshotRequest, data io.Reader) (io.ReadCloser, error) {
		if n.noRoom.Load() {
			return nil, syscall.ENOSPC
		}
		return spool(req, data)
	}
	cfg.BeforeSend = func(to raft.ServerID, request any) error {
		if _, ok := request.(*raft.InstallSnapshotRequest); ok && c.nodes[to].diskFull.Load() {
			return syscall.ENOSPC // as in package node, whose followers report an unwritable disk
		}
		return nil
	}
	cfg.OnAck = func(a Ack) {
		if a.Match > 0 {
			c.nodes[a.Peer].match.Store(a.Match)
		}
	}
	n.trans = NewTransport(cfg)

	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger = n.id, rejectionCounter{hclog.NewNullLogger(), &n.rejected}
	conf.HeartbeatTimeout, conf.ElectionTimeout = simFailoverTimeout, simFailoverTimeout
	conf.MaxAppendEntries, conf.BatchApplyCh, conf.TrailingLogs, conf.SnapshotThreshold = 256, true, 0, 1<<30
	var err error
	n.raft, err = raft.NewRaft(conf, n, n, n, seekableSnapshots{n.snapshots}, n.trans)
	require.NoError(c.t, err)
}

func (c *simCluster) dial(from, to *simNode, timeout time.Duration) (net.Conn, error) {
	for end := time.Now().Add(timeout); from.cut.Load() || to.cut.Load(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return nil, os.ErrDeadlineExceeded
		}
	}
	if from.refusing.Load() || to.refusing.Load() {
		return nil, syscall.ECONNREFUSED
	}
	dialed, near := net.Pipe()
	far, accepted := net.Pipe()
	c.carry(from, to, near, far)
	c.carry(to, from, far, near)
	to.trans.Serve(accepted)
	return dialed, nil
}

// carry copies one direction of a connection through a buffer of 4 MiB, like that of a socket.
func (c *simCluster) carry(from, to *simNode, src, dst net.Conn) {
	buffer := make(chan []byte, 256)
	c.links.Go(func() {
		defer close(buffer)
		for packet := make([]byte, 16<<10); ; {
			n, err := src.Read(packet)
			if err != nil {
				return
			}
			buffer <- bytes.Clone(packet[:n])
		}
	})
	c.links.Go(func() {
		defer dst.Close()
		reset := func() bool { return from.refusing.Load() || to.refusing.Load() }
		for packet := range buffer {
			for (from.cut.Load() || to.cut.Load()) && !reset() {
				time.Sleep(50 * time.Millisecond)
			}
			if rate := to.rate.Load(); rate > 0 {
				time.Sleep(time.Duration(len(packet)) * time.Second / time.Duration(rate))
			}
			if reset() {
				src.Close()
			} else if n, err := dst.Write(packet); err == nil {
				to.received.Add(int64(n))
			} else {
				src.Close()
			}
		}
	})
}

// within fails the test unless cond becomes true within the limit.
func (c *simCluster) within(limit time.Duration, description string, cond func() bool) {
	c.t.Helper()
	for end := time.Now().Add(limit); !cond(); time.Sleep(10 * time.Millisecond) {
		require.False(c.t, time.Now().After(end), "%s took more than %v", description, limit)
	}
}

// roles waits for a leader that is not cut off, and returns it and a follower that is not cut off.
func (c *simCluster) roles() (leader, follower *simNode) {
	c.t.Helper()
	c.within(time.Minute, "the election", func() bool {
		for _, n := range c.nodes {
			switch {
			case n.cut.Load():
			case n.raft.State() == raft.Leader:
				leader = n
			default:
				follower = n
			}
		}
		return leader != nil
	})
	return leader, follower
}

// write commits count commands of the given size.
func (c *simCluster) write(count, size int) {
	c.t.Helper()
	leader, _ := c.roles()
	var last raft.Future
	for range count {
		last = leader.raft.Apply(make([]byte, size), 0)
	}
	require.NoError(c.t, last.Error())
}

// compact replaces the log of a node with a snapshot.
func (c *simCluster) compact(n *simNode) {
	c.t.Helper()
	require.NoError(c.t, n.raft.Snapshot().Error())
}

// catchesUp fails the test unless a follower has acknowledged and applied the leader's whole log within the limit.
func (c *simCluster) catchesUp(follower *simNode, limit time.Duration) {
	c.t.Helper()
	leader, _ := c.roles()
	c.within(limit, "catching up", func() bool {
		return follower.match.Load() == leader.raft.LastIndex() && follower.state.Load() == leader.state.Load()
	})
}
