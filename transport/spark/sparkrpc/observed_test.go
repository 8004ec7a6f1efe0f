package sparkrpc

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"raftmaster/transport/spark/frame"
)

// stats is a snapshot of what an Endpoint has reported through its hooks.
type stats struct {
	Conns        int               // open connections, inbound and outbound
	Refused      uint64            // accepted connections that were evicted or rejected at a cap
	BadFrames    uint64            // connections closed for a protocol violation or an exceeded limit
	AuthFailures uint64            // connections that failed because the security settings differ
	Dials        uint64            // completed dial attempts
	DecodeErrors map[string]uint64 // undelivered inbound messages, by class
	Dropped      map[string]uint64 // dropped outbound messages, by reason
}

// observer is a Handler that also holds the stats of its Endpoint.
type observer struct {
	Handler
	mu    sync.Mutex
	stats stats
}

func (o *observer) count(update func(*stats)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	update(&o.stats)
}

// newObserved is New with the hooks that Endpoint.Stats needs.
func newObserved(cfg Config, h Handler) *Endpoint {
	o := &observer{Handler: h, stats: stats{DecodeErrors: map[string]uint64{}, Dropped: map[string]uint64{}}}
	cfg.Metrics = Metrics{
		Connections: func(delta int) { o.count(func(s *stats) { s.Conns += delta }) },
		DecodeError: func(class string) { o.count(func(s *stats) { s.DecodeErrors[class]++ }) },
		Dropped:     func(reason string, n int) { o.count(func(s *stats) { s.Dropped[reason] += uint64(n) }) },
	}
	cfg.Refused = func(_, reason string) {
		o.count(func(s *stats) {
			switch {
			case reason == "connection closed: too many connections":
				s.Refused++
			case strings.HasPrefix(reason, "connection closed"):
				s.BadFrames++
			case strings.HasPrefix(reason, "authentication failed"):
				s.AuthFailures++
			}
		})
	}
	e := New(cfg, o)
	e.setDial(e.cfg.Dial)
	return e
}

// setDial replaces the dial function of an Endpoint from newObserved, and counts its calls.
func (e *Endpoint) setDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	e.cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		defer e.handler.(*observer).count(func(s *stats) { s.Dials++ })
		return dial(ctx, network, addr)
	}
}

// Stats returns the current counters of an Endpoint from newObserved.
func (e *Endpoint) Stats() stats {
	o := e.handler.(*observer)
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.stats
	s.DecodeErrors, s.Dropped = maps.Clone(s.DecodeErrors), maps.Clone(s.Dropped)
	return s
}

// Queued returns the number of messages in the peer's outbox, including those being written.
func (e *Endpoint) Queued(addr frame.Address) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	if p := e.peers[addr]; p != nil {
		return len(p.outbox)
	}
	return 0
}

// CloseConn closes all connections attached to the peer and keeps its outbox. The reason is logged.
func (e *Endpoint) CloseConn(addr frame.Address, reason string) {
	e.mu.Lock()
	var conns []*Conn
	if p := e.peers[addr]; p != nil {
		conns = slices.Clone(p.conns)
	}
	e.mu.Unlock()
	for _, c := range conns {
		c.Close(reason)
	}
}
