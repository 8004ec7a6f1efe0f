package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/certtest"
	"raftmaster/transport/spark/frame"
)

// serveFrames responds to the requests on each connection with the given frames, and then closes it.
func serveFrames(t *testing.T, useTLS bool, responses []frame.Frame) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	if useTLS {
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{certtest.New(t, "ca").Issue(nil).TLS}})
	}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			for _, response := range responses {
				if _, err := frame.NewReader(conn).Next(); err != nil {
					break
				}
				_, _ = conn.Write(frame.Append(nil, response))
			}
			_ = conn.Close()
		}
	}()
	return ln.Addr().String()
}

// The failures are those of Spark 3.5.9 and 4.3.0.
func TestCheckSparkRPC(t *testing.T) {
	failure := func(text string) frame.Frame { return frame.Frame{Type: frame.RPCFailure, Body: []byte(text)} }
	otherScala, success := failure("java.io.InvalidClassException"), frame.Frame{Type: frame.RPCResponse}
	for _, c := range []struct {
		want      string
		responses []frame.Frame
	}{
		{open, []frame.Frame{success}},
		{open, []frame.Frame{otherScala, success}},
		{closed, []frame.Frame{failure("java.lang.IllegalStateException: Expected SaslMessage, received something")}},
		{closed, []frame.Frame{failure("java.lang.IllegalArgumentException: Unknown challenge message.")}},
		{unchecked, []frame.Frame{otherScala, otherScala}},
		{unchecked, nil},
	} {
		for _, useTLS := range []bool{false, true} {
			got, detail := checkSparkRPC(t.Context(), serveFrames(t, useTLS, c.responses))
			assert.Equal(t, c.want, got, "%v, TLS %t: %s", c.responses, useTLS, detail)
		}
	}
}

func TestCheckHTTP(t *testing.T) {
	for _, c := range []struct {
		status     int
		body       string
		clientAuth tls.ClientAuthType
		web, rest  string
	}{
		{200, `{"serverSparkVersion":"4.3.0"}`, tls.NoClientCert, open, open},
		{200, `{"serverSparkVersion":"4.3.0"}`, tls.RequestClientCert, open, open},
		{200, "", tls.RequireAnyClientCert, closed, closed},
		{500, `{"serverSparkVersion":"4.3.0"}`, tls.NoClientCert, unchecked, open},
		{401, "", tls.NoClientCert, closed, closed},
		{403, `{"serverSparkVersion":"4.3.0"}`, tls.NoClientCert, closed, closed},
		{404, "", tls.NoClientCert, unchecked, unchecked},
		{503, "", tls.NoClientCert, unchecked, unchecked},
		{503, `{"code":"no_leader"}`, tls.NoClientCert, open, unchecked},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, http.MethodGet, r.Method)
			assert.Empty(t, r.Header.Get("Authorization"))
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))
		server.TLS, server.Config.ErrorLog = &tls.Config{ClientAuth: c.clientAuth}, log.New(io.Discard, "", 0)
		server.StartTLS()
		redirect := httptest.NewServer(http.RedirectHandler(server.URL, http.StatusFound))
		for _, url := range []string{server.URL, redirect.URL} {
			web, _ := checkWeb(t.Context(), url)
			rest, detail := checkREST(t.Context(), url)
			assert.Equal(t, c.web, web, "%+v at %s, %s", c, url, detail)
			assert.Equal(t, c.rest, rest, "%+v at %s, %s", c, url, detail)
		}
		redirect.Close()
		server.Close()
	}
}

// An open status route is the operator's choice. It is reported, but does not make the port open.
func TestCheckRESTWithOpenStatus(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/v1/submissions/status/") {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, `{"serverSparkVersion":"4.3.0"}`)
	}))
	defer server.Close()
	result, detail := checkREST(t.Context(), server.URL)
	assert.Equal(t, closed, result)
	assert.Contains(t, detail, "openStatus")
}

func TestSilentAndRefusingPortsAreUnchecked(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	var ports []port
	for _, address := range []string{silent.Addr().String(), "127.0.0.1:1", ""} {
		ports = append(ports, masterRPC.at("", address), masterRaft.at("", address),
			masterREST.at("", "http://"+address), masterWeb.at("", "https://"+address))
	}
	r := checkAll(t.Context(), ports, 100*time.Millisecond)
	assert.False(t, r.Secure, "reported as secure")
	assert.Equal(t, len(ports), r.Unchecked)
}

func TestThousandsOfWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		slow := service{"worker", "rpc", func(ctx context.Context, address string) (string, string) {
			defer running.Add(-1)
			assert.LessOrEqual(t, running.Add(1), int32(parallelChecks), "checks at once")
			time.Sleep(time.Second)
			if ctx.Err() != nil || address == "w9999" {
				return open, ""
			}
			return closed, ""
		}, "the setting"}
		var ports []port
		for i := range 10_000 {
			ports = append(ports, slow.at("", fmt.Sprint("w", i)))
		}
		start := time.Now()
		r := checkAll(t.Context(), ports, 5*time.Second)
		table := ctl.Render(r.table)
		assert.False(t, r.Secure, "reported as secure")
		assert.Equal(t, 9999, r.Closed)
		assert.LessOrEqual(t, time.Since(start), time.Minute)
		assert.Equal(t, 4, strings.Count(table, "\n"), "lines of:\n%.1000s", table)
		assert.Contains(t, table, "w9999")
		assert.Contains(t, table, "the setting")
	})
}
