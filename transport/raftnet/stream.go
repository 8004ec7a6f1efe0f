package raftnet

import (
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// targetSeparator joins a node ID and an address into one raft.ServerAddress, because raft.StreamLayer is not given the
// ID. Node IDs never contain it.
const targetSeparator = "@"

// replicationSuffix follows the address of a connection for entries and snapshots, which gives those their own pool.
const replicationSuffix = "/replication"

// streamLayer is the raft.StreamLayer. It tracks its connections so that Close can close all of them, while
// raft.NetworkTransport closes only the idle ones.
type streamLayer struct {
	local      address
	dial       func(id, address string, timeout time.Duration) (net.Conn, error)
	timeout    time.Duration
	onProgress func(raft.ServerID)
	accepted   chan net.Conn
	closed     chan struct{}
	spares     spares

	mu    sync.Mutex
	conns map[net.Conn]struct{} // nil after Close
}

type streamConn struct {
	net.Conn
	layer *streamLayer
}

func (c *streamConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.conns, c.Conn)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

// track registers a connection, or closes it if the layer is closed.
func (s *streamLayer) track(c net.Conn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	s.conns[c] = struct{}{}
	return &streamConn{c, s}, nil
}

// Accept implements net.Listener.
func (s *streamLayer) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return s.track(&servedConn{Conn: c, timeout: s.timeout})
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. raft.NetworkTransport calls it once.
func (s *streamLayer) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.closed)
	s.spares.closeAll()
	for c := range s.conns {
		_ = c.Close() // its user sees the error
	}
	s.conns = nil
	return nil
}

// Addr implements net.Listener. It returns the address by which peers know this node.
func (s *streamLayer) Addr() net.Addr { return s.local }

// Dial implements raft.StreamLayer.
func (s *streamLayer) Dial(target raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(string(target), targetSeparator)
	addr, replication := strings.CutSuffix(addr, replicationSuffix)
	c := s.spares.take(raft.ServerID(id), addr)
	if c == nil {
		conn, err := s.dial(id, addr, s.timeout)
		if err != nil {
			return nil, err
		}
		c = newDialedConn(conn, s.timeout)
	}
	if replication {
		c.onProgress.Store(new(func() { s.onProgress(raft.ServerID(id)) }))
	}
	return s.track(c)
}

// address is a net.Addr that may contain a host name.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
