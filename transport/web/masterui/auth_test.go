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

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/webauth"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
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
		if w.Code != want || (len(f.ops.kills) > before) != (want == 200) {
			t.Errorf("%q: %d, want %d: %s", auth, w.Code, want, w.Body)
		}
		if auth == "bearer look" && !strings.Contains(w.Body.String(), adminapi.CodeReadOnlyToken) {
			t.Errorf("%s", w.Body)
		}
	}
	if len(done) != 1 || done[0].Actor != "ops" || done[0].Operation != "kill" || done[0].Remote == "" {
		t.Errorf("recorded: %+v", done)
	}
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
	if len(done) != 1 || done[0].Actor != "local" || done[0].Anonymous || done[0].Err == nil {
		t.Errorf("without a token: %+v", done)
	}
}

func TestOnlyRemoteCallerWithoutTokenIsAnonymous(t *testing.T) {
	var last Action
	f := newFixture(leaderStatus())
	f.opts.OnAction = func(a Action) { last = a }
	h := NewHandler(f.opts)
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.RemoteAddr = "192.0.2.1:1"

	h.record(r, Action{})
	if !last.Anonymous || last.Actor != "192.0.2.1" {
		t.Errorf("without a token: %+v", last)
	}
	h.record(webauth.WithCredentials(r, webauth.Credentials{Token: &webauth.Token{Name: "192.0.2.1"}}), Action{})
	if last.Anonymous {
		t.Errorf("with a token that is named like an address: %+v", last)
	}
}

func TestRepeatedChangesAreNotRecorded(t *testing.T) {
	for result, want := range map[*any]bool{
		new(any(adminapi.KillResult{})): true, new(any(adminapi.KillResult{Already: true})): false,
		new(any(adminapi.WorkerChange{Changed: 1})): true, new(any(adminapi.WorkerChange{})): false,
	} {
		if _, changed := (Action{}).withResult(*result); changed != want {
			t.Errorf("%+v: changed is %t", *result, changed)
		}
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
			if (open.Code == http.StatusUnauthorized) != reads {
				t.Errorf("%s without a token, reads %v: %d", path, reads, open.Code)
			}
			if reads && len(open.Header().Values("WWW-Authenticate")) != 2 {
				t.Errorf("%s: missing challenges: %v", path, open.Header())
			}
			for _, auth := range []string{"bearer look", "bearer act", "basic look"} {
				if w := call(h, http.MethodGet, path, "192.0.2.1:1", auth, ""); w.Code == http.StatusUnauthorized {
					t.Errorf("%s with %s: %d", path, auth, w.Code)
				}
			}
		}
		for _, path := range []string{"/healthz", "/readyz", "/leader", "/metrics", "/metrics/master/json/",
			"/metrics/master/prometheus/"} {
			if w := call(h, http.MethodGet, path, "192.0.2.1:1", "", ""); w.Code != http.StatusOK {
				t.Errorf("%s must be open: %d", path, w.Code)
			}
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
			if w.Code != http.StatusOK {
				t.Fatalf("an open page with a wrong token: %d", w.Code)
			}
		}
		if n := strings.Count(log.String(), "invalid token"); n != 2*minute || strings.Contains(log.String(), "guess") {
			t.Errorf("%d lines for two addresses in %d minutes:\n%s", n, minute, log)
		}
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
		if strings.Contains(body, `"ann"`) != tc.wantName || !strings.Contains(body, "in_total") {
			t.Errorf("%+v:\n%s", tc, body)
		}
	}
}
