package sparkrpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

func TestBadFramesCloseTheirConnection(t *testing.T) {
	s := serve(t, nil)
	header := func(length int64, rest ...byte) []byte {
		return append(binary.BigEndian.AppendUint64(nil, uint64(length)), rest...)
	}
	for name, b := range map[string][]byte{
		"negative length": header(-5, 9),
		"zero length":     header(0, 9),
		"2 GiB":           header(1<<31-1, 9),
		"over 1 MiB":      header(1<<20+1, 9),
		"HTTP":            []byte("GET /v1/submissions HTTP/1.1\r\nHost: x\r\n\r\n"),
		"unknown type":    header(30, 7, 0, 0, 0, 0, 0, 0, 0, 0),
		"body size":       header(30, 9, 0, 0, 0, 99),
		"bad request":     header(20, 9, 0, 0, 0, 7, 9, 9, 9, 9, 9, 9, 9),
	} {
		t.Run(name, func(t *testing.T) {
			p := dialScript(t, s.addr, workerAddr)
			p.write(b)
			p.closedByServer()
		})
	}
	assert.EqualValues(t, 8, s.Stats().BadFrames, "BadFrames")
}

func TestFrameLimitRisesWithTrust(t *testing.T) {
	s := serve(t, nil)
	s.rec.onSend = func(c *Conn, _ Inbound) { c.SetTrusted() }
	big := strings.Repeat("y", 60000)
	drivers := make([]string, 40) // 2.4 MB
	for i := range drivers {
		drivers[i] = big
	}
	state := &sparkmsg.WorkerLatestState{ID: "w", DriverIDs: drivers}
	p := dialScript(t, s.addr, workerAddr)
	p.send("Master", heartbeat("w", workerAddr))
	eventually(t, "heartbeat", func() bool { return len(s.rec.received()) == 1 })
	p.send("Master", state)
	eventually(t, "the large message of a trusted peer", func() bool { return len(s.rec.received()) == 2 })
	untrusted := dialScript(t, s.addr, workerAddr)
	untrusted.send("Master", state)
	untrusted.send("Master", heartbeat("w", workerAddr))
	eventually(t, "the message after the skipped one", func() bool { return len(s.rec.received()) >= 3 })
	assert.EqualValues(t, 1, s.Stats().DecodeErrors["too large"], "messages skipped as too large")
}

// pipeScript connects a scripted peer through net.Pipe, so that it can run under synctest.
func pipeScript(t *testing.T, e *Endpoint) *script {
	ours, theirs := net.Pipe()
	go e.ServeConn(ours)
	return newScript(t, theirs, workerAddr)
}

func newEndpoint(t *testing.T, limits Limits, rec *recorder) *Endpoint {
	e := newObserved(Config{Self: masterAddr, Exists: func(string) bool {
		return true
	}, Log: hclog.NewNullLogger(), Limits: limits}, rec)
	t.Cleanup(e.Close)
	return e
}

func TestFrameDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{}
		e := newEndpoint(t, Limits{FirstFrame: time.Second, Frame: 5 * time.Second}, rec)
		pipeScript(t, e).closedByServer() // sends nothing

		slow := pipeScript(t, e)
		b := slow.request(frame.OneWayMessage, 0, "Master", mustEncode(t, heartbeat("w", workerAddr), sparkmsg.WireB))
		for _, x := range b {
			if _, err := slow.nc.Write([]byte{x}); err != nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		slow.closedByServer()
		assert.Empty(t, rec.received(), "messages of a slow writer were delivered")

		// After its first frame a peer may stay idle indefinitely, but not inside a frame, even behind complete ones.
		for _, complete := range []int{0, 5} {
			idle := pipeScript(t, e)
			idle.write(b)
			time.Sleep(time.Hour)
			idle.write(append(slices.Repeat(b, complete), b[:len(b)/2]...))
			idle.closedByServer()
		}
		assert.Len(t, rec.received(), 7)
		assert.EqualValues(t, 4, e.Stats().BadFrames)
	})
}

func TestPartialFramesHaveABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, Limits{MaxPartialBytes: 1 << 20}, &recorder{})
		var peers []*script
		for i := range 4 {
			p := pipeScript(t, e)
			p.write(append(binary.BigEndian.AppendUint64(nil, 1<<20), 9, 0, 0x0F, 0xFF, 0xF3))
			p.write(make([]byte, 500<<10))
			synctest.Wait() // until the last bytes are charged
			if i >= 2 {
				peers[i-2].closedByServer()
			}
			peers = append(peers, p)
		}
		for _, p := range peers {
			closeQuietly(p.nc)
		}
		synctest.Wait()
		assert.False(t, e.partialBytesAtLeast(1), "closed connections still count against the budget")
	})
}

func largeMessage() sparkmsg.Message {
	return &sparkmsg.WorkerLatestState{ID: "w", DriverIDs: []string{strings.Repeat("y", 60_000)}}
}

func TestLargeMessagesAreHandledOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		rec := &recorder{onSend: func(_ *Conn, in Inbound) {
			if in.Size > smallFrame {
				<-unblock
			}
		}}
		e := newEndpoint(t, Limits{MaxDecodingBytes: 100 << 10}, rec)
		for range 3 {
			pipeScript(t, e).send("Master", largeMessage())
		}
		pipeScript(t, e).send("Master", heartbeat("w", workerAddr))
		synctest.Wait()
		assert.Equal(t, 2, len(rec.received()), "one large and one small message should be delivered")
		assert.True(t, e.partialBytesAtLeast(3*(60_000-smallFrame)), "not all large messages are charged")
		close(unblock)
		synctest.Wait()
		assert.Equal(t, 4, len(rec.received()), "messages delivered")
		assert.False(t, e.partialBytesAtLeast(1), "delivered messages are still charged")
	})
}

func TestCloseReleasesWaitingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{}
		e := newEndpoint(t, Limits{MaxDecodingBytes: 10 << 10}, rec)
		require.True(t, e.decoding.Acquire(t.Context(), "pipe", 10<<10), "the quota is not free")
		pipeScript(t, e).send("Master", largeMessage())
		synctest.Wait()
		e.Close()
		assert.Zero(t, e.Stats().BadFrames)
		assert.Empty(t, rec.received())
	})
}

func TestFloodIsCapped(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxConnsPerHost = 10 })
	var open []*script
	for range 10 {
		p := dialScript(t, s.addr, workerAddr)
		p.register(s)
		open = append(open, p)
	}
	for range 20 {
		dialScript(t, s.addr, workerAddr).closedByServer()
	}
	assert.EqualValues(t, 20, s.Stats().Refused, "Refused")
	closeQuietly(open[0].nc)
	eventually(t, "a free slot", func() bool { return s.Stats().Conns == 9 })
	dialScript(t, s.addr, workerAddr).register(s)
}

func TestOwnConnectionsHaveTheirOwnCap(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxConns, c.Limits.MaxOwnConns = 1, 3 })
	for range 3 {
		dialScript(t, s.addr, workerAddr).register(s)
	}
	dialScript(t, s.addr, workerAddr).closedByServer()

	s.ownIPs = []string{"10.9.0.1"}
	for _, tc := range []struct {
		local, remote string
		own           bool
	}{
		{"10.9.0.2", "10.9.0.1", true}, // Linux connects to a secondary address from the primary one
		{"10.9.0.2", "10.9.0.2", true},
		{"10.9.0.2", "10.9.0.3", false},
	} {
		assert.Equal(t, tc.own, s.limiterFor(addrConn{local: tc.local, remote: tc.remote}) == s.ownConns,
			"from %s to %s: own", tc.remote, tc.local)
	}
}

// addrConn is a connection that has only addresses.
type addrConn struct {
	net.Conn
	local, remote string
}

func (c addrConn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP(c.local)} }
func (c addrConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.remote)} }

func TestConnectionsWithoutAFrameAreEvicted(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxConns = 4 })
	first := dialScript(t, s.addr, workerAddr)
	first.register(s)
	var held []*script
	for range 3 {
		held = append(held, dialScript(t, s.addr, workerAddr))
		_, err := held[len(held)-1].nc.Write([]byte{0, 0}) // the start of a frame
		require.NoError(t, err)
		eventually(t, "the connection", func() bool { return s.Stats().Conns == 1+len(held) })
	}
	for _, h := range held {
		dialScript(t, s.addr, workerAddr).register(s)
		h.closedByServer()
	}
	dialScript(t, s.addr, workerAddr).closedByServer() // all four have now sent a frame
	first.register(s)
	eventually(t, "evicted connections to be removed", func() bool { return s.Stats().Conns == 4 })
	assert.EqualValues(t, 4, s.Stats().Refused, "Refused")
}

