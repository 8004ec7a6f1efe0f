package masterui

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// localPost returns a POST from loopback with a loopback Host.
func localPost(path, body string) *http.Request {
	req := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	req.RemoteAddr, req.Host = "127.0.0.1:5000", "localhost:8080"
	req.Header.Set("Content-Type", "application/json")
	return req
}

// With --endpoints http://HOST:8080, a request from the master's own machine has the address of an interface.
func TestOwnAddressesAreLocal(t *testing.T) {
	own, err := net.InterfaceAddrs()
	require.NoError(t, err)
	post := func(ip string) *httptest.ResponseRecorder {
		req := localPost("/v1/transfer-leadership", "{}")
		req.RemoteAddr, req.Host = net.JoinHostPort(ip, "5000"), "10.0.0.1:8080"
		return newFixture(leaderStatus()).do(req)
	}
	for _, a := range own {
		w := post(a.(*net.IPNet).IP.String())
		assert.Equal(t, http.StatusOK, w.Code, "from %s: %s", a, w.Body)
		// An action whose actor is an address would not be retained among those of operators.
		got := actor(&http.Request{RemoteAddr: net.JoinHostPort(a.(*net.IPNet).IP.String(), "1")})
		assert.Equal(t, "local", got, "the actor at %s", a)
	}
	w := post("203.0.113.9")
	assert.Equal(t, http.StatusForbidden, w.Code, "from another machine")
	mustContain(t, w.Body.String(), "another machine", "start the masters with --token-file", "10.0.0.1:8080",
		"kills its jobs", "run raftctl beside the master", "in its container")
}

// Istio's sidecar passes plain TCP on unchanged, from addresses of its own on the loopback interface.
func TestCallersBehindASidecarAreNotLocal(t *testing.T) {
	for _, source := range []string{"127.0.0.6:5000", "[::6]:5000"} {
		req := localPost("/v1/transfer-leadership", "{}")
		req.RemoteAddr = source
		w := newFixture(leaderStatus()).do(req)
		assert.Equal(t, http.StatusForbidden, w.Code, "from %s", source)
		assert.Contains(t, w.Body.String(), "through a proxy", "from %s", source)
		assert.NotEqual(t, "local", actor(req), "the actor at %s", source)
	}
}

// A reverse proxy on the master's machine must not give its clients the rights of a local caller.
func TestProxiedRequestsRequireToken(t *testing.T) {
	try := func(token string, change func(*http.Request)) int {
		f := newFixture(leaderStatus())
		f.opts.Tokens = adminToken(token)
		req := localPost("/v1/transfer-leadership", "{}")
		change(req)
		w := f.do(req)
		assert.Equal(t, w.Code == http.StatusOK, len(f.lead.transfers) > 0,
			"whether leadership was transferred, with status %d", w.Code)
		return w.Code
	}
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Server",
		"x-forwarded-anything",
		"Forwarded", "Via", "X-Real-IP", "CF-Connecting-IP", "Cf-Ray", "True-Client-IP", "X-Client-IP",
		"X-Envoy-External-Address", "X-Original-URL"} {
		for _, value := range []string{"192.0.2.7", ""} {
			assert.Equal(t, http.StatusForbidden, try("", func(r *http.Request) { r.Header.Set(name, value) }),
				"%s: %q", name, value)
			got := try("s", func(r *http.Request) {
				r.Header.Set(name, value)
				r.Header.Set("Authorization", "Bearer s")
			})
			assert.Equal(t, http.StatusOK, got, "%s: %q with the token", name, value)
		}
	}
	assert.Equal(t, http.StatusForbidden, try("", func(r *http.Request) { r.Proto, r.ProtoMinor = "HTTP/1.0", 0 }),
		"HTTP/1.0, as sent by nginx")
	for host, want := range map[string]int{
		"localhost": 200, "LOCALHOST:8080": 200, "localhost.": 200, "master.localhost:1": 200, "127.0.0.1:8080": 200,
		"127.77.1.1": 200,
		"[::1]:8080": 200, "[::1]": 200, "10.0.0.1:8080": 200, "10.0.0.1": 200,
		"": 403, "spark.example.com": 403, "10.0.0.2:8080": 403, "localhost.example.com": 403,
		"127.0.0.1.example.com": 403, "notlocalhost": 403, ":8080": 403,
	} {
		assert.Equal(t, want, try("", func(r *http.Request) { r.Host = host }), "Host %q", host)
	}
	got := try("s", func(r *http.Request) {
		r.Host = "spark.example.com"
		r.Header.Set("Authorization", "Bearer s")
	})
	assert.Equal(t, http.StatusOK, got, "any Host with the token")
}
