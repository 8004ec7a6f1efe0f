package masterui

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
)

const ownLogText = "2026-12-01T10:00:00.000Z [INFO]  started\n2026-12-01T10:00:01.000Z [WARN]  <end>\n"

// partOf returns a part of text as Spark's worker selects it.
func partOf(text string, offset, length int64) adminapi.Log {
	size := int64(len(text))
	if offset < 0 {
		offset = max(0, size-length)
	}
	start := min(offset, size)
	end := min(start+length, size)
	return adminapi.Log{Name: "master a", Start: start, End: end, Size: size, Text: text[start:end]}
}

func (f *fakeDetails) FindLog(q adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error) {
	worker, ok := f.PeerUI("log-worker")
	if !ok || q.App != "app-1" && q.Driver != "driver-1" {
		return adminapi.Log{}, worker, adminapi.Errorf(adminapi.CodeNotFound, "no such process")
	}
	if q.Driver != "" {
		return adminapi.Log{DriverID: q.Driver, Name: q.Driver, WorkerID: "log-worker", Ended: true}, worker, nil
	}
	return adminapi.Log{AppID: q.App, ExecutorID: "0", Name: "executor 0 of app-1", WorkerID: "log-worker",
		State: "RUNNING"}, worker, nil
}

// serveLogText serves text like a worker's /log/.
func serveLogText(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		offset, length, _ := uibase.LogRange(r.URL.Query(), "byteLength")
		p := partOf(text, offset, length)
		fmt.Fprintf(w, "==== Bytes %d-%d of %d of /work/log ====\n%s", p.Start, p.End, p.Size, p.Text)
	}
}

// newLogFixture returns a standby whose processes app-1 and driver-1 ran on worker.
func newLogFixture(t *testing.T, worker http.HandlerFunc) *fixture {
	server := httptest.NewServer(worker)
	t.Cleanup(server.Close)
	f, details := newFixture(standbyStatus()), newDetails()
	details.ui = map[string]string{"log-worker": server.URL}
	f.opts.Details = details
	return f
}

func TestLogsAreRelayed(t *testing.T) {
	var query string
	f := newLogFixture(t, func(w http.ResponseWriter, r *http.Request) {
		query = r.URL.RequestURI()
		serveLogText("one\ntwo\nthree\n")(w, r)
	})
	for path, want := range map[string][2]string{
		"app=app-1": {
			"appId=app-1&byteLength=102400&executorId=0&logType=stderr", "one\ntwo\nthree\n"},
		"app=app-1&length=6":          {"appId=app-1&byteLength=6&executorId=0&logType=stderr", "three\n"},
		"app=app-1&offset=4&length=6": {"appId=app-1&byteLength=6&executorId=0&logType=stderr&offset=4", "two\n"},
		"driver=driver-1&stream=stdout&offset=8&length=9999999999": {
			"byteLength=1048576&driverId=driver-1&logType=stdout&offset=8", "three\n"},
	} {
		var log adminapi.Log
		w := f.get("/v1/logs?" + path)
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &log), "%s, got %s", path, w.Body)
		assert.Equal(t, "/log/?"+want[0], query, "%s, got %s", path, w.Body)
		assert.Equal(t, want[1], log.Text, "%s, got %s", path, w.Body)
		assert.Equal(t, int64(len(want[1])), log.End-log.Start, "%s, got %s", path, w.Body)
		assert.EqualValues(t, 14, log.Size, "%s, got %s", path, w.Body)
	}
	for path, status := range map[string]int{
		"app=app-1&stream=../x": 400, "app=app-1&driver=driver-1": 400, "executor=1": 400, "app=app-1&offset=x": 400,
		"app=app-1&length=-1": 400, "app=other": 404,
	} {
		w := f.get("/v1/logs?" + path)
		assert.Equal(t, status, w.Code, "%s: %s", path, w.Body)
	}
}

func TestLogErrorsNameTheCause(t *testing.T) {
	const missing = "==== Bytes 0-0 of 0 of /work/a/stderr ====\nError: invalid log directory /work/a/"
	for _, c := range []struct {
		query, body    string
		worker, status int
		want           string
	}{
		{"driver=driver-1", missing, 200, 404, "spark.worker.cleanup.appDataTtl"},
		{"app=app-1", missing, 200, 409, "not have started yet"},
		{"app=app-1", "==== Bytes 0-0 of 0 of /a ====\nError getting logs: disk", 200, 502, "getting logs: disk"},
		{"app=app-1", "<html>another service</html>", 200, 502, "not a log"},
		{"app=app-1&length=1", "==== Bytes 0-1 of 1 of /a ====\n" + strings.Repeat("x", 1<<20), 200, 502, "too large"},
		{"app=app-1", "", 302, 502, "status 302"},
		{"app=app-1", "", 403, 401, "present a token"},
	} {
		f := newLogFixture(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.worker)
			fmt.Fprint(w, c.body)
		})
		w := f.get("/v1/logs?" + c.query)
		assert.Equal(t, c.status, w.Code, "%s: %.300s", c.query, w.Body)
		assert.Contains(t, w.Body.String(), c.want)
	}
}

