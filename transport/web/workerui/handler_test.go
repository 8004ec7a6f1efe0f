package workerui

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/internal/uibase"
)

// The page has the content of Spark's, escaped, with relative links.
func TestWorkerPage(t *testing.T) {
	f := newFixture(t)
	w := f.get("/")
	body := w.Body.String()
	assert.Equal(t, http.StatusOK, w.Code)
	assert.Equal(t, "text/html;charset=utf-8", w.Header().Get("Content-Type"))
	mustContain(t, body, "<title>Spark Worker at 127.0.0.1:22381</title>", "worker-20261130120657-127.0.0.1-22381",
		"<code>spark://127.0.0.1:22377</code>",
		`href="http://localhost:22380"`, ">2 of 4<", "1.1 GiB of 2 GiB", "gpu <small>0, 1, 2</small>", ">1 of 3<",
		"<small>gpu 1</small>", "Running executors <small>1</small>", "Finished executors <small>2</small>",
		"Running drivers <small>1</small>", "Finished drivers <small>1</small>",
		"An &lt;b&gt;App&lt;/b&gt;", `href="http://driver:4040"`, "<td>spark</td>",
		"4711", "org.example.Main", "supervised, 2 starts", "the jar &lt;x&gt; cannot be fetched",
		`href="./logPage/?appId=app-20261130120819-0001&amp;executorId=3&amp;logType=stderr"`,
		`href="./logPage/?driverId=driver-20261130121300-0000&amp;logType=stdout"`, "Command exited with code 1",
		"<strong>Ready:", `href="./static/console.css?`)
	mustNotContain(t, body, "<b>App", `href="/`, `src="/`)
	assert.LessOrEqual(t, strings.Index(body, "KILLED</span>"), strings.Index(body, "EXITED</span>"),
		"finished executors are not newest first")
	f.backend.view = View{}
	body = f.get("/").Body.String()
	mustContain(t, body, "none yet", "Not accepting executors:</strong> not registered with a master")
	mustNotContain(t, body, "Finished executors", "Running drivers", ">Master</a>")
	f.backend.view = someView()
	f.backend.view.Executors[0].App.UIURL = "javascript:alert(1)"
	f.backend.view.MasterWebURL = "javascript:alert(2)"
	mustNotContain(t, f.get("/").Body.String(), `"javascript:`)
	for range 600 {
		f.backend.view.FinishedExecutors = append(f.backend.view.FinishedExecutors,
			Executor{AppID: "app-x", State: "EXITED"})
	}
	mustContain(t, f.get("/").Body.String(), `href="?all#`)
	for path, want := range map[string]int{"/": 50, "/?all": 600} {
		assert.Equal(t, want, strings.Count(f.get(path).Body.String(), `<tr id="app-x-`), path)
	}
	// Masters look for finished drivers in the first 4 MiB. Spark's default is to retain 1000.
	f.backend.view.FinishedDrivers = slices.Repeat(someView().FinishedDrivers, 1000)
	body = f.get("/").Body.String()
	assert.Equal(t, 1000, strings.Count(body, "cannot be fetched"))
	assert.LessOrEqual(t, len(body), 2<<20)
}

// Masters and raftctl submit read a worker's Spark release from the first span of class "version" on its main page
// (ui/UIUtils.scala). The raftmaster version must not match.
func TestPageNamesTheRelease(t *testing.T) {
	release := regexp.MustCompile(`<span class="version[^"]*"[^>]*>\s*([0-9]+\.[0-9]+\.[0-9]+[A-Za-z0-9.\-]*)\s*</span>`)
	f := newFixture(t)
	for range 2000 { // masters read only the start of the page
		f.backend.view.FinishedExecutors = append(f.backend.view.FinishedExecutors, someView().Executors...)
	}
	for _, version := range []string{"4.3.0", "3.5.9", "4.1.0-preview1"} {
		f.backend.view.SparkVersion = version
		body := f.get("/").Body.Bytes()
		m := release.FindSubmatch(body[:min(len(body), 64<<10)])
		require.NotNil(t, m, "the page does not show the release %s", version)
		assert.Equal(t, version, string(m[1]))
	}
	f.backend.view.SparkVersion = ""
	assert.Nil(t, release.FindSubmatch(f.get("/").Body.Bytes()))
	mustContain(t, f.get("/").Body.String(), "raftmaster worker 1.2.3")
}

