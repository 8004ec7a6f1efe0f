package masterui

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/webauth"
)

type fakeTokens struct {
	byValue map[string]webauth.Token
	reads   bool
}

func (f fakeTokens) Find(given string) (webauth.Token, bool) {
	t, ok := f.byValue[given]
	t.Sum = sha256.Sum256([]byte(given))
	return t, ok
}

func (f fakeTokens) Named(name string) (webauth.Token, bool) {
	for secret, t := range f.byValue {
		if t.Name == name {
			return f.Find(secret)
		}
	}
	return webauth.Token{}, false
}

func (f fakeTokens) ReadsNeedToken() bool { return f.reads }

var twoTokens = map[string]webauth.Token{"look": {Name: "grafana"}, "act": {Name: "ops", Operate: true}}

// adminToken returns Tokens with one token of the role operate, or nil for "".
func adminToken(secret string) webauth.Tokens {
	if secret == "" {
		return nil
	}
	return fakeTokens{byValue: map[string]webauth.Token{secret: {Name: "admin", Operate: true}}}
}

func call(h *Handler, method, path, remote, auth, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.RemoteAddr, r.Host = remote, "localhost:8080"
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/json")
	}
	switch kind, value, _ := strings.Cut(auth, " "); kind {
	case "bearer":
		r.Header.Set("Authorization", "Bearer "+value)
	case "basic":
		r.SetBasicAuth("any", value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestReadTokenCannotMakeChanges(t *testing.T) {
	var done []Action
	f := newForms(func(o *Options) {
		o.Tokens = fakeTokens{byValue: twoTokens}
		o.OnAction = func(a Action) { done = append(done, a) }
	})
	for auth, want := range map[string]int{
		"": 401, "bearer look": 403, "bearer act": 200, "bearer other": 401, "basic act": 401,
	} {
		before := len(f.ops.kills)
		w := call(f.h, http.MethodPost, "/v1/kill", "192.0.2.1:1", auth, `{"kind":"app","id":"app-1"}`)
		assert.Equal(t, want, w.Code, "%q: %s", auth, w.Body)
		assert.Equal(t, want == 200, len(f.ops.kills) > before, "%q: %s", auth, w.Body)
		if auth == "bearer look" {
			assert.Contains(t, w.Body.String(), adminapi.CodeReadOnlyToken)
		}
	}
	require.Len(t, done, 1, "recorded")
	assert.Equal(t, "ops", done[0].Actor)
	assert.Equal(t, "kill", done[0].Operation)
	assert.NotEmpty(t, done[0].Remote)
}

func TestActionsOfLocalCaller(t *testing.T) {
	var done []Action
	f := newForms(func(o *Options) { o.OnAction = func(a Action) { done = append(done, a) } })
	post := func(body string) {
		t.Helper()
		call(f.h, http.MethodPost, "/v1/kill", "127.0.0.1:1", "", body)
	}
	post(`{"kind":"app","id":"app-1","dry_run":true}`)
	f.ops.err = errors.New("no")
	post(`{"kind":"app","id":"app-1"}`)
	require.Len(t, done, 1, "without a token")
	assert.Equal(t, "local", done[0].Actor)
	assert.False(t, done[0].Anonymous, "a local caller counts as anonymous")
	assert.Error(t, done[0].Err)
}

func TestOnlyRemoteCallerWithoutTokenIsAnonymous(t *testing.T) {
	var last Action
	f := newFixture(leaderStatus())
	f.opts.OnAction = func(a Action) { last = a }
	h := NewHandler(f.opts)
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.RemoteAddr = "192.0.2.1:1"

	h.record(r, Action{})
	assert.True(t, last.Anonymous, "a remote caller without a token is not anonymous")
	assert.Equal(t, "192.0.2.1", last.Actor)
	h.record(webauth.WithCredentials(r, webauth.Credentials{Token: &webauth.Token{Name: "192.0.2.1"}}), Action{})
	assert.False(t, last.Anonymous, "with a token that is named like an address: %+v", last)
}

func TestRepeatedChangesAreNotRecorded(t *testing.T) {
	for result, want := range map[*any]bool{
		new(any(adminapi.KillResult{})): true, new(any(adminapi.KillResult{Already: true})): false,
		new(any(adminapi.WorkerChange{Changed: 1})): true, new(any(adminapi.WorkerChange{})): false,
	} {
		_, changed := (Action{}).withResult(*result)
		assert.Equal(t, want, changed, "whether %+v is a change", *result)
	}
}

func TestReadsRequireToken(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Metrics = prometheus.NewRegistry()
	for _, reads := range []bool{false, true} {
		f.opts.Tokens = fakeTokens{byValue: twoTokens, reads: reads}
		h := NewHandler(f.opts)
		for _, path := range []string{"/", "/json/", "/environment/", "/v1/status", "/v1/events", "/v1/health",
			"/v1/nothing", "/nothing",
			"/metrics/applications/json/", "/metrics/applications/prometheus/", "/metrics/applications/json"} {
			open := call(h, http.MethodGet, path, "127.0.0.1:1", "", "")
			assert.Equal(t, reads, open.Code == http.StatusUnauthorized,
				"%s without a token, reads %t: status %d", path, reads, open.Code)
			if reads {
				assert.Len(t, open.Header().Values("WWW-Authenticate"), 2, path)
			}
			for _, auth := range []string{"bearer look", "bearer act", "basic look"} {
				assert.NotEqual(t, http.StatusUnauthorized, call(h, http.MethodGet, path, "192.0.2.1:1", auth, "").Code,
					"%s with %s", path, auth)
			}
		}
		for _, path := range []string{"/healthz", "/readyz", "/leader", "/metrics", "/metrics/master/json/",
			"/metrics/master/prometheus/"} {
			assert.Equal(t, http.StatusOK, call(h, http.MethodGet, path, "192.0.2.1:1", "", "").Code,
				"%s must be open", path)
		}
	}
}

func TestInvalidTokensAreLoggedOncePerMinute(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	log := &strings.Builder{}
	f := newFixture(leaderStatus())
	f.opts.Now, f.opts.Tokens = func() time.Time { return now }, fakeTokens{byValue: twoTokens}
	f.opts.Log = hclog.New(&hclog.LoggerOptions{Output: log})
	h := NewHandler(f.opts)
	for minute := 1; minute <= 2; minute++ {
		for i := range 30 {
			remote := fmt.Sprintf("192.0.2.%d:1", i%2)
			w := call(h, http.MethodGet, "/v1/status", remote, fmt.Sprint("bearer guess", i), "")
			require.Equal(t, http.StatusOK, w.Code, "an open page with a wrong token")
		}
		assert.Equal(t, 2*minute, strings.Count(log.String(), "invalid token"),
			"lines for two addresses in %d minutes:\n%s", minute, log)
		assert.NotContains(t, log.String(), "guess")
		now = now.Add(time.Minute)
	}
}

func TestMetricsNameUsersOnlyToReaders(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		prometheus.NewGauge(prometheus.GaugeOpts{Name: "by_user", ConstLabels: prometheus.Labels{"user": "ann"}}),
		prometheus.NewGauge(prometheus.GaugeOpts{Name: "in_total"}))
	for _, tc := range []struct {
		readsNeedToken bool
		auth           string
		wantName       bool
	}{
		{false, "", true},
		{true, "", false},
		{true, "bearer guess", false},
		{true, "bearer look", true},
	} {
		f := newFixture(leaderStatus())
		f.opts.Metrics = registry
		f.opts.Tokens = fakeTokens{byValue: twoTokens, reads: tc.readsNeedToken}
		body := call(NewHandler(f.opts), http.MethodGet, "/metrics", "192.0.2.1:1", tc.auth, "").Body.String()
		assert.Equal(t, tc.wantName, strings.Contains(body, `"ann"`), "%+v", tc)
		assert.Contains(t, body, "in_total", "%+v", tc)
	}
}
