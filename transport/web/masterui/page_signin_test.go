package masterui

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func withTwoTokens(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens, reads: true} }

// visitor returns the headers of a browser on another machine, with further ones as names and values.
func visitor(more ...string) map[string]string {
	return with(map[string]string{"caller": remoteCaller, "User-Agent": "Mozilla/5.0"}, more...)
}

func with(header map[string]string, more ...string) map[string]string {
	header = maps.Clone(header)
	for i := 0; i < len(more); i += 2 {
		header[more[i]] = more[i+1]
	}
	return header
}

var csrfField = regexp.MustCompile(`name="csrfToken" value="(\w+)"`)

// signIn returns the headers of a signed-in browser, and the CSRF token of its pages.
func (f *forms) signIn(t *testing.T, token string) (header map[string]string, csrf string) {
	t.Helper()
	w := f.send(http.MethodPost, "/sign-in/", url.Values{"token": {token}}, visitor())
	require.Equal(t, http.StatusSeeOther, w.Code, "sign-in: %s", w.Body)
	cookie := w.Result().Cookies()[0]
	header = visitor("Cookie", cookie.Name+"="+cookie.Value)
	return header, csrfField.FindStringSubmatch(f.send(http.MethodGet, "/", nil, header).Body.String())[1]
}

func TestBrowserGetsSignInPageAndScriptGetsChallenge(t *testing.T) {
	f := newForms(withTwoTokens)
	for _, path := range []string{"/", "/app/?appId=app-1", "/v1/status"} {
		for agent, basic := range map[string]bool{"Mozilla/5.0": false, "Wget": true} {
			w := f.send(http.MethodGet, path, nil, visitor("User-Agent", agent))
			page := w.Body.String()
			challenge := w.Header().Get("WWW-Authenticate")
			assert.Equal(t, http.StatusUnauthorized, w.Code, "%s for %s", path, agent)
			assert.Equal(t, basic, strings.HasPrefix(challenge, "Basic"),
				"%s for %s: challenge %q", path, agent, challenge)
			assert.NotContains(t, page, "10.0.0.1", "%s for %s", path, agent)
			assert.NotContains(t, page, "csrfToken", "%s for %s", path, agent)
			if !basic && path != "/v1/status" {
				mustContain(t, page, `action="/sign-in/"`, `value="`+path+`"`)
			}
		}
	}
	for _, path := range []string{"/sign-in/", "/static/console.css"} {
		assert.Equal(t, http.StatusOK, f.send(http.MethodGet, path, nil, visitor()).Code, path)
	}
}

func TestSignInStaysOnThisSite(t *testing.T) {
	for _, root := range []string{"", "/spark"} {
		f := newForms(func(o *Options) {
			withTwoTokens(o)
			o.ReverseProxy, o.ReverseProxyURL = true, "https://portal.example"+root
		})
		for next, want := range map[string]string{
			"": "/", "/apps/?state=RUNNING": "/apps/?state=RUNNING", "https://evil.example/x": "/x",
			"//evil.example": "/", "///evil.example": "/evil.example", `/\evil.example`: "/%5Cevil.example",
			"/\t/evil.example": "/", "javascript:alert(1)": "/", "/../..//evil.example": "/evil.example",
			"/%2Fevil.example": "/%2Fevil.example", "%zz": "/", "/.//evil.example": "/evil.example",
		} {
			w := f.send(http.MethodPost, "/sign-in/", url.Values{"token": {"act"}, "next": {next}}, visitor())
			require.Equal(t, root+want, w.Header().Get("Location"), "next=%q", next)
			assert.Equal(t, root+"/", w.Result().Cookies()[0].Path, "next=%q", next)
		}
	}
}

func TestSignInRefusals(t *testing.T) {
	f := newForms(withTwoTokens)
	try := func(path, token string, header map[string]string, want int) {
		t.Helper()
		w := f.send(http.MethodPost, path, url.Values{"token": {token}}, header)
		assert.Equal(t, want, w.Code, "%s with %q", path, token)
		assert.Empty(t, w.Result().Cookies(), "%s with %q", path, token)
		assert.Contains(t, w.Body.String(), "Not signed in", "%s with %q", path, token)
	}
	try("/sign-in/", "act", visitor("Origin", "http://evil.example"), http.StatusForbidden)
	try("/sign-in/?token=act", "", visitor(), http.StatusUnauthorized)
	try("/sign-in/", "wrong", visitor(), http.StatusUnauthorized)
}

func TestSignOutNeedsCSRFToken(t *testing.T) {
	f := newForms(withTwoTokens)
	header, csrf := f.signIn(t, "look")
	mustContain(t, f.send(http.MethodGet, "/", nil, header).Body.String(), "grafana", "read only", "Sign out")
	for token, removed := range map[string]bool{"": false, f.h.csrfToken: false, csrf: true} {
		cookies := f.send(http.MethodPost, "/sign-out/", url.Values{"csrfToken": {token}}, header).Result().Cookies()
		assert.Equal(t, removed, len(cookies) == 1 && cookies[0].MaxAge < 0, "CSRF token %q: %v", token, cookies)
	}
}

func TestSignInCannotChangeThroughAPI(t *testing.T) {
	f := newForms(withTwoTokens)
	header, csrf := f.signIn(t, "act")
	for path, want := range map[string]int{"/v1/status": http.StatusOK, "/v1/debug": http.StatusUnauthorized} {
		assert.Equal(t, want, f.send(http.MethodGet, path, nil, header).Code, path)
	}
	w := f.send(http.MethodPost, "/v1/clear", nil,
		with(header, "Content-Type", "application/json", "X-CSRF-Token", csrf))
	assert.Equal(t, http.StatusUnauthorized, w.Code, "POST /v1/clear")
	assert.Zero(t, f.ops.clears)
}

// No response that a proxied page can request may contain the sign-in's CSRF token.
func TestProxiedPagesCannotUseSignIn(t *testing.T) {
	f := newForms(func(o *Options) { withTwoTokens(o); o.ReverseProxy = true })
	header, csrf := f.signIn(t, "act")
	script := with(header, "Sec-Fetch-Mode", "cors")
	for path, want := range map[string]int{
		"/": 403, "/sign-in/": 403, "/v1/status": 403, "/metrics/master/unknown": 403, "/static/unknown": 404,
		"/proxy/unknown/": 404, "/proxy/app-1/|/..%2f..%2f..%2f": 403, "/proxy/app-1/jobs/job/kill/": 401,
	} {
		w := f.send(http.MethodGet, path, nil, script)
		page := w.Body.String()
		assert.Equal(t, want, w.Code, path)
		assert.NotContains(t, page, csrf, path)
		assert.NotContains(t, page, "10.0.0.1", path)
		if want == 401 {
			assert.Regexp(t, `^Basic`, w.Header().Get("WWW-Authenticate"), path)
		}
	}
	for _, own := range []map[string]string{
		with(script, "X-CSRF-Token", csrf), with(header, "Sec-Fetch-Mode", "navigate"),
	} {
		w := f.send(http.MethodGet, "/", nil, own)
		assert.Equal(t, http.StatusOK, w.Code, "%v", own)
		assert.Equal(t, "same-origin", w.Header().Get("Cross-Origin-Opener-Policy"), "%v", own)
	}
}
