package sparkrpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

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
			if f.Type != frame.RPCResponse || f.RequestID != 77 {
				t.Fatalf("wire version %s: got %v for request %d", version, f.Type, f.RequestID)
			}
			dec, err := sparkmsg.Decode(f.Body)
			if err != nil {
				t.Fatal(err)
			}
			if got := dec.Msg.(*sparkmsg.Boolean).Value; got != want {
				t.Errorf("wire version %s, endpoint %s: got %v, want %v", version, name, got, want)
			}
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
		if got := in.Msg.(*sparkmsg.Heartbeat).WorkerID; got != fmt.Sprint(i) {
			t.Fatalf("message %d is %s", i, got)
		}
	}
	in := s.rec.received()[0]
	if in.WireVersions != sparkmsg.SetOf(sparkmsg.WireD, sparkmsg.WireE) {
		t.Errorf("wire versions %s, want DE", in.WireVersions)
	}
	if *in.Sender != workerAddr || in.Endpoint != "Master" {
		t.Errorf("sender %v endpoint %s", in.Sender, in.Endpoint)
	}
}

// An undecodable ask gets a failure, an undecodable one-way message is dropped, and the connection stays open (B-002).
func TestUndecodableAndUnknownMessages(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	broken := []byte{0xAC, 0xED, 0x00, 0x05, 0x73, 0x72, 0x00}
	p.write(p.request(frame.OneWayMessage, 0, "Master", broken))
	p.write(p.request(frame.RPCRequest, 5, "Master", broken))
	if f := p.mustNext(); f.Type != frame.RPCFailure || f.RequestID != 5 ||
		!strings.Contains(string(f.Body), "decode message") {
		t.Fatalf("got %v %d %q", f.Type, f.RequestID, f.Body)
	}
	p.ask(6, "NoSuchEndpoint", &sparkmsg.CheckExistence{Name: "x"})
	if f := p.mustNext(); f.Type != frame.RPCFailure || f.RequestID != 6 ||
		!strings.Contains(string(f.Body), "NoSuchEndpoint") {
		t.Fatalf("got %v %d %q", f.Type, f.RequestID, f.Body)
	}
	p.send("NoSuchEndpoint", heartbeat("w", workerAddr))
	p.ask(7, VerifierEndpoint, heartbeat("w", workerAddr))
	if f := p.mustNext(); f.Type != frame.RPCFailure || f.RequestID != 7 {
		t.Fatalf("got %v %d", f.Type, f.RequestID)
	}
	p.register(s)
	if n := len(s.rec.received()); n != 0 {
		t.Errorf("%d messages delivered", n)
	}
	st := s.Stats()
	if st.DecodeErrors["malformed"] != 2 || st.DecodeErrors["unknown endpoint"] != 2 {
		t.Errorf("decode errors %v", st.DecodeErrors)
	}
}

// A message from an unknown release is not counted as malformed, and its failure lists the supported releases.
func TestUnknownReleaseHasOwnErrorClass(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	content := mustEncode(t, heartbeat("w", workerAddr), sparkmsg.WireB)
	const class = "org.apache.spark.rpc.RpcAddress"
	at := bytes.Index(content, append([]byte(class), 0xec, 0x0a)) // the name and the start of its serialVersionUID
	if at < 0 {
		t.Fatal("RpcAddress descriptor not found")
	}
	content[at+len(class)] ^= 1
	p.write(p.request(frame.RPCRequest, 5, "Master", content))
	f := p.mustNext()
	if f.Type != frame.RPCFailure || !bytes.Contains(f.Body, []byte(sparkmsg.SupportedReleases())) {
		t.Errorf("got %v %q", f.Type, f.Body)
	}
	if n := s.Stats().DecodeErrors["unknown release"]; n != 1 {
		t.Errorf("decode errors %v", s.Stats().DecodeErrors)
	}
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
	if err != nil {
		t.Fatal(err)
	}
	if r, ok := dec.Msg.(*sparkmsg.KillDriverResponse); !ok || !r.Success || f.RequestID != 1 {
		t.Fatalf("got %#v id %d", dec.Msg, f.RequestID)
	}
	if f = p.mustNext(); f.Type != frame.RPCFailure || f.RequestID != 2 || string(f.Body) != "no such driver" {
		t.Fatalf("got %v %d %q", f.Type, f.RequestID, f.Body)
	}
}

