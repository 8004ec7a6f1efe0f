package masterui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/web/httpserver"
)

// fakeOperations records its requests.
type fakeOperations struct {
	kills         []adminapi.KillRequest
	decommissions []adminapi.DecommissionRequest
	drains        []adminapi.DrainRequest
	exclusions    []adminapi.ClearExclusionsRequest
	sharings      []adminapi.SharingRequest
	clears        int
	err           error
}

func (f *fakeOperations) Kill(_ context.Context, req adminapi.KillRequest) (adminapi.KillResult, error) {
	f.kills = append(f.kills, req)
	return adminapi.KillResult{Kind: req.Kind, ID: req.ID, Done: true}, f.err
}

func (f *fakeOperations) Decommission(
	_ context.Context, req adminapi.DecommissionRequest,
) (adminapi.WorkerChange, error) {
	f.decommissions = append(f.decommissions, req)
	return adminapi.WorkerChange{Changed: 1}, f.err
}

func (f *fakeOperations) Drain(_ context.Context, req adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	f.drains = append(f.drains, req)
	return adminapi.WorkerChange{Changed: 1}, f.err
}

func (f *fakeOperations) SetSharing(_ context.Context, req adminapi.SharingRequest) (adminapi.SharingChange, error) {
	f.sharings = append(f.sharings, req)
	setting := adminapi.SharingSetting{On: req.On, GraceMillis: 60_000}
	return adminapi.SharingChange{SharingSetting: setting, Changed: true, DryRun: req.DryRun}, f.err
}

func (f *fakeOperations) ClearCompleted(context.Context, adminapi.ClearRequest) (adminapi.ClearResult, error) {
	f.clears++
	return adminapi.ClearResult{Apps: 2}, f.err
}

func (f *fakeOperations) ClearExclusions(
	_ context.Context, req adminapi.ClearExclusionsRequest,
) (adminapi.ClearExclusionsResult, error) {
	f.exclusions = append(f.exclusions, req)
	return adminapi.ClearExclusionsResult{WorkerID: req.Worker}, f.err
}

// forms is a leader with the kill forms enabled.
type forms struct {
	*fixture
	ops *fakeOperations
	h   *Handler
}

func newForms(change func(*Options)) *forms {
	f := &forms{fixture: newFixture(leaderStatus()), ops: &fakeOperations{}}
	f.state.cluster = adminapi.Cluster{
		Apps: []adminapi.App{{ID: "app-1", Name: "one", State: "RUNNING", Active: true},
			{ID: "app-0", State: "FINISHED"}},
		Drivers: []adminapi.Driver{{ID: "driver-1", State: "RUNNING", Active: true},
			{ID: "driver-0", State: "FINISHED"}},
	}
	f.opts.Operations, f.opts.KillEnabled, f.opts.DecommissionEnabled = f.ops, true, true
	if change != nil {
		change(&f.opts)
	}
	f.h = NewHandler(f.opts)
	return f
}

const localCaller, remoteCaller = "127.0.0.1:5000", "192.0.2.7:5000"

