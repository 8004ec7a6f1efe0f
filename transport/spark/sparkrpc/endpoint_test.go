package sparkrpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

var workerAddr = frame.Address{Host: "127.0.0.1", Port: 31001}

func TestVerifierAnswersBothScalaVersions(t *testing.T) {
	s := serve(t, nil)
	for _, version := range []sparkmsg.WireVersion{sparkmsg.WireA, sparkmsg.WireB, sparkmsg.WireC, sparkmsg.WireE} {
		for name, want := range map[string]bool{"Master": true, "Worker": false} {
			p := dialScript(t, s.addr, workerAddr)
			p.version = version
			p.ask(77, VerifierEndpoint, &sparkmsg.CheckExistence{Name: name})
			f := p.mustNext()
			require.Equal(t, frame.RPCResponse, f.Type, "wire version %s", version)
			require.EqualValues(t, 77, f.RequestID, "wire version %s", version)
			dec, err := sparkmsg.Decode(f.Body)
			require.NoError(t, err)
			assert.Equal(t, want, dec.Msg.(*sparkmsg.Boolean).Value, "wire version %s, endpoint %s", version, name)
		}
	}
}

func TestMessagesArriveInOrderAndNarrowWireVersions(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.version = sparkmsg.WireE
	p.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	for i := range 200 {
		p.send("Master", heartbeat(fmt.Sprint(i), workerAddr))
	}
	eventually(t, "200 heartbeats", func() bool { return len(s.rec.received()) == 200 })
	for i, in := range s.rec.received() {
		require.Equal(t, fmt.Sprint(i), in.Msg.(*sparkmsg.Heartbeat).WorkerID, "message %d", i)
	}
	in := s.rec.received()[0]
	assert.Equal(t, sparkmsg.SetOf(sparkmsg.WireD, sparkmsg.WireE), in.WireVersions)
	assert.Equal(t, workerAddr, *in.Sender)
	assert.Equal(t, "Master", in.Endpoint)
}

// An undecodable ask gets a failure, an undecodable one-way message is dropped, and the connection stays open (B-002).
func TestUndecodableAndUnknownMessages(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	broken := []byte{0xAC, 0xED, 0x00, 0x05, 0x73, 0x72, 0x00}
	p.write(p.request(frame.OneWayMessage, 0, "Master", broken))
	p.write(p.request(frame.RPCRequest, 5, "Master", broken))
	f := p.mustNext()
	require.Equal(t, frame.RPCFailure, f.Type)
	require.EqualValues(t, 5, f.RequestID)
	require.Contains(t, string(f.Body), "decode message")
	p.ask(6, "NoSuchEndpoint", &sparkmsg.CheckExistence{Name: "x"})
	f = p.mustNext()
	require.Equal(t, frame.RPCFailure, f.Type)
	require.EqualValues(t, 6, f.RequestID)
	require.Contains(t, string(f.Body), "NoSuchEndpoint")
	p.send("NoSuchEndpoint", heartbeat("w", workerAddr))
	p.ask(7, VerifierEndpoint, heartbeat("w", workerAddr))
	f = p.mustNext()
	require.Equal(t, frame.RPCFailure, f.Type)
	require.EqualValues(t, 7, f.RequestID)
	p.register(s)
	assert.Empty(t, s.rec.received(), "messages delivered")
	st := s.Stats()
	assert.EqualValues(t, 2, st.DecodeErrors["malformed"])
	assert.EqualValues(t, 2, st.DecodeErrors["unknown endpoint"])
}

// A message from an unknown release is not counted as malformed, and its failure lists the supported releases.
func TestUnknownReleaseHasOwnErrorClass(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	content := mustEncode(t, heartbeat("w", workerAddr), sparkmsg.WireB)
	const class = "org.apache.spark.rpc.RpcAddress"
	at := bytes.Index(content, append([]byte(class), 0xec, 0x0a)) // the name and the start of its serialVersionUID
	require.GreaterOrEqual(t, at, 0, "RpcAddress descriptor not found")
	content[at+len(class)] ^= 1
	p.write(p.request(frame.RPCRequest, 5, "Master", content))
	f := p.mustNext()
	assert.Equal(t, frame.RPCFailure, f.Type)
	assert.Contains(t, string(f.Body), sparkmsg.SupportedReleases())
	assert.EqualValues(t, 1, s.Stats().DecodeErrors["unknown release"], "decode errors: %v", s.Stats().DecodeErrors)
}

