package synthetic

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

var errNoMaster = errors.New("no Master endpoint at this address")

// ProcessConfig configures a Process. All fields but Auth are required.
type ProcessConfig struct {
	Addr     sparkmsg.Address // the advertised address; the caller listens there and calls ServeConn
	Endpoint string           // name of the process's only endpoint
	Version  sparkmsg.WireVersion
	// LookupTimeout bounds a Lookup, including the dial.
	LookupTimeout time.Duration
	Auth          sparkauth.Config
	Log           hclog.Logger
}

// Receiver handles the input of a Process. It is called with the Process locked.
type Receiver interface {
	// Receive handles a one-way message that arrived on conn.
	Receive(conn Conn, in sparkrpc.Inbound)
	// Disconnected handles the loss of a connection to addr.
	Disconnected(addr sparkmsg.Address)
}

// Process runs a model over TCP. It provides the After and Lookup methods of Env. It does not own a listener, so that
// thousands of processes can share one.
type Process struct {
	cfg      ProcessConfig
	rpc      *sparkrpc.Endpoint
	receiver Receiver

	mu      sync.Mutex // held while the model runs
	stopped bool
}

// NewProcess returns a Process that the caller must Close.
func NewProcess(cfg ProcessConfig, receiver Receiver) *Process {
	p := &Process{cfg: cfg, receiver: receiver}
	p.rpc = sparkrpc.New(sparkrpc.Config{
		Self:   cfg.Addr,
		Exists: func(name string) bool { return name == cfg.Endpoint || name == sparkrpc.VerifierEndpoint },
		Log:    cfg.Log,
		Auth:   cfg.Auth,
		Dial:   p.dial,
		// Spark's outbox gives up after one failed dial (rpc/netty/Outbox.scala).
		Limits: sparkrpc.Limits{GiveUp: time.Nanosecond, Dial: cfg.LookupTimeout},
	}, rpcHandler{p})
	return p
}

// dial connects to a local master from the process's own address, so that the master sees a different host per peer.
// That address is IPv4, so it cannot be the source of a connection to ::1.
func (p *Process) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var dialer net.Dialer
	if host, _, err := net.SplitHostPort(addr); err == nil && hosts.Loopback(host) && host != "::1" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(p.cfg.Addr.Host)}
	}
	return dialer.DialContext(ctx, network, addr)
}

// Address returns the advertised address.
func (p *Process) Address() sparkmsg.Address { return p.cfg.Addr }

// ServeConn serves a connection that was accepted at the process's address.
func (p *Process) ServeConn(conn net.Conn) { p.rpc.ServeConn(conn) }

// Do calls fn with the Process locked. Other goroutines must use it to access the model, even after Close.
func (p *Process) Do(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
}

// deliver runs a callback of the model unless the Process is closed.
func (p *Process) deliver(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		fn()
	}
}

// Close drops all connections, as a crash would, and waits for their goroutines. It must not be called with the
// Process locked. It is idempotent.
func (p *Process) Close() {
	p.Do(func() { p.stopped = true })
	p.rpc.Close()
}

// After implements Env.
func (p *Process) After(d time.Duration, fn func()) { time.AfterFunc(d, func() { p.deliver(fn) }) }

// Lookup implements Env.
func (p *Process) Lookup(addr sparkmsg.Address, done func(Conn, error)) {
	check := &sparkmsg.CheckExistence{Name: MasterEndpoint}
	p.rpc.Ask(addr, sparkrpc.VerifierEndpoint, p.cfg.Version, check, p.cfg.LookupTimeout,
		p.locked(func(response sparkmsg.Message, err error) {
			exists, err := Boolean(response, err)
			if err == nil && !exists {
				err = errNoMaster
			}
			done(outboxConn{p, addr, MasterEndpoint}, err)
		}))
}

// locked adapts an ask callback of a model to sparkrpc.
func (p *Process) locked(done func(sparkmsg.Message, error)) func(sparkmsg.Message, error) {
	return func(response sparkmsg.Message, err error) {
		p.deliver(func() { done(response, sparkrpc.AnswerOnly(err)) })
	}
}

// outboxConn is the Conn of a lookup. It addresses the master by host and port, and dials if necessary.
type outboxConn struct {
	p        *Process
	addr     sparkmsg.Address
	endpoint string
}

func (c outboxConn) To(endpoint string) Conn { return outboxConn{c.p, c.addr, endpoint} }

func (c outboxConn) Send(msg sparkmsg.Message) {
	c.p.rpc.Send(c.addr, c.endpoint, c.p.cfg.Version, msg)
}

func (c outboxConn) Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error)) {
	c.p.rpc.Ask(c.addr, c.endpoint, c.p.cfg.Version, msg, timeout, c.p.locked(done))
}

// boundConn is the Conn of a received message. It uses that message's connection only.
type boundConn struct {
	p        *Process
	conn     *sparkrpc.Conn
	endpoint string
}

func (c boundConn) To(endpoint string) Conn { return boundConn{c.p, c.conn, endpoint} }

func (c boundConn) Send(msg sparkmsg.Message) { c.conn.Push(c.endpoint, c.p.cfg.Version, msg) }

func (c boundConn) Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error)) {
	c.conn.Ask(c.endpoint, c.p.cfg.Version, msg, timeout, c.p.locked(done))
}

// rpcHandler implements sparkrpc.Handler.
type rpcHandler struct{ p *Process }

func (h rpcHandler) OneWay(conn *sparkrpc.Conn, in sparkrpc.Inbound) {
	conn.SetTrusted() // Spark's peers accept large frames on any connection
	h.p.deliver(func() { h.p.receiver.Receive(boundConn{h.p, conn, MasterEndpoint}, in) })
}

// Ask rejects the request. A master only asks the endpoint verifier, which sparkrpc serves.
func (rpcHandler) Ask(_ *sparkrpc.Conn, _ sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	reply(nil, ErrUnexpected)
}

func (h rpcHandler) Closed(conn *sparkrpc.Conn, _ sparkmsg.Address, _ bool) {
	peer := conn.ClaimedAddress() // Spark trusts the sender field (NettyRpcHandler).
	h.p.deliver(func() { h.p.receiver.Disconnected(peer) })
}
