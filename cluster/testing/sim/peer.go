package sim

import (
	"errors"
	"slices"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

var errDialFailed = errors.New("dial failed")

// peer models Spark's NettyRpcEnv on the simulated network. It implements synthetic.Env.
type peer struct {
	*process
	version  sparkmsg.WireVersion
	release  string // shown by its web UI; empty if that is unavailable
	endpoint string
	dialed   map[sparkmsg.Address]*peerConn
	inbox    inbox
	undated  bool // it addresses all messages to the endpoint Master, as a raftmaster worker of 0.1.0 does

	onMessage    func(synthetic.Conn, sparkmsg.Message) error // nil for a submission client
	onDisconnect func(sparkmsg.Address)                       // may be nil
}

// newPeer returns a listening peer of a random Spark release.
func (s *Sim) newPeer(name, endpoint string, addr sparkmsg.Address) *peer {
	p := &peer{
		process:  &process{s: s, name: name, addr: addr},
		version:  sparkmsg.WireB,
		release:  "3.5.9",
		endpoint: endpoint,
		dialed:   map[sparkmsg.Address]*peerConn{},
	}
	if !s.opt.Load.Small && s.chance(0.25) {
		p.version, p.release = sparkmsg.WireE, "4.3.0"
	}
	if s.chance(s.opt.Faults.Undialable) {
		p.undialable, p.wasUndialable = dialUnreachable, true
		if s.chance(0.5) {
			p.undialable = dialRefused
		}
	}
	p.inbox.p = p.process
	p.accept = func(sock *socket) { p.adopt(sock) }
	s.addressUses[addr]++
	s.net.listen(p.process)
	return p
}

func (p *peer) webURL() string { return "http://" + p.addr.String() + "/ui" }

// after runs fn after d. In Spark a timer or an exited process sends a message to the endpoint, so fn waits its turn.
func (p *peer) after(d time.Duration, fn func()) { p.process.after(d, func() { p.inbox.post(fn) }) }

// After implements synthetic.Env.
func (p *peer) After(d time.Duration, fn func()) { p.after(d, fn) }

// Exit implements synthetic.Env.
func (p *peer) Exit(reason string) {
	p.tracef("exits: %s", reason)
	p.s.net.terminate(p.process, true)
}

// Lookup implements synthetic.Env.
func (p *peer) Lookup(addr sparkmsg.Address, done func(synthetic.Conn, error)) {
	verify := func() {
		c := p.dialed[addr]
		check := &sparkmsg.CheckExistence{Name: synthetic.MasterEndpoint}
		// Every simulated master has the endpoint.
		c.ask(sparkrpc.VerifierEndpoint, check, synthetic.AskTimeout, func(_ sparkmsg.Message, err error) {
			done(c.To(synthetic.MasterEndpoint), err)
		})
	}
	connected := func() bool { return p.dialed[addr] != nil && p.dialed[addr].sock.open }
	if connected() {
		verify()
		return
	}
	p.s.net.dial(p.process, addr, synthetic.AskTimeout, func(sock *socket, result dialResult) {
		switch {
		case result != dialConnected:
			done(nil, errDialFailed)
			return
		case connected():
			p.s.net.close(sock) // concurrent lookups share one connection in Spark
		default:
			p.dialed[addr] = p.adopt(sock)
			p.dialed[addr].remote = &addr
		}
		verify()
	})
}

// connectedTo reports whether a model's master reference leads to m over an open connection.
func connectedTo(ref *synthetic.MasterRef, m *masterNode) bool {
	return ref != nil && ref.Addr == m.addr && ref.Conn.(endpointConn).sock.open
}

// pendingAsk is a request that awaits its response.
type pendingAsk struct {
	id       int64
	done     func(sparkmsg.Message, error)
	finished bool
}

func (a *pendingAsk) finish(msg sparkmsg.Message, err error) {
	if !a.finished {
		a.finished = true
		a.done(msg, err)
	}
}

// askTable holds the pending requests of one connection.
type askTable struct {
	lastID int64
	asks   []*pendingAsk
}

// add stores a request and returns its ID.
func (t *askTable) add(a *pendingAsk) int64 {
	t.lastID++
	a.id = t.lastID
	t.asks = append(t.asks, a)
	return a.id
}

func (t *askTable) complete(response *packet) {
	if i := slices.IndexFunc(t.asks, func(a *pendingAsk) bool { return a.id == response.id }); i >= 0 {
		a := t.asks[i]
		t.asks = slices.Delete(t.asks, i, i+1)
		a.finish(response.msg, response.err)
	}
}

func (t *askTable) failAll() {
	asks := t.asks
	t.asks = nil
	for _, a := range asks {
		a.finish(nil, sparkrpc.ErrConnClosed)
	}
}

// peerConn is a peer's end of a connection.
type peerConn struct {
	askTable
	p      *peer
	sock   *socket
	remote *sparkmsg.Address // the address that was dialed, or that the master gave as sender
}

func (p *peer) adopt(sock *socket) *peerConn {
	c := &peerConn{p: p, sock: sock}
	sock.onPacket, sock.onClose = c.receive, c.closed
	return c
}

// endpointConn addresses one endpoint of the master. It implements synthetic.Conn.
type endpointConn struct {
	*peerConn
	endpoint string
}

// To implements synthetic.Conn.
func (c *peerConn) To(endpoint string) synthetic.Conn {
	if c.p.undated {
		endpoint = synthetic.MasterEndpoint
	}
	return endpointConn{c, endpoint}
}

// Send implements synthetic.Conn.
func (c endpointConn) Send(msg sparkmsg.Message) {
	c.write(&packet{kind: oneWay, endpoint: c.endpoint, msg: c.p.s.plantedByPeer(msg)})
}

// Ask implements synthetic.Conn.
func (c endpointConn) Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error)) {
	c.ask(c.endpoint, msg, timeout, done)
}