func TestSendUsesAttachedConnection(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	seq := s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.ReconnectWorker{MasterURL: "spark://m:7077"})
	f, req, msg := p.nextMessage()
	if f.Type != frame.OneWayMessage || req.Endpoint != "Worker" || *req.Sender != masterAddr ||
		*req.Receiver != workerAddr {
		t.Fatalf("frame %v request %+v", f.Type, req)
	}
	if m, ok := msg.(*sparkmsg.ReconnectWorker); !ok || m.MasterURL != "spark://m:7077" {
		t.Fatalf("message %#v", msg)
	}
	var first, last uint64
	p.send("Master", heartbeat("w", workerAddr))
	eventually(t, "heartbeat", func() bool { return len(s.rec.received()) == 1 })
	s.rec.mu.Lock()
	first, last = s.rec.conns[0].Outbox()
	s.rec.mu.Unlock()
	if first != seq || last != seq {
		t.Errorf("outbox range %d..%d, want %d", first, last, seq)
	}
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
	if err := <-answers; err != nil {
		t.Error(err)
	}
	if s.Stats().Dials != 0 {
		t.Error("the peer was dialed although it was connected")
	}
}

func TestUnattachedPeerIsDialed(t *testing.T) {
	s := serve(t, nil)
	ln, peer := listen(t)
	s.Send(peer, "Worker", sparkmsg.WireE, &sparkmsg.KillDriver{DriverID: "d1"})
	nc := accept(t, ln)
	p := newScript(t, nc, peer)
	if _, _, msg := p.nextMessage(); msg.(*sparkmsg.KillDriver).DriverID != "d1" {
		t.Fatalf("message %#v", msg)
	}
	// The peer can send requests on the dialed connection.
	p.ask(9, "Master", &sparkmsg.RequestDriverStatus{DriverID: "x"})
	if f := p.mustNext(); f.Type != frame.RPCResponse || f.RequestID != 9 {
		t.Fatalf("got %v", f.Type)
	}
	closeQuietly(nc)
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
	if e := s.rec.closed()[0]; e.peer != peer || !e.last {
		t.Errorf("closed %+v", e)
	}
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
	if f := impostor.mustNext(); f.Type != frame.RPCResponse {
		t.Fatalf("the impostor received a frame of type %v", f.Type)
	}
	worker.nextMessage()

	closeQuietly(impostor.nc)
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
	if e := s.rec.closed()[0]; e.peer != (frame.Address{}) || !s.Attached(workerAddr) {
		t.Errorf("the impostor's disconnection is reported as %+v", e)
	}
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
	if e := s.rec.closed()[0]; !e.last || e.peer != (frame.Address{}) {
		t.Errorf("close of the released connection: %+v", e)
	}
	closeQuietly(b.nc)
	eventually(t, "second close", func() bool { return len(s.rec.closed()) == 2 })
	if e := s.rec.closed()[1]; !e.last || e.peer != workerAddr {
		t.Errorf("close of the attached connection: %+v", e)
	}
	if n := len(s.Claimants(workerAddr)); n != 0 {
		t.Errorf("%d claimants are left", n)
	}
}

