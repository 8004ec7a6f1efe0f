package masterui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var jwsKey = []byte(strings.Repeat("k", 32))

// jwsOf returns the auth argument of call for a JWS.
func jwsOf(t *testing.T, subject string) string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": subject}).SignedString(jwsKey)
	require.NoError(t, err)
	return "bearer " + token
}

func TestAuthenticateAloneAllowsNoChangeFromLoopback(t *testing.T) {
	h, changed := newFullHandler()
	h.opts.Tokens, h.opts.Authenticate = nil, true
	h = NewHandler(h.opts)
	refused := 0
	for _, pattern := range h.patterns {
		path := strings.NewReplacer("{$}", "", "{name}", "config").Replace(pattern) +
			"?terminate=true&id=app-1&host=h&csrfToken=" + h.csrfToken
		method := http.MethodPost
		if operatorOnlyReads[pattern] {
			method = http.MethodGet
		}
		switch w := call(h, method, path, localCaller, "", "{}"); {
		case w.Code == http.StatusForbidden && strings.Contains(w.Body.String(), "--token-file"):
			refused++
		default:
			assert.Contains(t, []int{http.StatusMethodNotAllowed, http.StatusNotFound}, w.Code,
				"%s %s: %.100s", method, pattern, w.Body)
		}
	}
	require.Zero(t, changed())
	assert.GreaterOrEqual(t, refused, 30)
	assert.Equal(t, http.StatusOK, call(h, http.MethodGet, "/v1/status", remoteCaller, "", "").Code, "reading")
}

func TestJWSFilterCoversAllButProbes(t *testing.T) {
	h, _ := newFullHandler()
	h.opts.Tokens, h.opts.JWSKey = nil, jwsKey
	h = NewHandler(h.opts)
	for _, pattern := range h.patterns {
		path := strings.NewReplacer("{$}", "", "{name}", "config").Replace(pattern)
		status, text := http.StatusForbidden, "Authorization header is missing."
		if openPaths[path] {
			status, text = http.StatusOK, ""
		} else if path == "/static/" {
			status, text = http.StatusNotFound, "" // open, but not a file
		} else if strings.HasPrefix(path, "/v1/") {
			status, text = http.StatusUnauthorized, "JWS"
		}
		w := call(h, http.MethodGet, path, localCaller, "", "")
		assert.Equal(t, status, w.Code, path)
		assert.Contains(t, w.Body.String(), text, path)
		assert.Equal(t, "no-cache, no-store, must-revalidate", w.Header().Get("Cache-Control"), path)
	}
}

// A JWS allows what it allows in Spark. It allows the other changes only if there is no token file.
func TestRightsOfJWS(t *testing.T) {
	for _, tokens := range []bool{false, true} {
		var done []Action
		f := newForms(func(o *Options) {
			o.JWSKey, o.OnAction = jwsKey, func(a Action) { done = append(done, a) }
			if tokens {
				o.Tokens = fakeTokens{byValue: twoTokens}
			}
		})
		operator := map[bool]int{false: http.StatusOK, true: http.StatusForbidden}[tokens]
		for request, want := range map[string]int{
			"GET /json/": 200, "GET /v1/status": 200, "POST /app/kill/?id=app-1&terminate=true": 302,
			"POST /v1/clear": operator, "GET /log/?self": operator, "GET /v1/debug": operator,
		} {
			method, path, _ := strings.Cut(request, " ")
			assert.Equal(t, want, call(f.h, method, path, remoteCaller, jwsOf(t, "etl"), "{}").Code,
				"token file %t, %s", tokens, request)
		}
		require.NotEmpty(t, done)
		assert.Equal(t, "jws:etl", done[0].Actor)
		w := call(f.h, http.MethodGet, "/json/", remoteCaller, "basic look", "")
		assert.Equal(t, tokens, w.Code == 200, "token file %t, reading with a token: %d", tokens, w.Code)
	}
}

func TestLogRequiresOperatorOnEveryRoute(t *testing.T) {
	f := newForms(func(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens} })
	for _, path := range []string{"/log/?self&logType=stderr", "/logPage/?self&logType=stderr", "/v1/debug"} {
		for auth, want := range map[string]int{"": 401, "bearer look": 403, "bearer act": 200} {
			assert.Equal(t, want, call(f.h, http.MethodGet, path, localCaller, auth, "").Code, "%s with %q", path, auth)
		}
	}
}

