package node

import (
	"context"
	"io"
	"net"
	"net/netip"
	"time"

	"raftmaster/transport/raftnet"
)

const (
	// maxLeaderDials keeps clients from filling the leader's handshake slots under this master's address, where they
	// would evict Raft's handshakes.
	maxLeaderDials    = 8
	leaderDialTimeout = 2 * time.Second
	maxForwardedConns = 1024
)

// DialLeader opens a connection to the leader's Config.Forwarded for a request of the client at "ip:port", and waits
// for the byte with which that accepts it. It returns nil if no other master is known to lead or is ready.
func (n *Node) DialLeader(ctx context.Context, kind raftnet.Kind, client string) net.Conn {
	if n.conns.leaderDials.Acquire(ctx, 1) != nil {
		return nil
	}
	defer n.conns.leaderDials.Release(1)
	id, address := n.Leader()
	if id == "" || id == n.nodeID {
		return nil
	}
	c, _, err := n.conns.dialFor(client, kind, id, address, leaderDialTimeout)
	if err != nil { // dialFor has logged it
		return nil
	}
	if err := awaitAcceptance(c); err != nil {
		n.log.Debug("leader did not accept a forwarded request", "leader", address, "error", err)
		_ = c.Close() // nothing was written after the handshake
		return nil
	}
	return c
}

// awaitAcceptance reads the byte with which the leader accepts a forwarding connection.
func awaitAcceptance(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(leaderDialTimeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

// serveForwarded passes a member's connection from DialLeader to Config.Forwarded, and closes it.
func (n *Node) serveForwarded(c net.Conn, remote raftnet.Hello) {
	defer c.Close()
	if client, err := netip.ParseAddrPort(remote.Client); err == nil && n.cfg.Forwarded != nil {
		n.cfg.Forwarded(remote.Kind, c, net.TCPAddrFromAddrPort(client))
	}
}
