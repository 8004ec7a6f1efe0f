package masterui

import (
	"context"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/webauth"
)

// revocableTokens can be changed while a request is in progress.
type revocableTokens struct{ now atomic.Pointer[fakeTokens] }

func newRevocableTokens(t fakeTokens) *revocableTokens {
	var s revocableTokens
	s.now.Store(&t)
	return &s
}

func (s *revocableTokens) Find(given string) (webauth.Token, bool) { return s.now.Load().Find(given) }
func (s *revocableTokens) Named(name string) (webauth.Token, bool) { return s.now.Load().Named(name) }
func (s *revocableTokens) ReadsNeedToken() bool                    { return s.now.Load().reads }

func (s *revocableTokens) revoke(token string) {
	left := *s.now.Load()
	left.byValue = maps.Clone(left.byValue)
	delete(left.byValue, token)
	s.now.Store(&left)
}

type fakeLogLevels struct{ set int }

func (f *fakeLogLevels) LogLevel() adminapi.LogLevel { return adminapi.LogLevel{Level: "info"} }
func (f *fakeLogLevels) SetLogLevel(context.Context, adminapi.LogLevelRequest) (adminapi.LogLevel, error) {
	f.set++
	return adminapi.LogLevel{}, nil
}

// newFullHandler returns a handler with all routes enabled, and a function that counts the changes made through it.
func newFullHandler() (h *Handler, changed func() int) {
	drills, levels, saves := &fakeDrills{}, &fakeLogLevels{}, &fakeSnapshots{}
	f := newForms(func(o *Options) {
		o.Tokens = fakeTokens{byValue: twoTokens, reads: true}
		o.Drills, o.LogLevels, o.Snapshots, o.Metrics = drills, levels, saves, prometheus.NewRegistry()
		o.Details, o.ReverseProxy, o.DecommissionAllow = newDetails(), true, AllowAll
		o.HandOver = func(_ context.Context, req adminapi.HandOverRequest) (adminapi.HandOverRequest, error) {
			levels.set++
			return req, nil
		}
		o.CPUProfile = func(context.Context, io.Writer, time.Duration) error { return nil }
		o.Debug = []DebugPart{{Name: "config", ContentType: "text/plain",
			Write: func(_ context.Context, w io.Writer) error {
				_, err := io.WriteString(w, "x")
				return err
			}}}
	})
	return f.h, func() int {
		return len(drills.calls) + levels.set + len(saves.restored) + len(f.ops.kills) + len(f.ops.decommissions) +
			len(f.ops.drains) + len(f.ops.exclusions) + f.ops.clears +
			len(f.lead.transfers) + len(f.lead.peers)
	}
}

// operatorOnlyReads are the GET routes that reveal secrets.
var operatorOnlyReads = map[string]bool{
	"/action/{name}": true, "/v1/debug/cpu": true,
	"/v1/debug": true, "/v1/debug/{name}": true, "/v1/snapshot": true, "/log/{$}": true, "/logPage/{$}": true,
}

// The test covers every route with every method. Without a valid token only the open routes respond. A read-only token
// changes nothing and sees no operator-only data.
func TestEveryRouteEnforcesItsRole(t *testing.T) { synctest.Test(t, testEveryRouteEnforcesItsRole) }

func testEveryRouteEnforcesItsRole(t *testing.T) {
	h, changed := newFullHandler()
	require.GreaterOrEqual(t, len(h.patterns), 60, "%q", h.patterns)
	changing := 0
	for _, pattern := range h.patterns {
		path := strings.NewReplacer("{$}", "", "{name}", "config").Replace(pattern)
		if path == signInPath || path == signOutPath {
			continue // see page_signin_test.go
		}
		if pattern == "/action/{name}" {
			path = "/action/drain"
		}
		open := openPaths[path] || strings.HasPrefix(path, openMetrics) || path == "/static/"
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT",
			"PROPFIND", "post"} {
			body := ""
			if method == http.MethodPost {
				body = "{}"
			}
			for _, auth := range []string{"", "bearer other", "basic other"} {
				w := call(h, method, path, "127.0.0.1:1", auth, body)
				assert.NotEqual(t, open, w.Code == http.StatusUnauthorized,
					"%s %s with %q: %d, open %t", method, path, auth, w.Code, open)
			}
			for _, auth := range []string{"bearer look", "basic look"} {
				w := call(h, method, path, "192.0.2.2:1", auth, body)
				isRead := method == http.MethodGet || method == http.MethodHead
				forReaders := isRead && !operatorOnlyReads[pattern]
				if !forReaders {
					assert.GreaterOrEqual(t, w.Code, 400, "%s %s with %s", method, path, auth)
				}
				if forReaders || auth != "basic look" {
					assert.NotEqual(t, http.StatusUnauthorized, w.Code, "%s %s with %s", method, path, auth)
				}
			}
		}
		if w := call(h, http.MethodPost, path, "192.0.2.2:1", "bearer look", "{}"); w.Code == http.StatusForbidden &&
			!operatorOnlyReads[pattern] {
			changing++
		}
	}
	assert.Zero(t, changed(), "changes were made")
	assert.GreaterOrEqual(t, changing, 20, "only %d routes were recognized as making changes", changing)
}