func TestPeerThatDoesNotReadResponsesIsDisconnected(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxReplyQueueBytes = 64 << 10 })
	p := dialScript(t, s.addr, workerAddr)
	s.rec.onAsk = func(_ *Conn, _ Inbound, reply func(sparkmsg.Message, error)) {
		reply(nil, errors.New(strings.Repeat("z", 16<<10)))
	}
	b := p.request(frame.RPCRequest, 5, "Master",
		mustEncode(t, &sparkmsg.RequestDriverStatus{DriverID: "d"}, p.version))
	many := bytes.Repeat(b, 10)
	deadline := time.Now().Add(testTimeout)
	for {
		require.NoError(t, p.nc.SetWriteDeadline(deadline))
		if _, err := p.nc.Write(many); err != nil {
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the peer was not disconnected")
			return
		}
	}
}

func TestOpenRequestsAreBounded(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxOpenRequests = 3 })
	s.rec.onAsk = func(*Conn, Inbound, func(sparkmsg.Message, error)) {} // never replies
	p := dialScript(t, s.addr, workerAddr)
	for i := range 4 {
		p.ask(int64(i+1), "Master", &sparkmsg.RequestDriverStatus{DriverID: "d"})
	}
	f := p.mustNext()
	assert.Equal(t, frame.RPCFailure, f.Type)
	assert.EqualValues(t, 4, f.RequestID)
}

// captured returns the recorded frames whose file names contain infix.
func captured(t testing.TB, infix string) map[string][]byte {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("..", "sparkmsg", "testdata", "spark-*", "*"+infix+"*.bin"))
	require.NoError(t, err)
	frames := map[string][]byte{}
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		frames[name] = b
	}
	require.NotEmpty(t, frames, "no recordings match %s", infix)
	return frames
}

