package sparkrpc

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	require.NoError(t, err)
	tap := &tappedConn{Conn: nc}
	secured, err := sparkauth.Client(t.Context(), tap, auth)
	require.NoError(t, err)
	peer := newScript(t, secured, workerAddr)
	oneWay := peer.request(frame.OneWayMessage, 0, "Master",
		mustEncode(t, &sparkmsg.UnregisterApplication{AppID: "app-1"}, peer.version))

	tap.written.Reset()
	peer.ask(7, "Master", killDriver)
	peer.write(oneWay)
	peer.write(bytes.Repeat(oneWay, 2)) // The peer itself may repeat a message, also within one write.
	_, err = nc.Write(bytes.Repeat(tap.written.Bytes(), 2))
	require.NoError(t, err)
	peer.awaitDispatch()
	assert.Equal(t, 1, srv.rec.askCount(), "asks delivered")
	assert.Len(t, srv.rec.received(), 3, "one-way messages delivered")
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
	assert.Equal(t, 1, selected, "times relayed")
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
	assert.Equal(t, changes+queries, srv.rec.askCount())
}