// With spark.ui.reverseProxy, links to applications go through the master.
func TestAppLinksOfReverseProxy(t *testing.T) {
	f := newFixture(t)
	f.opts.ReverseProxy = true
	mustContain(t, f.get("/").Body.String(), `href="/proxy/app-20261130120819-0001/"`)
	f.opts.ReverseProxyURL = "https://portal.example/spark/"
	mustContain(t, f.get("/").Body.String(), `href="https://portal.example/spark/proxy/app-20261130120819-0001/"`)
}

// Every response has Spark 4.3's security headers. The policy allows only the page's own script and style.
func TestHeaders(t *testing.T) {
	f := newFixture(t)
	for _, path := range []string{"/", "/json/", "/nosuch", "/static/console.js", "/metrics", "/healthz"} {
		head := f.get(path).Header()
		assert.Equal(t, "SAMEORIGIN", head.Get("X-Frame-Options"), path)
		assert.Equal(t, "nosniff", head.Get("X-Content-Type-Options"), path)
		assert.Equal(t, "0", head.Get("X-XSS-Protection"), path)
		assert.Equal(t, "no-cache, no-store, must-revalidate", head.Get("Cache-Control"), path)
		assert.Contains(t, head.Get("Content-Security-Policy"), "default-src 'self'", path)
	}
	w := f.get("/")
	mustNotContain(t, w.Body.String(), "style=", "onclick=")
	f.opts.ContentSecurityPolicy, f.opts.AllowFramingFrom = false, "https://portal.example"
	head := f.get("/").Header()
	assert.Empty(t, head.Get("Content-Security-Policy"))
	assert.Equal(t, "ALLOW-FROM https://portal.example", head.Get("X-Frame-Options"))
}

// Methods other than GET and HEAD get the same responses as from Spark's worker.
func TestMethods(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", "text")
	for _, path := range []string{"/", "/json/", "/log/?" + stderrOfApp1, "/logPage/?" + stderrOfApp1,
		"/download/?" + stderrOfApp1, "/metrics/json/",
		"/metrics/prometheus/", "/healthz", "/static/console.js"} {
		for method, want := range map[string]int{
			"POST": 405, "PUT": 405, "DELETE": 405, "PATCH": 405, "TRACE": 405, "OPTIONS": 200, "HEAD": 200, "GET": 200,
		} {
			w := f.do(method, path)
			assert.Equal(t, want, w.Code, "%s %s", method, path)
			if method != "GET" {
				assert.Empty(t, w.Body.String(), "%s %s", method, path)
			}
			// Streamed responses have no length for HEAD.
			length := w.Header().Get("Content-Length")
			if method == "HEAD" && length != "" {
				assert.Equal(t, f.get(path).Header().Get("Content-Length"), length, "HEAD %s", path)
			}
		}
	}
}

// Redirects are relative. Unknown paths return 404, where Spark serves its main page.
func TestG72_RedirectsAndUnknownPaths(t *testing.T) {
	f := newFixture(t)
	for path, to := range map[string]string{"/json": "json/", "/log?a=b&c": "log/?a=b&c", "/logPage?x": "logPage/?x",
		"/metrics/json":       "json/",
		"/metrics/prometheus": "prometheus/", "/download": "download/"} {
		w := f.get(path)
		assert.Equal(t, http.StatusMovedPermanently, w.Code, path)
		assert.Equal(t, to, w.Header().Get("Location"), path)
	}
	for _, path := range []string{"/nosuch", "/log/x", "/static/", "/static", "/static/nosuch", "/static/../log.html",
		"/static/%2e%2e/log.html", "/app/kill/",
		"/driver/kill/", "/metrics/nosuch", "/jsonx", "/metrics/"} {
		w := f.get(path)
		assert.NotEqual(t, http.StatusOK, w.Code, path)
		assert.Less(t, w.Code, 500, path)
	}
	mustContain(t, f.get("/%3Cb%3E").Body.String(), "no page /&lt;b&gt;")
}