// Corrupted recordings are sent to an Endpoint while it serves a healthy peer.
func TestMutatedFramesDoNotAffectOtherPeers(t *testing.T) {
	const total = 4000
	s := serve(t, nil)
	healthyAddr := frame.Address{Host: "127.0.0.1", Port: 31002}
	healthy := dialScript(t, s.addr, healthyAddr)
	healthy.register(s)
	var originals [][]byte
	for _, b := range captured(t, "-to-master-") {
		originals = append(originals, b)
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	for worker := range 2 {
		wg.Go(func() { mutate(t, s, originals, total/2, rand.New(rand.NewPCG(7, uint64(worker)))) })
	}
	go func() {
		wg.Wait()
		close(done)
	}()
	rounds := 0
	for running := true; running || rounds < 10; rounds++ {
		select {
		case <-done:
			running = false
		default:
		}
		id := strconv.Itoa(rounds)
		healthy.ask(int64(rounds+1), VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
		f := healthy.mustNext()
		require.Equal(t, frame.RPCResponse, f.Type, "round %d", rounds)
		require.Equal(t, int64(rounds+1), f.RequestID, "round %d", rounds)
		s.Send(healthyAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: id})
		_, _, msg := healthy.nextMessage()
		require.Equal(t, id, msg.(*sparkmsg.KillDriver).DriverID, "round %d", rounds)
	}
	assert.Zero(t, s.Stats().DecodeErrors["panic"], "decoder panics")
	for _, e := range s.rec.closed() {
		assert.NotEqual(t, healthyAddr, e.peer, "the healthy peer lost its connection")
	}
	eventually(t, "the hostile connections to close", func() bool { return s.Stats().Conns == 1 })
}

// mutate sends n corrupted frames, reconnecting whenever the server closes the connection.
func mutate(t *testing.T, s *server, originals [][]byte, n int, rnd *rand.Rand) {
	var nc net.Conn
	for range n {
		b := append([]byte(nil), originals[rnd.IntN(len(originals))]...)
		for range 1 + rnd.IntN(4) {
			switch rnd.IntN(4) {
			case 0:
				b[rnd.IntN(len(b))] ^= 1 << rnd.IntN(8)
			case 1:
				b[min(len(b)-1, 9+rnd.IntN(len(b)))] = byte(rnd.IntN(256))
			case 2:
				b = b[:1+rnd.IntN(len(b))]
			case 3:
				at := rnd.IntN(len(b))
				b = append(b[:at:at], append([]byte{byte(rnd.IntN(256))}, b[at:]...)...)
			}
		}
		if rnd.IntN(3) > 0 && len(b) > 21 { // fix the lengths, so that only the object is corrupt
			binary.BigEndian.PutUint64(b, uint64(len(b)))
			switch b[8] {
			case 9:
				binary.BigEndian.PutUint32(b[9:], uint32(len(b)-13))
			case 3, 4, 5:
				binary.BigEndian.PutUint32(b[17:], uint32(len(b)-21))
			}
		}
		if nc == nil {
			var err error
			if nc, err = net.Dial("tcp", s.addr); !assert.NoError(t, err) {
				return
			}
			drain(nc)
		}
		if _, err := nc.Write(b); err != nil || rnd.IntN(20) == 0 {
			closeQuietly(nc)
			nc = nil
		}
	}
	if nc != nil {
		closeQuietly(nc)
	}
}

// drain discards input, so that responses do not fill the socket.
func drain(nc net.Conn) {
	go func() {
		buf := make([]byte, 4096)
		for {
			if _, err := nc.Read(buf); err != nil {
				return
			}
		}
	}()
}

// TestRecordedFrames replays frames that real workers, drivers and clients sent to their masters.
func TestRecordedFrames(t *testing.T) {
	s := serve(t, nil)
	want := map[string][]byte{}
	for name, b := range captured(t, "master-to-worker-ReplyToCheckExistence") {
		want[filepath.Dir(name)] = b[21:]
	}
	for name, b := range captured(t, "-to-master-") {
		t.Run(strings.TrimPrefix(name, "../sparkmsg/testdata/"), func(t *testing.T) {
			before := len(s.rec.received())
			s.rec.mu.Lock()
			asks := len(s.rec.asks)
			s.rec.mu.Unlock()
			p := dialScript(t, s.addr, workerAddr)
			p.write(b)
			if b[8] == byte(frame.OneWayMessage) {
				eventually(t, "delivery", func() bool { return len(s.rec.received()) == before+1 })
				in := s.rec.received()[before]
				checkRecorded(t, name, in)
				return
			}
			f := p.mustNext()
			require.Equal(t, frame.RPCResponse, f.Type, "%s", f.Body)
			require.Equal(t, int64(binary.BigEndian.Uint64(b[9:])), f.RequestID, "%s", f.Body)
			if strings.Contains(name, "CheckExistence") {
				assert.Equal(t, want[filepath.Dir(name)], f.Body, "response differs from the recording")
				return
			}
			s.rec.mu.Lock()
			defer s.rec.mu.Unlock()
			require.Len(t, s.rec.asks, asks+1, "ask was not delivered")
			checkRecorded(t, name, s.rec.asks[asks])
		})
	}
	st := s.Stats()
	assert.Empty(t, st.DecodeErrors, "errors")
	assert.Zero(t, st.BadFrames)
}

func checkRecorded(t *testing.T, name string, in Inbound) {
	t.Helper()
	base := strings.TrimSuffix(filepath.Base(name), ".bin")
	base = base[strings.LastIndex(base, "-to-master-")+len("-to-master-"):]
	base, _, _ = strings.Cut(base, "-")
	assert.Equal(t, base, in.Msg.MessageName())
	release := strings.TrimPrefix(filepath.Base(filepath.Dir(name)), "spark-")
	version, ok := sparkmsg.WireVersionForRelease(release)
	require.True(t, ok, "unknown release %s", release)
	assert.True(t, in.WireVersions.Has(version), "identified as %s, want %s", in.WireVersions, version)
	assert.NotNil(t, in.Sender)
	assert.Equal(t, "Master", in.Endpoint)
}