func TestProxyIsNoWayAroundCredentials(t *testing.T) {
	var reached atomic.Int64
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reached.Add(1)
		if r.URL.Path == "/jobs/" && r.Header.Get("X-Page-Token") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, r.Header.Get("Authorization"))
	}))
	defer peer.Close()
	handler := func(change func(*Options)) *Handler {
		return newForms(func(o *Options) {
			o.ReverseProxy, o.Details = true, &fakeDetails{ui: map[string]string{"w": peer.URL}}
			change(o)
		}).h
	}
	open, closed := handler(func(*Options) {}), handler(func(o *Options) { o.Authenticate = true })
	tokens := handler(func(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens} })
	for _, request := range []string{
		"POST /any", "GET /jobs/job/kill/?id=1", "GET /stages/stage/%6Bill;x", "GET /jobs/hold/",
		"GET /json/", "GET /environment/", "GET /api/v1/applications/w/environment",
	} {
		method, path, _ := strings.Cut(request, " ")
		for i, c := range []struct {
			h    *Handler
			auth string
			want int
		}{{open, "", 200}, {closed, "", 403}, {tokens, "", 401}, {tokens, "bearer look", 403}, {tokens, "basic act", 200}} {
			w := call(c.h, method, "/proxy/w"+path, localCaller, c.auth, "")
			assert.Equal(t, c.want, w.Code, "%s, case %d: %.40s", request, i, w.Body)
			assert.Equal(t, c.want == 200, reached.Swap(0) > 0, "%s, case %d: whether the peer was reached", request, i)
			if c.want == 200 {
				assert.Empty(t, w.Body.String(), "%s, case %d", request, i)
			}
		}
	}
	w := call(tokens, http.MethodGet, "/proxy/w/jobs/", localCaller, "", "")
	assert.Equal(t, http.StatusUnauthorized, w.Code, "a closed page without a token")
	assert.NotEmpty(t, w.Header().Get("WWW-Authenticate"))
	assert.Equal(t, http.StatusOK, call(tokens, http.MethodGet, "/proxy/w/jobs/", localCaller, "basic look", "").Code,
		"a closed page with a token")
}

// newProxyingMaster returns a master with tokens, and a peer "w" that serves every path.
func newProxyingMaster(t *testing.T) *forms {
	peer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(peer.Close)
	return newForms(func(o *Options) {
		withTwoTokens(o)
		o.ReverseProxy = true
		o.Details = &fakeDetails{ui: map[string]string{"w": peer.URL}}
	})
}

func TestProxiedConfigurationNeedsSignInOfOperator(t *testing.T) {
	f := newProxyingMaster(t)
	reader, _ := f.signIn(t, "look")
	w := f.send(http.MethodGet, "/proxy/w/environment/", nil, reader)
	require.Equal(t, http.StatusForbidden, w.Code, "status for a reader")
	mustContain(t, w.Body.String(), "configuration or command line", "role operate", "Sign in with another token")

	operator, _ := f.signIn(t, "act")
	w = f.send(http.MethodGet, "/proxy/w/environment/", nil, operator)
	require.Equal(t, http.StatusOK, w.Code, "status for an operator")
}

func TestProxyRefusesServiceWorkers(t *testing.T) {
	f := newProxyingMaster(t)
	operator, _ := f.signIn(t, "act")
	for name, value := range map[string]string{"Service-Worker": "script", "Sec-Fetch-Dest": "serviceworker"} {
		w := f.send(http.MethodGet, "/proxy/w/static/worker.js", nil, with(operator, name, value))
		require.Equal(t, http.StatusForbidden, w.Code, "status with %s", name)
	}
}

func TestOriginOfProxiedPagesCannotFrameConsole(t *testing.T) {
	opts := newProxyingMaster(t).h.opts
	for site, ancestors := range map[string]string{"": "'none'", "https://portal.example": "https://portal.example"} {
		for _, policy := range []bool{true, false} {
			opts.AllowFramingFrom = site
			opts.ContentSecurityPolicy = policy
			head := call(NewHandler(opts), http.MethodGet, "/", remoteCaller, "bearer act", "").Header()
			require.Equal(t, "DENY", head.Get("X-Frame-Options"))
			require.Contains(t, head.Get("Content-Security-Policy"), "frame-ancestors "+ancestors+";")
		}
	}
}
