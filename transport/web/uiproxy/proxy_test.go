package uiproxy

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/transport/web/httpserver"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startPeer starts a fake worker UI that stores its latest request in seen.
func startPeer(t *testing.T) (s *httptest.Server, seen *http.Request) {
	t.Helper()
	seen = &http.Request{}
	s = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*seen = *r
		switch r.URL.Path {
		case "/away":
			w.Header().Set("Location", "http://elsewhere.example/x")
			w.WriteHeader(http.StatusFound)
		case "/absolute":
			w.Header().Set("Location", "http://"+r.Host+"/jobs/?id=1#top")
			w.WriteHeader(http.StatusFound)
		case "/rooted":
			w.Header().Set("Location", "/jobs/")
			w.WriteHeader(http.StatusFound)
		case "/relative":
			w.Header().Set("Location", "next")
			w.WriteHeader(http.StatusFound)
		case "/closed":
			w.Header().Set("WWW-Authenticate", `Basic realm="peer"`)
			w.WriteHeader(http.StatusUnauthorized)
		case "/large":
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				return
			}
		default:
			w.Header().Set("X-Peer", "yes")
			w.Header().Set("Clear-Site-Data", "*")
			_, _ = io.WriteString(w, "page "+r.URL.RequestURI())
		}
	}))
	t.Cleanup(s.Close)
	return s, seen
}

// newProxy returns a Proxy for the given peers on a master that listens on loopback.
func newProxy(peers map[string]string) *Proxy {
	return New(Options{
		Root: rootAt(""),
		Lookup: func(id string) (Peer, bool) {
			u, ok := peers[id]
			return Peer{URL: u, Host: "127.0.0.1", Source: "127.0.0.1"}, ok
		},
		Client: newClient(),
		WriteError: func(w http.ResponseWriter, _ *http.Request, status int, title, text string) {
			http.Error(w, title+": "+text, status)
		},
		Log: hclog.NewNullLogger(),
	})
}

func get(p *Proxy, target string, header map[string]string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	for k, v := range header {
		r.Header.Set(k, v)
	}
	w := httptest.NewRecorder()
	w.Header().Set("X-Master", "yes")
	p.ServeHTTP(w, r)
	return w
}

func TestG69_ReverseProxy(t *testing.T) {
	peer, seen := startPeer(t)
	p := newProxy(map[string]string{"worker-1": peer.URL})
	w := get(p, "/proxy/worker-1/logPage/?a=b%2Fc", map[string]string{"X-Forwarded-For": "6.6.6.6",
		"X-Forwarded-Context": "/evil", "Upgrade": "websocket", "Connection": "Upgrade"})
	require.Equal(t, 200, w.Code)
	require.Equal(t, "page /logPage/?a=b%2Fc", w.Body.String())
	h := w.Header()
	assert.Empty(t, h.Get("Clear-Site-Data"), "headers that affect the whole origin were forwarded: %v", h)
	assert.Equal(t, "yes", w.Header().Get("X-Peer"), "response headers")
	assert.Empty(t, w.Header().Get("X-Master"))
	h = seen.Header
	assert.Empty(t, h.Get("Upgrade"))
	assert.Equal(t, "192.0.2.1", h.Get("X-Forwarded-For"))
	assert.Equal(t, "/proxy/worker-1", h.Get("X-Forwarded-Context"))
	for path, want := range map[string]string{"/proxy/worker-1/absolute": "/proxy/worker-1/jobs/?id=1#top",
		"/proxy/worker-1/rooted": "/proxy/worker-1/jobs/",
		"/proxy/worker-1/away":   "http://elsewhere.example/x", "/proxy/worker-1/relative": "next",
		"/proxy/worker-1": "/proxy/worker-1/"} {
		assert.Equal(t, want, get(p, path, nil).Header().Get("Location"), path)
	}
	for _, path := range []string{"/proxy/worker-2/", "/proxy/", "/proxy/http:%2F%2Fevil.example/",
		"/proxy/127.0.0.1:8080/"} {
		assert.Equal(t, 404, get(p, path, nil).Code, path)
	}
	large := httptest.NewRequest(http.MethodPost, "/proxy/worker-1/large",
		strings.NewReader(strings.Repeat("x", maxBody+1)))
	rec := httptest.NewRecorder()
	httpserver.LimitBodies(p).ServeHTTP(rec, large)
	assert.Equal(t, http.StatusRequestEntityTooLarge, rec.Code, "a large body")
	peer.Close()
	w = get(p, "/proxy/worker-1/", nil)
	assert.Equal(t, http.StatusBadGateway, w.Code, "stopped peer")
	assert.Equal(t, "yes", w.Header().Get("X-Master"))
}

// A peer that received only the invalid tokens could tell an attacker which guess was right.
func TestG69_AuthorizationIsStripped(t *testing.T) {
	peer, seen := startPeer(t)
	for _, own := range []bool{false, true} {
		p := newProxy(map[string]string{"worker-1": peer.URL})
		p.opts.Secured = own
		w := get(p, "/proxy/worker-1/closed", map[string]string{"Authorization": "Bearer any"})
		assert.Equal(t, !own, seen.Header.Get("Authorization") != "", "whether Authorization reached the peer")
		asked := w.Header().Get("WWW-Authenticate") != ""
		assert.Equal(t, http.StatusUnauthorized, w.Code, "strip %t", own)
		assert.Equal(t, !own, asked, "whether the challenge was forwarded")
	}
}

