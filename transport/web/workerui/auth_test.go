package workerui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/web/webauth"
)

type oneToken string

func (o oneToken) Find(given string) (webauth.Token, bool) {
	return webauth.Token{}, given == string(o)
}
func (o oneToken) Named(string) (webauth.Token, bool) { return webauth.Token{}, true }
func (o oneToken) ReadsNeedToken() bool               { return true }

func TestPagesRequireCredential(t *testing.T) { synctest.Test(t, testPagesRequireCredential) }

func testPagesRequireCredential(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", "private")
	const query = "/?appId=app-1&executorId=0&logType=stderr"
	pages := []string{"/", "/json/", "/log" + query, "/logPage" + query, "/download" + query}

	f.opts.Auth.Tokens = oneToken("good")
	for _, path := range pages {
		for header, want := range map[string]int{"": 401, "Bearer bad": 401, "Bearer good": 200} {
			assert.Equal(t, want, f.do(http.MethodGet, path, "Authorization", header).Code, "%s with %q", path, header)
		}
	}
	for path, open := range map[string]bool{
		"/metrics/json/": true, "/metrics/../json/": false, "/metrics/..%2fjson/": false, "/metrics/%2e%2e/json/": false,
	} {
		w := f.get(path)
		assert.Equal(t, open, w.Code == http.StatusOK, "%s: %d", path, w.Code)
	}

	f.opts.Auth = webauth.Config{JWSKey: make([]byte, 32)}
	for _, path := range append(pages, "/metrics/json/") {
		w := f.get(path)
		mustContain(t, w.Body.String(), "Authorization header is missing.")
		assert.Equal(t, http.StatusForbidden, w.Code, "%s under JWSFilter", path)
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		assert.Equal(t, http.StatusOK, f.get(path).Code, "%s must be open", path)
	}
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
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.opts.Auth.Tokens = oneToken("good")
		h := NewHandler(f.opts, f.backend)
		done := make(chan struct{})
		var outsiders sync.WaitGroup
		for i := range 100 {
			r := httptest.NewRequest(http.MethodGet, "/metrics/prometheus/", nil)
			r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", i%10)
			outsiders.Go(func() { h.ServeHTTP(unreadResponse{httptest.NewRecorder(), done}, r) })
		}
		synctest.Wait()
		r := httptest.NewRequest(http.MethodGet, "/json/", nil)
		r.Header.Set("Authorization", "Bearer good")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, http.StatusOK, w.Code, "status")
		close(done)
		outsiders.Wait()
	})
}

func TestNoRouteReadsABody(t *testing.T) {
	f := newFixture(t)
	h := NewHandler(f.opts, f.backend)
	for _, pattern := range h.patterns {
		for _, contentType := range []string{"multipart/form-data; boundary=b", "application/x-www-form-urlencoded"} {
			for _, method := range []string{http.MethodGet, http.MethodPost} {
				body := strings.NewReader("a")
				r := httptest.NewRequest(method, strings.TrimSuffix(pattern, "{$}"), body)
				r.Header.Set("Content-Type", contentType)
				h.ServeHTTP(httptest.NewRecorder(), r)
				assert.NotZero(t, body.Len(), "%s %s reads %s", method, pattern, contentType)
			}
		}
	}
}

// As in Spark, the header is sent over HTTPS only.
func TestStrictTransportSecurity(t *testing.T) {
	f := newFixture(t)
	f.opts.StrictTransportSecurity = "max-age=60"
	for url, want := range map[string]string{"https://w/": "max-age=60", "http://w/": ""} {
		assert.Equal(t, want, f.get(url).Header().Get("Strict-Transport-Security"), url)
	}
}
