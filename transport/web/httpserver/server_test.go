package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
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
	if err := s.Shutdown(ctx); err != nil {
		t.Errorf("Shutdown: %v", err)
	}
}

func dial(t *testing.T, s *Server, from string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c := must(d.Dial("tcp", s.Addr().String()))
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

// status sends a request with the given extra header lines and returns the response status, or 0 if c was closed.
func status(t *testing.T, c net.Conn, headers string) int {
	t.Helper()
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n"+headers+"\r\n") // the read reports a closed connection
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("connection was neither served nor closed")
	}
	if err != nil {
		return 0
	}
	return resp.StatusCode
}

func TestPortAfter(t *testing.T) {
	for _, c := range []struct{ port, offset, want int }{
		{8080, 0, 8080}, {8080, 16, 8096}, {65535, 0, 65535}, {65535, 1, 1024}, {65530, 10, 1028}, {80, 3, 83},
	} {
		if got := portAfter(c.port, c.offset); got != c.want {
			t.Errorf("portAfter(%d, %d) = %d, want %d", c.port, c.offset, got, c.want)
		}
	}
}

func TestListenTriesFollowingPorts(t *testing.T) {
	busy := must(Listen(t.Context(), "MasterUI", "127.0.0.1", 0, 0))
	defer busy.Close()
	port := busy.Addr().(*net.TCPAddr).Port
	next := must(Listen(t.Context(), "MasterUI", "127.0.0.1", port, 16))
	defer next.Close()
	if got := next.Addr().(*net.TCPAddr).Port; got == port {
		t.Errorf("port %d was bound twice", got)
	}
	_, err := Listen(t.Context(), "MasterUI", "127.0.0.1", port, 0)
	if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), "spark.port.maxRetries") {
		t.Errorf("busy port without retries: %v", err)
	}
	_, err = Listen(t.Context(), "MasterUI", "192.0.2.1", 8080, 16)
	if !errors.Is(err, syscall.EADDRNOTAVAIL) || !strings.Contains(err.Error(), "SPARK_LOCAL_IP") {
		t.Errorf("address of another machine: %v", err)
	}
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
	if _, err := io.WriteString(dial(t, s, "127.0.0.1"), "GET /block HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-h.blocked
	if got := status(t, dial(t, s, "127.0.0.1"), ""); got != 0 {
		t.Errorf("connection over the per-address limit: status %d, want it closed", got)
	}
	oldest, second := dial(t, s, "127.0.0.2"), dial(t, s, "127.0.0.3")
	dial(t, s, "127.0.0.4")
	if got := status(t, dial(t, s, "127.0.0.5"), ""); got != http.StatusOK {
		t.Errorf("connection over the total limit: status %d, want it served", got)
	}
	if a, b := status(t, oldest, ""), status(t, second, ""); a != 0 || b != http.StatusOK {
		t.Errorf("idle connections: status %d and %d, want only the oldest evicted", a, b)
	}
	if got := h.dropped.Load(); got != 2 {
		t.Errorf("counted %d dropped connections, want 2", got)
	}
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
	if got := status(t, connect(roots), ""); got != http.StatusOK {
		t.Errorf("HTTPS: status %d", got)
	}
	if got := status(t, dial(t, s, "127.0.0.1"), ""); got != http.StatusBadRequest {
		t.Errorf("plain HTTP: status %d, want 400", got)
	}
	for range 20 {
		if err := connect(x509.NewCertPool()).Handshake(); err == nil {
			t.Fatal("handshake succeeded without the CA")
		}
	}
	shutdown(t, s)
	if n := strings.Count(logged.String(), "TLS handshake failed"); n != 1 {
		t.Errorf("logged %d handshake failures, want 1:\n%s", n, &logged)
	}
}

func TestConnectionCountsBeforeHandshake(t *testing.T) {
	config, _ := tlsConfig(t)
	s, h := start(t, Config{TLS: config, MaxConns: 4})
	first := dial(t, s, "127.0.0.1")
	dial(t, s, "127.0.0.1")
	if _, err := first.Read(make([]byte, 1)); err == nil || h.dropped.Load() != 1 {
		t.Errorf("read error %v and %d dropped connections, want the first evicted", err, h.dropped.Load())
	}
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
	if status, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(status, "200") {
		t.Fatalf("the new connection got %q, %v", status, err)
	}
	<-canceled
}