func TestRefusalOfLoopbackNamesTheRuleAndTheWayOut(t *testing.T) {
	f := newLogFixture(t, serveLogText("secret"))
	f.opts.ReverseProxy = true
	f.opts.Peers.OnLoopback = false
	f.opts.Peers.RunsSpark = func(context.Context, netip.AddrPort) bool { return false }
	for path, status := range map[string]int{
		"/v1/logs?app=app-1": http.StatusBadGateway, "/logs/?app=app-1": http.StatusOK,
		"/proxy/log-worker/": http.StatusForbidden,
	} {
		w := f.get(path)
		assert.Equal(t, status, w.Code, path)
		mustContain(t, w.Body.String(), uiproxy.ErrForbiddenPeer.Error(), "its own loopback", "SPARK_LOCAL_IP")
		assert.NotContains(t, w.Body.String(), "check that this master can reach", path)
	}
}

// The master lends its credentials to callers that have authenticated, and never passes on theirs.
func TestProtectedLogsNeedACredential(t *testing.T) {
	f := newLogFixture(t, func(w http.ResponseWriter, r *http.Request) {
		assert.Empty(t, r.Header.Get("Authorization")+r.Header.Get("Cookie"), "the worker received %v", r.Header)
		if r.Header.Get("X-Page-Token") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		serveLogText("text\n")(w, r)
	})
	f.opts.Tokens = fakeTokens{byValue: twoTokens}
	for _, c := range []struct {
		path, auth string
		status     int
	}{
		{"/v1/logs?app=app-1", "", 401}, {"/v1/logs?app=app-1", "bearer other", 401},
		{"/v1/logs?app=app-1", "bearer look", 200}, {"/v1/logs?app=app-1", "basic look", 200},
		{"/v1/logs", "", 401}, {"/v1/logs", "bearer look", 403},
	} {
		w := call(NewHandler(f.opts), "GET", c.path, "192.0.2.1:1", c.auth, "")
		assert.Equal(t, c.status, w.Code, "%s with %q: %s", c.path, c.auth, w.Body)
	}
}

func TestHangingWorkerOccupiesFewSlots(t *testing.T) {
	arrived, release := make(chan bool), make(chan bool)
	h := NewHandler(newLogFixture(t, func(http.ResponseWriter, *http.Request) {
		arrived <- true
		<-release
	}).opts)
	var wg sync.WaitGroup
	for range maxLogReadsPerIP {
		wg.Go(func() { call(h, "GET", "/v1/logs?app=app-1", "192.0.2.1:1", "", "") })
		<-arrived
	}
	w := call(h, "GET", "/v1/logs?app=app-1", "192.0.2.1:1", "", "")
	assert.Equal(t, http.StatusServiceUnavailable, w.Code, "over the limit: %s", w.Body)
	close(release)
	wg.Wait()
}

func TestG75_SparksLogRoute(t *testing.T) {
	f, n := newFixture(leaderStatus()), len(ownLogText)
	for query, want := range map[string]string{
		"self&logType=out":                           fmt.Sprintf("0-%d of %d of master a ====\n%s", n, n, ownLogText),
		"self&logType=stderr&byteLength=6":           fmt.Sprintf("%d-%d of %d of master a ====\n<end>\n", n-6, n, n),
		"self&logType=stdout&offset=-3&byteLength=4": fmt.Sprintf("0-4 of %d of master a ====\n2026", n),
	} {
		w := f.get("/log/?" + query)
		assert.Equal(t, "==== Bytes "+want, w.Body.String(), "%s: %d", query, w.Code)
		assert.Equal(t, uibase.PlainText, w.Header().Get("Content-Type"), "%s: %d", query, w.Code)
	}
}

func TestLogsPage(t *testing.T) {
	f := newLogFixture(t, serveLogText("1 INFO <script>alert(1)</script>\n2 ERROR failed\n\tat here\n"))
	body := f.get("/logs/?app=app-1").Body.String()
	mustContain(t, body, "Log of executor 0", "&lt;script&gt;alert(1)", "data-follow", "data-poll",
		`<span class="severity4">2 ERROR failed`+"\n\tat here\n<", `href="?app=app-1&amp;executor=0&amp;stream=stdout"`)
	assert.NotContains(t, f.get("/logs/?app=app-1&level=ERROR").Body.String(), "alert(1)", "the level is not applied")
	for _, path := range []string{"/logs/", "/logPage/?self&logType=out"} {
		mustContain(t, f.get(path).Body.String(), "Log of master a", "&lt;end&gt;")
	}
	assert.Equal(t, http.StatusNotFound, f.get("/logs/?app=other").Code, "an unknown application")
	// The page outlasts an outage of the worker.
	f = newLogFixture(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	w := f.get("/logs/?app=app-1")
	require.Equal(t, http.StatusOK, w.Code, "an unreachable worker")
	mustContain(t, w.Body.String(), "data-poll", "check that this master can reach")
}

func TestLogDownload(t *testing.T) {
	text := strings.Repeat("a line with é and \xff\n", 150_000)
	w := newLogFixture(t, serveLogText(text)).get("/logs/?app=app-1&download=1&q=ignored")
	assert.Empty(t, cmp.Diff(text, w.Body.String()), "the download (-want +got)")
	assert.Equal(t, `attachment; filename="executor-0-of-app-1-stderr.txt"`, w.Header().Get("Content-Disposition"))
	for name, later := range map[string]http.HandlerFunc{"fails": http.NotFound, "shrinks": serveLogText("short")} {
		server := httptest.NewServer(NewHandler(newLogFixture(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("offset") == "0" {
				serveLogText(text)(w, r)
			} else {
				later(w, r)
			}
		}).opts))
		resp, err := server.Client().Get(server.URL + "/logs/?app=app-1&download=1")
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, resp.Body)
		assert.Error(t, err, "the log %s, but the download looks complete", name)
		resp.Body.Close()
		server.Close()
	}
}
