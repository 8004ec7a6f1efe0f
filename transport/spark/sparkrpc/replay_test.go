package sparkrpc

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

var killDriver = &sparkmsg.RequestKillDriver{DriverID: "driver-1"}

// tappedConn records the bytes that are written to the network.
type tappedConn struct {
	net.Conn
	written bytes.Buffer
}

func (c *tappedConn) Write(p []byte) (int, error) {
	c.written.Write(p)
	return c.Conn.Write(p)
}

// awaitDispatch returns once the server has handled all earlier frames, and skips their responses.
func (s *script) awaitDispatch() {
	const id = -1
	s.ask(id, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	for {
		if s.mustNext().RequestID == id {
			return
		}
	}
}

func (r *recorder) askCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.asks)
}

func TestReplayedCiphertextIsDeliveredOnce(t *testing.T) {
	t.Parallel()
	auth := authModes(t)("engine v2 gcm")
	srv := serveSecured(t, masterAddr, auth)
	nc, err := net.Dial("tcp", srv.addr)
	if err != nil {
		t.Fatal(err)
	}
	tap := &tappedConn{Conn: nc}
	secured, err := sparkauth.Client(t.Context(), tap, auth)
	if err != nil {
		t.Fatal(err)
	}
	peer := newScript(t, secured, workerAddr)
	oneWay := peer.request(frame.OneWayMessage, 0, "Master",
		mustEncode(t, &sparkmsg.UnregisterApplication{AppID: "app-1"}, peer.version))

	tap.written.Reset()
	peer.ask(7, "Master", killDriver)
	peer.write(oneWay)
	peer.write(bytes.Repeat(oneWay, 2)) // The peer itself may repeat a message, also within one write.
	if _, err := nc.Write(bytes.Repeat(tap.written.Bytes(), 2)); err != nil {
		t.Fatal(err)
	}
	peer.awaitDispatch()
	if asks, oneWays := srv.rec.askCount(), len(srv.rec.received()); asks != 1 || oneWays != 3 {
		t.Errorf("delivered %d asks and %d one-way messages, want 1 and 3", asks, oneWays)
	}
}

func TestRepeatedRequestIsNotRelayed(t *testing.T) {
	t.Parallel()
	selected := 0 // used by the reader goroutine until awaitDispatch returns
	srv := serve(t, func(c *Config) {
		c.Relay = func(*Conn, Inbound) bool {
			selected++
			return true
		}
		c.DialRelay = func(context.Context, string) net.Conn {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }() // until the relay is closed
			return near
		}
	})
	peer := dialScript(t, srv.addr, workerAddr)
	peer.ask(7, "Master", killDriver)
	peer.ask(7, "Master", killDriver)
	peer.awaitDispatch()
	if selected != 1 {
		t.Errorf("relayed %d times", selected)
	}
}

func TestOtherRequestsDoNotHideAReplay(t *testing.T) {
	t.Parallel()
	srv := serve(t, nil)
	peer := dialScript(t, srv.addr, workerAddr)
	const changes, queries = 1200, 600
	for id := range int64(changes + queries) {
		if id < changes {
			peer.ask(id, "Master", killDriver)
		} else {
			peer.ask(id, "Master", &sparkmsg.RequestDriverStatus{DriverID: "driver-1"})
		}
		peer.mustNext()
	}
	peer.ask(0, "Master", killDriver)
	peer.ask(changes-200, "Master", killDriver)
	peer.awaitDispatch()
	if got := srv.rec.askCount(); got != changes+queries {
		t.Errorf("delivered %d of %d requests", got, changes+queries)
	}
}
