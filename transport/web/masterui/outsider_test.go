package masterui

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/web/httpserver"
)

// largeBody is a request body of 2 MiB that counts the bytes read from it.
type largeBody struct {
	io.Reader
	read int
}

func newLargeBody(prefix string) *largeBody {
	return &largeBody{Reader: io.MultiReader(strings.NewReader(prefix), strings.NewReader(filler))}
}

var filler = strings.Repeat("x", 2<<20)

func (b *largeBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.read += n
	return n, err
}

// An outsider's body is read only as the form of a sign-in, and an operator's only up to the default limit.
func TestEveryRouteLimitsItsBody(t *testing.T) {
	bodies := map[string]string{
		"multipart/form-data; boundary=b":   "--b\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n",
		"application/x-www-form-urlencoded": "a=",
		"application/json":                  `{"id":"`,
	}
	full, _ := newFullHandler()
	for _, readsNeedToken := range []bool{true, false} {
		opts := full.opts
		opts.Tokens = fakeTokens{byValue: twoTokens, reads: readsNeedToken}
		server := httpserver.LimitBodies(NewHandler(opts))
		for _, pattern := range full.patterns {
			path := strings.NewReplacer("{$}", "", "{name}", "drain").Replace(pattern)
			for contentType, prefix := range bodies {
				for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut} {
					read := func(authorization string) int {
						body := newLargeBody(prefix)
						r := httptest.NewRequest(method, path, body)
						r.Header.Set("Content-Type", contentType)
						r.Header.Set("Authorization", authorization)
						server.ServeHTTP(httptest.NewRecorder(), r)
						return body.read
					}
					limit := httpserver.MaxBodyBytes + 1
					if method != http.MethodPost || strings.HasPrefix(contentType, "multipart/") {
						limit = 0
					}
					n := read("Bearer act")
					assert.LessOrEqual(t, n, limit,
						"%s %s, %s: read %d bytes from an operator", method, path, contentType, n)
					if path != signInPath {
						limit = 0
					}
					n = read("")
					assert.LessOrEqual(t, n, limit,
						"%s %s, %s: read %d bytes from an outsider", method, path, contentType, n)
				}
			}
		}
	}
}

func TestValidTokenIsNeverRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newForms(func(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens, reads: true} })
		try := func(token string) (status int, delayed bool) {
			start := time.Now()
			w := call(f.h, http.MethodGet, "/v1/leader", localCaller, "bearer "+token, "")
			return w.Code, time.Since(start) > 0
		}
		for i := range 50 {
			status, delayed := try(fmt.Sprint("guess", i))
			require.Equal(t, http.StatusUnauthorized, status, "guess %d", i)
			require.True(t, delayed, "guess %d was not delayed", i)
			status, delayed = try("act")
			require.Equal(t, http.StatusOK, status, "after guess %d", i)
			require.False(t, delayed, "the valid token was delayed after guess %d", i)
		}
		// A browser repeats a saved password, even after its token has been replaced.
		header, _ := f.signIn(t, "look")
		header["Authorization"] = "Basic YTpvbGQ="
		assert.Equal(t, http.StatusOK, f.send(http.MethodGet, "/", nil, header).Code, "a sign-in with an old password")
	})
}

// unreadResponse belongs to a client that does not read until done is closed.
type unreadResponse struct {
	http.ResponseWriter
	done <-chan struct{}
}

func (u unreadResponse) Write(b []byte) (int, error) {
	<-u.done
	return len(b), nil
}

func TestOutsiderCannotTakeTheSlotsOfOthers(t *testing.T) {
	for _, c := range []struct {
		readsNeedToken     bool
		unread, path, auth string
	}{
		{true, "/metrics/master/prometheus/", "/v1/status", "bearer look"},
		{true, "/metrics/master/json/", "/metrics/master/prometheus/", ""},
		{false, "/metrics/master/prometheus/", "/v1/status", ""},
		{false, "/json/", "/v1/status", "bearer look"},
		{false, "/v1/logs", "/v1/logs", "bearer act"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newForms(func(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens, reads: c.readsNeedToken} })
			done := make(chan struct{})
			var outsiders sync.WaitGroup
			for i := range 100 {
				r := httptest.NewRequest(http.MethodGet, c.unread, nil)
				r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", i%10)
				outsiders.Go(func() { f.h.ServeHTTP(unreadResponse{httptest.NewRecorder(), done}, r) })
			}
			synctest.Wait()
			assert.Equal(t, http.StatusOK, call(f.h, http.MethodGet, c.path, "192.0.2.1:2", c.auth, "").Code, "%+v", c)
			close(done)
			outsiders.Wait()
		})
	}
}

// countingState counts its checks, each of which takes as long as given.
type countingState struct {
	State
	duration time.Duration
	checks   atomic.Int32
}

func (s *countingState) Check(context.Context) {
	s.checks.Add(1)
	time.Sleep(s.duration)
}

func TestChecksAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(leaderStatus())
		state := &countingState{State: f.state, duration: 10 * time.Millisecond}
		f.opts.State = state
		h := NewHandler(f.opts)
		end := time.Now().Add(time.Second)
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				for time.Now().Before(end) {
					before := state.checks.Load()
					w := call(h, http.MethodGet, "/v1/status?check=true", fmt.Sprintf("192.0.2.%d:1", i), "", "")
					assert.Equal(t, http.StatusOK, w.Code)
					assert.NotEqual(t, before, state.checks.Load(), "no check began after the request")
				}
			})
		}
		callers.Wait()
		assert.LessOrEqual(t, state.checks.Load(), int32(15), "checks in a second")
	})
}

func TestSignInsAndRefusalsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		f := newForms(func(o *Options) {
			o.Tokens = fakeTokens{byValue: twoTokens, reads: true}
			o.Log = hclog.New(&hclog.LoggerOptions{Output: &log})
			o.Now = time.Now
		})
		// twice expects lines in the log for two equal requests.
		twice := func(lines int, want string, send func()) {
			t.Helper()
			log.Reset()
			send()
			send()
			got := log.String()
			assert.Equal(t, lines, strings.Count(got, "\n"), "lines in:\n%s", got)
			assert.Equal(t, lines, strings.Count(got, want), "lines with %q in:\n%s", want, got)
			assert.NotContains(t, got, "guess")
		}
		twice(2, "signed in: caller=ops", func() { f.signIn(t, "act") })
		twice(1, "signed in: caller=grafana", func() { f.signIn(t, "look") })
		for _, path := range []string{"/v1/kill", "/app/kill/", "/action/drain"} {
			time.Sleep(2 * time.Minute)
			call(f.h, http.MethodPost, path, remoteCaller, "", "{}") // An outsider does not use up a reader's line.
			twice(1, "request refused: caller=grafana", func() {
				call(f.h, http.MethodPost, path, remoteCaller, "bearer look", "{}")
			})
		}
		twice(1, "request refused: caller=anonymous", func() { call(f.h, http.MethodGet, "/", "192.0.2.1:1", "", "") })
		twice(1, "invalid token", func() { call(f.h, http.MethodGet, "/v1/apps", "192.0.2.2:1", "bearer guess", "") })
		twice(1, "invalid token", func() { f.send(http.MethodPost, signInPath, url.Values{"token": {"guess"}}, nil) })
	})
}
