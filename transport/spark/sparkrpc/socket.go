package sparkrpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkauth"
)

var (
	errGateClosed = errors.New("sparkrpc: gate closed")
	// errCutOff leaves the connection unusable, whereas errGateClosed alone does not.
	errCutOff = fmt.Errorf("%w inside a frame", errGateClosed)
)

// keepAlive and userTimeout (TCP_USER_TIMEOUT) detect half-open connections, whether idle or with unacknowledged data.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}

const userTimeout = 30 * time.Second

// socket is a connection that has completed its handshake.
type socket struct {
	*sparkauth.Conn
	base *gatedConn
}

// gatedConn is the accepted or dialed connection, below TLS and the cipher. The gate is checked here, because a layer
// may turn one write into several and block in any of them.
type gatedConn struct {
	*limit.Conn
	raw  syscall.RawConn             // nil if the connection is not a socket, as in drills
	gate atomic.Pointer[func() bool] // set during writeGated; TLS may also write from the reader goroutine
}

// handshakeFunc is sparkauth.Client or sparkauth.Server.
type handshakeFunc func(context.Context, net.Conn, sparkauth.Config) (*sparkauth.Conn, error)

// newSocket sets TCP options and performs the handshake, which ctx can interrupt. On error it closes nc.
func (e *Endpoint) newSocket(
	ctx context.Context, nc *limit.Conn, handshake handshakeFunc, auth sparkauth.Config,
) (*socket, error) {
	if tcp := underlyingTCP(nc); tcp != nil {
		if err := errors.Join(tcp.SetKeepAliveConfig(keepAlive), setUserTimeout(tcp)); err != nil {
			e.cfg.Log.Debug("failed to set socket options", "remote", tcp.RemoteAddr(), "error", err)
		}
	}
	raw, err := rawConn(nc.Conn)
	if err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	base := &gatedConn{Conn: nc, raw: raw}
	conn, err := handshake(ctx, base, auth)
	if err != nil {
		return nil, err
	}
	if conn.FellBack() {
		ip := limit.RemoteIP(nc)
		e.throttled("fallback", ip).Warn("peer does not use AuthEngine, continuing with SASL", "remote", ip,
			"hint", "set spark.network.crypto.enabled=true on the peer, or SASL leaves the connection unencrypted")
	}
	return &socket{Conn: conn, base: base}, nil
}

// reportMismatch logs err if it shows that a peer's security settings differ, and reports whether it does.
func (e *Endpoint) reportMismatch(remote string, err error) bool {
	mismatch, ok := errors.AsType[*sparkauth.Error](err)
	if ok {
		e.throttled("auth "+remote, mismatch.Error()).Warn("authentication failed", "remote", remote, "error", err)
		e.refused(remote, "authentication failed: "+mismatch.Error())
	}
	return ok
}

// underlyingTCP unwraps nc down to its TCP connection. It returns nil if there is none.
func underlyingTCP(nc net.Conn) *net.TCPConn {
	switch c := nc.(type) {
	case *net.TCPConn:
		return c
	case interface{ NetConn() net.Conn }:
		return underlyingTCP(c.NetConn())
	}
	return nil
}

// writeGated writes buf, which holds frames ending at the offsets in ends. It checks open before each system call and
// stops with errGateClosed or errCutOff if it returns false. n is the number of bytes that may have reached the peer.
func (s *socket) writeGated(buf []byte, ends []int, open func() bool) (n int, err error) {
	if s.Plain() && s.base.raw != nil {
		n, err = s.base.writeRaw(buf, open)
		if errors.Is(err, errGateClosed) && n > 0 && !slices.Contains(ends, n) {
			err = errCutOff
		}
		return n, err
	}
	s.base.gate.Store(&open)
	defer s.base.gate.Store(nil)
	// A layer can send more than its Write reports, so a frame whose write failed counts as written.
	for _, end := range ends {
		if !open() {
			return n, errGateClosed // before the frame advances the state of a cipher
		}
		if _, err := s.Write(buf[n:end]); errors.Is(err, errGateClosed) {
			return end, errCutOff
		} else if err != nil {
			return end, err
		}
		n = end
	}
	return n, nil
}

func (c *gatedConn) Write(p []byte) (int, error) {
	open := c.gate.Load()
	switch {
	case open != nil && c.raw != nil:
		return c.writeRaw(p, *open)
	case open != nil && !(*open)():
		return 0, errGateClosed
	}
	return c.Conn.Write(p)
}
