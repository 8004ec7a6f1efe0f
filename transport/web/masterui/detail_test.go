package masterui

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	body, err := os.ReadFile(filepath.Join("testdata", name))
	require.NoError(t, err)
	return string(body)
}

type fakeDetails struct {
	sharing adminapi.Sharing
	apps    map[string]adminapi.AppDetail
	drivers map[string]adminapi.Driver
	workers map[string]adminapi.WorkerDetail
	why     map[string]adminapi.WhyWaiting
	ui      map[string]string
	pairs   []adminapi.Exclusion
}

func (f *fakeDetails) App(id string) (adminapi.AppDetail, bool) { v, ok := f.apps[id]; return v, ok }
func (f *fakeDetails) Driver(id string) (adminapi.Driver, bool) { v, ok := f.drivers[id]; return v, ok }
func (f *fakeDetails) WhyWaiting(id string) (adminapi.WhyWaiting, bool) {
	v, ok := f.why[id]
	return v, ok
}

// Resolve accepts every ID, and the name "one".
func (f *fakeDetails) Resolve(name string, kinds ...string) (adminapi.Ref, error) {
	switch name {
	case "":
		return adminapi.Ref{}, badRequest("the ID is required")
	case "one":
		name = "app-1"
	}
	return adminapi.Ref{Kind: kinds[0], ID: name}, nil
}

func (f *fakeDetails) Worker(id string) (adminapi.WorkerDetail, bool) {
	v, ok := f.workers[id]
	return v, ok
}
func (f *fakeDetails) Exclusions() []adminapi.Exclusion { return f.pairs }
func (f *fakeDetails) Sharing() adminapi.Sharing        { return f.sharing }

func (f *fakeDetails) PreviewSharing(req adminapi.SharingRequest) (adminapi.SharingChange, error) {
	setting := adminapi.SharingSetting{On: req.On, GraceMillis: 60_000}
	return adminapi.SharingChange{SharingSetting: setting, Changed: true, DryRun: true}, nil
}

func (f *fakeDetails) Fit(cores, memoryMB int) adminapi.Fit {
	return adminapi.Fit{Executors: min(8/cores, 8192/memoryMB), Workers: 1, Text: "Some would start."}
}

func (f *fakeDetails) Explain() map[string]adminapi.Wait {
	out := map[string]adminapi.Wait{}
	for id, w := range f.why {
		out[id] = adminapi.Wait{WhyWaiting: w.Text, QueuePosition: w.QueuePosition, Attention: w.Attention}
	}
	return out
}
func (f *fakeDetails) PeerUI(id string) (uiproxy.Peer, bool) {
	v, ok := f.ui[id]
	return uiproxy.Peer{URL: v, Host: "127.0.0.1", Source: "127.0.0.1"}, ok
}

func newDetails() *fakeDetails {
	status := 7
	return &fakeDetails{
		apps: map[string]adminapi.AppDetail{
			"app-1": {App: adminapi.App{
				ID: "app-1", Name: "<b>one</b>", State: "RUNNING", Active: true, Cores: 3, MaxCores: 8, Executors: 1,
				UIURL: "http://driver:4040", User: "spark",
			},
				ExecutorLimit: 2, CoreLimit: 8, CoresLeft: 5, Executors: []adminapi.Executor{{
					AppID: "app-1", ID: 4, WorkerID: "worker-1", State: "RUNNING", Cores: 3,
				}},
				Removed: []adminapi.RemovedExecutor{{ID: 0, WorkerID: "worker-1", State: "EXITED"},
					{
						ID: 1, WorkerID: "worker-1", WorkerWebURL: "http://worker:8081", State: "FAILED",
						Message: "Command exited with code 7", ExitStatus: &status,
					}}},
			"app-0": {
				App: adminapi.App{ID: "app-0", Name: "old", State: "FINISHED"}, ExecutorLimit: adminapi.Unlimited,
				CoreLimit: adminapi.Unlimited, CoresLeft: adminapi.Unlimited,
			},
		},
		drivers: map[string]adminapi.Driver{"driver-1": {ID: "driver-1", State: "RUNNING", Active: true}},
		why: map[string]adminapi.WhyWaiting{"app-1": {ID: "app-1", SubjectState: "RUNNING", Waiting: true,
			Limit: adminapi.LimitMemory,
			Text:  "no worker has 1 core and 9000 MiB free"}},
	}
}

