package raftnet

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxDelayedBytes is how much can be written to a cut connection without blocking: about a socket's send buffer.
const maxDelayedBytes = 256 << 10

// Partitioner simulates a network that drops every packet, for drills. While a peer is cut off, writes are delayed,
// reads and dials block, and neither side sees a connection close. After Heal everything arrives late, as it does with
// TCP's retransmissions.
//
// It affects only connections that were passed through it, and costs one atomic load per call while nothing is cut.
// It is safe for concurrent use. A nil *Partitioner supports all methods except Cut and Heal, and has no effect.
type Partitioner struct {
	cut atomic.Pointer[partition] // nil while nothing is cut; written under mu

	mu      sync.Mutex
	closing []net.Conn // closed by their users while cut
	stopped bool
}

// partition is one set of peers that are cut off.
type partition struct {
	names []string      // empty means all
	ended chan struct{} // closed when the partition is healed or replaced
}

// NewPartitioner returns a Partitioner that cuts nothing yet.
func NewPartitioner() *Partitioner { return &Partitioner{} }

// Cut cuts off the masters with the given node IDs or addresses, or all traffic if there are none. It replaces any
// earlier cut.
func (p *Partitioner) Cut(names ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		p.replace(&partition{slices.Clone(names), make(chan struct{})})
	}
}

// Heal restores all traffic.
func (p *Partitioner) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replace(nil)
	for _, c := range p.closing {
		_ = c.Close() // its user has moved on
	}
	p.closing = nil
}

// Stop heals and disables further cuts. Call it when the master exits, which closes its sockets for real.
func (p *Partitioner) Stop() {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	p.Heal()
}

func (p *Partitioner) replace(next *partition) {
	if old := p.cut.Swap(next); old != nil {
		close(old.ended)
	}
}

// blocked returns nil if traffic with a peer passes, and otherwise a channel that is closed when that may have changed.
func (p *Partitioner) blocked(names ...string) <-chan struct{} {
	if p == nil {
		return nil
	}
	cut := p.cut.Load()
	if cut == nil {
		return nil
	}
	isCut := func(name string) bool { return name != "" && slices.Contains(cut.names, name) }
	if len(cut.names) == 0 || slices.ContainsFunc(names, isCut) {
		return cut.ended
	}
	return nil
}

// WaitDial blocks while address is cut off.
func (p *Partitioner) WaitDial(ctx context.Context, address string) error {
	for changed := p.blocked(address); changed != nil; changed = p.blocked(address) {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Wrap makes a connection subject to cuts. names identify its peer, as far as it is known.
func (p *Partitioner) Wrap(c net.Conn, names ...string) net.Conn {
	if p == nil {
		return c
	}
	wrapped := &partitionedConn{Conn: c, p: p, closed: make(chan struct{})}
	wrapped.names.Store(&names)
	return wrapped
}

// setPeerNames updates the names of a connection returned by Wrap.
func setPeerNames(c net.Conn, names ...string) {
	if c, ok := c.(*partitionedConn); ok {
		c.names.Store(&names)
	}
}

// Listener wraps every connection that ln accepts.
func (p *Partitioner) Listener(ln net.Listener) net.Listener {
	if p == nil {
		return ln
	}
	return partitionedListener{ln, p}
}

type partitionedListener struct {
	net.Listener
	p *Partitioner
}

func (l partitionedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.p.Wrap(c), nil
}

// deadline is an I/O deadline that can change while a call waits for it.
type deadline struct {
	mu      sync.Mutex
	at      time.Time
	changed chan struct{}
}

func (d *deadline) set(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at = at
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// watch returns channels that are ready when the deadline expires and when it is changed.
func (d *deadline) watch() (expired <-chan time.Time, changed <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	if !d.at.IsZero() {
		expired = time.After(time.Until(d.at))
	}
	return expired, d.changed
}

// partitionedConn deliberately has no NetConn method, which would let callers bypass the cut.
type partitionedConn struct {
	net.Conn
	p     *Partitioner
	names atomic.Pointer[[]string]

	readDeadline, writeDeadline deadline
	closeOnce                   sync.Once
	closed                      chan struct{}

	readMu  sync.Mutex
	unread  []byte // received during a cut
	writeMu sync.Mutex
	unsent  []byte // written during a cut
}

func (c *partitionedConn) blocked() <-chan struct{} { return c.p.blocked(*c.names.Load()...) }

// wait blocks while the connection is cut, at most until the deadline or until it is closed.
func (c *partitionedConn) wait(d *deadline) error {
	for healed := c.blocked(); healed != nil; healed = c.blocked() {
		expired, changed := d.watch()
		select {
		case <-healed:
		case <-changed:
		case <-expired:
			return os.ErrDeadlineExceeded
		case <-c.closed:
			return net.ErrClosed
		}
	}
	return nil
}

// Read implements net.Conn.
func (c *partitionedConn) Read(p []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	if err := c.wait(&c.readDeadline); err != nil {
		return 0, err
	}
	if len(c.unread) > 0 {
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	if isDone(c.closed) {
		return 0, net.ErrClosed
	}
	if errors.Is(err, net.ErrClosed) {
		return n, err
	}
	// The cut may have started during the read. An EOF or a reset need not be saved: the next read fails again.
	if err := c.wait(&c.readDeadline); err != nil {
		c.unread = slices.Clone(p[:n])
		return 0, err
	}
	return n, err
}

// Write implements net.Conn.
func (c *partitionedConn) Write(p []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.blocked() != nil && len(c.unsent)+len(p) <= maxDelayedBytes {
		if len(c.unsent) == 0 {
			go c.flushAfterHeal()
		}
		c.unsent = append(c.unsent, p...)
		return len(p), nil
	}
	if err := c.wait(&c.writeDeadline); err != nil {
		return 0, err
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// flush sends the delayed bytes. The caller holds writeMu.
func (c *partitionedConn) flush() (err error) {
	if len(c.unsent) > 0 {
		_, err = c.Conn.Write(c.unsent)
		c.unsent = nil
	}
	return err
}

func (c *partitionedConn) flushAfterHeal() {
	if c.wait(&deadline{}) != nil {
		return
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.flush() != nil {
		_ = c.Conn.Close() // the reader reports the failure
	}
}

// SetDeadline implements net.Conn.
func (c *partitionedConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *partitionedConn) SetReadDeadline(t time.Time) error {
	c.readDeadline.set(t)
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *partitionedConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.set(t)
	return c.Conn.SetWriteDeadline(t)
}

// Close implements net.Conn. During a cut the socket stays open until Heal, so that the peer does not see it close.
func (c *partitionedConn) Close() (err error) {
	c.closeOnce.Do(func() {
		close(c.closed)
		c.p.mu.Lock()
		defer c.p.mu.Unlock()
		if c.blocked() == nil {
			err = c.Conn.Close()
			return
		}
		c.p.closing = append(c.p.closing, c.Conn)
		err = c.Conn.SetDeadline(time.Unix(1, 0)) // unblocks a pending read
	})
	return err
}

func isDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
