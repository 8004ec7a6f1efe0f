package node

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

// awaitSpares waits until every master has its spare connections to the others.
func (c *cluster) awaitSpares() {
	c.t.Helper()
	for _, m := range c.running() {
		eventually.True(c.t, "spare connections", func() bool { return m.node.updateSpares() == 0 })
	}
}

// A handshake takes up to four round trips, for which the deadlines of a transfer and of an election leave no room.
func TestTransferNeedsNoNewConnection(t *testing.T) {
	t.Parallel()
	var dialsFail atomic.Bool
	c := startAll(t, 3, func(cfg *Config) {
		cfg.Faults.network = func(op any, _ string) error {
			if op == (dialOp{}) && dialsFail.Load() {
				return errCut
			}
			return nil
		}
	})
	c.propose()
	l, f := c.leader(), c.followers()[0]
	c.awaitSpares()
	dialsFail.Store(true)
	_, err := l.node.TransferLeadership(t.Context(), f.addr)
	require.NoError(t, err)
	c.propose()
}

// distantConn delays what it writes, without limiting the bandwidth.
type distantConn struct {
	net.Conn
	delay *atomic.Int64

	mu   sync.Mutex
	last chan struct{} // closed when the previous write has been made
}

func (c *distantConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data := append([]byte(nil), p...)
	previous, done := c.last, make(chan struct{})
	c.last = done
	time.AfterFunc(time.Duration(c.delay.Load()), func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		_, _ = c.Conn.Write(data) // the reader notices a broken connection
	})
	return len(p), nil
}

// lateReader delays what it reads, without limiting the bandwidth.
func lateReader(conn net.Conn, delay *atomic.Int64) net.Conn {
	near, far := net.Pipe()
	go func() {
		_, _ = io.Copy(&distantConn{Conn: far, delay: delay}, conn) // ends when either side closes
		far.Close()
	}()
	go func() {
		_, _ = io.Copy(conn, far)
		conn.Close()
	}()
	return near
}

// The second follower must wait long enough to hear that the first one campaigns.
func TestDistantFollowersDoNotSplitTheVote(t *testing.T) {
	t.Parallel()
	var delay atomic.Int64
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.link = func(conn net.Conn) net.Conn { return lateReader(conn, &delay) }
		m.start()
	}
	c.awaitFormed()
	c.propose()
	c.converge()
	old := c.leader()
	term := old.node.Status().Term
	delay.Store(int64(testTimeout / 6))
	old.kill()
	assert.Equal(t, term+1, c.leader().node.Status().Term, "term after the election")
}

// A stop whose transfer fails must cost no more than a crash.
func TestFailedTransferAtShutdownEndsInFastFailover(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	old := c.leader()
	c.net.onSendTo(old.addr, func(_, kind string) error {
		if kind == "TimeoutNow" {
			return errCut
		}
		return nil
	})
	require.Error(t, old.node.Leave(t.Context()), "the transfer succeeded")
	old.kill()
	l := c.leader()
	assert.True(t, l.logged("starting fast failover", old.addr), "the followers waited for the failover timeout")
}

// A forwarded request ends when its leader is replaced, whether it has been accepted or not.
func TestForwardingEndsWhenSilentLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	c := startAll(t, 3, func(cfg *Config) {
		shortFailover(cfg)
		cfg.Faults.Partitioner = raftnet.NewPartitioner()
		cfg.Forwarded = func(_ raftnet.Kind, conn net.Conn, _ net.Addr) {
			_, _ = conn.Write([]byte{1}) // DialLeader reports a failure
			<-release
		}
	})
	defer close(release)
	var old *member
	var conn net.Conn
	eventually.True(t, "a connection to the leader", func() bool {
		old = c.leader()
		conn = c.followers()[0].node.DialLeader(t.Context(), raftnet.KindCall, "192.0.2.1:7")
		return conn != nil
	})
	defer conn.Close()
	old.node.cfg.Faults.Partitioner.Cut()
	defer old.node.cfg.Faults.Partitioner.Stop()
	require.NoError(t, conn.SetDeadline(time.Now().Add(eventually.Timeout)))
	_, err := conn.Read(make([]byte, 1))
	assert.ErrorIs(t, err, errLeaderReplaced, "read")
}

// A leader that has handed over still responds, not least to the request for that transfer.
func TestForwardingOutlastsTransfer(t *testing.T) {
	t.Parallel()
	respond := make(chan struct{})
	c := startAll(t, 3, func(cfg *Config) {
		cfg.Forwarded = func(_ raftnet.Kind, conn net.Conn, _ net.Addr) {
			_, _ = conn.Write([]byte{1}) // the other side reports a failure
			<-respond
			_, _ = conn.Write([]byte{2})
		}
	})
	f := c.followers()[0]
	var conn net.Conn
	eventually.True(t, "a connection to the leader", func() bool {
		conn = f.node.DialLeader(t.Context(), raftnet.KindCall, "192.0.2.1:7")
		return conn != nil
	})
	defer conn.Close()
	c.transferTo(f)
	time.AfterFunc(testTimeout*2/3, func() { close(respond) })
	_, err := conn.Read(make([]byte, 1))
	assert.NoError(t, err)
}