func TestB113_ApplicationPage(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details, f.opts.HistoryServerURL = newDetails(), "http://history:18080"
	body := f.get("/app/?appId=app-1").Body.String()
	mustContain(t, body, "Application: &lt;b&gt;one&lt;/b&gt;", "3 granted, limit 8", "1 granted, 2 requested",
		`href="/worker/?id=worker-1"`, "FAILED", "EXITED", "Command exited with code 7", `href="http://driver:4040"`,
		"No worker has 1 core and 9000 MiB free.", `href="/logs/?app=app-1&amp;executor=1&amp;stream=stdout"`)
	for _, no := range []string{"history:18080", "<b>one", "no-ui"} {
		assert.NotContains(t, body, no)
	}
	old := f.get("/app/?appId=app-0").Body.String()
	mustContain(t, old, `href="http://history:18080/history/app-0"`, "0 granted, no limit", "FINISHED")
	w := f.get("/app/?appId=app-9")
	assert.Equal(t, http.StatusOK, w.Code, "an unknown id")
	assert.Contains(t, w.Body.String(), "No running application with ID app-9")
	assert.Equal(t, http.StatusBadRequest, f.get("/app/").Code, "no id")
	f.opts.ReverseProxy = true
	mustContain(t, f.get("/app/?appId=app-1").Body.String(), `href="/proxy/app-1/"`)
}

// IDs are chosen by peers, so each must stay a single path segment.
func TestLinksEscapeIDs(t *testing.T) {
	h := &Handler{opts: Options{ReverseProxy: true}}
	assert.Equal(t, uibase.RootMarker+"/proxy/w%2F..%2Fx%3Fy%23z%2520/", h.peerUI("w/../x?y#z%20", "http://w:8081"))
	assert.Equal(t, "http://w:8081", new(Handler).peerUI("w/x", "http://w:8081"))
}

func TestB113_ApplicationJSON(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = newDetails()
	var v struct {
		ID               string
		Executors        []struct{ ID int }
		RemovedExecutors []struct{ ID int }
	}
	require.NoError(t, json.Unmarshal(f.get("/app/json/?appId=app-1").Body.Bytes(), &v))
	assert.Equal(t, "app-1", v.ID)
	assert.Len(t, v.Executors, 1)
	assert.Len(t, v.RemovedExecutors, 2)
	w := f.get("/app/json/?appId=none")
	assert.Equal(t, http.StatusOK, w.Code)
	assert.Equal(t, "{\n}", w.Body.String())
}

func TestS35_DetailRoutes(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = newDetails()
	var why adminapi.WhyResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/why-waiting?id=app-1").Body.Bytes(), &why))
	assert.Equal(t, adminapi.LimitMemory, why.Limit)
	assert.Equal(t, "10.0.0.1:7077", why.Node)
	assert.Equal(t, adminapi.StateAlive, why.State)
	assert.Equal(t, "RUNNING", why.SubjectState)
	var driver adminapi.DriverResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/driver?id=driver-1").Body.Bytes(), &driver))
	assert.Equal(t, "RUNNING", driver.Driver.State)
	var app adminapi.AppResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/app?id=app-1").Body.Bytes(), &app))
	assert.Equal(t, "app-1", app.App.ID)
	assert.Len(t, app.Removed, 2)
	f.opts.Details.(*fakeDetails).pairs = []adminapi.Exclusion{{WorkerID: "worker-1",
		Kind: adminapi.KindApp, AppID: "app-1"}}
	var pairs adminapi.ExclusionsResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/incompatible").Body.Bytes(), &pairs))
	require.Len(t, pairs.Pairs, 1)
	assert.Equal(t, "app-1", pairs.Pairs[0].AppID)
	assert.Equal(t, "10.0.0.1:7077", pairs.Node)
	for path, want := range map[string]int{
		"/v1/why-waiting": 400, "/v1/why-waiting?id=x": 404, "/v1/driver?id=x": 404, "/v1/app?id=x": 404,
	} {
		assert.Equal(t, want, f.get(path).Code, path)
	}
}

// A running application that wants more executors is not described as waiting.
func TestG72_ClusterPageText(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster.Apps = []adminapi.App{{ID: "r", State: "RUNNING", Active: true},
		{ID: "w", State: "WAITING", Active: true}}
	f.state.cluster.Workers = []adminapi.Worker{{
		ID: "worker-1", State: adminapi.StateAlive, Draining: true, Drivers: 2,
	}}
	f.state.cluster.Drivers = []adminapi.Driver{{
		ID: "driver-2", State: "SUBMITTED", Active: true, Waiting: true, Supervise: true, Attempt: 3,
	},
		{
			ID: "driver-3", State: "RUNNING", Active: true, LaunchUnconfirmed: true, WorkerID: "worker-1",
			WorkerWebURL: "http://worker:8081",
		},
		{
			ID: "driver-1", State: "RELAUNCHING", Successor: "driver-2", WorkerID: "worker-1",
			WorkerWebURL: "http://worker:8081",
		}}
	f.state.status.Counts.DriversByState = map[string]int{"SUBMITTED": 1}
	f.state.status.Counts.WaitingDrivers = 1
	f.opts.Details = &fakeDetails{why: map[string]adminapi.WhyWaiting{
		"r":        {Text: "no worker has 1 core free"},
		"w":        {Text: "no worker is ALIVE"},
		"driver-2": {Text: "no worker has <1> gpu free"},
	}}
	mustContain(t, f.get("/apps/").Body.String(), "No worker has 1 core free.", "No worker is ALIVE.")
	mustContain(t, f.get("/workers/").Body.String(), "badge DRAINING")
	mustContain(t, f.get("/drivers/").Body.String(),
		"No worker has &lt;1&gt; gpu free.", "Relaunched as", "Relaunch 3", "not confirmed yet",
		`href="/logs/?driver=driver-3&amp;stream=stdout"`, `href="/logs/?driver=driver-1&amp;stream=stderr"`)
}

