package sparkrpc

import (
	"bufio"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// testTimeout bounds the wait for anything that must happen, even on a loaded machine.
const testTimeout = time.Minute

var masterAddr = frame.Address{Host: "127.0.0.1", Port: 21000}

// recorder is a Handler that records its calls.
type recorder struct {
	mu     sync.Mutex
	oneWay []Inbound
	conns  []*Conn
	asks   []Inbound
	ends   []closeEvent
	onAsk  func(*Conn, Inbound, func(sparkmsg.Message, error))
	onSend func(*Conn, Inbound)
}

type closeEvent struct {
	id           uint64
	peer         frame.Address
	last, byPeer bool
}

func (r *recorder) OneWay(c *Conn, in Inbound) {
	r.mu.Lock()
	r.oneWay = append(r.oneWay, in)
	r.conns = append(r.conns, c)
	f := r.onSend
	r.mu.Unlock()
	if f != nil {
		f(c, in)
	}
}

func (r *recorder) Ask(c *Conn, in Inbound, reply func(sparkmsg.Message, error)) {
	r.mu.Lock()
	r.asks = append(r.asks, in)
	f := r.onAsk
	r.mu.Unlock()
	if f != nil {
		f(c, in, reply)
		return
	}
	reply(&sparkmsg.Boolean{Value: true}, nil)
}

func (r *recorder) Closed(c *Conn, peer frame.Address, last bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ends = append(r.ends, closeEvent{c.ID(), peer, last, c.ClosedByPeer()})
}

func (r *recorder) received() []Inbound {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Inbound(nil), r.oneWay...)
}

func (r *recorder) closed() []closeEvent {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ends)
}

// server is an Endpoint behind a loopback listener.
type server struct {
	*Endpoint
	rec  *recorder
	addr string
}

// serve starts an Endpoint that has a Master endpoint. tune, if not nil, adjusts its configuration.
func serve(t testing.TB, tune func(*Config)) *server {
	t.Helper()
	s := &server{rec: &recorder{}}
	cfg := Config{
		Self:   masterAddr,
		Exists: func(name string) bool { return name == "Master" || name == VerifierEndpoint },
		Log:    hclog.NewNullLogger(),
	}
	if tune != nil {
		tune(&cfg)
	}
	s.Endpoint = newObserved(cfg, s.rec)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s.addr = ln.Addr().String()
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { s.ServeConn(nc) })
		}
	})
	t.Cleanup(func() {
		assert.NoError(t, ln.Close())
		s.Close()
		wg.Wait()
	})
	return s
}

// eventually polls cond until it holds.
func eventually(t testing.TB, desc string, cond func() bool) {
	t.Helper()
	deadline := time.Now().Add(testTimeout)
	for !cond() {
		require.False(t, time.Now().After(deadline), "timed out waiting for: %s", desc)
		time.Sleep(2 * time.Millisecond)
	}
}

// script is a scripted peer that exchanges raw frames over TCP, without using an Endpoint.
type script struct {
	t       testing.TB
	nc      net.Conn
	in      *frame.Reader
	self    frame.Address
	version sparkmsg.WireVersion
}

func dialScript(t testing.TB, addr string, self frame.Address) *script {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	return newScript(t, nc, self)
}

func newScript(t testing.TB, nc net.Conn, self frame.Address) *script {
	t.Cleanup(func() { closeQuietly(nc) })
	s := &script{t: t, nc: nc, in: frame.NewReader(bufio.NewReader(nc)), self: self, version: sparkmsg.WireB}
	s.in.SetMaxFrame(frame.RegisteredMax)
	return s
}

func mustEncode(t testing.TB, msg sparkmsg.Message, version sparkmsg.WireVersion) []byte {
	t.Helper()
	b, err := sparkmsg.Encode(msg, version)
	require.NoError(t, err)
	return b
}

// request builds the bytes of a request frame.
func (s *script) request(typ frame.Type, id int64, endpoint string, content []byte) []byte {
	self := s.self
	body := frame.AppendRequest(nil, frame.Request{
		Sender: &self, Receiver: &masterAddr, Endpoint: endpoint, Content: content,
	})
	return frame.Append(nil, frame.Frame{Type: typ, RequestID: id, Body: body})
}

func (s *script) write(b []byte) {
	s.t.Helper()
	_, err := s.nc.Write(b)
	require.NoError(s.t, err, "write")
}

func (s *script) send(endpoint string, msg sparkmsg.Message) {
	s.t.Helper()
	s.write(s.request(frame.OneWayMessage, 0, endpoint, mustEncode(s.t, msg, s.version)))
}

func (s *script) ask(id int64, endpoint string, msg sparkmsg.Message) {
	s.t.Helper()
	s.write(s.request(frame.RPCRequest, id, endpoint, mustEncode(s.t, msg, s.version)))
}

func (s *script) next() (frame.Frame, error) {
	if err := s.nc.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		return frame.Frame{}, err
	}
	return s.in.Next()
}

func (s *script) mustNext() frame.Frame {
	s.t.Helper()
	f, err := s.next()
	require.NoError(s.t, err, "read")
	return f
}

// nextMessage returns the next request frame and its message.
func (s *script) nextMessage() (frame.Frame, frame.Request, sparkmsg.Message) {
	s.t.Helper()
	f := s.mustNext()
	req, err := frame.ParseRequest(f.Body)
	require.NoError(s.t, err)
	dec, err := sparkmsg.Decode(req.Content)
	require.NoError(s.t, err)
	return f, req, dec.Msg
}

// answer replies to an ask.
func (s *script) answer(id int64, value bool) {
	s.t.Helper()
	s.write(frame.Append(nil, frame.Frame{
		Type: frame.RPCResponse, RequestID: id, Body: mustEncode(s.t, &sparkmsg.Boolean{Value: value}, s.version),
	}))
}

// register attaches the connection to the script's address.
func (s *script) register(srv *server) {
	s.t.Helper()
	s.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	require.Equal(s.t, frame.RPCResponse, s.mustNext().Type)
	claimants := srv.Claimants(s.self)
	require.NotEmpty(s.t, claimants, "no claimant after a frame with a sender")
	claimants[len(claimants)-1].Attach(s.self)
}

// closedByServer waits until the server has closed the connection.
func (s *script) closedByServer() {
	s.t.Helper()
	for {
		_, err := s.next()
		var timeout net.Error
		if errors.As(err, &timeout) && timeout.Timeout() {
			s.t.Fatal("server did not close the connection")
		}
		if err != nil {
			return
		}
	}
}

func closeQuietly(c io.Closer) { _ = c.Close() }

// partialBytesAtLeast reports whether at least n bytes count against Limits.MaxPartialBytes.
func (e *Endpoint) partialBytesAtLeast(n int) bool { return e.partial.Used() >= n }

func heartbeat(id string, self frame.Address) *sparkmsg.Heartbeat {
	return &sparkmsg.Heartbeat{WorkerID: id, Worker: sparkmsg.EndpointRef{Name: "Worker", Address: &self}}
}