func TestAskIsAnsweredOnceAndErrorsBecomeFailures(t *testing.T) {
	s := serve(t, nil)
	s.rec.onAsk = func(_ *Conn, in Inbound, reply func(sparkmsg.Message, error)) {
		if in.Msg.(*sparkmsg.RequestKillDriver).DriverID == "bad" {
			reply(nil, errors.New("no such driver"))
			return
		}
		reply(&sparkmsg.KillDriverResponse{DriverID: "d", Success: true, Message: "ok"}, nil)
		reply(nil, errors.New("second reply"))
	}
	p := dialScript(t, s.addr, workerAddr)
	p.version = sparkmsg.WireC
	p.ask(1, "Master", &sparkmsg.RequestKillDriver{DriverID: "d"})
	p.ask(2, "Master", &sparkmsg.RequestKillDriver{DriverID: "bad"})
	f := p.mustNext()
	dec, err := sparkmsg.Decode(f.Body)
	require.NoError(t, err)
	r, ok := dec.Msg.(*sparkmsg.KillDriverResponse)
	require.True(t, ok, "got %#v, want a KillDriverResponse", dec.Msg)
	require.True(t, r.Success, "the response reports a failure")
	require.EqualValues(t, 1, f.RequestID)
	f = p.mustNext()
	require.Equal(t, frame.RPCFailure, f.Type)
	require.EqualValues(t, 2, f.RequestID)
	require.Equal(t, "no such driver", string(f.Body))
}

func TestSendUsesAttachedConnection(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	seq := s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.ReconnectWorker{MasterURL: "spark://m:7077"})
	f, req, msg := p.nextMessage()
	require.Equal(t, frame.OneWayMessage, f.Type)
	require.Equal(t, "Worker", req.Endpoint)
	require.Equal(t, masterAddr, *req.Sender)
	require.Equal(t, workerAddr, *req.Receiver)
	m, ok := msg.(*sparkmsg.ReconnectWorker)
	require.True(t, ok, "got %#v, want a ReconnectWorker", msg)
	require.Equal(t, "spark://m:7077", m.MasterURL)
	var first, last uint64
	p.send("Master", heartbeat("w", workerAddr))
	eventually(t, "heartbeat", func() bool { return len(s.rec.received()) == 1 })
	s.rec.mu.Lock()
	first, last = s.rec.conns[0].Outbox()
	s.rec.mu.Unlock()
	assert.Equal(t, seq, first)
	assert.Equal(t, seq, last)
	answers := make(chan error, 1)
	s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, testTimeout,
		func(m sparkmsg.Message, err error) {
			if b, ok := m.(*sparkmsg.Boolean); err == nil && (!ok || !b.Value) {
				err = fmt.Errorf("unexpected response %#v", m)
			}
			answers <- err
		})
	f, _, _ = p.nextMessage()
	p.answer(f.RequestID, true)
	assert.NoError(t, <-answers)
	assert.Zero(t, s.Stats().Dials, "the peer was dialed although it was connected")
}

func TestUnattachedPeerIsDialed(t *testing.T) {
	s := serve(t, nil)
	ln, peer := listen(t)
	s.Send(peer, "Worker", sparkmsg.WireE, &sparkmsg.KillDriver{DriverID: "d1"})
	nc := accept(t, ln)
	p := newScript(t, nc, peer)
	_, _, msg := p.nextMessage()
	require.Equal(t, "d1", msg.(*sparkmsg.KillDriver).DriverID, "message")
	// The peer can send requests on the dialed connection.
	p.ask(9, "Master", &sparkmsg.RequestDriverStatus{DriverID: "x"})
	f := p.mustNext()
	require.Equal(t, frame.RPCResponse, f.Type)
	require.EqualValues(t, 9, f.RequestID)
	closeQuietly(nc)
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
	e := s.rec.closed()[0]
	assert.Equal(t, peer, e.peer)
	assert.True(t, e.last, "not reported as the last connection")
}

