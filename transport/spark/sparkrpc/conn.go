package sparkrpc

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"raftmaster/transport/limit"
	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

var errReplyQueueFull = errors.New("sparkrpc: peer is not reading its responses")

// Conn is one accepted or dialed connection. Its methods are safe for concurrent use and do not block.
type Conn struct {
	e    *Endpoint
	id   uint64
	sock *socket
	host string // remote IP address
	// unsent is the part of Endpoint.partial that frames from sendDirect hold until they are written.
	unsent *limit.Reservation

	remote  string // remote IP address and port
	opened  time.Time
	dialed  bool
	relayed bool

	trusted       atomic.Bool
	closed        atomic.Bool
	hungUp        atomic.Bool   // a read or write has found that the peer's side is closed
	failed        atomic.Bool   // one has failed for another reason, such as a timeout
	wireVersions  atomic.Uint32 // a sparkmsg.WireVersionSet
	openRequests  atomic.Int64  // requests that the Handler has not answered
	lastHeartbeat atomic.Pointer[cachedHeartbeat]
	seen          requestIDs

	// Guarded by e.mu.
	peer              *peer          // nil unless the connection is attached
	claimed           frame.Address  // the first sender that a frame named; written only by the reader goroutine
	detached          bool           // the reader goroutine has exited
	writing           bool           // a writer goroutine is running
	direct            []byte         // encoded frames that bypass the outbox and the gate
	asks              map[int64]*ask // written asks that await a response, by request ID
	firstSeq, lastSeq uint64         // see Outbox
}

// ID returns the connection's number. Numbers increase and are unique within an Endpoint.
func (c *Conn) ID() uint64 { return c.id }

// RemoteHost returns the remote IP address.
func (c *Conn) RemoteHost() string { return c.host }

// RemoteAddr returns the remote IP address and port.
func (c *Conn) RemoteAddr() string { return c.remote }

// Dialed reports whether this Endpoint opened the connection, which therefore leads to the process at that address.
func (c *Conn) Dialed() bool { return c.dialed }

// IsClosed reports whether the connection has been closed.
func (c *Conn) IsClosed() bool { return c.closed.Load() }

// ClosedByPeer reports whether the peer's side has closed or reset the connection. A timeout or Close does not count.
func (c *Conn) ClosedByPeer() bool { return c.hungUp.Load() && !c.failed.Load() }

// PeerAddress returns the address that the connection is attached to, or was when it closed, or false if there is none.
func (c *Conn) PeerAddress() (frame.Address, bool) {
	c.e.mu.Lock()
	defer c.e.mu.Unlock()
	if c.peer == nil {
		return frame.Address{}, false
	}
	return c.peer.addr, true
}

// WireVersions returns the wire versions consistent with the messages received so far. It is empty before the first.
func (c *Conn) WireVersions() sparkmsg.WireVersionSet {
	return sparkmsg.WireVersionSet(c.wireVersions.Load())
}

// SetTrusted raises the frame size limit to Limits.MaxTrustedFrame, starting with the next frame, and exempts the
// connection from eviction at a connection cap. Call it once the peer has registered. Dialed connections start out
// trusted.
func (c *Conn) SetTrusted() {
	if !c.trusted.Swap(true) {
		c.sock.base.Pin()
	}
}

// Outbox returns the latest range of sequence numbers whose messages to this peer were all written on this connection,
// or 0, 0 if there is none. A response on this connection to message s proves delivery of an earlier message m only if
// first <= m < s.
func (c *Conn) Outbox() (first, last uint64) {
	c.e.mu.Lock()
	defer c.e.mu.Unlock()
	return c.firstSeq, c.lastSeq
}

// Close closes the connection, if it is still open, and logs the reason. Handler.Closed follows on the reader
// goroutine.
func (c *Conn) Close(reason string) {
	if c.closed.Swap(true) {
		return
	}
	err := c.sock.Close()
	c.e.cfg.Log.Debug("closed connection", "conn", c.id, "remote", c.host, "reason", reason, "error", err)
}

