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

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	body, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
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
		if strings.Contains(body, no) {
			t.Errorf("the page contains %q", no)
		}
	}
	old := f.get("/app/?appId=app-0").Body.String()
	mustContain(t, old, `href="http://history:18080/history/app-0"`, "0 granted, no limit", "FINISHED")
	if w := f.get("/app/?appId=app-9"); w.Code != http.StatusOK ||
		!strings.Contains(w.Body.String(), "No running application with ID app-9") {
		t.Errorf("an unknown id: %d %s", w.Code, w.Body)
	}
	if w := f.get("/app/"); w.Code != http.StatusBadRequest {
		t.Errorf("no id: %d", w.Code)
	}
	f.opts.ReverseProxy = true
	mustContain(t, f.get("/app/?appId=app-1").Body.String(), `href="/proxy/app-1/"`)
}

// IDs are chosen by peers, so each must stay a single path segment.
func TestLinksEscapeIDs(t *testing.T) {
	h := &Handler{opts: Options{ReverseProxy: true}}
	if got := h.peerUI("w/../x?y#z%20", "http://w:8081"); got != uibase.RootMarker+"/proxy/w%2F..%2Fx%3Fy%23z%2520/" {
		t.Error(got)
	}
	if got := new(Handler).peerUI("w/x", "http://w:8081"); got != "http://w:8081" {
		t.Error(got)
	}
}

func TestB113_ApplicationJSON(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = newDetails()
	var v struct {
		ID               string
		Executors        []struct{ ID int }
		RemovedExecutors []struct{ ID int }
	}
	if err := json.Unmarshal(f.get("/app/json/?appId=app-1").Body.Bytes(), &v); err != nil || v.ID != "app-1" ||
		len(v.Executors) != 1 || len(v.RemovedExecutors) != 2 {
		t.Errorf("%+v, %v", v, err)
	}
	if w := f.get("/app/json/?appId=none"); w.Code != http.StatusOK || w.Body.String() != "{\n}" {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

func TestS35_DetailRoutes(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = newDetails()
	var why adminapi.WhyResponse
	if err := json.Unmarshal(f.get("/v1/why-waiting?id=app-1").Body.Bytes(), &why); err != nil ||
		why.Limit != adminapi.LimitMemory || why.Node != "10.0.0.1:7077" || why.State != adminapi.StateAlive ||
		why.SubjectState != "RUNNING" {
		t.Errorf("%+v, %v", why, err)
	}
	var driver adminapi.DriverResponse
	if err := json.Unmarshal(f.get("/v1/driver?id=driver-1").Body.Bytes(), &driver); err != nil ||
		driver.Driver.State != "RUNNING" {
		t.Errorf("%+v, %v", driver, err)
	}
	var app adminapi.AppResponse
	if err := json.Unmarshal(f.get("/v1/app?id=app-1").Body.Bytes(), &app); err != nil || app.App.ID != "app-1" ||
		len(app.Removed) != 2 {
		t.Errorf("%+v, %v", app, err)
	}
	f.opts.Details.(*fakeDetails).pairs = []adminapi.Exclusion{{WorkerID: "worker-1",
		Kind: adminapi.KindApp, AppID: "app-1"}}
	var pairs adminapi.ExclusionsResponse
	if err := json.Unmarshal(f.get("/v1/incompatible").Body.Bytes(), &pairs); err != nil || len(pairs.Pairs) != 1 ||
		pairs.Pairs[0].AppID != "app-1" || pairs.Node != "10.0.0.1:7077" {
		t.Errorf("%+v, %v", pairs, err)
	}
	for path, want := range map[string]int{
		"/v1/why-waiting": 400, "/v1/why-waiting?id=x": 404, "/v1/driver?id=x": 404, "/v1/app?id=x": 404,
	} {
		if w := f.get(path); w.Code != want {
			t.Errorf("%s: %d, want %d", path, w.Code, want)
		}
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
	if strings.Contains(body, "/root") {
		t.Error("a variable without a configured prefix is shown")
	}
	if got := VisibleVariables([]string{"A=1"}, nil); len(got) != 0 {
		t.Errorf("without prefixes: %v", got)
	}
	if got := VisibleVariables([]string{"A=1"}, []string{""}); len(got) != 0 {
		t.Errorf("an empty prefix: %v", got)
	}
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
	if w.Code != http.StatusForbidden || len(f.ops.kills) != 0 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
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
	if w := f.get("/proxy/w/"); w.Code != http.StatusNotFound {
		t.Errorf("disabled: %d", w.Code)
	}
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
	if w := get("/proxy/w/", "192.0.2.1:1", ""); w.Code != http.StatusServiceUnavailable ||
		w.Header().Get("Retry-After") == "" {
		t.Errorf("request over the per-address limit: %d", w.Code)
	}
	w := get("/proxy/w/", "192.0.2.2:1", "Bearer secret")
	if w.Code != http.StatusOK || w.Body.String() != "" {
		t.Errorf("another caller: %d, the peer was sent %q", w.Code, w.Body)
	}
	if got := w.Header().Values("X-Frame-Options"); len(got) != 1 || got[0] != "PEER" ||
		strings.Contains(w.Header().Get("Content-Security-Policy"), "default-src") {
		t.Errorf("the master's headers are mixed with the peer's: %v", w.Header())
	}
	close(release)
	for range maxProxiedPerIP {
		if code := <-done; code != http.StatusOK {
			t.Errorf("a slow page: %d", code)
		}
	}
	if w := get("/proxy/unknown/", "192.0.2.2:1", ""); w.Code != http.StatusNotFound ||
		w.Header().Get("Content-Security-Policy") == "" {
		t.Errorf("unknown peer: %d %v", w.Code, w.Header())
	}
}
