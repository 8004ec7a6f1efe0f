package sparkrpc

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/certtest"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// authModes returns a function that builds a configuration from words, such as "tls engine v2 gcm".
func authModes(t *testing.T) func(string) sparkauth.Config {
	ca := certtest.New(t, "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Issue(nil, "spark").TLS}}
	return func(mode string) (c sparkauth.Config) {
		has := func(word string) bool { return slices.Contains(strings.Fields(mode), word) }
		c.Engine, c.SASLFallback = has("engine"), has("fallback")
		if has("sasl") || c.Engine {
			c.Secret = fmt.Sprint("secret ", has("wrong"))
		}
		if has("v2") {
			c.EngineVersion = 2
		}
		if has("gcm") {
			c.Cipher = sparkauth.GCM
		}
		if has("tls") {
			c.ServerTLS, c.ClientTLS = server, &tls.Config{RootCAs: ca.Pool, ServerName: "spark"}
		}
		if has("foreign") {
			c.ClientTLS.RootCAs = certtest.New(t, "other").Pool
		}
		return c
	}
}

// warnings collects the lines that an Endpoint logs.
type warnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(p))
	return len(p), nil
}

func (w *warnings) all() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.lines)
}

type securedServer struct {
	*server
	log *warnings
}

func serveSecured(t *testing.T, self frame.Address, auth sparkauth.Config) securedServer {
	log := &warnings{}
	return securedServer{serve(t, func(c *Config) {
		c.Self, c.Auth = self, auth
		c.Log = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Warn})
	}), log}
}

func (s *server) listenAddr(t *testing.T) frame.Address {
	tcp, err := net.ResolveTCPAddr("tcp", s.addr)
	require.NoError(t, err)
	return frame.Address{Host: "127.0.0.1", Port: int32(tcp.Port)}
}

func (s *server) askMaster(to frame.Address, msg sparkmsg.Message) error {
	outcome := make(chan error, 1)
	s.Ask(to, "Master", sparkmsg.WireB, msg, testTimeout, func(_ sparkmsg.Message, err error) { outcome <- err })
	return <-outcome
}

func (s *server) probeMaster(to frame.Address) ProbeResult {
	result := make(chan ProbeResult, 1)
	s.Probe(to, "Master", testTimeout, func(r ProbeResult) { result <- r })
	return <-result
}

// largeState returns a message of n times 60 kB.
func largeState(n int) *sparkmsg.WorkerLatestState {
	state := &sparkmsg.WorkerLatestState{ID: "w"}
	for i := range n {
		state.DriverIDs = append(state.DriverIDs, fmt.Sprint(i, strings.Repeat("y", 60000)))
	}
	return state
}

func TestSecuredEndpointsExchangeMessages(t *testing.T) {
	t.Parallel()
	mode := authModes(t)
	for _, pair := range []string{
		"sasl", "engine", "engine v2", "engine gcm", "engine v2 gcm",
		"tls", "tls sasl", "tls engine", "tls engine v2 gcm",
		"sasl > engine fallback", "engine fallback > sasl", "tls engine fallback > tls sasl",
	} {
		t.Run(pair, func(t *testing.T) {
			sides := strings.Split(pair, ">")
			dialer := serveSecured(t, workerAddr, mode(sides[0]))
			acceptor := serveSecured(t, masterAddr, mode(sides[len(sides)-1]))
			to := acceptor.listenAddr(t)
			require.NoError(t, dialer.askMaster(to, largeState(0)))
			acceptor.Claimants(workerAddr)[0].Attach(workerAddr)
			for _, msg := range []sparkmsg.Message{largeState(3), largeState(0)} {
				require.NoError(t, dialer.askMaster(to, msg))
				require.NoError(t, acceptor.askMaster(workerAddr, msg))
			}
			assert.Equal(t, ProbeTrue, dialer.probeMaster(to), "probe")
			// Only a fallback is logged, by the side that would have encrypted.
			lines := append(dialer.log.all(), acceptor.log.all()...)
			require.Len(t, lines, len(sides)-1)
			if len(lines) > 0 {
				assert.Contains(t, lines[0], "spark.network.crypto.enabled")
			}
		})
	}
}

