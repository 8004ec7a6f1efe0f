package sparkrpc

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"time"

	"raftmaster/transport/limit"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// A relay is a connection between two Endpoints that carries one message of a peer: the peer's wire versions as a
// big-endian uint32, the peer's frame, and at most one frame in return.

const (
	// RelayTimeout bounds a relay from the arrival of its message. deploy.Client waits 10 s for a response.
	RelayTimeout = 9 * time.Second
	// rejectionTimeout is how long the relay of a one-way message stays open for a rejection.
	rejectionTimeout = 2 * time.Second
	// Each relay is charged relayBytes plus its frame. One address gets a quarter of maxRelayBytes.
	relayBytes    = 64 << 10
	maxRelayBytes = 32 << 20
)

// Relayed reports whether the connection is a relay. Its remote address is the peer's, but it does not lead to the peer
// and cannot be attached.
func (c *Conn) Relayed() bool { return c.relayed }

// Age returns the time since the connection was set up.
func (c *Conn) Age() time.Duration { return time.Since(c.opened) }

// relay starts to relay f if Config.Relay selects it and the limits allow it, and reports whether it did.
func (c *Conn) relay(f frame.Frame, in Inbound) bool {
	e := c.e
	if c.relayed || e.cfg.Relay == nil || !e.cfg.Relay(c, in) {
		return false
	}
	reservation := e.relays.Reserve(c.host, limit.Pinned, func() {})
	if !reservation.Grow(relayBytes + len(f.Body)) {
		return false
	}
	request := binary.BigEndian.AppendUint32(nil, uint32(in.WireVersions))
	request = frame.Append(request, f)
	id := f.RequestID
	isAsk := f.Type == frame.RPCRequest
	repeatable := mayRelayTwice(in.Msg)
	ctx, cancel := context.WithTimeout(e.ctx, RelayTimeout)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.goLocked(func() {
		defer reservation.Release()
		defer cancel()
		response, err := c.exchange(ctx, request, isAsk)
		broken := err != nil && !os.IsTimeout(err) && ctx.Err() == nil // as when the leader is replaced
		if broken && repeatable {
			response, err = c.exchange(ctx, request, isAsk)
		}
		if err == nil {
			c.sendDirect(frame.Append(nil, response))
		} else if isAsk {
			c.replyFailure(id, "no response from the leader, the outcome is unknown: "+err.Error())
		}
	})
	return true
}

// mayRelayTwice reports whether a message may be relayed again although it may have arrived. Peers repeat their
// registrations themselves, but only after 5 to 20 s.
func mayRelayTwice(msg sparkmsg.Message) bool {
	switch msg.(type) {
	case *sparkmsg.RequestDriverStatus, *sparkmsg.RegisterWorker, *sparkmsg.RegisterApplication:
		return true
	}
	return false
}

// exchange writes a request to a new relay, once, and returns the frame that comes back.
func (c *Conn) exchange(ctx context.Context, request []byte, isAsk bool) (frame.Frame, error) {
	e := c.e
	nc := e.cfg.DialRelay(ctx, c.remote)
	if nc == nil {
		var server net.Conn
		nc, server = net.Pipe()
		e.wg.Go(func() { e.ServeRelay(server, c.sock.RemoteAddr()) })
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	deadline, _ := ctx.Deadline() // The deadline also holds if this process has been paused.
	err := nc.SetDeadline(deadline)
	if err == nil {
		_, err = nc.Write(request)
	}
	if err == nil && !isAsk {
		err = nc.SetDeadline(time.Now().Add(rejectionTimeout))
	}
	if err != nil {
		return frame.Frame{}, err
	}
	return frame.NewReader(nc).Next()
}

// ServeRelay is like ServeConn for a relay of a message from the peer at remote. It skips Config.Auth, which the other
// Endpoint has applied, so the caller must have authenticated that Endpoint.
func (e *Endpoint) ServeRelay(nc net.Conn, remote net.Addr) {
	defer nc.Close()
	var versions [4]byte
	err := nc.SetReadDeadline(time.Now().Add(RelayTimeout))
	if err == nil {
		_, err = io.ReadFull(nc, versions[:])
	}
	if err != nil {
		return // The other Endpoint has given up.
	}
	nc = relayConn{nc, remote}
	base, ok := e.limiterFor(nc).Admit(nc)
	if !ok {
		return
	}
	sock, err := e.newSocket(e.ctx, base, sparkauth.Server, sparkauth.Config{})
	if err != nil {
		return
	}
	e.serveSocket(sock, func(c *Conn) {
		c.relayed = true
		shown := sparkmsg.WireVersionSet(binary.BigEndian.Uint32(versions[:]))
		c.narrow(shown.Intersect(sparkmsg.AllWireVersions))
	})
}

// relayConn is a relay under the address of the peer.
type relayConn struct {
	net.Conn
	remote net.Addr
}

func (c relayConn) RemoteAddr() net.Addr { return c.remote }