// send makes one request, by default from this machine. The pseudo-header "caller" sets the remote address.
func (f *forms) send(method, target string, form url.Values, header map[string]string) *httptest.ResponseRecorder {
	var r *http.Request
	if form == nil {
		r = httptest.NewRequest(method, target, nil)
	} else {
		r = httptest.NewRequest(method, target, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	r.RemoteAddr, r.Host = localCaller, "localhost:8080"
	for k, v := range header {
		switch k {
		case "caller":
			r.RemoteAddr = v
		case "Host":
			r.Host = v
		default:
			r.Header.Set(k, v)
		}
	}
	w := httptest.NewRecorder()
	httpserver.LimitBodies(f.h).ServeHTTP(w, r)
	return w
}

var tokenPattern = regexp.MustCompile(`name="csrfToken" value="([0-9a-f]{32})"`)

// csrf reads the CSRF token from the main page.
func (f *forms) csrf(t *testing.T, header map[string]string) string {
	t.Helper()
	m := tokenPattern.FindStringSubmatch(f.send(http.MethodGet, "/", nil, header).Body.String())
	require.NotNil(t, m, "the page has no form with a CSRF token")
	return m[1]
}

// The form kills an application or a driver and redirects to the main page. As in Spark, the parameters may be in the
// body or in the query.
func TestB112_KillFromUI(t *testing.T) {
	f := newForms(nil)
	token := f.csrf(t, nil)
	for path, want := range map[string]adminapi.KillRequest{"/app/kill/": {Kind: adminapi.KindApp, ID: "app-1"},
		"/driver/kill/": {Kind: adminapi.KindDriver, ID: "driver-1"}} {
		form := url.Values{"id": {want.ID}, "terminate": {"true"}, "csrfToken": {token}}
		for name, w := range map[string]*httptest.ResponseRecorder{
			"body":     f.send(http.MethodPost, path, form, nil),
			"address":  f.send(http.MethodPost, path+"?"+form.Encode(), nil, nil),
			"no slash": f.send(http.MethodPost, strings.TrimRight(path, "/"), form, nil),
			"TRUE": f.send(http.MethodPost, path,
				url.Values{"id": {want.ID}, "terminate": {"TRUE"}, "csrfToken": {token}}, nil),
			"own origin": f.send(http.MethodPost, path, form,
				map[string]string{"Origin": "http://localhost:8080", "Sec-Fetch-Site": "same-origin"}),
		} {
			assert.Equal(t, http.StatusFound, w.Code, "%s, %s: %s", path, name, w.Body)
			assert.Equal(t, "/", w.Header().Get("Location"), "%s, %s: %s", path, name, w.Body)
		}
		require.Len(t, f.ops.kills, 5, "%s: kills", path)
		assert.Equal(t, want, f.ops.kills[4], "%s: kills", path)
		f.ops.kills = nil
	}
}

// The forms recorded from Spark's page work here, with this master's CSRF token.
func TestB112_FormFieldsMatchSpark(t *testing.T) {
	f, field := newForms(nil), regexp.MustCompile(`<input type="hidden" name="(\w+)" value="(.*?)"`)
	for _, recorded := range strings.Split(readFile(t, "spark-4.3.0_ui_csrf.txt"), `<form action="`)[1:] {
		path, _, _ := strings.Cut(recorded, `"`)
		form := url.Values{}
		for _, m := range field.FindAllStringSubmatch(recorded, -1) {
			form.Set(m[1], m[2])
		}
		form["csrfToken"][0] = f.csrf(t, nil)
		f.send(http.MethodPost, "/"+path, form, nil)
	}
	require.Len(t, f.ops.kills, 2, "kills")
	assert.Equal(t, adminapi.KindApp, f.ops.kills[0].Kind)
	assert.Equal(t, adminapi.KindDriver, f.ops.kills[1].Kind)
}

func TestB112_IncompleteFormChangesNothing(t *testing.T) {
	f := newForms(nil)
	token := f.csrf(t, nil)
	for _, c := range []struct {
		name   string
		method string
		form   url.Values
		want   int
	}{
		{"terminate missing", http.MethodPost, url.Values{"id": {"app-1"}, "csrfToken": {token}}, http.StatusFound},
		{"terminate false", http.MethodPost, url.Values{
			"id": {"app-1"}, "terminate": {"false"}, "csrfToken": {token},
		}, http.StatusFound},
		{"id missing", http.MethodPost, url.Values{"terminate": {"true"}, "csrfToken": {token}}, http.StatusFound},
		{"terminate is not a boolean", http.MethodPost, url.Values{
			"id": {"app-1"}, "terminate": {"maybe"}, "csrfToken": {token},
		}, http.StatusBadRequest},
		{"GET", http.MethodGet, nil, http.StatusMethodNotAllowed},
		{"HEAD", http.MethodHead, nil, http.StatusMethodNotAllowed},
		{"PUT", http.MethodPut, nil, http.StatusMethodNotAllowed},
		{"too large", http.MethodPost, url.Values{"id": {strings.Repeat("x", httpserver.MaxBodyBytes)}},
			http.StatusBadRequest},
	} {
		assert.Equal(t, c.want, f.send(c.method, "/app/kill/", c.form, nil).Code, c.name)
	}
	assert.Empty(t, f.ops.kills, "killed")
}

// Cross-site requests, a missing CSRF token and unauthorized callers are rejected. Spark up to 4.2.0 accepts them all.
func TestG66_KillNeedsTokens(t *testing.T) {
	withToken := func(o *Options) { o.Tokens = adminToken("secret") }
	const right, wrong = "right", "wrong"
	browser := map[string]string{"Origin": "http://localhost:8080"}
	basic := func(password string) string {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.SetBasicAuth("any", password)
		return r.Header.Get("Authorization")
	}
	for _, c := range []struct {
		name   string
		change func(*Options)
		csrf   string
		header map[string]string
		want   int
	}{
		{"this machine", nil, right, nil, 302},
		{"script", nil, "", nil, 302},
		{"script, with the reverse proxy", func(o *Options) { o.ReverseProxy = true }, "", nil, 302},
		{"script on another machine", nil, "", map[string]string{"caller": remoteCaller}, 403},
		{"script without the admin token", withToken, "", nil, 401},
		{"no CSRF token", nil, "", browser, 403},
		{"wrong CSRF token", nil, wrong, browser, 403},
		{"foreign origin", nil, right, map[string]string{"Origin": "http://evil.example"}, 403},
		{"null origin", nil, right, map[string]string{"Origin": "null"}, 403},
		{"foreign site", nil, right, map[string]string{"Sec-Fetch-Site": "cross-site"}, 403},
		{"DNS rebinding", nil, right, map[string]string{"Host": "evil.example:8080"}, 403},
		{"another machine", nil, right, map[string]string{"caller": remoteCaller}, 403},
		{"a proxy on this machine", nil, right, map[string]string{"X-Forwarded-For": "192.0.2.7"}, 403},
		{"pretends to be local", nil, right, map[string]string{"caller": remoteCaller, "X-Forwarded-For": "127.0.0.1"},
			403},
		{"admin token configured, none given", withToken, right, nil, 401},
		{"admin token as password",
			withToken, right, map[string]string{"caller": remoteCaller, "Authorization": basic("secret")}, 302},
		{"wrong password", withToken, right, map[string]string{"Authorization": basic("other")}, 401},
		{"password without CSRF token", withToken, "", map[string]string{"Authorization": basic("secret")}, 403},
		{"bearer needs no CSRF token",
			withToken, "", map[string]string{"caller": remoteCaller, "Authorization": "Bearer secret"}, 302},
		{"wrong bearer", withToken, "", map[string]string{"Authorization": "Bearer other"}, 401},
		{"bearer from a foreign page", withToken, right, map[string]string{"Authorization": "Bearer secret",
			"Origin": "http://evil.example"}, 403},
		{"reverse proxy and no token", func(o *Options) { o.ReverseProxy = true }, right, browser, 403},
		{"reverse proxy and a token", func(o *Options) {
			o.ReverseProxy, o.Tokens = true, adminToken("secret")
		}, right, map[string]string{"Authorization": basic("secret")}, 302},
		{"the proxy in front", func(o *Options) {
			o.ReverseProxy, o.ReverseProxyURL, o.Tokens = true, "https://portal.example/spark", adminToken("secret")
		}, right, map[string]string{"Authorization": basic("secret"), "Origin": "https://portal.example"}, 302},
		{"another site behind the proxy in front", func(o *Options) {
			o.ReverseProxy, o.ReverseProxyURL, o.Tokens = true, "https://portal.example/spark", adminToken("secret")
		}, right, map[string]string{"Authorization": basic("secret"), "Origin": "https://other.example"}, 403},
		{"disabled", func(o *Options) { o.KillEnabled = false }, right, nil, 405},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newForms(c.change)
			token := map[string]string{right: f.h.csrfToken, wrong: strings.Repeat("0", 32), "": ""}[c.csrf]
			w := f.send(http.MethodPost, "/driver/kill/", url.Values{
				"id": {"driver-1"}, "terminate": {"true"}, "csrfToken": {token},
			}, c.header)
			assert.Equal(t, c.want, w.Code, "%s", w.Body)
			assert.Equal(t, c.want == 302, len(f.ops.kills) == 1, "killed: %v", f.ops.kills)
			if c.want == 401 {
				assert.Regexp(t, `^Basic `, w.Header().Get("WWW-Authenticate"))
			}
		})
	}
	w := newForms(nil).send(http.MethodPost, "/app/kill/", url.Values{"id": {"app-1"}, "terminate": {"true"}}, browser)
	mustContain(t, w.Body.String(), missingCSRF)
	one, other := newForms(nil), newForms(nil)
	assert.NotEqual(t, other.h.csrfToken, one.h.csrfToken, "two processes share a CSRF token")
}