func TestNamingAnAddressAttachesNothing(t *testing.T) {
	s := serve(t, nil)
	worker, impostor := dialScript(t, s.addr, workerAddr), dialScript(t, s.addr, workerAddr)
	worker.register(s)
	impostor.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	impostor.mustNext()
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	eventually(t, "the write", func() bool { return s.Queued(workerAddr) == 0 })
	impostor.ask(2, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	require.Equal(t, frame.RPCResponse, impostor.mustNext().Type, "the frame that the impostor received")
	worker.nextMessage()

	closeQuietly(impostor.nc)
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
	assert.Zero(t, s.rec.closed()[0].peer, "the impostor's disconnection is reported as a peer's")
	assert.True(t, s.Attached(workerAddr), "the worker was detached")
}

func TestAttachReplacesConnection(t *testing.T) {
	s := serve(t, nil)
	a, b := dialScript(t, s.addr, workerAddr), dialScript(t, s.addr, workerAddr)
	a.register(s)
	b.register(s)
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	b.nextMessage()
	closeQuietly(a.nc)
	eventually(t, "first close", func() bool { return len(s.rec.closed()) == 1 })
	// It has no peer, so a Handler must not conclude that another connection remains.
	e := s.rec.closed()[0]
	assert.True(t, e.last, "close of the released connection: not reported as the last")
	assert.Zero(t, e.peer)
	closeQuietly(b.nc)
	eventually(t, "second close", func() bool { return len(s.rec.closed()) == 2 })
	e = s.rec.closed()[1]
	assert.True(t, e.last, "close of the attached connection: not reported as the last")
	assert.Equal(t, workerAddr, e.peer)
	assert.Empty(t, s.Claimants(workerAddr), "claimants are left")
}

func TestReleasedPeerIsDialed(t *testing.T) {
	s := serve(t, nil)
	ln, peer := listen(t)
	dialScript(t, s.addr, peer).register(s)
	s.Connection(peer).Release()
	s.Send(peer, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	newScript(t, accept(t, ln), peer).nextMessage()
	assert.True(t, s.Connection(peer).Dialed(), "the attached connection is not the dialed one")
}

func TestDisconnectIsReported(t *testing.T) {
	for name, disconnect := range map[string]func(*net.TCPConn) error{
		"close":      (*net.TCPConn).Close,
		"half close": (*net.TCPConn).CloseWrite,
		"reset":      func(c *net.TCPConn) error { return errors.Join(c.SetLinger(0), c.Close()) },
		"CloseConn":  nil,
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, nil)
			p := dialScript(t, s.addr, workerAddr)
			p.register(s)
			if disconnect == nil {
				s.CloseConn(workerAddr, "test")
				p.closedByServer()
			} else {
				require.NoError(t, disconnect(p.nc.(*net.TCPConn)))
			}
			eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
			got := s.rec.closed()[0]
			assert.Equal(t, workerAddr, got.peer)
			assert.True(t, got.last, "not reported as the last connection")
			st := s.Stats()
			assert.Zero(t, st.Conns)
			assert.Zero(t, st.BadFrames)
		})
	}
}

func TestBlockedHandlerDelaysOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		rec := &recorder{onSend: func(*Conn, Inbound) { <-unblock }}
		e := newEndpoint(t, Limits{}, rec)
		blocked := pipeScript(t, e)
		message := mustEncode(t, &sparkmsg.UnregisterApplication{AppID: "x"}, blocked.version)
		blocked.write(bytes.Repeat(blocked.request(frame.OneWayMessage, 0, "Master", message), 2))
		other := pipeScript(t, e)
		other.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
		other.mustNext()
		synctest.Wait()
		assert.Len(t, rec.received(), 1, "messages delivered while the Handler was blocked")
		close(unblock)
		synctest.Wait()
		assert.Len(t, rec.received(), 2, "messages delivered")
	})
}

// A server stops by closing the connections that it accepted and waiting for ServeConn.
func TestServeConnReturnsWhenItsConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{}
		e := newEndpoint(t, Limits{}, rec)
		ours, theirs := net.Pipe()
		defer closeQuietly(theirs)
		time.AfterFunc(time.Second, func() { closeQuietly(ours) })
		e.ServeConn(ours)
		assert.Len(t, rec.closed(), 1)
		assert.Zero(t, e.Stats().BadFrames)
	})
}

// noSocketConn is a wrapper that cannot provide a raw connection.
type noSocketConn struct{ net.Conn }

func (noSocketConn) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

func TestConnectionWithoutRawSocketIsServed(t *testing.T) {
	e := newEndpoint(t, Limits{}, &recorder{})
	ours, theirs := net.Pipe()
	go e.ServeConn(noSocketConn{ours})
	p := newScript(t, theirs, workerAddr)
	p.register(&server{Endpoint: e})
	e.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	_, _, msg := p.nextMessage()
	assert.Equal(t, "KillDriver", msg.MessageName(), "got %#v", msg)
}

func TestFailedHandshakeCountsAsFailedDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, Limits{DialMin: time.Second, DialMax: time.Second, GiveUp: 5 * time.Second}, &recorder{})
		e.setDial(func(context.Context, string, string) (net.Conn, error) {
			nc, peer := net.Pipe()
			return nc, peer.Close()
		})
		e.cfg.Auth.Secret = "secret"
		e.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.ApplicationFinished{ID: "a"})
		time.Sleep(time.Minute)
		st := e.Stats()
		assert.EqualValues(t, 1, st.Dropped[DropUnreachable])
		assert.GreaterOrEqual(t, st.Dials, uint64(6))
		assert.LessOrEqual(t, st.Dials, uint64(11))
	})
}

