package node

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"raftmaster/transport/raftnet"
	"raftmaster/transport/wait"
)

const (
	// maxLeaderDials keeps clients from filling the leader's handshake slots under this master's address, where they
	// would evict Raft's handshakes.
	maxLeaderDials    = 8
	leaderDialTimeout = 2 * time.Second
	maxForwardedConns = 1024
	// leaderPoll is how soon a forwarded request notices a change of the leader.
	leaderPoll = 20 * time.Millisecond
)

var errLeaderReplaced = errors.New("the leader was replaced before it responded")

// DialLeader opens a connection to the leader's Config.Forwarded for a request of the client at "ip:port", and waits
// for the byte with which that accepts it. It returns nil if no other master is known to lead or is ready, and as soon
// as this node no longer follows that leader. The connection fails if the leader is replaced without its knowledge.
func (n *Node) DialLeader(ctx context.Context, kind raftnet.Kind, client string) net.Conn {
	if n.conns.leaderDials.Acquire(ctx, 1) != nil {
		return nil
	}
	defer n.conns.leaderDials.Release(1)
	id, address := n.Leader()
	if id == "" || id == n.nodeID {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderDialTimeout)
	defer cancel()
	watching := n.spawn(func() {
		defer cancel()
		n.awaitLeader(ctx, func(leader string) bool { return leader != id })
	})
	if !watching {
		return nil
	}
	c, _, err := n.conns.dialFor(ctx, client, kind, id, address)
	if err != nil { // dialFor has logged it
		return nil
	}
	if err := awaitAcceptance(ctx, c); err != nil {
		n.log.Debug("leader did not accept a forwarded request", "leader", address, "error", err)
		_ = c.Close() // nothing was written after the handshake
		return nil
	}
	return n.bindToLeader(c, id)
}

// awaitAcceptance reads the byte with which the leader accepts a forwarding connection.
func awaitAcceptance(ctx context.Context, c net.Conn) error {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() }) // interrupts the read
	_, err := io.ReadFull(c, make([]byte, 1))
	if !stop() {
		return ctx.Err()
	}
	return err
}

// awaitLeader waits until condition holds for the node ID of the leader. It returns false if ctx is done or the node
// stops first.
func (n *Node) awaitLeader(ctx context.Context, condition func(leader string) bool) bool {
	for wait.Sleep(ctx, leaderPoll) && !n.stopping() {
		if leader, _ := n.Leader(); condition(leader) {
			return true
		}
	}
	return false
}

// bindToLeader returns a connection that fails once the master at its other end has been replaced and cannot be
// expected to respond.
//
// A former leader that reports the current term ends its requests itself, and knows more about their outcome. One of
// them may be the request for the transfer. Its report gets half a failover timeout to arrive.
func (n *Node) bindToLeader(c net.Conn, id string) net.Conn {
	ctx, cancel := context.WithCancelCause(context.Background())
	bound := &leaderConn{Conn: c, ctx: ctx, cancel: cancel}
	n.spawn(func() {
		var unaware stopwatch
		abandoned := n.awaitLeader(ctx, func(leader string) bool {
			p := n.peers.byID(id)
			knows := p.reportIsRecent() && p.report.Term >= n.raft().CurrentTerm()
			replaced := leader != "" && leader != id
			return unaware.observe(time.Now(), replaced && !knows) >= n.cfg.FailoverTimeout/2
		})
		if abandoned {
			cancel(errLeaderReplaced)
			_ = c.Close() // its user sees the cause
		}
	})
	return bound
}

// leaderConn is a connection from bindToLeader.
type leaderConn struct {
	net.Conn
	ctx    context.Context // done when the connection is closed
	cancel context.CancelCauseFunc
}

func (c *leaderConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && errors.Is(context.Cause(c.ctx), errLeaderReplaced) {
		return n, errLeaderReplaced
	}
	return n, err
}

func (c *leaderConn) Close() error {
	c.cancel(nil)
	return c.Conn.Close()
}

// serveForwarded passes a member's connection from DialLeader to Config.Forwarded, and closes it.
func (n *Node) serveForwarded(c net.Conn, remote raftnet.Hello) {
	defer c.Close()
	if client, err := netip.ParseAddrPort(remote.Client); err == nil && n.cfg.Forwarded != nil {
		n.cfg.Forwarded(remote.Kind, c, net.TCPAddrFromAddrPort(client))
	}
}