func TestMismatchIsReportedOnBothSides(t *testing.T) {
	t.Parallel()
	mode := authModes(t)
	both := func(err error) [2]error { return [2]error{err, err} }
	dialerHasNone := [2]error{sparkauth.ErrSecretRequired, sparkauth.ErrPeerHasNoSecret}
	acceptorHasNone := [2]error{sparkauth.ErrPeerHasNoSecret, sparkauth.ErrSecretRequired}
	for pair, want := range map[string][2]error{
		"sasl wrong > sasl":                       both(sparkauth.ErrWrongSecret),
		"engine wrong > engine":                   both(sparkauth.ErrWrongSecret),
		"engine fallback wrong > engine fallback": both(sparkauth.ErrWrongSecret),
		"tls engine fallback wrong > tls sasl":    both(sparkauth.ErrWrongSecret),
		"plain > sasl":                            dialerHasNone,
		"tls > tls engine":                        dialerHasNone,
		"sasl > plain":                            acceptorHasNone,
		"engine > plain":                          acceptorHasNone,
		"tls engine fallback > tls":               acceptorHasNone,
		"sasl > engine":                           both(sparkauth.ErrDowngrade),
		"engine > sasl":                           both(sparkauth.ErrDowngrade),
		"engine > engine v2":                      both(sparkauth.ErrCipherMismatch),
		"engine > engine gcm":                     both(sparkauth.ErrCipherMismatch),
		"engine gcm > engine":                     both(sparkauth.ErrCipherMismatch),
		"engine gcm v2 > engine gcm":              both(sparkauth.ErrCipherMismatch),
		"tls engine v2 > tls engine":              both(sparkauth.ErrCipherMismatch),
		"tls engine > tls engine gcm":             both(sparkauth.ErrCipherMismatch),
		"tls > plain":                             both(sparkauth.ErrTLSMismatch),
		"tls sasl > sasl":                         both(sparkauth.ErrTLSMismatch),
		"plain > tls":                             both(sparkauth.ErrTLSMismatch),
		"engine fallback > tls engine":            both(sparkauth.ErrTLSMismatch),
		"tls foreign > tls":                       both(sparkauth.ErrTLS),
	} {
		t.Run(pair, func(t *testing.T) {
			from, at, _ := strings.Cut(pair, ">")
			dialer, acceptor := serveSecured(t, workerAddr, mode(from)), serveSecured(t, masterAddr, mode(at))
			to := acceptor.listenAddr(t)
			for range 2 {
				require.ErrorIs(t, dialer.askMaster(to, largeState(0)), want[0], "ask")
			}
			assert.Equal(t, ProbeAuthFailed, dialer.probeMaster(to), "probe")
			for i, side := range []securedServer{dialer, acceptor} {
				eventually(t, "the failures", func() bool { return side.Stats().AuthFailures >= 3 && len(side.log.all()) > 0 })
				lines := side.log.all()
				require.Len(t, lines, 1, "the log of side %d", i)
				assert.Contains(t, lines[0], want[i].Error(), "the log of side %d", i)
			}
			acceptor.rec.mu.Lock()
			defer acceptor.rec.mu.Unlock()
			assert.Empty(t, acceptor.rec.asks, "the request was delivered")
		})
	}
}

// Spark closes the connection after a cipher mismatch, and so does a process that dies. The request may have had an
// effect, so the error is only a hint.
func TestCloseAfterHandshakeNamesTheCipherSettings(t *testing.T) {
	auth := authModes(t)("engine")
	s := serveSecured(t, workerAddr, auth)
	ln, addr := listen(t)
	outcome := make(chan error, 1)
	go func() { outcome <- s.askMaster(addr, largeState(0)) }()
	nc, err := sparkauth.Server(t.Context(), accept(t, ln), auth)
	require.NoError(t, err)
	newScript(t, nc, addr).mustNext()
	closeQuietly(nc)
	err = <-outcome
	assert.ErrorIs(t, err, ErrConnClosed)
	assert.False(t, sparkauth.IsMismatch(err), "a closed connection counts as a mismatch: %v", err)
	assert.ErrorContains(t, err, "spark.network.crypto.authEngineVersion")
}

func TestUnauthenticatedPeerIsNeitherHeardNorAttached(t *testing.T) {
	s := serveSecured(t, masterAddr, sparkauth.Config{Secret: "secret"})
	s.cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
	p := dialScript(t, s.addr, workerAddr)
	p.send("Master", heartbeat("w", workerAddr))
	f := p.mustNext()
	assert.Equal(t, frame.RPCFailure, f.Type)
	assert.Regexp(t, `^Expected SaslMessage`, string(f.Body))
	f, err := p.next()
	assert.Error(t, err, "received %v after the failure", f.Type)
	st := s.Stats()
	assert.Empty(t, s.rec.received(), "the connection was served: %+v", st)
	assert.Empty(t, s.rec.closed(), "the connection was served: %+v", st)
	assert.Equal(t, 1, s.Queued(workerAddr), "the connection was served: %+v", st)
}

