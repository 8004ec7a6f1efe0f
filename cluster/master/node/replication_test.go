package node

import (
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

// tricklingConn delivers one byte at a time after its first 64 KiB, while slow returns true.
type tricklingConn struct {
	net.Conn
	slow func(*tricklingConn) bool
	read int
}

func (c *tricklingConn) Read(p []byte) (int, error) {
	p = p[:min(len(p), 16<<10)]
	if c.read > 64<<10 && c.slow(c) {
		time.Sleep(10 * time.Millisecond)
		p = p[:1]
	}
	n, err := c.Conn.Read(p)
	c.read += n
	return n, err
}

// killFollower kills a master and waits until the leader is retrying a request, which later entries cannot be part of.
func (c *cluster) killFollower(m *member) {
	c.t.Helper()
	id := raft.ServerID(m.node.NodeID())
	m.kill()
	eventually.True(c.t, "replication to fail", func() bool {
		return c.leader().node.instance.Load().transport.Replication(id).Err != nil
	})
}

// snapshotInTransfer returns a cluster in which a follower receives a snapshot slowly until release is called.
func snapshotInTransfer(t *testing.T) (c *cluster, follower *member, release func()) {
	t.Helper()
	c = startAll(t, 3, smallSnapshots)
	follower = c.followers()[0]
	c.killFollower(follower)
	for range 40 {
		cmd := command().(fsm.RegisterWorker)
		cmd.WebUIURL = strings.Repeat("x", 8000)
		c.leader().node.Propose(cmd)
	}
	c.propose()
	c.converge()
	for _, m := range c.running() {
		require.NoError(t, m.node.TakeSnapshot(t.Context()))
	}
	var offered, released atomic.Bool
	var first atomic.Pointer[tricklingConn]
	for _, m := range c.running() {
		c.net.onSendTo(m.addr, func(_, kind string) error {
			offered.CompareAndSwap(false, kind == "InstallSnapshot")
			return nil
		})
	}
	follower.link = func(conn net.Conn) net.Conn {
		return &tricklingConn{Conn: conn, slow: func(c *tricklingConn) bool {
			return offered.Load() && !released.Load() && (first.CompareAndSwap(nil, c) || first.Load() == c)
		}}
	}
	follower.start()
	release = func() { released.Store(true) }
	t.Cleanup(release)
	eventually.True(t, "the transfer", func() bool { return first.Load() != nil })
	return c, follower, release
}

func TestWritesResumeWhileOldLeadersSnapshotTrickles(t *testing.T) {
	t.Parallel()
	c, _, _ := snapshotInTransfer(t)
	c.leader().kill() // its snapshot still drains from the socket's buffer
	c.propose()
	c.converge()
}

// A follower would otherwise need one snapshot after another for as long as each transfer outlasts the trailing log.
func TestLogIsKeptForFollowerThatReceivesSnapshot(t *testing.T) {
	t.Parallel()
	c, follower, release := snapshotInTransfer(t)
	l := c.leader()
	term, snapshot := l.node.raft().CurrentTerm(), l.node.Status().SnapshotIndex
	c.proposeMany(20)
	require.NoError(t, l.node.TakeSnapshot(t.Context()))
	first := l.node.Status().FirstLogIndex
	if l.node.instance.Load().leadsIn(term) && !l.logged("replication failed", "InstallSnapshot") {
		assert.LessOrEqual(t, first, snapshot, "the log starts after the snapshot that is in transfer")
	}
	release()
	c.converge()
	eventually.True(t, "the snapshot", func() bool { return follower.node.Status().SnapshotIndex > 0 })
	eventually.True(t, "compaction to resume", func() bool {
		c.propose()
		return l.node.TakeSnapshot(t.Context()) == nil && l.node.Status().FirstLogIndex > snapshot+20
	})
}

// With pipelining, the rejected appends can block replication to the follower for good (hashicorp/raft #612).
func TestFollowerCatchesUpAfterDiskFaultUnderLoad(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l, f := c.leader(), c.followers()[0]
	var stopped atomic.Bool
	var load sync.WaitGroup
	stop := func() {
		stopped.Store(true)
		load.Wait()
	}
	defer stop()
	load.Go(func() {
		for ; !stopped.Load(); time.Sleep(4 * time.Millisecond) {
			l.node.Propose(command())
		}
	})
	c.proposeMany(20)
	c.disks[f].fail(syscall.ENOSPC)
	c.proposeMany(100)
	eventually.True(t, "the alarm", func() bool { return f.alarmed(AlarmDiskUnwritable) })
	c.disks[f].repair()
	stop()
	c.awaitRecovery(f)
	eventually.True(t, "an acknowledgement of the whole log from each follower", func() bool {
		n := c.leader().node
		for _, s := range n.members().without(n.nodeID) {
			if ack, _ := n.lease.follower(s.ID); ack.match != n.raft().LastIndex() {
				return false
			}
		}
		return true
	})
}

func TestRepeatedTransferToDeadFollowerIsRejected(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	dead := c.followers()[0]
	c.killFollower(dead)
	c.propose()
	eventually.True(t, "the rejection", func() bool {
		_, err := c.leader().node.TransferLeadership(t.Context(), dead.addr)
		return errors.Is(err, ErrUnsafe) && strings.Contains(err.Error(), "does not receive entries")
	})
	c.propose()
	dead.start()
	c.transferTo(dead)
}
