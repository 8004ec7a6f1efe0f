package sparkrpc

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/sparkmsg"
)

func (s *server) closedByPeer(t *testing.T) bool {
	t.Helper()
	eventually(t, "the close", func() bool { return len(s.rec.closed()) > 0 })
	return s.rec.closed()[0].byPeer
}

func TestCloseByPeerIsToldFromOurs(t *testing.T) {
	auth := authModes(t)
	for name, tc := range map[string]struct {
		end    func(*server, *script, *net.TCPConn)
		byPeer bool
	}{
		"peer closes": {func(_ *server, _ *script, tcp *net.TCPConn) { closeQuietly(tcp) }, true},
		"peer resets": {func(_ *server, p *script, tcp *net.TCPConn) {
			require.NoError(p.t, tcp.SetLinger(0))
			closeQuietly(tcp)
		}, true},
		"peer closes inside a frame": {func(_ *server, p *script, tcp *net.TCPConn) {
			p.write([]byte{0, 0, 0})
			closeQuietly(tcp)
		}, true},
		"we close": {func(s *server, p *script, tcp *net.TCPConn) {
			s.Connection(p.self).Close("test")
			closeQuietly(tcp)
		}, false},
		"we reject a frame": {func(_ *server, p *script, _ *net.TCPConn) { p.write(make([]byte, 16)) }, false},
	} {
		for _, mode := range []string{"plain", "sasl", "engine", "engine v2 gcm", "tls"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				s := serveSecured(t, masterAddr, auth(mode))
				nc, err := net.Dial("tcp", s.addr)
				require.NoError(t, err)
				p := secureScript(t, nc, auth(mode))
				p.register(s.server)
				tc.end(s.server, p, nc.(*net.TCPConn))
				assert.Equal(t, tc.byPeer, s.closedByPeer(t))
			})
		}
	}
}

// endedConn fails each write with writeErr. Reads fail with readErr once the Endpoint has closed the connection.
type endedConn struct {
	net.Conn
	readErr, writeErr error
}

func (c endedConn) Write([]byte) (int, error) { return 0, c.writeErr }

func (c endedConn) SetReadDeadline(time.Time) error { return nil }

func (c endedConn) Read(p []byte) (int, error) {
	_, _ = c.Conn.Read(p) // The peer sends nothing.
	return 0, c.readErr
}

// The kernel gives the cause to the reader or to the writer. The other gets io.EOF or EPIPE, as after a peer's close.
func TestCauseOfCloseMayReachReaderOrWriter(t *testing.T) {
	for name, tc := range map[string]struct {
		readErr, writeErr error
		byPeer            bool
	}{
		"timeout in a read":      {sockerr.TimedOut, sockerr.Broken, false},
		"timeout in a write":     {io.EOF, sockerr.TimedOut, false},
		"no route in a read":     {sockerr.NoHost, sockerr.Broken, false},
		"reset in a read":        {sockerr.Reset, sockerr.Broken, true},
		"reset in a write":       {net.ErrClosed, sockerr.Reset, true},
		"write after peer's FIN": {net.ErrClosed, sockerr.Broken, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, func(c *Config) {
				c.Dial = func(context.Context, string, string) (net.Conn, error) {
					nc, _ := net.Pipe()
					return endedConn{nc, tc.readErr, tc.writeErr}, nil
				}
			})
			s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
			assert.Equal(t, tc.byPeer, s.closedByPeer(t))
		})
	}
}