func TestHealth(t *testing.T) {
	f := newFixture(t)
	w := f.get("/readyz")
	assert.Equal(t, http.StatusOK, w.Code)
	assert.Equal(t, "ready\n", w.Body.String())
	for why, change := range map[string]func(v *View){
		"not registered": func(v *View) { v.Registered, v.Connected = false, false },
		"disconnected":   func(v *View) { v.Connected = false },
		"decommissioned": func(v *View) { v.Decommissioned = true },
	} {
		f.backend.view = someView()
		change(&f.backend.view)
		w := f.get("/readyz")
		assert.Equal(t, http.StatusServiceUnavailable, w.Code, why)
		assert.Contains(t, w.Body.String(), why)
		w = f.get("/healthz")
		assert.Equal(t, http.StatusOK, w.Code)
		assert.Equal(t, "ok: a worker\n", w.Body.String())
	}
}

// /metrics has the worker's, Go and process metrics, and tolerates arbitrary label values.
func TestMetrics(t *testing.T) {
	f := newFixture(t)
	h := f.handler()
	h.ConnectionRefused()
	body := serve(h, http.MethodGet, "/metrics").Body.String()
	mustContain(t, body, "raftmaster_worker_ready 1", "raftmaster_worker_cores 4", "raftmaster_worker_cores_used 2",
		"raftmaster_worker_memory_bytes 2.147483648e+09",
		"raftmaster_worker_executors 1", "raftmaster_worker_drivers 1",
		`raftmaster_worker_resource_addresses{resource="gpu",state="free"} 2`,
		`raftmaster_worker_info{master="spark://127.0.0.1:22377",spark_version="4.3.0",`+
			`version="1.2.3",worker_id="worker-20261130120657-127.0.0.1-22381"} 1`,
		"raftmaster_worker_http_connections_refused_total 1", "go_goroutines ", "process_resident_memory_bytes ",
		"raftmaster_worker_last_heartbeat_timestamp_seconds 1.79604054e+09")
	f.backend.view.ID, f.backend.view.MasterURL = "a\xff\"\n", "\x00"
	f.backend.view.Resources = []Resource{{Name: "g\xff"}, {Name: "g\xfe"}, {Name: "x"}}
	w := f.get("/metrics")
	assert.Equal(t, http.StatusOK, w.Code)
	assert.Contains(t, w.Body.String(), `resource="x"`)
}

func TestGzip(t *testing.T) {
	f := newFixture(t)
	plain := f.get("/json/").Body.String()
	w := f.do(http.MethodGet, "/json/", "Accept-Encoding", "gzip")
	require.Equal(t, "gzip", w.Header().Get("Content-Encoding"))
	zr, err := gzip.NewReader(bytes.NewReader(w.Body.Bytes()))
	require.NoError(t, err)
	got, err := io.ReadAll(zr)
	require.NoError(t, err)
	assert.Equal(t, plain, string(got))
}

type panicBackend struct{}

func (panicBackend) View() View { panic("a mistake") }

// A panic results in status 500, without details, and does not affect other requests.
func TestPanicReturns500(t *testing.T) {
	f := newFixture(t)
	h := NewHandler(f.opts, panicBackend{})
	w := serve(h, http.MethodGet, "/")
	assert.Equal(t, http.StatusInternalServerError, w.Code)
	assert.NotContains(t, w.Body.String(), "a mistake")
	assert.Equal(t, http.StatusOK, serve(h, http.MethodGet, "/healthz").Code)
	for range maxRequestsPerIP {
		ip := uibase.RemoteIP(httptest.NewRequest(http.MethodGet, "/", nil))
		require.True(t, h.requests.Anonymous.Acquire(t.Context(), ip, 0), "the failed request still holds its slot")
	}
}
