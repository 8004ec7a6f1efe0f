package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/transport/certtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testHandler responds with 200. A request for /block stays in progress until the server shuts down.
type testHandler struct {
	dropped atomic.Int32
	blocked chan struct{}
}

func (h *testHandler) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/block" {
		h.blocked <- struct{}{}
		<-r.Context().Done()
	}
}

func (h *testHandler) ConnectionRefused() { h.dropped.Add(1) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func start(t *testing.T, cfg Config) (*Server, *testHandler) {
	t.Helper()
	if cfg.Log == nil {
		cfg.Log = hclog.NewNullLogger()
	}
	h := &testHandler{blocked: make(chan struct{})}
	s := Start(must(Listen(t.Context(), "test", "127.0.0.1", 0, 0)), h, cfg)
	t.Cleanup(func() { shutdown(t, s) })
	return s, h
}

func shutdown(t *testing.T, s *Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	assert.NoError(t, s.Shutdown(ctx), "Shutdown")
}

func dial(t *testing.T, s *Server, from string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c := must(d.Dial("tcp", s.Addr().String()))
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}

// status sends a request with the given extra header lines and returns the response status, or 0 if c was closed.
func status(t *testing.T, c net.Conn, headers string) int {
	t.Helper()
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n"+headers+"\r\n") // the read reports a closed connection
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "connection was neither served nor closed")
	if err != nil {
		return 0
	}
	return resp.StatusCode
}

func TestPortAfter(t *testing.T) {
	for _, c := range []struct{ port, offset, want int }{
		{8080, 0, 8080}, {8080, 16, 8096}, {65535, 0, 65535}, {65535, 1, 1024}, {65530, 10, 1028}, {80, 3, 83},
	} {
		assert.Equal(t, c.want, portAfter(c.port, c.offset), "portAfter(%d, %d)", c.port, c.offset)
	}
}

func TestListenTriesFollowingPorts(t *testing.T) {
	busy := must(Listen(t.Context(), "MasterUI", "127.0.0.1", 0, 0))
	defer busy.Close()
	port := busy.Addr().(*net.TCPAddr).Port
	next := must(Listen(t.Context(), "MasterUI", "127.0.0.1", port, 16))
	defer next.Close()
	assert.NotEqual(t, port, next.Addr().(*net.TCPAddr).Port)
	_, err := Listen(t.Context(), "MasterUI", "127.0.0.1", port, 0)
	assert.ErrorIs(t, err, syscall.EADDRINUSE, "busy port without retries")
	assert.ErrorContains(t, err, "spark.port.maxRetries")
	_, err = Listen(t.Context(), "MasterUI", "192.0.2.1", 8080, 16)
	assert.ErrorIs(t, err, syscall.EADDRNOTAVAIL, "address of another machine")
	assert.ErrorContains(t, err, "SPARK_LOCAL_IP")
}

func TestHeaderLimit(t *testing.T) {
	s, _ := start(t, Config{})
	got := status(t, dial(t, s, "127.0.0.1"), "X-Filler: "+strings.Repeat("x", 4*maxHeaderBytes)+"\r\n")
	if got != http.StatusRequestHeaderFieldsTooLarge && got != 0 {
		t.Errorf("status = %d, want 431 or a closed connection", got)
	}
}

func TestConnectionLimits(t *testing.T) {
	s, h := start(t, Config{MaxConns: 4}) // one per address
	_, err := io.WriteString(dial(t, s, "127.0.0.1"), "GET /block HTTP/1.1\r\nHost: h\r\n\r\n")
	require.NoError(t, err)
	<-h.blocked
	assert.Zero(t, status(t, dial(t, s, "127.0.0.1"), ""), "connection over the per-address limit")
	oldest, second := dial(t, s, "127.0.0.2"), dial(t, s, "127.0.0.3")
	dial(t, s, "127.0.0.4")
	assert.Equal(t, http.StatusOK, status(t, dial(t, s, "127.0.0.5"), ""), "connection over the total limit")
	a, b := status(t, oldest, ""), status(t, second, "")
	assert.Zero(t, a, "the oldest idle connection was not evicted")
	assert.Equal(t, http.StatusOK, b)
	assert.EqualValues(t, 2, h.dropped.Load())
}

func tlsConfig(t *testing.T) (*tls.Config, *x509.CertPool) {
	ca := certtest.New(t, "ca")
	return &tls.Config{Certificates: []tls.Certificate{ca.Issue(nil, "127.0.0.1").TLS}}, ca.Pool
}

func TestHTTPS(t *testing.T) {
	config, roots := tlsConfig(t)
	var logged strings.Builder
	s, _ := start(t, Config{TLS: config, Log: hclog.New(&hclog.LoggerOptions{Output: &logged})})
	connect := func(roots *x509.CertPool) *tls.Conn {
		return tls.Client(dial(t, s, "127.0.0.1"), &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"})
	}
	assert.Equal(t, http.StatusOK, status(t, connect(roots), ""), "HTTPS")
	assert.Equal(t, http.StatusBadRequest, status(t, dial(t, s, "127.0.0.1"), ""), "plain HTTP")
	for range 20 {
		require.Error(t, connect(x509.NewCertPool()).Handshake(), "handshake succeeded without the CA")
	}
	shutdown(t, s)
	assert.Equal(t, 1, strings.Count(logged.String(), "TLS handshake failed"), "%s", &logged)
}

func TestConnectionCountsBeforeHandshake(t *testing.T) {
	config, _ := tlsConfig(t)
	s, h := start(t, Config{TLS: config, MaxConns: 4})
	first := dial(t, s, "127.0.0.1")
	dial(t, s, "127.0.0.1")
	_, err := first.Read(make([]byte, 1))
	require.Error(t, err)
	assert.EqualValues(t, 1, h.dropped.Load())
}

// Behind a load balancer, outsiders have the same address as everyone else.
func TestAnonymousRequestGivesWayToNewConnection(t *testing.T) {
	waiting, canceled := make(chan struct{}), make(chan struct{})
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			MarkAnonymous(r)
			close(waiting)
			<-r.Context().Done()
			close(canceled)
		}
	})
	s := Start(must(Listen(t.Context(), "test", "127.0.0.1", 0, 0)), handler,
		Config{MaxConns: 4, Log: hclog.NewNullLogger()})
	defer shutdown(t, s)
	// With an unread body, net/http does not notice that the connection is closed.
	must(io.WriteString(dial(t, s, "127.0.0.1"), "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n"))
	<-waiting
	c := dial(t, s, "127.0.0.1")
	must(io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"))
	status, err := bufio.NewReader(c).ReadString('\n')
	require.Contains(t, status, "200", "the new connection, %v", err)
	<-canceled
}
