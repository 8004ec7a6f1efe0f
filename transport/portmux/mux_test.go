package portmux

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// handled is everything that a handler read from one connection.
type handled struct {
	kind string
	data []byte
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return ln
}

func start(t *testing.T) (*Mux, chan handled, *syncBuffer) {
	t.Helper()
	return startWith(t, Handlers{})
}

func startWith(t *testing.T, h Handlers) (*Mux, chan handled, *syncBuffer) {
	t.Helper()
	got := make(chan handled, 16)
	record := func(kind string) func(net.Conn) {
		return func(c net.Conn) {
			defer c.Close()
			data, err := io.ReadAll(c)
			if err != nil {
				data = append(data, "!"+err.Error()...)
			}
			got <- handled{kind, data}
		}
	}
	h.Spark, h.Internal = record("spark"), record("internal")
	h.HTTPHint = func() string { return "http://master:8080/" }
	logs := &syncBuffer{}
	m := Serve(listen(t), h, hclog.New(&hclog.LoggerOptions{Output: logs, Level: hclog.Debug}))
	t.Cleanup(func() {
		assert.NoError(t, m.Close())
	})
	return m, got, logs
}

func (m *Mux) openConns() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.conns)
}

func eventually(t *testing.T, desc string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !cond(); time.Sleep(time.Millisecond) {
		require.False(t, time.Now().After(deadline), "timed out waiting for %s", desc)
	}
}

func dial(t *testing.T, m *Mux) net.Conn {
	t.Helper()
	c, err := net.DialTimeout("tcp", m.Addr().String(), time.Minute)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}

// send writes data and closes the write side of the connection.
func send(t *testing.T, c net.Conn, data ...byte) {
	t.Helper()
	_, err := c.Write(data)
	require.NoError(t, err)
	require.NoError(t, c.(*net.TCPConn).CloseWrite())
}

func TestFirstByteSelectsHandlerAndIsNotConsumed(t *testing.T) {
	m, got, _ := start(t)
	for _, tc := range []struct {
		kind string
		data []byte
	}{
		{"spark", []byte{0, 0, 0, 0, 0, 0, 0, 21, 9}},
		{"spark", []byte{0}},
		{"internal", []byte{Magic, 1, 2, 3}},
	} {
		send(t, dial(t, m), tc.data...)
		s := <-got
		assert.Equal(t, tc.kind, s.kind)
		assert.Equal(t, tc.data, s.data)
	}
}

func TestHTTPResponsePointsToWebUI(t *testing.T) {
	m, got, _ := start(t)
	for _, verb := range []string{"GET", "POST", "HEAD", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE",
		"CONNECT", "get"} {
		c := dial(t, m)
		_, err := fmt.Fprintf(c, "%s / HTTP/1.1\r\nHost: x\r\n\r\n", verb)
		require.NoError(t, err)
		answer, err := io.ReadAll(c)
		require.NoError(t, err, verb)
		assert.Regexp(t, `^HTTP/1\.1 400 `, string(answer), verb)
		assert.Contains(t, string(answer), "http://master:8080/", verb)
		_ = c.Close()
	}
	if len(got) != 0 {
		t.Errorf("unexpected handler call: %v", <-got)
	}
}

// Spark's REST client falls back to RPC only if the connection closes without a response. Other clients get the hint.
func TestSparkRESTClientGetsNoResponse(t *testing.T) {
	m, _, _ := start(t)
	for _, tc := range []struct {
		parts  []string
		silent bool
	}{
		{[]string{"POST /v1/submissions/create HTTP/1.1\r\nContent-Type: application/json\r\n" +
			"User-Agent: Java/17.0.12\r\nContent-Length: 2\r\n\r\n", "{}"}, true},
		{[]string{"GET /v1/submissions/status/driver-1 HTTP/1.1\r\n", "user-agent: Spark Java/1.8.0_402\r\n\r\n"},
			true},
		{[]string{"GET /v1/submissions/status/driver-1 HTTP/1.1\r\nUser-Agent: curl/8.5.0\r\n\r\n"}, false},
		{[]string{"GET / HTTP/1.1\r\nUser-Agent: Java/17.0.12\r\n\r\n"}, false},
	} {
		c := dial(t, m)
		for _, part := range tc.parts {
			_, _ = io.WriteString(c, part)    // the server may close before the body is written
			time.Sleep(10 * time.Millisecond) // the parts usually arrive in separate reads
		}
		answer, _ := io.ReadAll(c) // a reset counts as no response
		assert.Equal(t, tc.silent, len(answer) == 0, "%q: unexpected response %q", tc.parts, answer)
		_ = c.Close()
	}
}

func TestTLSIsPassedToSpark(t *testing.T) {
	m, got, _ := start(t)
	c, hello := dial(t, m), []byte{0x16, 3, 1}
	_, err := c.Write(hello)
	require.NoError(t, err)
	require.NoError(t, c.Close())
	h := <-got
	assert.Equal(t, "spark", h.kind, "handler call")
	assert.Equal(t, hello, h.data)
}

func TestUnknownProtocolsAreRejected(t *testing.T) {
	m, got, logs := start(t)
	for range 5 {
		for _, first := range []byte{0xFF, 'z'} {
			c := dial(t, m)
			_, err := c.Write([]byte{first, 3, 1})
			require.NoError(t, err)
			n, err := c.Read(make([]byte, 1))
			assert.Zero(t, n, "%#x", first)
			assert.Error(t, err, "%#x", first)
		}
	}
	text := logs.String()
	assert.Equal(t, 1, strings.Count(text, "unknown protocol"), "log lines:\n%s", text)
	if len(got) != 0 {
		t.Errorf("unexpected handler call: %v", <-got)
	}
}

func TestCloseClosesConnectionsAndWaitsForHandlers(t *testing.T) {
	ln := listen(t)
	entered, ended := make(chan struct{}, 2), make(chan struct{}, 2)
	block := func(c net.Conn) {
		entered <- struct{}{}
		_, _ = io.Copy(io.Discard, c)
		ended <- struct{}{}
	}
	m := Serve(ln, Handlers{Spark: block, Internal: block}, hclog.NewNullLogger())
	for _, first := range []byte{0, Magic} {
		_, err := dial(t, m).Write([]byte{first})
		require.NoError(t, err)
		<-entered
	}
	silent := dial(t, m)
	require.NoError(t, m.Close())
	assert.Len(t, ended, 2, "Close returned while %d handlers were running", 2-len(ended))
	_, err := silent.Read(make([]byte, 1))
	assert.Error(t, err, "an unidentified connection survived Close")
	_, err = net.DialTimeout("tcp", ln.Addr().String(), 10*time.Second)
	assert.Error(t, err, "the port still accepts after Close")
}