// The access check and the router must agree on every spelling of a path.
func TestPathSpellingCannotBypassAuth(t *testing.T) {
	h, changed := newFullHandler()
	for _, path := range []string{"//v1/status", "/metrics/master/../../v1/status",
		"/metrics/master/..%2f..%2fv1/status", "/metrics/master/%2e%2e/%2e%2e/json/",
		"/healthz/../v1/status", "/healthz/x", "/metrics/master//../../json/", "/V1/status", "/v1/status/",
		"/metrics/master/../../v1/kill", "/leader/../", "/metrics/"} {
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodConnect} {
			w := call(h, method, path, "127.0.0.1:1", "", "{}")
			assert.NotEqual(t, http.StatusOK, w.Code, "%s %s: %.80s", method, path, w.Body)
		}
	}
	assert.Zero(t, changed(), "changes were made")
}

func TestBearerSchemeIsCaseInsensitive(t *testing.T) {
	h, _ := newFullHandler()
	for header, want := range map[string]int{
		"bearer look": 200, "BEARER  look ": 200, "Bearer": 401, "Bearerlook": 401, "Token look": 401,
		"bearer look act": 401,
	} {
		r := httptest.NewRequest(http.MethodGet, "/v1/leader", nil)
		r.Header.Set("Authorization", header)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, want, w.Code, "%q", header)
	}
}

func TestRevokedTokenStopsSnapshotTransfer(t *testing.T) {
	tokens := newRevocableTokens(fakeTokens{byValue: twoTokens})
	f := newFixture(leaderStatus())
	f.opts.Tokens = tokens
	r := httptest.NewRequest(http.MethodPost, "/v1/snapshot/restore", strings.NewReader("body"))
	r.Header.Set("Authorization", "Bearer act")
	h, w := NewHandler(f.opts), httptest.NewRecorder()
	r = h.auth.Identify(w, r)
	tr, buf := &transfer{h: h, w: w, r: r}, make([]byte, 1)
	for _, want := range []string{"", adminapi.CodeUnauthorized} {
		_, writeErr := tr.Write(buf)
		_, readErr := tr.Read(buf)
		assert.Equal(t, want, adminapi.ErrorCode(writeErr), "Write: %v, Read: %v", writeErr, readErr)
		assert.Equal(t, want, adminapi.ErrorCode(readErr), "Write: %v, Read: %v", writeErr, readErr)
		tokens.revoke("act")
	}
}

func TestDebugParts(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Debug = []DebugPart{{Name: "big", ContentType: "text/plain",
		Write: func(_ context.Context, w io.Writer) error {
			_, err := w.Write(make([]byte, adminapi.MaxDebugBytes+1))
			return err
		}}}
	h := NewHandler(f.opts)
	mustContain(t, call(h, http.MethodGet, "/v1/debug", localCaller, "", "").Body.String(), `"name": "big"`)
	w := call(h, http.MethodGet, "/v1/debug/big", localCaller, "", "")
	assert.Equal(t, adminapi.MaxDebugBytes, w.Body.Len(), "oversized part")
	assert.NotEmpty(t, w.Header().Get(adminapi.HeaderTruncated))
	assert.Equal(t, http.StatusNotFound, call(h, http.MethodGet, "/v1/debug/other", localCaller, "", "").Code,
		"unknown part")
}

func TestCPUProfileIsBounded(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.CPUProfile = func(_ context.Context, w io.Writer, length time.Duration) error {
		_, err := io.WriteString(w, "took "+length.String())
		return err
	}
	h := NewHandler(f.opts)
	for millis, want := range map[string]string{
		"": "took 5s", "10000": "took 10s", "10001": "from 1 to 10000", "0": "from 1 to 10000", "x": "from 1 to 10000",
	} {
		mustContain(t, call(h, http.MethodGet, "/v1/debug/cpu?for_millis="+millis, localCaller, "", "").Body.String(), want)
	}
}
