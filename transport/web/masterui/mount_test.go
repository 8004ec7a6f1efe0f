package masterui

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var ownLink = regexp.MustCompile(`(?:href|src|action)="(/[^"]*)"`)

func getWithContext(f *fixture, path, context string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("X-Forwarded-Context", context)
	return f.do(r)
}

func TestPagesBelowAPrefix(t *testing.T) {
	const root = "/user/a%40b/proxy/8080"
	for name, c := range map[string]struct {
		base, proxyURL, header string
	}{
		"proxyBase":                      {base: root + "/"},
		"proxyBase without a slash":      {base: root[1:]},
		"proxyBase as a URL":             {base: "https://hub.example" + root},
		"header":                         {header: root + "/"},
		"proxyBase before the header":    {base: root, header: "/other"},
		"reverseProxyUrl before the two": {proxyURL: root, base: "/other", header: "/other"},
	} {
		f := newFixture(leaderStatus())
		f.opts.Details, f.opts.ReverseProxy = newDetails(), true
		f.opts.ProxyBase, f.opts.ReverseProxyURL = c.base, c.proxyURL
		for _, path := range []string{"/", "/workers/", "/apps/", "/app/?appId=app-1", "/masters/", "/no/such/page"} {
			links := ownLink.FindAllStringSubmatch(getWithContext(f, path, c.header).Body.String(), -1)
			assert.NotEmpty(t, links, "%s: %s has no links", name, path)
			for _, link := range links {
				require.Regexp(t, "^"+regexp.QuoteMeta(root+"/"), link[1], "%s: a link of %s", name, path)
			}
		}
		for path, want := range map[string]string{"/json": root + "/json/", "/search/?q=app-1": root + "/app/?appId=app-1"} {
			assert.Equal(t, want, getWithContext(f, path, c.header).Header().Get("Location"), "%s: %s", name, path)
		}
		// Only a configured prefix is removed from a request, or a header could choose another route.
		want := http.StatusOK
		if c.base == "" {
			want = http.StatusNotFound
		}
		assert.Equal(t, want, getWithContext(f, root+"/json/", c.header).Code, "%s: a request with the prefix", name)
	}
}

// The request to the peer has another path and prefix than the caller's.
func TestErrorPagesOfTheProxyLinkToTheConsole(t *testing.T) {
	stopped := httptest.NewServer(nil)
	stopped.Close()
	for _, root := range []string{"", "/spark"} {
		f := newFixture(leaderStatus())
		f.opts.ReverseProxy = true
		f.opts.Details = &fakeDetails{ui: map[string]string{"refused": "http://w:8080", "stopped": stopped.URL}}
		f.opts.Peers.Masters = func() []string { return []string{"127.0.0.1:8080"} }
		for id, status := range map[string]int{
			"unknown": http.StatusNotFound, "refused": http.StatusForbidden, "stopped": http.StatusBadGateway,
		} {
			w := getWithContext(f, "/proxy/"+id+"/jobs/", root)
			page := w.Body.String()
			assert.Equal(t, status, w.Code, id)
			assert.Contains(t, page, `href="`+root+`/static/console.css`, id)
			assert.Contains(t, page, `href="`+root+`/">Main page`, id)
			assert.NotContains(t, page, "csrfToken", "%s: a proxied page can read the errors below its path", id)
		}
	}
}

func TestForwardedContextCannotInject(t *testing.T) {
	f := newFixture(leaderStatus())
	want := ownLink.FindString(f.get("/").Body.String())
	for _, header := range []string{
		"//evil.example", "https://evil.example/x", `/\evil.example`, "javascript:alert(1)", `/"><script>`, "/a'b",
		"/a;Domain=evil.example", "/a b", "/a,/b", "/a?b", "/a#b", "/..//evil.example", "/a/%2e%2E", "/%2Fevil.example",
		"/\t/evil.example", "/%zz", "/*", "/" + strings.Repeat("a", 5000),
	} {
		assert.Equal(t, want, ownLink.FindString(getWithContext(f, "/", header).Body.String()), "%.30q", header)
		assert.Equal(t, "/json/", getWithContext(f, "/json", header).Header().Get("Location"), "%.30q", header)
	}
}

// The script of a proxied page can set the header, and would be redirected out of the path that confines it.
func TestSecuredProxyIgnoresForwardedContext(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details, f.opts.ReverseProxy, f.opts.Tokens = newDetails(), true, adminToken("secret")
	assert.Equal(t, "/json/", getWithContext(f, "/json", "/x").Header().Get("Location"))
}

func TestSignInBehindAProxy(t *testing.T) {
	const origin = "https://gateway.example"
	for name, c := range map[string]struct {
		base, redirectURI string
		header            map[string]string
	}{
		"host of proxyBase":        {base: origin + "/spark", header: map[string]string{}},
		"host of proxyRedirectUri": {base: "/spark", redirectURI: origin, header: map[string]string{}},
		"the browser's word":       {base: "/spark", header: map[string]string{"Sec-Fetch-Site": "same-origin"}},
		"headers": {header: map[string]string{
			"X-Forwarded-Context": "/spark", "X-Forwarded-Host": "gateway.example, inner.example",
		}},
	} {
		f := newForms(func(o *Options) {
			withTwoTokens(o)
			o.ProxyBase, o.ProxyRedirectURI = c.base, c.redirectURI
		})
		c.header["Origin"] = origin
		w := f.send(http.MethodPost, "/sign-in/", url.Values{"token": {"act"}}, c.header)
		assert.Equal(t, "/spark/", w.Header().Get("Location"), "%s: %d", name, w.Code)
		assert.Contains(t, w.Header().Get("Set-Cookie"), "Path=/spark/;", "%s: %d", name, w.Code)
	}
}

func TestProxyRedirectURI(t *testing.T) {
	f := newForms(func(o *Options) { o.ProxyBase, o.ProxyRedirectURI = "/spark", "https://gateway.example/a/" })
	const want = "https://gateway.example/a/spark/"
	assert.Equal(t, want+"json/", f.send(http.MethodGet, "/json", nil, nil).Header().Get("Location"))
	kill := url.Values{"id": {"driver-1"}, "terminate": {"true"}, "csrfToken": {f.h.csrfToken}}
	assert.Equal(t, want, f.send(http.MethodPost, "/driver/kill/", kill, nil).Header().Get("Location"))
}
