package testpeer

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

var errClosed = errors.New("peer is closed")

// Common holds the settings of all kinds of peer. A zero field means its default.
type Common struct {
	Host        string               // listening address (127.0.0.1)
	Port        int                  // listening port (any free port)
	Masters     []sparkmsg.Address   // as in the master URL
	WireVersion sparkmsg.WireVersion // encoding of the peer's messages (that of Spark 3.5)
	Resolve     time.Duration        // timeout of a master lookup (120 s)
	Auth        sparkauth.Config     // security of all connections (none)
}

func (c Common) version() sparkmsg.WireVersion {
	if c.WireVersion == sparkmsg.WireUnknown {
		return sparkmsg.WireB
	}
	return c.WireVersion
}

// peer is a process with its own listener.
type peer struct {
	process  *synthetic.Process
	listener net.Listener
	events   EventLog
	closed   chan struct{}
	stop     func() // idempotent
	wg       sync.WaitGroup
}

// listen opens the listener. The peer accepts connections after serve.
func (p *peer) listen(cfg Common, endpoint string, receiver synthetic.Receiver) (err error) {
	host := cfg.Host
	if host == "" {
		host = "127.0.0.1"
	}
	p.listener, err = net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(cfg.Port)))
	if err != nil {
		return fmt.Errorf("start test peer: %w", err)
	}
	p.process = synthetic.NewProcess(synthetic.ProcessConfig{
		Addr:          sparkmsg.Address{Host: host, Port: int32(p.listener.Addr().(*net.TCPAddr).Port)},
		Endpoint:      endpoint,
		Version:       cfg.version(),
		LookupTimeout: cmp.Or(cfg.Resolve, synthetic.AskTimeout),
		Auth:          cfg.Auth,
		Log:           hclog.NewNullLogger(),
	}, receiver)
	p.closed = make(chan struct{})
	p.stop = sync.OnceFunc(func() {
		close(p.closed)
		_ = p.listener.Close() // the peer is gone either way
		p.process.Close()
	})
	return nil
}

func (p *peer) serve() {
	p.wg.Go(func() {
		for {
			conn, err := p.listener.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.process.ServeConn(conn) })
		}
	})
}

// Close stops the peer as SIGKILL would: its connections close without a final message.
func (p *peer) Close() {
	p.stop()
	p.wg.Wait()
}

// Address returns the listening address.
func (p *peer) Address() sparkmsg.Address { return p.process.Address() }

// Log returns the event log.
func (p *peer) Log() *EventLog { return &p.events }

// read returns the result of fn, which may access the model.
func read[T any](p *peer, fn func() T) (value T) {
	p.process.Do(func() { value = fn() })
	return value
}

// await starts an asynchronous call into the model and waits for its result, or until cancel is closed.
func await[T any](p *peer, cancel <-chan struct{}, start func(done func(T, error))) (T, error) {
	var result, zero T
	finished := make(chan error, 1)
	p.process.Do(func() {
		start(func(value T, err error) {
			result = value
			finished <- err
		})
	})
	select {
	case err := <-finished:
		return result, err
	case <-p.closed:
		return zero, errClosed
	case <-cancel:
		return zero, errors.New("request canceled")
	}
}

// env implements synthetic.Env and logs the model's actions.
type env struct{ p *peer }

func (e env) After(d time.Duration, fn func()) { e.p.process.After(d, fn) }

func (e env) Lookup(addr sparkmsg.Address, done func(synthetic.Conn, error)) {
	e.p.process.Lookup(addr, func(conn synthetic.Conn, err error) {
		if err == nil {
			e.p.events.add(Event{Kind: DidRegister, From: addr})
		}
		done(conn, err)
	})
}

func (e env) Exit(reason string) { e.p.events.add(Event{Kind: DidExit, Note: reason}) }

func (e env) logReceived(in sparkrpc.Inbound) {
	event := Event{Kind: in.Msg.MessageName(), Msg: in.Msg}
	if in.Sender != nil {
		event.From = *in.Sender
	}
	e.p.events.add(event)
}

func (e env) logDisconnected(master *synthetic.MasterRef, addr sparkmsg.Address) {
	if master != nil && master.Addr == addr {
		e.p.events.add(Event{Kind: DidLoseMaster, From: addr})
	}
}