func TestAskErrors(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxAsks = 2 })
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	outcome := func(name string, timeout time.Duration) chan error {
		ch := make(chan error, 1)
		s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: name}, timeout,
			func(_ sparkmsg.Message, err error) { ch <- err })
		return ch
	}
	assert.ErrorIs(t, <-outcome("expires", time.Millisecond), ErrTimeout, "expired ask")
	first := outcome("fails", testTimeout)
	second := outcome("never", testTimeout)
	assert.ErrorIs(t, <-outcome("third", testTimeout), ErrTooManyAsks, "third ask")
	for {
		f, _, msg := p.nextMessage() // the expired ask may or may not have been written
		if msg.(*sparkmsg.CheckExistence).Name == "fails" {
			p.write(frame.Append(nil, frame.Frame{
				Type: frame.RPCFailure, RequestID: f.RequestID, Body: []byte("boom"),
			}))
			break
		}
	}
	var remote *RemoteError
	require.ErrorAs(t, <-first, &remote, "failure")
	assert.Equal(t, "boom", remote.Text)
	closeQuietly(p.nc)
	if err := <-second; !errors.Is(err, ErrConnClosed) && !errors.Is(err, ErrDropped) {
		t.Errorf("after the close: got %v, want ErrConnClosed or ErrDropped", err)
	}
}

func TestProbe(t *testing.T) {
	s := serve(t, nil)
	ln, up := listen(t)
	down := frame.Address{Host: "127.0.0.1", Port: 1} // another listener could take a port that was merely closed
	_, silent := listen(t)
	results := make(chan ProbeResult, 1)
	probe := func(to frame.Address, timeout time.Duration) ProbeResult {
		s.Probe(to, "Worker", timeout, func(r ProbeResult) { results <- r })
		return <-results
	}
	assert.Equal(t, ProbeRefused, probe(down, testTimeout), "closed port")
	assert.Equal(t, ProbeUnreachable, probe(silent, 50*time.Millisecond), "silent")
	for _, want := range []ProbeResult{ProbeTrue, ProbeFalse} {
		s.Probe(up, "Worker", testTimeout, func(r ProbeResult) { results <- r })
		p := newScript(t, accept(t, ln), up)
		f, req, msg := p.nextMessage()
		require.Nil(t, req.Sender)
		require.Equal(t, "Worker", msg.(*sparkmsg.CheckExistence).Name)
		// A JVM with the other Scala version fails to deserialize the first request, but reads the second.
		p.write(frame.Append(nil, frame.Frame{
			Type: frame.RPCFailure, RequestID: f.RequestID, Body: []byte("InvalidClassException"),
		}))
		f, _, _ = p.nextMessage()
		p.answer(f.RequestID, want == ProbeTrue)
		assert.Equal(t, want, <-results)
		p.closedByServer()
	}
	assert.Empty(t, s.rec.closed(), "Closed calls for probes")
}

// A peer that is or was connected is probed in its own wire version first, because a JVM logs a stack trace for each
// request that it cannot deserialize.
func TestProbeUsesKnownWireVersion(t *testing.T) {
	for _, c := range []struct {
		version sparkmsg.WireVersion
		closed  bool
	}{{sparkmsg.WireB, false}, {sparkmsg.WireE, false}, {sparkmsg.WireE, true}} {
		version := c.version
		s := serve(t, nil)
		ln, up := listen(t)
		p := dialScript(t, s.addr, up)
		p.version = version
		p.send("Master", heartbeat("w", up))
		eventually(t, "heartbeat", func() bool { return len(s.rec.received()) == 1 })
		if c.closed {
			closeQuietly(p.nc)
			eventually(t, "the close", func() bool { return len(s.rec.closed()) == 1 })
		}
		result := make(chan ProbeResult, 1)
		s.Probe(up, "Worker", testTimeout, func(r ProbeResult) { result <- r })
		q := newScript(t, accept(t, ln), up)
		q.version = version
		f, req, _ := q.nextMessage()
		asked, err := sparkmsg.Decode(req.Content)
		require.NoError(t, err, version)
		assert.True(t, asked.WireVersions.Has(version),
			"a peer of wire version %s was probed in %s", version, asked.WireVersions)
		q.answer(f.RequestID, true)
		assert.Equal(t, ProbeTrue, <-result, "wire version %s", version)
		closeQuietly(ln)
	}
}

// A dial to an unused port in the ephemeral range can connect to itself.
func TestSelfConnectCountsAsRefused(t *testing.T) {
	s := serve(t, nil)
	ln, addr := listen(t)
	closeQuietly(ln)
	s.cfg.Dial = func(_ context.Context, _, target string) (net.Conn, error) { return selfConnect(target) }
	got := make(chan ProbeResult, 1)
	s.Probe(addr, "Worker", testTimeout, func(r ProbeResult) { got <- r })
	assert.Equal(t, ProbeRefused, <-got, "self-connect")
}
