package raftnet

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// The sender's writes end in socket buffers, so only the receiver can distinguish a slow link from a dead one.
// From the first byte of a request until its response, the receiver periodically sends one of these keepalive bytes.
// A response starts with a MessagePack string, which starts with neither.
const (
	keepaliveWaiting  byte = 0
	keepaliveReceived byte = 1 // more of the request has arrived since the previous keepalive

	keepalivesPerTimeout = 8
)

// servedConn is the receiving side of a Raft connection. It sends keepalives, and fails if a request stops arriving.
type servedConn struct {
	net.Conn
	timeout time.Duration

	mu       sync.Mutex
	timer    *time.Timer // for the next keepalive; nil between requests
	received bool
}

// Read implements net.Conn.
func (c *servedConn) Read(p []byte) (int, error) {
	var deadline time.Time
	c.mu.Lock()
	if c.timer != nil {
		deadline = time.Now().Add(c.timeout)
	}
	c.mu.Unlock()
	_ = c.SetReadDeadline(deadline) // a closed connection also fails the read
	n, err := c.Conn.Read(p)
	if err != nil {
		_ = c.Close() // the rest of an interrupted snapshot must not be read as the next request
		return n, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received = true
	if c.timer == nil {
		c.timer = time.AfterFunc(c.timeout/keepalivesPerTimeout, c.sendKeepalive)
	}
	return n, nil
}

func (c *servedConn) sendKeepalive() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		return
	}
	keepalive := keepaliveWaiting
	if c.received {
		keepalive = keepaliveReceived
		c.received = false
	}
	if _, err := c.write([]byte{keepalive}); err == nil { // otherwise the response fails too
		c.timer.Reset(c.timeout / keepalivesPerTimeout)
	}
}

// Write implements net.Conn. It is called only with responses.
func (c *servedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	return c.write(p)
}

func (c *servedConn) write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.timeout)) // a closed connection also fails the write
	return c.Conn.Write(p)
}

// dialedConn is the sending side of a Raft connection. A request fails if the timeout passes without a response or, on
// a replication connection, without a keepalive.
type dialedConn struct {
	net.Conn
	timeout time.Duration
	// onProgress is called for each keepaliveReceived. It is nil unless the connection is for replication.
	onProgress atomic.Pointer[func()]

	responses net.Conn    // the incoming bytes without keepalives
	awaiting  atomic.Bool // a request has started and its response has not
	ended     atomic.Bool // nothing more can be read
}

func newDialedConn(conn net.Conn, timeout time.Duration) *dialedConn {
	r, w := net.Pipe()
	c := &dialedConn{Conn: conn, timeout: timeout, responses: r}
	go c.receive(w)
	return c
}

// receive reads until the connection is closed. It runs on its own so that keepalives also extend a blocked write.
func (c *dialedConn) receive(responses net.Conn) {
	defer responses.Close()
	defer c.ended.Store(true)
	buf := make([]byte, 512)
	for {
		n, err := c.Conn.Read(buf)
		data := c.skipKeepalives(buf[:n])
		if len(data) > 0 {
			c.awaiting.Store(false)
			_, err = responses.Write(data)
		}
		if err != nil {
			return
		}
	}
}

// skipKeepalives handles the keepalives at the start of data, and returns the rest.
func (c *dialedConn) skipKeepalives(data []byte) []byte {
	for len(data) > 0 && data[0] <= keepaliveReceived && c.awaiting.Load() {
		if onProgress := c.onProgress.Load(); onProgress != nil {
			c.extend()
			if data[0] == keepaliveReceived {
				(*onProgress)()
			}
		}
		data = data[1:]
	}
	return data
}

// extend restarts the timeout.
func (c *dialedConn) extend() {
	deadline := time.Now().Add(c.timeout)
	// These fail only on a closed connection, which the next read or write reports.
	_ = c.SetWriteDeadline(deadline)
	_ = c.responses.SetReadDeadline(deadline)
}

// Write implements net.Conn.
func (c *dialedConn) Write(p []byte) (int, error) {
	c.awaiting.Store(true)
	c.extend()
	return c.Conn.Write(p)
}

// Read implements net.Conn.
func (c *dialedConn) Read(p []byte) (int, error) { return c.responses.Read(p) }

// Close implements net.Conn.
func (c *dialedConn) Close() error { return errors.Join(c.responses.Close(), c.Conn.Close()) }
