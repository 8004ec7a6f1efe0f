package sim

import (
	"slices"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/master/leader"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The default dial limits of sparkrpc.
const (
	dialTimeout = 5 * time.Second
	minBackoff  = 100 * time.Millisecond
	maxBackoff  = 5 * time.Second
	dialGiveUp  = 30 * time.Second
)

// rpc models a master's sparkrpc.Endpoint on the simulated network.
type rpc struct {
	m        *masterNode
	seq      uint64
	outboxes map[sparkmsg.Address]*outbox
	order    []*outbox // in order of creation, for deterministic iteration
	connID   uint64
}

var _ leader.Network = (*rpc)(nil)

// outbox holds the connections and the queued messages of one peer.
type outbox struct {
	addr           sparkmsg.Address
	queue          []*push
	conns          []*masterConn // attached; at most one is open
	claimants      []*masterConn // oldest first
	last           *masterConn   // the connection that was last written to
	dialing        bool
	fails          int
	since          time.Duration // start of the current series of failed dials
	writeScheduled bool
	receipt        sparkrpc.ReceiptState
}

type push struct {
	seq      uint64
	endpoint string
	version  sparkmsg.WireVersion
	msg      sparkmsg.Message
	ask      *pendingAsk // nil for a one-way message
	moved    bool        // set when an ask is written: an earlier push was dropped or took another connection
}

// masterConn is a master's end of a connection.
type masterConn struct {
	askTable
	r           *rpc
	sock        *socket
	id          uint64
	outbox      *outbox // nil unless the connection is attached
	claimed     *outbox // of the first sender that a packet named
	dialed      bool
	versions    sparkmsg.WireVersionSet
	first, last uint64
}

var _ leader.Conn = (*masterConn)(nil)

func newRPC(m *masterNode) *rpc { return &rpc{m: m, outboxes: map[sparkmsg.Address]*outbox{}} }

func (r *rpc) outboxOf(addr sparkmsg.Address) *outbox {
	b := r.outboxes[addr]
	if b == nil {
		b = &outbox{addr: addr}
		r.outboxes[addr] = b
		r.order = append(r.order, b)
	}
	return b
}

func (b *outbox) live() *masterConn {
	for i := len(b.conns) - 1; i >= 0; i-- {
		if b.conns[i].sock.open {
			return b.conns[i]
		}
	}
	return nil
}

// adopt takes over an accepted or dialed connection.
func (r *rpc) adopt(sock *socket) *masterConn {
	r.connID++
	c := &masterConn{r: r, sock: sock, id: r.connID}
	sock.onPacket, sock.onClose = c.receive, c.closed
	return c
}

// Attach implements leader.Conn.
func (c *masterConn) Attach(addr sparkmsg.Address) {
	if c.outbox != nil || !c.sock.open {
		return
	}
	c.outbox = c.r.outboxOf(addr)
	if old := c.outbox.live(); old != nil {
		old.Release()
	}
	c.outbox.conns = append(c.outbox.conns, c)
	c.outbox.fails = 0
	c.r.scheduleWrite(c.outbox)
}

// Release implements leader.Conn.
func (c *masterConn) Release() {
	c.leaveOutbox()
	c.outbox = nil
}

func (c *masterConn) leaveOutbox() {
	b := c.outbox
	b.conns = slices.DeleteFunc(b.conns, func(other *masterConn) bool { return other == c })
	if b.last == c {
		b.last = nil
	}
	if b.receipt.Uses(c.id) {
		b.receipt.Invalidate()
	}
	c.r.scheduleWrite(b)
}

// Send implements leader.Network.
func (r *rpc) Send(to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message) uint64 {
	return r.enqueue(to, &push{endpoint: endpoint, version: version, msg: msg})
}

// Ask implements leader.Network.
func (r *rpc) Ask(
	to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	r.enqueue(to, &push{endpoint: endpoint, version: version, msg: msg, ask: r.newAsk(done, timeout)})
}

// Receipt implements leader.Network.
func (r *rpc) Receipt(
	to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, timeout time.Duration, done func(bool, error),
) {
	p := &push{endpoint: sparkrpc.VerifierEndpoint, version: version, msg: &sparkmsg.CheckExistence{Name: endpoint}}
	p.ask = r.newAsk(func(msg sparkmsg.Message, err error) {
		exists, err := synthetic.Boolean(msg, err)
		if err == nil && p.moved {
			err = sparkrpc.ErrMoved
		}
		done(exists, err)
	}, timeout)
	r.enqueue(to, p)
}

func (r *rpc) newAsk(done func(sparkmsg.Message, error), timeout time.Duration) *pendingAsk {
	a := &pendingAsk{done: done}
	r.m.after(timeout, func() { a.finish(nil, sparkrpc.ErrTimeout) })
	return a
}

func (r *rpc) enqueue(to sparkmsg.Address, p *push) uint64 {
	r.seq++
	p.seq = r.seq
	b := r.outboxOf(to)
	b.queue = append(b.queue, p)
	r.scheduleWrite(b)
	return p.seq
}

// scheduleWrite flushes an outbox after a short delay, as sparkrpc's writer goroutine does.
func (r *rpc) scheduleWrite(b *outbox) {
	if b.writeScheduled || len(b.queue) == 0 {
		return
	}
	b.writeScheduled = true
	r.m.after(r.m.s.between(0, 30*time.Microsecond), func() {
		b.writeScheduled = false
		r.flush(b)
	})
}

// flush writes the queued messages while the lease is valid, or dials if there is no connection.
func (r *rpc) flush(b *outbox) {
	for len(b.queue) > 0 {
		c := b.live()
		if c == nil {
			r.dial(b)
			return
		}
		if !r.m.checkLease() {
			r.drop(b)
			r.m.after(0, r.m.core.PushesDropped)
			return
		}
		p := b.queue[0]
		b.queue = b.queue[1:]
		r.write(b, c, p)
	}
}

// write writes one message. It is never written again.
func (r *rpc) write(b *outbox, c *masterConn, p *push) {
	if b.last != c {
		b.last = c
		c.first = p.seq
	}
	out := &packet{kind: oneWay, sender: &r.m.addr, endpoint: p.endpoint, version: p.version}
	p.moved = b.receipt.Record(c.id, p.ask != nil)
	if p.ask != nil {
		out.kind = request
		out.id = c.add(p.ask)
	}
	c.last = p.seq
	r.m.s.check.sent(r.m, b.addr, p.msg)
	for i := range r.m.s.copies(p.msg) {
		copied := *out
		copied.msg = r.m.s.planted(p, i)
		r.m.s.net.send(c.sock, &copied)
	}
}

// drop discards a peer's queued messages. The next ask is then no receipt for them.
func (r *rpc) drop(b *outbox) {
	queue := b.queue
	b.queue = nil
	if len(queue) == 0 {
		return
	}
	b.last = nil
	b.receipt.Invalidate()
	r.m.tracef("drops the outbox of %v with %d messages", b.addr, len(queue))
	for _, p := range queue {
		if a := p.ask; a != nil {
			r.m.after(0, func() { a.finish(nil, sparkrpc.ErrDropped) })
		}
	}
}

// DropOutboxes implements leader.Network.
func (r *rpc) DropOutboxes() {
	for _, b := range r.order {
		for _, p := range b.queue {
			r.m.s.check.droppedWithTerm(r.m, p.msg)
		}
		r.drop(b)
	}
}

// Connection implements leader.Network.
func (r *rpc) Connection(addr sparkmsg.Address) leader.Conn {
	if c := r.outboxOf(addr).live(); c != nil {
		return c
	}
	return nil
}

// Claimants implements leader.Network.
func (r *rpc) Claimants(addr sparkmsg.Address) (conns []leader.Conn) {
	for _, c := range r.outboxOf(addr).claimants {
		if c.sock.open {
			conns = append(conns, c)
		}
	}
	return conns
}

// Handshaking implements leader.Network. The simulated connections have no handshake.
func (r *rpc) Handshaking(sparkmsg.Address) time.Duration { return 0 }

// dial connects to a peer, with backoff. After dialGiveUp it drops the outbox.
func (r *rpc) dial(b *outbox) {
	if b.dialing {
		return
	}
	b.dialing = true
	if b.fails == 0 {
		b.since = r.m.s.now
	}
	r.m.s.net.dial(r.m.process, b.addr, dialTimeout, func(sock *socket, result dialResult) {
		if result == dialConnected {
			b.dialing = false
			if b.live() != nil {
				r.m.s.net.close(sock)
			} else if sock.open {
				c := r.adopt(sock)
				c.dialed = true
				c.Attach(b.addr)
			}
			r.scheduleWrite(b)
			return
		}
		b.fails++
		if r.m.s.now-b.since >= dialGiveUp {
			r.drop(b)
			b.fails = 0
		}
		r.m.after(min(minBackoff<<min(b.fails, 10), maxBackoff), func() {
			b.dialing = false
			r.scheduleWrite(b)
		})
	})
}

// Probe implements leader.Network. It uses a new connection and sends no sender address.
func (r *rpc) Probe(to sparkmsg.Address, endpoint string, timeout time.Duration, done func(sparkrpc.ProbeResult)) {
	if r.m.s.opt.Plant.NoProbe {
		r.m.after(time.Millisecond, func() { done(sparkrpc.ProbeFalse) })
		return
	}
	finished := false
	finish := func(sock *socket, result sparkrpc.ProbeResult) {
		if sock != nil {
			r.m.s.net.close(sock)
		}
		if !finished {
			finished = true
			r.m.tracef("probe of %s at %v: %d", endpoint, to, result)
			done(result)
		}
	}
	r.m.s.net.dial(r.m.process, to, timeout, func(sock *socket, result dialResult) {
		switch result {
		case dialRefused:
			finish(nil, sparkrpc.ProbeRefused)
			return
		case dialUnreachable:
			finish(nil, sparkrpc.ProbeUnreachable)
			return
		case dialConnected:
		}
		sock.onClose = func() { finish(nil, sparkrpc.ProbeUnreachable) }
		sock.onPacket = func(p *packet) {
			if yes, ok := p.msg.(*sparkmsg.Boolean); ok && yes.Value {
				finish(sock, sparkrpc.ProbeTrue)
				return
			}
			finish(sock, sparkrpc.ProbeFalse)
		}
		check := &sparkmsg.CheckExistence{Name: endpoint}
		r.m.s.net.send(sock, &packet{kind: request, endpoint: sparkrpc.VerifierEndpoint, msg: check})
		r.m.after(timeout, func() { finish(sock, sparkrpc.ProbeUnreachable) })
	})
}

// receive handles a packet from a peer.
func (c *masterConn) receive(p *packet) {
	if p.sender != nil && c.claimed == nil {
		c.claimed = c.r.outboxOf(*p.sender)
		c.claimed.claimants = append(c.claimed.claimants, c)
	}
	switch p.kind {
	case response:
		c.complete(p)
	case request:
		c.handleRequest(p)
	case oneWay:
		c.versions = c.versions.Narrow(p.versions)
		c.r.m.core.OneWay(c, p.sender, p.endpoint, c.versions, p.msg)
		c.r.m.forward(p)
	case fin: // The socket handles it.
	}
}

func (c *masterConn) handleRequest(p *packet) {
	reply := func(msg sparkmsg.Message, err error) {
		c.r.m.s.net.send(c.sock, &packet{kind: response, id: p.id, msg: msg, err: err})
	}
	if check, ok := p.msg.(*sparkmsg.CheckExistence); ok {
		reply(&sparkmsg.Boolean{Value: check.Name == synthetic.MasterEndpoint}, nil)
		return
	}
	c.versions = c.versions.Narrow(p.versions)
	open := c.r.m.s.check.askArrived(c.r.m, p.msg)
	c.r.m.core.Ask(c, p.sender, p.msg, func(msg sparkmsg.Message, err error) {
		if c.r.m.s.opt.Plant.NoResponses {
			return
		}
		c.r.m.s.check.askCompleted(open)
		reply(c.r.m.s.plantedResponse(msg), err)
	})
}

// closed is called once, after the last packet.
func (c *masterConn) closed() {
	c.failAll()
	if b := c.outbox; b != nil {
		c.leaveOutbox()
		if c.sock.hungUp {
			c.r.m.s.check.closedByPeer(c.sock.remote.owner)
		}
		c.r.m.core.ConnClosed(b.addr, b.live() == nil, c.sock.hungUp)
	}
}

// PeerAddress implements leader.Conn.
func (c *masterConn) PeerAddress() (sparkmsg.Address, bool) {
	if c.outbox == nil {
		return sparkmsg.Address{}, false
	}
	return c.outbox.addr, true
}

// Dialed implements leader.Conn.
func (c *masterConn) Dialed() bool { return c.dialed }

// IsClosed implements leader.Conn.
func (c *masterConn) IsClosed() bool { return !c.sock.open }

// RemoteAddr implements leader.Conn.
func (c *masterConn) RemoteAddr() string { return "" }

// WireVersions implements leader.Conn.
func (c *masterConn) WireVersions() sparkmsg.WireVersionSet { return c.versions }

// ID implements leader.Conn.
func (c *masterConn) ID() uint64 { return c.id }

// RemoteHost implements leader.Conn. All simulated peers are on one host.
func (c *masterConn) RemoteHost() string { return "" }

// SetTrusted implements leader.Conn. Simulated frames have no size limit.
func (c *masterConn) SetTrusted() {}

// Outbox implements leader.Conn.
func (c *masterConn) Outbox() (first, last uint64) { return c.first, c.last }

// Push implements leader.Conn.
func (c *masterConn) Push(endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message) {
	c.r.m.s.check.sentDirect(c.r.m, msg)
	c.r.m.s.net.send(c.sock, &packet{kind: oneWay, sender: &c.r.m.addr, endpoint: endpoint, version: version, msg: msg})
}

// Ask implements leader.Conn.
func (c *masterConn) Ask(
	endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	a := c.r.newAsk(done, timeout)
	out := &packet{kind: request, id: c.add(a), sender: &c.r.m.addr, endpoint: endpoint, version: version, msg: msg}
	if !c.r.m.s.net.send(c.sock, out) {
		c.r.m.after(0, func() { a.finish(nil, sparkrpc.ErrConnClosed) })
	}
}
