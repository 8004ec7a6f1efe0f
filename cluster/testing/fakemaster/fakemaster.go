// Package fakemaster provides a scripted Spark master for testing workers and clients over TCP.
//
// Without a script, a Master accepts every worker and application, knows one running driver (DriverID), and responds
// to other asks with true. [On] overrides the handling of a message type; [Next] and [Received] return the messages
// that arrived.
//
// Handlers run one at a time on the connections' reader goroutines. [Master.Do] runs a function under the same lock,
// so a test can share state with its handlers.
package fakemaster

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Config configures a Master. The zero value is valid.
type Config struct {
	Listen  string               // host:port; the default is a free port on 127.0.0.1
	Version sparkmsg.WireVersion // encoding of the messages that the master sends; the default is that of Spark 3.5
	Standby bool                 // initial value of Master.Standby
	Auth    sparkauth.Config     // security of all connections; the default is none
}

// Master is a scripted master.
type Master struct {
	Addr     frame.Address
	Endpoint *sparkrpc.Endpoint
	// Standby makes the default handlers respond as a Spark master in state STANDBY does.
	Standby atomic.Bool

	t        testing.TB
	version  sparkmsg.WireVersion
	listener net.Listener
	wg       sync.WaitGroup

	scriptMu sync.Mutex // held while a handler or Do runs
	handlers []func(*Request) bool
	workers  map[string]bool
	apps     map[frame.Address]string

	logMu    sync.Mutex
	received []sparkmsg.Message
	consumed int // messages that Next has returned or skipped
}

// Start starts a Master and stops it when the test ends.
func Start(t testing.TB, cfg Config) *Master {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = "127.0.0.1:0"
	}
	if cfg.Version == sparkmsg.WireUnknown {
		cfg.Version = sparkmsg.WireB
	}
	listener, err := net.Listen("tcp", cfg.Listen)
	require.NoError(t, err)
	addr := listener.Addr().(*net.TCPAddr)
	m := &Master{
		Addr:     frame.Address{Host: addr.IP.String(), Port: int32(addr.Port)},
		t:        t,
		version:  cfg.Version,
		listener: listener,
		workers:  map[string]bool{},
		apps:     map[frame.Address]string{},
	}
	m.Standby.Store(cfg.Standby)
	m.Endpoint = sparkrpc.New(sparkrpc.Config{
		Self:   m.Addr,
		Auth:   cfg.Auth,
		Log:    hclog.NewNullLogger(),
		Exists: func(name string) bool { return name == "Master" || name == sparkrpc.VerifierEndpoint },
	}, rpcHandler{m})
	m.wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			m.wg.Go(func() { m.Endpoint.ServeConn(conn) })
		}
	})
	t.Cleanup(m.Stop)
	return m
}

// URL returns spark://host:port.
func (m *Master) URL() string { return "spark://" + m.Addr.String() }

// Ref returns the master's endpoint reference.
func (m *Master) Ref() sparkmsg.EndpointRef {
	return sparkmsg.EndpointRef{Name: "Master", Address: &m.Addr}
}

// SendWorker sends a one-way message to the worker that listens at addr.
func (m *Master) SendWorker(addr frame.Address, msg sparkmsg.Message) {
	m.Endpoint.Send(addr, "Worker", m.version, msg)
}

// SendApp sends a one-way message to the application client that listens at addr.
func (m *Master) SendApp(addr frame.Address, msg sparkmsg.Message) {
	m.Endpoint.Send(addr, "AppClient", m.version, msg)
}

// Do runs f while no handler runs. It must not be called from a handler.
func (m *Master) Do(f func()) {
	m.scriptMu.Lock()
	defer m.scriptMu.Unlock()
	f()
}

// Go runs f on a goroutine that Stop waits for.
func (m *Master) Go(f func()) { m.wg.Go(f) }

// StopAccepting closes the listener and keeps existing connections open.
func (m *Master) StopAccepting() { _ = m.listener.Close() } // fails only if already closed

// Stop closes the listener and all connections, as a crash would. It is idempotent.
func (m *Master) Stop() {
	m.StopAccepting()
	m.Endpoint.Close()
	m.wg.Wait()
}

// Request is a received message.
type Request struct {
	sparkrpc.Inbound
	Conn *sparkrpc.Conn
	// Reply responds to an ask. It may be called later, from any goroutine. For a one-way message it does nothing.
	Reply func(sparkmsg.Message, error)

	standby bool
}

// On sets the handler for messages of type M; On[sparkmsg.Message] matches all messages. The matching handler that
// was set last runs. It may delegate to Master.Default. On must not be called from a handler.
func On[M sparkmsg.Message](m *Master, handle func(r *Request, msg M)) {
	m.Do(func() {
		m.handlers = slices.Insert(m.handlers, 0, func(r *Request) bool {
			msg, ok := r.Msg.(M)
			if ok {
				handle(r, msg)
			}
			return ok
		})
	})
}

// Received returns all messages of type M received so far, oldest first.
func Received[M sparkmsg.Message](m *Master) []M {
	m.logMu.Lock()
	defer m.logMu.Unlock()
	var matches []M
	for _, msg := range m.received {
		if match, ok := msg.(M); ok {
			matches = append(matches, match)
		}
	}
	return matches
}

// Next waits for the first message of type M after the one that Next returned last, skipping other types.
func Next[M sparkmsg.Message](m *Master) M {
	m.t.Helper()
	var match M
	eventually.True(m.t, fmt.Sprintf("a message of type %T", match), func() (found bool) {
		m.logMu.Lock()
		defer m.logMu.Unlock()
		for ; !found && m.consumed < len(m.received); m.consumed++ {
			match, found = m.received[m.consumed].(M)
		}
		return found
	})
	return match
}

// rpcHandler implements sparkrpc.Handler.
type rpcHandler struct{ m *Master }

func (h rpcHandler) OneWay(c *sparkrpc.Conn, in sparkrpc.Inbound) {
	h.Ask(c, in, func(sparkmsg.Message, error) {})
}

func (h rpcHandler) Ask(c *sparkrpc.Conn, in sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	m, r := h.m, &Request{Inbound: in, Conn: c, Reply: reply}
	if in.Sender != nil && !m.Endpoint.Attached(*in.Sender) {
		c.Attach(*in.Sender)
	}
	m.Do(func() {
		// The message is recorded before the peer can see a response to it, but after reading
		// Standby, which a test may change as soon as it sees the message.
		r.standby = m.Standby.Load()
		m.logMu.Lock()
		m.received = append(m.received, in.Msg)
		m.logMu.Unlock()
		for _, handle := range m.handlers {
			if handle(r) {
				return
			}
		}
		m.Default(r)
	})
}

func (rpcHandler) Closed(*sparkrpc.Conn, frame.Address, bool) {}
