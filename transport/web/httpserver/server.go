package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/hosts"
	"raftmaster/transport/limit"
	"raftmaster/transport/resolve"
)

const (
	// MaxConns is the default limit on a server's open connections.
	MaxConns = 1024
	// WriteTimeout limits a response, from the end of the request header, unless the handler sets its own deadline.
	WriteTimeout = 20 * time.Second

	maxHeaderBytes = 16 << 10
	// sendBufferBytes limits the kernel's buffer for a client that does not read. By default it grows to several
	// megabytes per connection and absorbs whole responses, so write deadlines never fire.
	sendBufferBytes = 128 << 10
)

// Listen binds host:port. If the port is in use, it tries up to maxRetries following ports, as Spark does
// (Utils.startServiceOnPort). Port 0 selects any free port. The service name is used in errors.
func Listen(ctx context.Context, service, host string, port, maxRetries int) (net.Listener, error) {
	ln, retries, err := ListenFrom(ctx, host, port, maxRetries)
	switch {
	case err == nil:
		return ln, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("start %s: no free port from %d after %d retries (spark.port.maxRetries): %w",
			service, port, retries, err)
	}
	return nil, fmt.Errorf("start %s: %w; check SPARK_LOCAL_IP (web UI) or spark.master.rest.host (REST)", service, err)
}

// ListenFrom is like Listen, but returns the number of retries and the error of the last attempt, without advice.
func ListenFrom(ctx context.Context, host string, port, maxRetries int) (ln net.Listener, retries int, err error) {
	for ; ; retries++ {
		address := net.JoinHostPort(hosts.Bare(host), strconv.Itoa(portAfter(port, retries)))
		ln, err = resolve.Default.Listen(ctx, address)
		if !errors.Is(err, syscall.EADDRINUSE) || port == 0 || retries >= maxRetries {
			return ln, retries, err
		}
	}
}

// portAfter returns the port to try after offset failures. Ports above 65535 wrap around to 1024.
func portAfter(port, offset int) int {
	if port+offset <= 65535 {
		return port + offset
	}
	return port + offset - 65536 + 1024
}

// Config configures a Server.
type Config struct {
	// TLS enables HTTPS. It must offer only http/1.1: the limits assume one request at a time per connection.
	TLS *tls.Config
	// Redirect, if not nil, is a plain HTTP port that redirects to the server. The server takes ownership of it.
	Redirect net.Listener
	// MaxConns limits open connections; one address may hold a quarter of them. Zero means the constant MaxConns.
	MaxConns int
	// Log is required.
	Log hclog.Logger
}

// DropCounter is implemented by handlers that count the connections closed because of Config.MaxConns.
type DropCounter interface {
	ConnectionRefused()
}

// Server is a running HTTP server.
type Server struct {
	http           *http.Server
	ln             net.Listener
	cancelRequests context.CancelFunc
	done           chan struct{}
	redirect       *Server // nil without Config.Redirect
}

type (
	connKey   struct{}
	serverKey struct{}
	remoteKey struct{}
)

// RemoteAddr returns the client's host:port if ctx belongs to a request to a Server, and otherwise "".
func RemoteAddr(ctx context.Context) string {
	if addr, ok := ctx.Value(remoteKey{}).(net.Addr); ok {
		return addr.String()
	}
	return ""
}

// WithRemoteAddr returns a context for a request from the client at addr.
func WithRemoteAddr(ctx context.Context, addr net.Addr) context.Context {
	return context.WithValue(ctx, remoteKey{}, addr)
}

// MarkAnonymous lets the connection of a request without a credential be closed like an idle one, so that outsiders
// cannot hold the connections that others need, even if a proxy gives all of them one address.
func MarkAnonymous(r *http.Request) {
	if conn, ok := r.Context().Value(connKey{}).(*limit.Conn); ok {
		conn.SetIdle(true)
	}
}

// ServerContext returns a context for work that several requests share. It is canceled only when the Server shuts down.
func ServerContext(r *http.Request) context.Context {
	if ctx, ok := r.Context().Value(serverKey{}).(context.Context); ok {
		return ctx
	}
	return context.Background()
}