func secureScript(t *testing.T, nc net.Conn, auth sparkauth.Config) *script {
	t.Helper()
	conn, err := sparkauth.Client(t.Context(), nc, auth)
	require.NoError(t, err)
	return newScript(t, conn, workerAddr)
}

func TestUnfinishedHandshakesAreEvictedAndTimeOut(t *testing.T) {
	for _, limits := range []Limits{{MaxConns: 3}, {MaxHandshakes: 2}} {
		synctest.Test(t, func(t *testing.T) {
			e := newEndpoint(t, limits, &recorder{})
			e.cfg.Auth.Secret = "secret"
			honest := secureScript(t, pipeScript(t, e).nc, e.cfg.Auth)
			honest.register(&server{Endpoint: e})
			var silent []*script
			for range 5 {
				silent = append(silent, pipeScript(t, e))
				synctest.Wait()
			}
			st := e.Stats()
			assert.EqualValues(t, 3, st.Refused)
			assert.Equal(t, 1, st.Conns)
			start := time.Now()
			silent[4].closedByServer()
			elapsed := time.Since(start)
			assert.Equal(t, e.limits.FirstFrame, elapsed, "a handshake was closed after %v", elapsed)
			honest.register(&server{Endpoint: e})
		})
	}
}

// The kernel accepts connections on behalf of a frozen process.
func TestUnfinishedHandshakesDoNotDelayDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, Limits{MaxDials: 2}, &recorder{})
		e.cfg.Auth.Secret = "secret"
		var dials atomic.Int32
		e.cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			nc, _ := net.Pipe()
			return nc, nil
		}
		for port := range int32(10) {
			e.Send(frame.Address{Host: "frozen", Port: 1 + port}, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{})
		}
		synctest.Wait()
		st := e.Stats()
		assert.EqualValues(t, 10, dials.Load())
		assert.Zero(t, st.Conns)
	})
}

func TestOnlyPausablePeersMayStayInTheHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, Limits{}, &recorder{})
		e.cfg.Auth.Secret = "secret"
		e.cfg.PausableEndpoint = "AppClient"
		e.cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
			nc, _ := net.Pipe()
			return nc, nil
		}
		for _, name := range []string{"Worker", "AppClient"} {
			sent := frame.Address{Host: name, Port: 1}
			pinged := frame.Address{Host: name, Port: 2}
			e.Send(sent, name, sparkmsg.WireB, &sparkmsg.KillDriver{})
			e.Ask(pinged, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: name}, 2*time.Hour,
				func(sparkmsg.Message, error) {})
			time.Sleep(time.Hour)
			for _, addr := range []frame.Address{sent, pinged} {
				waited := e.Handshaking(addr)
				assert.Equal(t, name == "AppClient", waited > 0, "%s has been in its handshake for %v", addr, waited)
			}
		}
	})
}

func TestGateIsCheckedBelowEncryption(t *testing.T) {
	t.Parallel()
	mode := authModes(t)
	for _, name := range []string{"sasl", "engine", "engine gcm", "tls", "tls engine gcm"} {
		t.Run(name, func(t *testing.T) {
			var open atomic.Bool
			var checks atomic.Int32
			s := serve(t, func(c *Config) {
				c.Auth, c.Limits.Write = mode(name), testTimeout
				c.Gate = func() bool { defer checks.Add(1); return open.Load() }
			})
			p := secureScript(t, dialScript(t, s.addr, workerAddr).nc, mode(name))
			p.register(s)

			// A message that is dropped whole must not advance the cipher.
			s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "stale"})
			eventually(t, "the drop", func() bool { return s.Stats().Dropped[DropGate] == 1 })
			open.Store(true)
			s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "fresh"})
			_, _, msg := p.nextMessage()
			require.Equal(t, "fresh", msg.(*sparkmsg.KillDriver).DriverID)

			// This frame exceeds the socket buffers, so the gate closes while its write is under way.
			s.mu.Lock()
			tcp := underlyingTCP(s.peers[workerAddr].activeConn().sock.base)
			s.mu.Unlock()
			require.NoError(t, tcp.SetWriteBuffer(32<<10))
			checks.Store(0)
			s.Send(workerAddr, "Worker", sparkmsg.WireB, largeState(40))
			eventually(t, "the start of the write", func() bool { return checks.Load() >= 2 })
			open.Store(false)
			f, err := p.next()
			require.Error(t, err, "read %d bytes", len(f.Body))
			assert.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the connection was not closed")
		})
	}
}