// The error page of a standby names the leader and links to it.
func TestG74_FormsOnAStandby(t *testing.T) {
	f := newForms(nil)
	f.state.status = standbyStatus()
	f.ops.err = &adminapi.Error{Code: adminapi.CodeNotLeader,
		Message: "this master is not the leader; the leader is 10.0.0.1:7077",
		Leader:  &adminapi.Leader{Address: "10.0.0.1:7077", WebURL: "http://10.0.0.1:8080"}}
	w := f.send(http.MethodPost, "/app/kill/", url.Values{
		"id": {"app-1"}, "terminate": {"true"}, "csrfToken": {f.h.csrfToken},
	}, nil)
	assert.Equal(t, http.StatusConflict, w.Code)
	mustContain(t, w.Body.String(), "Nothing was changed", "the leader is 10.0.0.1:7077", `href="http://10.0.0.1:8080"`)
	assert.Equal(t, http.StatusConflict, f.send(http.MethodPost, "/workers/kill/", url.Values{"host": {"h"}}, nil).Code)
	f.ops.err = &adminapi.Error{Code: adminapi.CodeTimeout, Message: "timed out"}
	w = f.send(http.MethodPost, "/app/kill/", url.Values{
		"id": {"app-1"}, "terminate": {"true"}, "csrfToken": {f.h.csrfToken},
	}, nil)
	assert.Equal(t, http.StatusGatewayTimeout, w.Code)
	mustContain(t, w.Body.String(), "outcome is unknown")
	f.ops.err = &adminapi.Error{Code: adminapi.CodeNotFound, Message: `no application has the ID "app-9"`}
	w = f.send(http.MethodPost, "/app/kill/", url.Values{
		"id": {"app-9"}, "terminate": {"true"}, "csrfToken": {f.h.csrfToken},
	}, nil)
	assert.Equal(t, http.StatusNotFound, w.Code, "an unknown id")
}