// ask sends a request. Like Spark, it closes the connection if the request times out.
func (c *peerConn) ask(
	endpoint string, msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error),
) {
	a := &pendingAsk{done: done}
	if !c.write(&packet{kind: request, id: c.add(a), endpoint: endpoint, msg: msg}) {
		c.p.after(0, func() { a.finish(nil, sparkrpc.ErrConnClosed) })
	}
	c.p.after(timeout, func() {
		if !a.finished {
			a.finish(nil, sparkrpc.ErrTimeout)
			c.p.s.net.close(c.sock)
		}
	})
}

func (c *peerConn) write(out *packet) bool {
	out.sender = &c.p.addr
	out.versions = c.p.s.compatibleVersions(out.msg, c.p.version)
	return c.p.s.net.send(c.sock, out)
}

func (c *peerConn) receive(in *packet) {
	p := c.p
	if c.remote == nil {
		c.remote = in.sender
	}
	switch {
	case in.kind == response:
		c.complete(in)
	case in.kind == request:
		check, ok := in.msg.(*sparkmsg.CheckExistence)
		exists := &sparkmsg.Boolean{Value: ok && check.Name == p.endpoint}
		p.s.net.send(c.sock, &packet{kind: response, id: in.id, msg: exists})
	case !p.canDecode(in):
		p.tracef("cannot decode wire version %v: %s", in.version, describe(in.msg))
		if p.s.addressUses[p.addr] == 1 { // otherwise the message may be meant for an earlier process
			p.s.fail("%s has wire version %v but was sent %s in %v", p.name, p.version, describe(in.msg), in.version)
		}
	case in.endpoint == p.endpoint && p.onMessage != nil:
		p.s.check.read(in.msg)
		p.inbox.post(func() { c.handle(in.msg) })
	}
}

func (c *peerConn) handle(msg sparkmsg.Message) {
	p := c.p
	if p.s.trace != nil {
		p.tracef("receives %s", describe(msg))
	}
	if err := p.onMessage(c.To(synthetic.MasterEndpoint), msg); errors.Is(err, synthetic.ErrUnexpected) {
		p.s.fail("%s cannot handle %s", p.name, msg.MessageName())
	} else if err != nil {
		p.tracef("ignores %s: %v", msg.MessageName(), err)
	}
}

// canDecode reports whether the peer has the classes of a master's message. Workers check launches themselves.
func (p *peer) canDecode(in *packet) bool {
	switch in.msg.(type) {
	case *sparkmsg.LaunchExecutor, *sparkmsg.LaunchDriver:
		return true
	}
	return in.version == p.version || p.s.compatibleVersions(in.msg, in.version).Has(p.version)
}

// compatibleVersions returns the wire versions that can decode msg as encoded in version.
func (s *Sim) compatibleVersions(msg sparkmsg.Message, version sparkmsg.WireVersion) sparkmsg.WireVersionSet {
	raw, encodeErr := sparkmsg.Encode(msg, version)
	decoded, decodeErr := sparkmsg.Decode(raw)
	if err := errors.Join(encodeErr, decodeErr); err != nil {
		s.fail("%s in wire version %v: %v", msg.MessageName(), version, err)
	}
	return decoded.WireVersions
}

// closed fails the pending requests and raises Spark's RemoteProcessDisconnected.
func (c *peerConn) closed() {
	c.failAll()
	if c.remote != nil && c.p.up && c.p.onDisconnect != nil {
		c.p.inbox.post(func() { c.p.onDisconnect(*c.remote) })
	}
}
