package workerui

import (
	"net/http"
	"testing"

	"raftmaster/transport/web/webauth"
)

type oneToken string

func (o oneToken) Find(given string) (webauth.Token, bool) {
	return webauth.Token{}, given == string(o)
}
func (o oneToken) Named(string) (webauth.Token, bool) { return webauth.Token{}, true }
func (o oneToken) ReadsNeedToken() bool               { return true }

func TestPagesRequireCredential(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", "private")
	const query = "/?appId=app-1&executorId=0&logType=stderr"
	pages := []string{"/", "/json/", "/log" + query, "/logPage" + query, "/download" + query}

	f.opts.Auth.Tokens = oneToken("good")
	for _, path := range pages {
		for header, want := range map[string]int{"": 401, "Bearer bad": 401, "Bearer good": 200} {
			if w := f.do(http.MethodGet, path, "Authorization", header); w.Code != want {
				t.Errorf("%s with %q: got %d, want %d", path, header, w.Code, want)
			}
		}
	}
	for path, open := range map[string]bool{
		"/metrics/json/": true, "/metrics/../json/": false, "/metrics/..%2fjson/": false, "/metrics/%2e%2e/json/": false,
	} {
		if w := f.get(path); (w.Code == http.StatusOK) != open {
			t.Errorf("%s: %d", path, w.Code)
		}
	}

	f.opts.Auth = webauth.Config{JWSKey: make([]byte, 32)}
	for _, path := range append(pages, "/metrics/json/") {
		w := f.get(path)
		if mustContain(t, w.Body.String(), "Authorization header is missing."); w.Code != http.StatusForbidden {
			t.Errorf("%s under JWSFilter: %d", path, w.Code)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		if w := f.get(path); w.Code != http.StatusOK {
			t.Errorf("%s must be open: %d", path, w.Code)
		}
	}
}