// Environment variables are shown only if their prefix is configured.
func TestG68_Environment(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Environment = func() []EnvironmentSection {
		return []EnvironmentSection{{Title: "Spark properties",
			Rows: []EnvironmentRow{{"spark.a", "<1>", "flag"}, {"spark.secret", "*********(redacted)", ""}}},
			{Title: "Environment variables",
				Rows: VisibleVariables([]string{"SPARK_X=1", "HOME=/root", "SPARK_Y=2=3"}, []string{"SPARK_"})}}
	}
	body := f.get("/environment/").Body.String()
	mustContain(t, body, "Go version", "spark.a", "&lt;1&gt;", "SPARK_X", "2=3", "no JVM")
	assert.NotContains(t, body, "/root", "a variable without a configured prefix is shown")
	assert.Empty(t, VisibleVariables([]string{"A=1"}, nil), "without prefixes")
	assert.Empty(t, VisibleVariables([]string{"A=1"}, []string{""}), "an empty prefix")
}

// A request that the proxy forwards to this master itself does not count as local.
func TestG66_ProxyGivesNoLoopbackRights(t *testing.T) {
	f := newForms(func(o *Options) { o.ReverseProxy = true })
	f.state.status.WebURL = "http://127.0.0.1:8080"
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.h.ServeHTTP(w, r) }))
	defer own.Close()
	f.opts.Details = &fakeDetails{ui: map[string]string{"w": own.URL}}
	f.h = NewHandler(f.opts)
	r := httptest.NewRequest(http.MethodPost, "/proxy/w/v1/kill", strings.NewReader(`{"kind":"app","id":"app-1"}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	f.h.ServeHTTP(w, r)
	assert.Equal(t, http.StatusForbidden, w.Code, "%s", w.Body)
	assert.Empty(t, f.ops.kills, "%s", w.Body)
}

// One client cannot take all proxy slots, the peer's headers are not mixed with the master's, and the proxy is off by
// default.
func TestG69_ProxiedPagesAreBounded(t *testing.T) {
	release, started := make(chan struct{}), make(chan struct{}, maxProxied)
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/static/slow" {
			started <- struct{}{}
			<-release
		}
		w.Header().Set("X-Frame-Options", "PEER")
		_, _ = io.WriteString(w, r.Header.Get("Authorization"))
	}))
	defer peer.Close()
	f := newFixture(leaderStatus())
	f.state.status.WebURL = "http://127.0.0.1:8080"
	f.opts.Details = &fakeDetails{ui: map[string]string{"w": peer.URL}}
	assert.Equal(t, http.StatusNotFound, f.get("/proxy/w/").Code, "disabled")
	f.opts.ReverseProxy, f.opts.Tokens = true, adminToken("secret")
	h := NewHandler(f.opts)
	get := func(path, from, auth string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.RemoteAddr = from
		r.Header.Set("Authorization", auth)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	done := make(chan int)
	for range maxProxiedPerIP {
		go func() { done <- get("/proxy/w/static/slow", "192.0.2.1:1", "").Code }()
	}
	for range maxProxiedPerIP {
		<-started
	}
	w := get("/proxy/w/", "192.0.2.1:1", "")
	assert.Equal(t, http.StatusServiceUnavailable, w.Code, "request over the per-address limit")
	assert.NotEmpty(t, w.Header().Get("Retry-After"))
	w = get("/proxy/w/", "192.0.2.2:1", "Bearer secret")
	assert.Equal(t, http.StatusOK, w.Code, "another caller")
	assert.Empty(t, w.Body.String())
	assert.Equal(t, []string{"PEER"}, w.Header().Values("X-Frame-Options"), "only the peer's header is sent")
	assert.NotContains(t, w.Header().Get("Content-Security-Policy"), "default-src")
	close(release)
	for range maxProxiedPerIP {
		assert.Equal(t, http.StatusOK, <-done, "a slow page")
	}
	w = get("/proxy/unknown/", "192.0.2.2:1", "")
	assert.Equal(t, http.StatusNotFound, w.Code, "unknown peer")
	assert.NotEmpty(t, w.Header().Get("Content-Security-Policy"))
}