func TestB065_DecommissionByHost(t *testing.T) {
	mode := func(m string) func(*Options) { return func(o *Options) { o.DecommissionAllow = m } }
	tokened := func(o *Options) { o.Tokens = adminToken("secret") }
	hosts := url.Values{"host": {"h1", "H2"}}
	for _, c := range []struct {
		name   string
		change func(*Options)
		method string
		header map[string]string
		form   url.Values
		want   int
	}{
		{"local by default", nil, http.MethodPost, nil, hosts, 200},
		{"LOCAL from elsewhere", mode(AllowLocal), http.MethodPost, map[string]string{"caller": remoteCaller}, hosts,
			403},
		{"LOCAL, a header pretends to be local", mode(AllowLocal), http.MethodPost,
			map[string]string{"caller": remoteCaller, "X-Forwarded-For": "127.0.0.1"}, hosts, 403},
		{"LOCAL through a proxy here",
			mode(AllowLocal), http.MethodPost, map[string]string{"X-Forwarded-For": "192.0.2.7"}, hosts, 403},
		{"DENY", mode(AllowDeny), http.MethodPost, nil, hosts, 403},
		{"ALLOW from elsewhere", mode(AllowAll), http.MethodPost, map[string]string{"caller": remoteCaller}, hosts,
			200},
		{"ALLOW, a web page", mode(AllowAll), http.MethodPost, map[string]string{"Origin": "http://evil.example"},
			hosts, 403},
		{"ALLOW, this master's page",
			mode(AllowAll), http.MethodPost, map[string]string{"Sec-Fetch-Site": "same-origin"}, hosts, 403},
		{"token configured", tokened, http.MethodPost, nil, hosts, 401},
		{"token given", tokened, http.MethodPost, map[string]string{"Authorization": "Bearer secret"}, hosts, 200},
		{"GET", nil, http.MethodGet, nil, nil, 405},
		{"no host", nil, http.MethodPost, nil, url.Values{}, 404},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newForms(c.change)
			w := f.send(c.method, "/workers/kill/", c.form, c.header)
			require.Equal(t, c.want, w.Code, "%s", w.Body)
			if c.want != 200 {
				assert.Empty(t, f.ops.decommissions, "decommissioned")
				return
			}
			assert.Zero(t, w.Body.Len())
			require.Len(t, f.ops.decommissions, 1)
			assert.Equal(t, "h1 H2", strings.Join(f.ops.decommissions[0].Hosts, " "))
		})
	}
	f := newForms(nil)
	require.Equal(t, 200, f.send(http.MethodPost, "/workers/kill/?host=a&host=b", nil, nil).Code,
		"hosts in the address")
	assert.Equal(t, "a b", strings.Join(f.ops.decommissions[0].Hosts, " "), "hosts in the address")
	f.ops.err = &adminapi.Error{Code: adminapi.CodeNotFound, Message: "no worker"}
	assert.Equal(t, 404, f.send(http.MethodPost, "/workers/kill/?host=a", nil, nil).Code, "no match")
}