// Start serves handler on ln until Shutdown, and takes ownership of ln. At a connection limit, the address with the
// most connections loses the one that has gone longest without a request. One with a request in progress is closed only
// in favor of an address that has fewer, or after MarkAnonymous.
func Start(ln net.Listener, handler http.Handler, cfg Config) *Server {
	limits := limit.Config{Max: cfg.MaxConns}
	if limits.Max == 0 {
		limits.Max = MaxConns
	}
	limits.MaxPerKey = max(1, limits.Max/4)
	requests := &activeRequests{handler: LimitBodies(handler)}
	limits.OnDrop = func(c net.Conn) {
		requests.cancel(c)
		if counter, ok := handler.(DropCounter); ok {
			counter.ConnectionRefused()
		}
	}
	ln = limit.New(limits).Listener(ln)
	if cfg.TLS != nil {
		ln = tls.NewListener(ln, cfg.TLS)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{ln: ln, cancelRequests: cancel, done: make(chan struct{}), http: &http.Server{
		Handler:           requests,
		BaseContext:       func(net.Listener) context.Context { return context.WithValue(ctx, serverKey{}, ctx) },
		ConnContext:       connContext,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      WriteTimeout,
		IdleTimeout:       8 * time.Second, // as in Spark's UI
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          log.New(&errorLog{log: cfg.Log}, "", 0),
	}}
	if cfg.Redirect != nil {
		s.redirect = Start(cfg.Redirect, redirectTo(s.Port()), Config{MaxConns: max(1, limits.Max/4), Log: cfg.Log})
	}
	go func() {
		defer close(s.done)
		if err := s.http.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			cfg.Log.Error("HTTP server failed", "address", ln.Addr().String(), "error", err)
		}
	}()
	return s
}

// activeRequests tracks the request in progress on each connection.
type activeRequests struct {
	handler http.Handler
	cancels sync.Map // context.CancelFunc by *limit.Conn
}

func (a *activeRequests) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(connKey{}).(*limit.Conn)
	conn.SetIdle(false)
	defer conn.SetIdle(true)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	a.cancels.Store(conn, cancel)
	defer a.cancels.Delete(conn)
	a.handler.ServeHTTP(w, r.WithContext(ctx))
}

// cancel ends the request of an evicted connection, so that the limit on connections also bounds the waiting handlers.
// net/http would do that only if the client had sent nothing after the request's header.
func (a *activeRequests) cancel(conn net.Conn) {
	if cancel, ok := a.cancels.Load(conn); ok {
		cancel.(context.CancelFunc)()
	}
}

// connContext limits the send buffer of a new connection and makes its *limit.Conn available to requests.
func connContext(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if tcp, ok := c.(*limit.Conn).NetConn().(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(sendBufferBytes) // a broken connection also fails its first read
	}
	return context.WithValue(WithRemoteAddr(ctx, c.RemoteAddr()), connKey{}, c)
}

// errorLog passes the log lines of net/http to hclog. It throttles TLS handshake failures, which port scanners and TCP
// probes cause constantly. net/http reports them only as text.
type errorLog struct {
	log      hclog.Logger
	throttle limit.Throttle
}

func (l *errorLog) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	if detail, ok := strings.CutPrefix(line, "http: TLS handshake error from "); ok {
		l.throttle.Logger(l.log, "handshake").Warn("TLS handshake failed", "from", detail)
	} else {
		l.log.Warn("HTTP server error", "error", line)
	}
	return len(p), nil
}

// Addr returns the listening address.
func (s *Server) Addr() net.Addr { return s.ln.Addr() }

// Port returns the listening TCP port.
func (s *Server) Port() int { return s.ln.Addr().(*net.TCPAddr).Port }

// Shutdown stops accepting connections, cancels the contexts of running requests and waits for them. If ctx is done
// first, it closes the remaining connections and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.cancelRequests()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	<-s.done
	if s.redirect != nil {
		err = errors.Join(err, s.redirect.Shutdown(ctx))
	}
	return err
}
