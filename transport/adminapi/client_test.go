package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeNetwork is a RoundTripper that serves requests in memory, by host, and records them.
type fakeNetwork struct {
	hosts    map[string]http.HandlerFunc
	requests chan string // "METHOD host authorization"
}

var errUnreachable = errors.New("unreachable")

func (n *fakeNetwork) RoundTrip(r *http.Request) (*http.Response, error) {
	n.requests <- strings.TrimSpace(r.Method + " " + r.URL.Host + " " + r.Header.Get("Authorization"))
	serve, w := n.hosts[r.URL.Host], httptest.NewRecorder()
	if serve == nil {
		return nil, errUnreachable
	}
	serve(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// newClient returns a client with the token "t", and a function that returns the requests since its last call.
func newClient(hosts map[string]http.HandlerFunc, endpoints ...string) (*Client, func() []string) {
	n := &fakeNetwork{hosts, make(chan string, 100)}
	return &Client{Endpoints: endpoints, Token: "t", HTTP: &http.Client{Transport: n}}, func() (sent []string) {
		for len(n.requests) > 0 {
			sent = append(sent, <-n.requests)
		}
		return sent
	}
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "http://elsewhere/")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func master(t *testing.T, id string, term uint64, leader string) http.HandlerFunc {
	st := Status{NodeID: id, Address: id + ":7077", Term: term, State: StateStandby}
	if st.Leader = (&Leader{WebURL: "http://" + leader + "/"}); leader == id {
		st.State, st.LeaseValid = StateAlive, true
	}
	body, err := json.Marshal(st)
	require.NoError(t, err)
	return respond(http.StatusOK, string(body))
}

func requireToken(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") == "" {
		w.WriteHeader(http.StatusUnauthorized)
	}
}

func TestErrors(t *testing.T) {
	c, sent := newClient(map[string]http.HandlerFunc{
		"standby":  respond(409, `{"code":"not_leader","error":"no","leader":{"address":"a:1"}}`),
		"proxy":    respond(502, "<html>"),
		"redirect": respond(302, ""),
		"tls":      respond(400, "Client sent an HTTP request to an HTTPS server.\n"),
		"spark":    respond(200, "<html>"),
		"other":    respond(200, "{}"),
	})
	for host, want := range map[string]Error{
		"standby": {Code: CodeNotLeader, HTTPStatus: 409}, "proxy": {HTTPStatus: 502}, "redirect": {HTTPStatus: 302},
	} {
		err := c.Post(t.Context(), "http://"+host, "/v1/kill", KillRequest{}, &KillResult{})
		var got *Error
		require.ErrorAs(t, err, &got, host)
		assert.Equal(t, want.Code, ErrorCode(err), host)
		assert.Equal(t, want.HTTPStatus, got.HTTPStatus, host)
		assert.NotEmpty(t, got.Message, host)
		assert.Len(t, sent(), 1, "%s: requests", host)
	}
	for host, want := range map[string]error{
		"tls": ErrHTTPSRequired, "spark": ErrNotMaster, "other": ErrNotMaster, "down": errUnreachable,
	} {
		_, err := c.Status(t.Context(), "http://"+host)
		assert.ErrorIs(t, err, want, host)
	}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		c, _ := newClient(map[string]http.HandlerFunc{"a": hang})
		c.Timeout = time.Second
		_, err := c.Status(t.Context(), "http://a")
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestTokenIsSentOnlyWhereNeeded(t *testing.T) {
	hosts := map[string]http.HandlerFunc{"open": respond(200, ""), "closed": requireToken, "worker": requireToken}
	c, sent := newClient(hosts, "http://open", "http://closed")
	var raw []byte
	err := errors.Join(
		c.Get(t.Context(), "http://open", "/", &raw), c.Post(t.Context(), "http://open", "/", nil, &raw),
		c.Get(t.Context(), "http://closed", "/", &raw), c.Get(t.Context(), "http://closed", "/", &raw))
	want := []string{"GET open", "POST open Bearer t", "GET closed", "GET closed Bearer t", "GET closed Bearer t"}
	got := sent()
	require.NoError(t, err)
	assert.Equal(t, want, got, "requests")
	for _, url := range []string{"http://worker/log", "http://closed/json/"} {
		resp, err := (&http.Client{Transport: c}).Get(url)
		require.NoError(t, err)
		resp.Body.Close()
	}
	assert.Equal(t, []string{"GET worker", "GET closed Bearer t"}, sent(), "requests through RoundTrip")
}

// The master would log the refusal of a first attempt without it.
func TestTokenIsSentAtOnceToRoutesForOperators(t *testing.T) {
	for _, path := range []string{"/v1/snapshot", "/v1/debug", "/v1/debug/cpu?seconds=1", "/prefix/v1/snapshot"} {
		c, sent := newClient(map[string]http.HandlerFunc{"a": requireToken}, "http://a")
		require.NoError(t, c.Get(t.Context(), "http://a", path, new([]byte)))
		assert.Equal(t, []string{"GET a Bearer t"}, sent(), "%s: requests", path)
	}
}

func TestTokenIsSentIfAnonymousSlotsAreTaken(t *testing.T) {
	busy := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	c, _ := newClient(map[string]http.HandlerFunc{"a": busy}, "http://a")
	assert.NoError(t, c.Get(t.Context(), "http://a", "/", new([]byte)))
}

func TestTokenIsNotDowngradedToHTTP(t *testing.T) {
	c, sent := newClient(map[string]http.HandlerFunc{"b": requireToken}, "https://a")
	_, getErr := c.Status(t.Context(), "http://b")
	postErr := c.Post(t.Context(), "http://b", "/v1/clear", ClearRequest{}, &ClearResult{})
	assert.ErrorIs(t, getErr, ErrPlaintextToken)
	assert.ErrorIs(t, postErr, ErrPlaintextToken)
	assert.Equal(t, []string{"GET b"}, sent(), "only a request without the token may be sent")
}

func TestFindLeader(t *testing.T) {
	hosts := map[string]http.HandlerFunc{
		"old": master(t, "old", 1, "old"), "new": master(t, "new", 2, "new"),
		"standby": master(t, "standby", 2, "new"), "stale": master(t, "stale", 1, "down"),
	}
	for _, endpoints := range [][]string{{"http://old", "http://down", "http://new"},
		{"http://stale", "http://standby"}} {
		c, _ := newClient(hosts, endpoints...)
		endpoint, st, err := c.FindLeader(t.Context())
		require.NoError(t, err, "%q", endpoints)
		assert.Equal(t, "http://new", endpoint, "%q", endpoints)
		assert.Equal(t, "new", st.NodeID, "%q", endpoints)
	}
	c, _ := newClient(hosts, "http://stale")
	_, _, err := c.FindLeader(t.Context())
	assert.ErrorIs(t, err, ErrNoLeader, "without a leader")
	assert.ErrorIs(t, err, errUnreachable)
}

// Spark's JWSFilter responds with 403 instead of 401, and spark.ssl.standalone.enabled redirects.
func TestClientOfSecuredSparkUI(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "https://master:8480/moved", http.StatusFound)
		} else if r.Header.Get("Authorization") != "Bearer jws" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer s.Close()
	c := &Client{Token: "jws"}
	assert.NoError(t, c.Get(t.Context(), s.URL, "/json/", new([]byte)), "with a JWS")
	err := c.Get(t.Context(), s.URL, "/moved", new([]byte))
	assert.ErrorIs(t, err, ErrHTTPSRequired, "redirect")
	assert.ErrorContains(t, err, "https://master:8480")
}