func TestReleasedPeerIsDialed(t *testing.T) {
	s := serve(t, nil)
	ln, peer := listen(t)
	dialScript(t, s.addr, peer).register(s)
	s.Connection(peer).Release()
	s.Send(peer, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	newScript(t, accept(t, ln), peer).nextMessage()
	if !s.Connection(peer).Dialed() {
		t.Error("the attached connection is not the dialed one")
	}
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
			} else if err := disconnect(p.nc.(*net.TCPConn)); err != nil {
				t.Fatal(err)
			}
			eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
			if got := s.rec.closed()[0]; got.peer != workerAddr || !got.last {
				t.Errorf("Closed reported %+v", got)
			}
			if st := s.Stats(); st.Conns != 0 || st.BadFrames != 0 {
				t.Errorf("stats %+v, want no connections and no bad frames", st)
			}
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
		if n := len(rec.received()); n != 1 {
			t.Errorf("%d messages delivered while the Handler was blocked, want 1", n)
		}
		close(unblock)
		synctest.Wait()
		if n := len(rec.received()); n != 2 {
			t.Errorf("%d messages delivered, want 2", n)
		}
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
		if closed, bad := len(rec.closed()), e.Stats().BadFrames; closed != 1 || bad != 0 {
			t.Errorf("%d Closed calls and %d bad frames, want 1 and 0", closed, bad)
		}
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
	if _, _, msg := p.nextMessage(); msg.MessageName() != "KillDriver" {
		t.Errorf("got %#v, want KillDriver", msg)
	}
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
		if st := e.Stats(); st.Dropped[DropUnreachable] != 1 || st.Dials < 6 || st.Dials > 11 {
			t.Errorf("dropped %v after %d dials, want one message after 6 to 11", st.Dropped, st.Dials)
		}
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
	if err := <-outcome("expires", time.Millisecond); !errors.Is(err, ErrTimeout) {
		t.Errorf("expired ask: %v, want ErrTimeout", err)
	}
	first := outcome("fails", testTimeout)
	second := outcome("never", testTimeout)
	if err := <-outcome("third", testTimeout); !errors.Is(err, ErrTooManyAsks) {
		t.Errorf("third ask: %v", err)
	}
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
	if err := <-first; !errors.As(err, &remote) || remote.Text != "boom" {
		t.Errorf("failure: %v", err)
	}
	closeQuietly(p.nc)
	if err := <-second; !errors.Is(err, ErrConnClosed) && !errors.Is(err, ErrDropped) {
		t.Errorf("close: %v", err)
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
	if r := probe(down, testTimeout); r != ProbeRefused {
		t.Errorf("closed port: %v", r)
	}
	if r := probe(silent, 50*time.Millisecond); r != ProbeUnreachable {
		t.Errorf("silent: %v", r)
	}
	for _, want := range []ProbeResult{ProbeTrue, ProbeFalse} {
		s.Probe(up, "Worker", testTimeout, func(r ProbeResult) { results <- r })
		p := newScript(t, accept(t, ln), up)
		f, req, msg := p.nextMessage()
		if req.Sender != nil || msg.(*sparkmsg.CheckExistence).Name != "Worker" {
			t.Fatalf("probe %+v %#v", req, msg)
		}
		// A JVM with the other Scala version fails to deserialize the first request, but reads the second.
		p.write(frame.Append(nil, frame.Frame{
			Type: frame.RPCFailure, RequestID: f.RequestID, Body: []byte("InvalidClassException"),
		}))
		f, _, _ = p.nextMessage()
		p.answer(f.RequestID, want == ProbeTrue)
		if r := <-results; r != want {
			t.Errorf("got %v, want %v", r, want)
		}
		p.closedByServer()
	}
	if n := len(s.rec.closed()); n != 0 {
		t.Errorf("%d Closed calls for probes", n)
	}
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
		if asked, err := sparkmsg.Decode(req.Content); err != nil || !asked.WireVersions.Has(version) {
			t.Errorf("a peer of wire version %s was probed in %s: %v", version, asked.WireVersions, err)
		}
		q.answer(f.RequestID, true)
		if r := <-result; r != ProbeTrue {
			t.Errorf("wire version %s: %v", version, r)
		}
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
	if r := <-got; r != ProbeRefused {
		t.Errorf("self-connect: %v", r)
	}
}
