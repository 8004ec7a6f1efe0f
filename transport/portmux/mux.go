package portmux

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/limit"
)

// First bytes of the protocols. A Spark RPC frame starts with the high byte of an 8-byte length
// (TransportFrameDecoder), which is zero for every acceptable length. A TLS handshake record starts with 0x16.
const (
	// Magic starts every connection between masters. It cannot start UTF-8 text, HTTP, TLS or a Spark frame.
	Magic byte = 0xA7

	firstSpark byte = 0x00
	firstTLS   byte = 0x16
)

// Limits on unidentified connections, which have not yet sent their first byte.
const (
	// HeaderTimeout is how long a connection may stay unidentified.
	HeaderTimeout = 10 * time.Second
	// MaxUnidentified is the default cap on unidentified connections. One more evicts the oldest of the address that
	// has the most. There is no cap per address, because hundreds of workers behind one may reconnect at the same moment.
	MaxUnidentified = 1024
)

// maxAcceptBackoff bounds the pause after a failed accept, which usually means that file descriptors have run out.
const maxAcceptBackoff = 500 * time.Millisecond

// Handlers configures a Mux. Spark and Internal are called on the connection's own goroutine, with no byte consumed. A
// handler owns its connection and must close it, possibly after returning.
type Handlers struct {
	Spark    func(net.Conn)
	Internal func(net.Conn)
	// HTTPHint returns the URL of the web UI for responses to HTTP clients. It may be nil or return "".
	HTTPHint func() string
	// Refused, if not nil, is called with the IP address of each rejected connection and the reason.
	Refused func(remote, reason string)
	// Exempt lists the IP addresses of the masters, whose unidentified connections are evicted last.
	Exempt []string
	// MaxUnidentified overrides the constant of that name if it is not zero.
	MaxUnidentified int
}

// Mux accepts connections on the cluster port and passes each to the handler for its protocol.
type Mux struct {
	ln           net.Listener
	handlers     Handlers
	log          hclog.Logger
	throttle     limit.Throttle
	unidentified *limit.Limiter
	dropped      atomic.Uint64
	wg           sync.WaitGroup

	mu     sync.Mutex
	conns  map[*conn]struct{}
	closed bool
}

// Serve starts accepting connections on ln, which the Mux then owns.
func Serve(ln net.Listener, h Handlers, log hclog.Logger) *Mux {
	if h.MaxUnidentified == 0 {
		h.MaxUnidentified = MaxUnidentified
	}
	m := &Mux{ln: ln, handlers: h, log: log, conns: make(map[*conn]struct{})}
	m.unidentified = limit.New(limit.Config{
		Max:    h.MaxUnidentified,
		Exempt: h.Exempt,
		OnDrop: func(nc net.Conn) {
			total := m.dropped.Add(1)
			m.throttle.Logger(log, "dropped").Warn("too many unidentified connections, closing oldest",
				"remote", nc.RemoteAddr().String(), "total_dropped", total)
		},
	})
	m.wg.Go(m.accept)
	return m
}

// Dropped returns the number of unidentified connections closed at the cap.
func (m *Mux) Dropped() uint64 { return m.dropped.Load() }

// Addr returns the listener's address.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// CloseListener stops accepting, so that new connections are refused. Open connections stay open.
func (m *Mux) CloseListener() error {
	err := m.ln.Close()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Close stops accepting, closes all connections and waits for the handlers to return.
func (m *Mux) Close() error {
	err := m.CloseListener()
	m.mu.Lock()
	m.closed = true
	open := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	for _, c := range open {
		_ = c.Close() // its handler sees the error on the next read or write
	}
	m.wg.Wait()
	return err
}

func (m *Mux) accept() {
	ln := m.unidentified.Listener(m.ln)
	var backoff time.Duration
	for {
		nc, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			backoff = min(max(2*backoff, 5*time.Millisecond), maxAcceptBackoff)
			m.throttle.Logger(m.log, "accept").Error("failed to accept connection", "error", err, "retry_in", backoff)
			time.Sleep(backoff)
			continue
		}
		backoff = 0
		c := &conn{Conn: nc.(*limit.Conn), mux: m}
		m.mu.Lock()
		closed := m.closed
		m.conns[c] = struct{}{}
		m.mu.Unlock()
		if closed {
			_ = c.Close()
			return
		}
		m.wg.Go(func() { m.serve(c) })
	}
}

func (m *Mux) serve(c *conn) {
	first, err := c.peek()
	if !isHTTPMethod(first) { // The handlers have their own limits.
		c.Release()
	}
	switch {
	case err != nil:
		// Routine for port scanners and load balancer health checks.
		m.log.Debug("connection closed before its first byte", "remote", c.RemoteAddr().String(), "error", err)
		_ = c.Close()
	case first == firstSpark, first == firstTLS: // Without TLS, the handler reports the mismatch.
		m.handlers.Spark(c)
	case first == Magic:
		m.handlers.Internal(c)
	case isHTTPMethod(first):
		m.serveHTTP(c)
	default:
		m.reject(c, "unknown protocol")
	}
}

func (m *Mux) reject(c *conn, reason string) {
	m.throttle.Logger(m.log, reason+" "+limit.RemoteIP(c)).Warn("connection rejected",
		"remote", c.RemoteAddr().String(), "reason", reason)
	if m.handlers.Refused != nil {
		m.handlers.Refused(limit.RemoteIP(c), "connection rejected: "+reason)
	}
	_ = c.Close()
}