func TestS33_DecommissionOff(t *testing.T) {
	f := newForms(func(o *Options) { o.DecommissionEnabled, o.DecommissionAllow = false, AllowAll })
	w := f.send(http.MethodPost, "/workers/kill/?host=h", nil, nil)
	assert.Equal(t, http.StatusMethodNotAllowed, w.Code)
	assert.Empty(t, f.ops.decommissions)
	mustContain(t, w.Body.String(), "spark.decommission.enabled")
}

func TestG66_OwnAddresses(t *testing.T) {
	for addr, want := range map[string]bool{
		"127.0.0.1:1": true, "127.8.9.1:1": true, "[::1]:1": true, "192.0.2.7:1": false,
		"nonsense": false, "host:1": false,
	} {
		assert.Equal(t, want, hosts.Local(remoteAddr(&http.Request{RemoteAddr: addr})), addr)
	}
}

func TestG71_OperationRoutes(t *testing.T) {
	f := newForms(func(o *Options) { o.Tokens = adminToken("secret") })
	send := func(path, body, auth string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", auth)
		w := httptest.NewRecorder()
		httpserver.LimitBodies(f.h).ServeHTTP(w, r)
		return w
	}
	calls := map[string]string{"/v1/kill": `{"kind":"app","id":"app-1","dry_run":true}`,
		"/v1/decommission": `{"worker":"w"}`,
		"/v1/drain":        `{"worker":"w","on":true,"idle_only":true}`, "/v1/clear": `{}`,
		"/v1/clear-incompatible": `{"worker":"w","app_id":"app-1"}`}
	for path, body := range calls {
		assert.Equal(t, http.StatusUnauthorized, send(path, body, "Bearer other").Code, "%s without the token", path)
	}
	assert.Zero(t, len(f.ops.kills)+len(f.ops.decommissions)+len(f.ops.drains)+len(f.ops.exclusions)+f.ops.clears,
		"an unauthorized request reached Operations")
	for path, body := range calls {
		w := send(path, body, "Bearer secret")
		assert.Equal(t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
		assert.Equal(t, http.StatusBadRequest, send(path, `{"nonsense":1}`, "Bearer secret").Code,
			"%s with an unknown field", path)
		assert.Equal(t, http.StatusBadRequest, send(path, body+`{"dry_run":true}`, "Bearer secret").Code,
			"%s with two values", path)
	}
	assert.Equal(t, []adminapi.KillRequest{{Kind: adminapi.KindApp, ID: "app-1", DryRun: true}}, f.ops.kills)
	assert.Equal(t, []adminapi.DrainRequest{{Worker: "w", On: true, IdleOnly: true}}, f.ops.drains)
	assert.Equal(t, []adminapi.ClearExclusionsRequest{{Worker: "w", AppID: "app-1"}}, f.ops.exclusions)
	require.Len(t, f.ops.decommissions, 1)
	assert.Equal(t, "w", f.ops.decommissions[0].Worker)
	assert.Equal(t, 1, f.ops.clears)
	f.opts.Operations = nil
	f.h = NewHandler(f.opts)
	assert.Equal(t, http.StatusNotFound, send("/v1/kill", "{}", "Bearer secret").Code, "without operations")
}

func TestRefusedFormsAreReported(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"no tokens":    func(*Options) {},
		"token":        func(o *Options) { o.Tokens = adminToken("secret") },
		"closed reads": func(o *Options) { o.Tokens = fakeTokens{byValue: twoTokens, reads: true} },
		"disabled":     func(o *Options) { o.KillEnabled = false },
	} {
		var got []string
		f := newForms(func(o *Options) {
			change(o)
			o.OnRefusal = func(source, reason string) {
				path, _, _ := strings.Cut(reason, ":")
				got = append(got, source+" "+path)
			}
		})
		for _, path := range []string{"/app/kill/", "/driver/kill", "/workers/kill/", "/action/drain"} {
			f.send(http.MethodPost, path, nil, map[string]string{"caller": remoteCaller})
		}
		want := []string{"192.0.2.7 /app/kill", "192.0.2.7 /driver/kill", "192.0.2.7 /workers/kill"}
		assert.Equal(t, want, got, name)
	}
}
