package limit

import (
	"net"
	"slices"
	"sync"
)

// Config sets the caps of a Limiter. Connections are grouped by key, which is normally the remote IP address.
type Config struct {
	// Max caps the number of connections. It must be positive.
	Max int
	// MaxPerKey caps the number of connections with the same key. Zero means no cap.
	MaxPerKey int
	// Exempt lists IP addresses, in the form of RemoteIP, whose connections are never evicted in favor of a
	// connection that is not exempt. They still count against both caps.
	Exempt []string
	// OnDrop, if not nil, is called with each connection that is evicted or rejected, just before it is closed.
	OnDrop func(net.Conn)
}

// Limiter is a Pool of open connections. At a cap it evicts the connection that the largest holder has left idle the
// longest, because a legitimate client sends its first request at once, and connections that are merely held open must
// not lock it out. If no connection can be evicted, the new one is rejected. It is never made to wait: that would let
// one client keep all others, health checks included, in the listen backlog.
//
// A connection is Idle from its admission until SetIdle(false). A Limiter is safe for concurrent use.
type Limiter struct {
	cfg  Config
	pool *Pool
}

// New returns a Limiter with the given caps.
func New(cfg Config) *Limiter { return &Limiter{cfg: cfg, pool: NewPool(cfg.Max, cfg.MaxPerKey)} }

// Len returns the number of connections that count against the caps.
func (l *Limiter) Len() int { return l.pool.Used() }

// Admit counts nc under its remote IP address and returns it wrapped, so that closing it frees its slot. If nc is
// rejected, Admit closes it and returns false.
func (l *Limiter) Admit(nc net.Conn) (*Conn, bool) {
	c, ip := &Conn{Conn: nc}, RemoteIP(nc)
	return c, l.AdmitAs(c, ip, slices.Contains(l.cfg.Exempt, ip))
}

// AdmitAs is like Admit, with the key and the exemption chosen by the caller. It first frees any slot that c holds, so
// a connection can move to another Limiter once its peer is identified.
func (l *Limiter) AdmitAs(c *Conn, key string, exempt bool) bool {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return false
	}
	drop := func() {
		if l.cfg.OnDrop != nil {
			l.cfg.OnDrop(c)
		}
		_ = c.Close() // its user sees the error on the next read or write
	}
	c.slot.Release()
	c.slot = &Reservation{pool: l.pool, key: key, exempt: exempt, evict: drop}
	victims, ok := c.slot.grow(1)
	c.mu.Unlock()

	for _, v := range victims {
		v.evict()
	}
	if !ok {
		drop()
	}
	return ok
}

// Conn is a connection that can hold a slot in a Limiter. A Conn with only the embedded field set holds none.
type Conn struct {
	net.Conn

	mu     sync.Mutex
	slot   *Reservation
	closed bool
}

// NetConn returns the wrapped connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// SetIdle makes the connection Idle or Active. Marking it idle makes it the last candidate of its key for eviction.
func (c *Conn) SetIdle(idle bool) {
	if idle {
		c.setState(Idle)
	} else {
		c.setState(Active)
	}
}

// Pin protects the connection from eviction for as long as it holds its slot.
func (c *Conn) Pin() { c.setState(Pinned) }

func (c *Conn) setState(state State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slot != nil {
		c.slot.SetState(state)
	}
}

// Release frees the connection's slot and leaves the connection open.
func (c *Conn) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slot.Release()
}

// Close closes the connection and frees its slot.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.slot.Release()
	c.mu.Unlock()
	return c.Conn.Close()
}

// Listener wraps ln so that Accept returns only admitted connections, each of type *Conn.
func (l *Limiter) Listener(ln net.Listener) net.Listener {
	return &listener{Listener: ln, limiter: l}
}

type listener struct {
	net.Listener
	limiter *Limiter
}

func (ln *listener) Accept() (net.Conn, error) {
	for {
		nc, err := ln.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, ok := ln.limiter.Admit(nc); ok {
			return c, nil
		}
	}
}