// closeAfter closes the connection after a failed read or write. Both count, because the kernel reports a timeout to
// only one of them, and the other then gets io.EOF or EPIPE.
func (c *Conn) closeAfter(err error) {
	if isAny(err, io.EOF, io.ErrUnexpectedEOF, sockerr.Reset, sockerr.Broken) {
		c.hungUp.Store(true)
	} else if !errors.Is(err, net.ErrClosed) {
		c.failed.Store(true)
	}
	c.Close(err.Error())
}

// reject closes the connection because the peer violated the protocol or a limit.
func (c *Conn) reject(err error) {
	if c.closed.Load() {
		return
	}
	addr := c.ClaimedAddress()
	c.e.throttled("reject", c.host).Warn("closing connection after protocol error",
		"remote", c.remote, "peer", addr, "conn", c.id, "error", err)
	c.e.refused(c.host, "connection closed: "+err.Error())
	c.Close(err.Error())
}

// Push sends a one-way message on this connection, bypassing the outbox and the gate. It is for messages that any
// master may send, leader or not.
func (c *Conn) Push(endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message) {
	if buf, err := c.encodeDirect(0, envelope{endpoint: endpoint, version: version, msg: msg}); err == nil {
		c.sendDirect(buf)
	}
}

// Ask sends a request on this connection, bypassing the outbox and the gate. done is called as by Endpoint.Ask.
func (c *Conn) Ask(
	endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	id := newRequestID()
	buf, err := c.encodeDirect(id, envelope{endpoint: endpoint, version: version, msg: msg})
	c.e.mu.Lock()
	a := c.e.newAskLocked(timeout, done)
	switch {
	case c.detached:
		err = ErrConnClosed
	case len(c.asks) >= c.e.limits.MaxAsks:
		err = ErrTooManyAsks
	}
	if err != nil {
		c.e.failLaterLocked(err, a)
		c.e.mu.Unlock()
		return
	}
	c.registerLocked(a, id)
	c.e.mu.Unlock()
	c.sendDirect(buf)
}

// encodeDirect encodes a frame for sendDirect. An error has already been counted and logged.
func (c *Conn) encodeDirect(id int64, m envelope) ([]byte, error) {
	var to *frame.Address
	if addr := c.ClaimedAddress(); addr.Host != "" {
		to = &addr
	}
	buf, err := m.appendFrame(nil, id, &c.e.cfg.Self, to)
	if err != nil {
		c.e.reportEncodeError(m, err)
	}
	return buf, err
}

// reply sends a response in the encoding that the given wire versions have in common.
func (c *Conn) reply(id int64, msg sparkmsg.Message, versions sparkmsg.WireVersionSet) {
	body, err := sparkmsg.EncodeAny(msg, versions)
	if err != nil {
		c.e.throttled("reply "+msg.MessageName(), c.host).Error("failed to encode response",
			"remote", c.host, "message", msg.MessageName(), "wire_versions", versions, "error", err)
		c.replyFailure(id, "encode response: "+err.Error())
		return
	}
	c.sendDirect(frame.Append(nil, frame.Frame{Type: frame.RPCResponse, RequestID: id, Body: body}))
}

func (c *Conn) replyFailure(id int64, text string) {
	c.sendDirect(frame.Append(nil, frame.Frame{Type: frame.RPCFailure, RequestID: id, Body: []byte(text)}))
}

// sendDirect queues an encoded frame on the connection, or closes the connection if its queue is full.
func (c *Conn) sendDirect(buf []byte) {
	if !c.unsent.Grow(len(buf)) {
		c.reject(errPartialBudget)
		return
	}
	c.e.mu.Lock()
	full := len(c.direct)+len(buf) > c.e.limits.MaxReplyQueueBytes
	if !full && !c.closed.Load() {
		c.direct = append(c.direct, buf...)
		c.startWriterLocked()
	}
	c.e.mu.Unlock()
	if full {
		c.reject(errReplyQueueFull)
	}
}
