package masterui

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/httpserver"
)

func TestMethods(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Metrics = prometheus.NewRegistry()
	for _, path := range []string{"/", "/json/", "/json", "/healthz", "/readyz", "/leader", "/metrics", "/v1/status",
		"/v1/peers", "/v1/workers", "/v1/apps", "/v1/executors", "/v1/events",
		"/v1/drivers", "/v1/driver?id=x", "/v1/app?id=x", "/v1/why-waiting?id=x", "/v1/incompatible", "/app/?appId=x",
		"/app/json/", "/environment/", "/log/", "/logPage/",
		"/metrics/master/json/", "/metrics/master/prometheus/", "/metrics/applications/json/",
		"/metrics/applications/prometheus/", "/app", "/environment"} {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodTrace} {
			assert.Equal(t, http.StatusMethodNotAllowed, f.do(httptest.NewRequest(method, path, nil)).Code,
				"%s %s", method, path)
		}
		get, head := f.get(path), f.do(httptest.NewRequest(http.MethodHead, path, nil))
		assert.Equal(t, get.Code, head.Code, "HEAD %s", path)
		// The body that promhttp writes is dropped by net/http's server, not by a recorder.
		if path != "/metrics" {
			assert.Empty(t, head.Body.String(), "HEAD %s", path)
		}
	}
	w := f.get("/v1/transfer-leadership")
	assert.Equal(t, http.StatusMethodNotAllowed, w.Code, "GET of a transfer")
	assert.Equal(t, "POST", w.Header().Get("Allow"))
}

// Spark serves its main page with 200 for unknown paths, which hides a mistyped URL.
func TestG72_UnknownPathsAreNotFound(t *testing.T) {
	f := newFixture(leaderStatus())
	for _, path := range []string{"/no/such/page", "/metrics/json", "/metrics/prometheus", "/app/nothing"} {
		w := f.get(path)
		assert.Equal(t, http.StatusNotFound, w.Code, path)
		mustContain(t, w.Body.String(), path, "Main page")
	}
	w := f.get("/<script>alert(1)</script>")
	assert.NotContains(t, w.Body.String(), "<script>", "the path is not escaped")
	w = f.get("/v1/nothing")
	assert.Equal(t, http.StatusNotFound, w.Code)
	assert.Contains(t, w.Body.String(), adminapi.CodeUnknownRoute)
}

func TestHeaders(t *testing.T) {
	f := newFixture(leaderStatus())
	mustContain(t, f.get("/").Header().Get("Content-Security-Policy"), "script-src 'self';", "style-src 'self';")
	w := f.get("/v1/status")
	for name, want := range map[string]string{"Cache-Control": "no-cache, no-store, must-revalidate",
		"X-Frame-Options":  "SAMEORIGIN",
		"X-Xss-Protection": "0", "X-Content-Type-Options": "nosniff",
		"Content-Type": "application/json;charset=utf-8"} {
		assert.Equal(t, want, w.Header().Get(name), name)
	}
	f.opts.AllowFramingFrom, f.opts.XXSSProtection, f.opts.ContentSecurityPolicy = "https://portal.example",
		"1; mode=block", false
	w = f.get("/")
	assert.Equal(t, "ALLOW-FROM https://portal.example", w.Header().Get("X-Frame-Options"))
	assert.Equal(t, "1; mode=block", w.Header().Get("X-Xss-Protection"))
	assert.Empty(t, w.Header().Get("Content-Security-Policy"))
}

func TestGzip(t *testing.T) {
	f := newFixture(leaderStatus())
	req := httptest.NewRequest(http.MethodGet, "/v1/status", nil)
	req.Header.Set("Accept-Encoding", "br, gzip;q=0.5")
	w := f.do(req)
	require.Equal(t, "gzip", w.Header().Get("Content-Encoding"), "not compressed")
	zr, err := gzip.NewReader(w.Body)
	require.NoError(t, err)
	got := drain(t, zr)
	assert.Equal(t, f.get("/v1/status").Body.String(), got, "the compressed response differs")
	req.Header.Set("Accept-Encoding", "gzip;q=0")
	w = f.do(req)
	assert.Empty(t, w.Header().Get("Content-Encoding"), "compressed despite q=0")
}