// The prefix of another proxy in front applies. A path in the registered URL does not.
func TestG69_PathPrefixes(t *testing.T) {
	peer, seen := startPeer(t)
	p := newProxy(map[string]string{"app-1": peer.URL + "/ui/"})
	p.opts.Root = rootAt("/spark")
	w := get(p, "/proxy/app-1/rooted", nil)
	assert.Equal(t, "/rooted", seen.URL.Path)
	assert.Equal(t, "/spark/proxy/app-1/jobs/", w.Header().Get("Location"))
	assert.Equal(t, "/spark/proxy/app-1/", get(p, "/proxy/app-1", nil).Header().Get("Location"))
}

// A registered address must not expose services that only this machine can reach.
func TestG69_ProxyReachesPeersOnly(t *testing.T) {
	peer, seen := startPeer(t)
	port := peer.URL[strings.LastIndex(peer.URL, ":"):]
	for name, c := range map[string]struct{ url, host string }{
		"loopback":         {peer.URL, "127.0.0.1"},
		"name of loopback": {peer.URL, "localhost"},
		"mapped loopback":  {peer.URL, "[::ffff:127.0.0.1]"},
		"metadata service": {"http://worker/", "169.254.169.254"},
		"unspecified":      {peer.URL, "0.0.0.0"},
		"no host":          {peer.URL, ""},
		"user":             {"http://u:p@worker" + port, "worker"},
		"file":             {"file:///etc/passwd", "worker"},
		"no address":       {"", "worker"},
		"broken":           {"http://%zz", "worker"},
	} {
		p := newProxy(nil)
		p.opts.Client.OnLoopback = false
		p.opts.Lookup = func(string) (Peer, bool) { return Peer{URL: c.url, Host: c.host}, true }
		w := get(p, "/proxy/w/", nil)
		assert.Contains(t, []int{403, 404}, w.Code, "%s: %s", name, w.Body)
	}
	assert.Nil(t, seen.URL, "the peer received a request for %v", seen.URL)
}

// startEcho starts a peer that sends its query parameters as response headers.
func startEcho(t *testing.T) *Proxy {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), r.URL.Query())
		if r.URL.Query().Has("Location") {
			w.WriteHeader(http.StatusFound)
		}
	}))
	t.Cleanup(s.Close)
	return newProxy(map[string]string{"app-1": s.URL})
}

func TestOpenProxyPassesCookiesButNoSignIn(t *testing.T) {
	peer, seen := startPeer(t)
	p := newProxy(map[string]string{"app-1": peer.URL})
	for sent, want := range map[string]string{"a=1": "a=1", "a=1; raftmaster_sign_in=x": ""} {
		get(p, "/proxy/app-1/jobs/", map[string]string{"Cookie": sent})
		assert.Equal(t, want, seen.Header.Get("Cookie"), "of %q", sent)
	}
}

func TestSecuredProxyPassesNoCredentials(t *testing.T) {
	peer, seen := startPeer(t)
	p := newProxy(map[string]string{"app-1": peer.URL})
	p.opts.Secured = true
	get(p, "/proxy/app-1/jobs/", map[string]string{
		"Cookie": "raftmaster_sign_in=x; gateway=y", "X-Forwarded-Access-Token": "z", "Accept": "text/html",
	})
	want := []string{
		"Accept", "Accept-Encoding", "Connection", "X-Forwarded-Context", "X-Forwarded-For", "X-Forwarded-Host",
		"X-Forwarded-Proto", masterHeader,
	}
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(seen.Header))); diff != "" {
		t.Errorf("headers at the peer (-want +got):\n%s", diff)
	}
	p = startEcho(t)
	p.opts.Secured = true
	assert.Nil(t, get(p, "/proxy/app-1/?Set-Cookie=raftmaster_sign_in%3Dforged", nil).Header()["Set-Cookie"],
		"the peer set the master's cookie")
}

func TestSecuredProxyConfinesPages(t *testing.T) {
	p := startEcho(t)
	p.opts.Secured, p.opts.Root = true, rootAt("/spark")
	h := get(p, "/proxy/app-1/?Content-Security-Policy=default-src+*&Cross-Origin-Opener-Policy=same-origin",
		nil).Header()
	policies := h["Content-Security-Policy"]
	require.Len(t, policies, 2)
	assert.Empty(t, h.Get("Cross-Origin-Opener-Policy"))
	assert.Regexp(t, `^connect-src \*:\*/spark/proxy/app-1/;`, policies[1])
	for to, stays := range map[string]bool{
		"/jobs/?id=1": true, "/../../": false, "/%2e%2e/%2E%2e/": false, "../../": false, `\action`: false,
		"http://master:8080/": false, "//master/": false, "http:/action": true, "": false,
	} {
		w := get(p, "/proxy/app-1/?Location="+url.QueryEscape(to), nil)
		h := w.Header()
		assert.Equal(t, stays, h["Location"] != nil, "redirect to %q: %d %v", to, w.Code, h)
		assert.Equal(t, stays, h["Refresh"] == nil, "redirect to %q: %d %v", to, w.Code, h)
		assert.Equal(t, stays, w.Code == http.StatusFound, "redirect to %q: %d %v", to, w.Code, h)
	}
}

func rootAt(root string) func(*http.Request) string {
	return func(*http.Request) string { return root }
}