func TestTransferAuthorization(t *testing.T) {
	const local, remote = "127.0.0.1:5000", "192.0.2.7:5000"
	cases := []struct {
		name, token, caller string
		header              map[string]string
		want                int
	}{
		{"loopback without token", "", local, nil, 200},
		{"IPv6 loopback without token", "", "[::1]:5000", nil, 200},
		{"remote without token", "", remote, nil, 403},
		{"loopback behind a proxy", "", local, map[string]string{"X-Forwarded-For": "192.0.2.7"}, 403},
		{"loopback with token configured", "secret", local, nil, 401},
		{"right token", "secret", remote, map[string]string{"Authorization": "Bearer secret"}, 200},
		{"wrong token", "secret", remote, map[string]string{"Authorization": "Bearer secreT"}, 401},
		{"empty token", "secret", remote, map[string]string{"Authorization": "Bearer "}, 401},
		{"other scheme", "secret", remote, map[string]string{"Authorization": "Basic secret"}, 401},
		{"web page", "", local, map[string]string{"Origin": "http://evil.example"}, 403},
		{"web page of the same host", "", local, map[string]string{"Sec-Fetch-Site": "same-origin"}, 403},
		{"form", "", local, map[string]string{"Content-Type": "text/plain"}, 415},
		{"no content type", "", local, map[string]string{"Content-Type": ""}, 415},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(leaderStatus())
			f.opts.Tokens = adminToken(c.token)
			req := httptest.NewRequest(http.MethodPost, "/v1/transfer-leadership", strings.NewReader(`{"to":"n2"}`))
			req.RemoteAddr, req.Host = c.caller, "localhost:8080"
			req.Header.Set("Content-Type", "application/json")
			for k, v := range c.header {
				req.Header.Set(k, v)
			}
			w := f.do(req)
			assert.Equal(t, c.want, w.Code, "status: %s", w.Body)
			assert.Equal(t, c.want == 200, len(f.lead.transfers) > 0, "transfer requested")
		})
	}
}

func TestTransferBodiesAndErrors(t *testing.T) {
	post := func(f *fixture, body string) *httptest.ResponseRecorder {
		req := httptest.NewRequest(http.MethodPost, "/v1/transfer-leadership", strings.NewReader(body))
		req.RemoteAddr, req.Host = "127.0.0.1:1", "localhost:8080"
		req.Header.Set("Content-Type", "application/json")
		return f.do(req)
	}
	f := newFixture(leaderStatus())
	require.Equal(t, 200, post(f, "").Code, "an empty body")
	assert.Zero(t, f.lead.transfers[0])
	tooLarge := `{"to":"` + strings.Repeat("x", httpserver.MaxBodyBytes) + `"}`
	for _, body := range []string{"{", `{"too":"n2"}`, tooLarge} {
		w := post(f, body)
		assert.Equal(t, 400, w.Code, "%.20s", body)
		assert.Contains(t, w.Body.String(), adminapi.CodeBadRequest, "%.20s", body)
	}
	for code, want := range map[string]int{adminapi.CodeNotLeader: 409, adminapi.CodeNoLeader: 503,
		adminapi.CodeRefused: 409, adminapi.CodeTimeout: 504, adminapi.CodeNotFound: 404,
		adminapi.CodeBadRequest: 400} {
		f.lead.err = &adminapi.Error{Code: code, Message: "because", Leader: &adminapi.Leader{Address: "x:1"}}
		w := post(f, "{}")
		var e adminapi.Error
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &e), "%s", w.Body)
		assert.Equal(t, want, w.Code, "%s", w.Body)
		assert.Equal(t, code, e.Code, "%s", w.Body)
		assert.Equal(t, "because", e.Message, "%s", w.Body)
		assert.Equal(t, "x:1", e.Leader.Address, "%s", w.Body)
	}
	f.lead.err = errors.New("disk full")
	w := post(f, "{}")
	assert.Equal(t, 500, w.Code)
	assert.Contains(t, w.Body.String(), "disk full")
	f.opts.Leadership = nil
	assert.Equal(t, http.StatusNotFound, post(f, "{}").Code, "without a Leadership")
}

// Empty lists are [] and never null, because clients iterate over them.
func TestAPIListsAreNeverNull(t *testing.T) {
	f := newFixture(adminapi.Status{State: adminapi.StateStandby, Role: adminapi.RoleFresh})
	for _, path := range []string{"/v1/status", "/v1/health", "/v1/peers", "/v1/workers", "/v1/apps",
		"/v1/executors", "/v1/events"} {
		var v map[string]any
		require.NoError(t, json.Unmarshal(f.get(path).Body.Bytes(), &v))
		for _, name := range []string{"peers", "workers", "apps", "executors", "events", "alarms", "leader_changes"} {
			if got, ok := v[name]; ok && got == nil {
				t.Errorf("%s: %s is null", path, name)
			}
		}
	}
}

func TestExecutorsOfOneApplication(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.executors = []adminapi.Executor{{AppID: "a", ID: 0}, {AppID: "b", ID: 0}, {AppID: "b", ID: 1}}
	var all, one adminapi.ExecutorsResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/executors").Body.Bytes(), &all))
	require.NoError(t, json.Unmarshal(f.get("/v1/executors?app=b").Body.Bytes(), &one))
	assert.Len(t, all.Executors, 3)
	assert.Len(t, one.Executors, 2)
	assert.Equal(t, "10.0.0.1:7077", one.Node)
	assert.EqualValues(t, 42, one.AppliedIndex)
}

func TestPanicReturns500(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.State = panicState{f.state}
	w := f.get("/v1/workers")
	assert.Equal(t, 500, w.Code)
	assert.NotContains(t, w.Body.String(), "boom")
}

type panicState struct{ State }

func (panicState) Cluster() adminapi.Cluster { panic("boom") }
