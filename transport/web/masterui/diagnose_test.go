package masterui

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// executorLogHead holds the words of several known causes in lines that are not errors.
const executorLogHead = `Spark Executor Command: "java" "-XX:OnOutOfMemoryError=kill" "-Dlevel=ERROR" "-Dx=Sasl"
========================================

26/12/01 10:00:00 INFO SecurityManager: SecurityManager: authentication disabled; ui acls disabled
26/12/01 10:00:00 WARN NativeCodeLoader: Unable to load native-hadoop library: java.lang.NoSuchMethodError
`

const unknownHostLog = executorLogHead + `Exception in thread "main" java.lang.reflect.UndeclaredThrowableException
	at org.apache.hadoop.security.UserGroupInformation.doAs(UserGroupInformation.java:1894)
Caused by: java.io.IOException: Failed to connect to laptop/<unresolved>:4711
Caused by: java.net.UnknownHostException: laptop
	... 4 more
`

func TestDecisiveLine(t *testing.T) {
	const wrapper = "Exception in thread \"main\" java.lang.reflect.UndeclaredThrowableException\n\tat a.B\n"
	for _, c := range []struct{ before, line, after, advice string }{
		{wrapper, "Caused by: java.net.UnknownHostException: laptop", "\t... 4 more", "spark.driver.host"},
		{wrapper + "Caused by: java.io.IOException: Failed to connect\n",
			"Caused by: java.net.ConnectException: Connection refused", "", "spark.driver.port"},
		{wrapper, "Caused by: java.io.IOException: Connecting to /192.0.2.1:1 timed out (120000 ms)", "", "firewalls"},
		{"", "java.lang.OutOfMemoryError: Java heap space",
			"26/12/01 10:00:09 ERROR Client: x\njava.net.ConnectException: Connection refused",
			"spark.executor.memory"},
		{"", "Exception in thread \"main\" java.lang.UnsupportedClassVersionError: a/B", "", "JAVA_HOME"},
		{"", "Unrecognized VM option 'UseNothing'", "Error: Could not create the Java Virtual Machine.",
			"extraJavaOptions"},
		{wrapper, "Caused by: java.lang.RuntimeException: javax.security.sasl.SaslException: DIGEST-MD5", "",
			"spark.authenticate"},
		{wrapper, "Caused by: java.io.InvalidClassException: a.B; local class incompatible", "", "same versions"},
		{"", "26/12/01 10:00:01 ERROR Backend: Unable to register with external shuffle server due to: x",
			"Caused by: java.net.ConnectException: Connection refused", "spark.shuffle.service.enabled"},
		{wrapper + "Caused by: a.Outer\n", "Caused by: a.Root: unheard of", "26/12/01 10:00:02 ERROR Hook: late", ""},
		{"", "26/12/01 10:00:02 ERROR Backend: Executor self-exiting", "26/12/01 10:00:02 INFO Hook: called", ""},
		{"", "", "", ""},
	} {
		line, advice := decisiveLine(executorLogHead + c.before + c.line + "\n" + c.after)
		assert.Equal(t, c.line, line)
		assert.Contains(t, advice, c.advice, c.line)
		if c.advice == "" {
			assert.Empty(t, advice, c.line)
		}
	}
}

func FuzzDecisiveLine(f *testing.F) {
	f.Add(unknownHostLog)
	f.Fuzz(func(t *testing.T, log string) {
		line, _ := decisiveLine(log)
		assert.NotContains(t, line, "\n")
	})
}

// exitingDetails has an application whose executors keep exiting.
type exitingDetails struct {
	*fakeDetails
	status *int
}

func (d exitingDetails) WhyWaiting(id string) (adminapi.WhyWaiting, bool) {
	return adminapi.WhyWaiting{
		Kind: adminapi.KindApp, ID: id, Limit: adminapi.LimitExiting, Attention: adminapi.AttentionFailing,
		Text: "3 executors exited", Next: "Read the log.", Exits: &adminapi.Exits{
			Count: 3, Last: adminapi.RemovedExecutor{ID: 2, ExitStatus: d.status, Message: "worker's message"},
			DriverAddress: "laptop:4711", DriverSource: "192.0.2.7",
		},
	}, true
}

func newExitingFixture(t *testing.T, status *int, worker http.HandlerFunc) *fixture {
	f := newLogFixture(t, worker)
	f.opts.Details = exitingDetails{f.opts.Details.(*fakeDetails), status}
	f.opts.Redact = func(s string) string { return strings.ReplaceAll(s, "s3cret", "***") }
	return f
}

func askWhy(t *testing.T, h http.Handler, token string) adminapi.WhyResponse {
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/why-waiting?id=app-1", nil), httptest.NewRecorder()
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	h.ServeHTTP(w, r)
	var why adminapi.WhyResponse
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &why), "%s", w.Body)
	require.NotNil(t, why.Exits, "%s", w.Body)
	return why
}

func TestCauseIsReadOnceForEachKindOfCaller(t *testing.T) {
	var reads atomic.Int32
	f := newExitingFixture(t, new(1), func(w http.ResponseWriter, r *http.Request) {
		reads.Add(1)
		serveLogText(unknownHostLog)(w, r)
	})
	now := time.Now()
	f.opts.Now, f.opts.Tokens = func() time.Time { return now }, fakeTokens{byValue: twoTokens}
	h := NewHandler(f.opts)
	for range 3 {
		why := askWhy(t, h, "")
		require.Equal(t, "Caused by: java.net.UnknownHostException: laptop", why.Exits.Cause)
		require.EqualValues(t, 1, reads.Load())
		require.Contains(t, why.Next, "laptop:4711")
		require.Contains(t, why.Next, "192.0.2.7")
	}
	for token := range twoTokens {
		askWhy(t, h, token)
	}
	now = now.Add(causeLifetime)
	askWhy(t, h, "")
	assert.EqualValues(t, 3, reads.Load())
	assert.Len(t, h.causes.entries, 1)
}

func TestCauseWithoutAKnownErrorInStderr(t *testing.T) {
	stdoutOnly := func(w http.ResponseWriter, r *http.Request) {
		serveLogText(map[string]string{
			"stdout": "Error occurred during initialization of VM\nBad agent s3cret\n",
		}[r.FormValue("logType")])(w, r)
	}
	denied := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }
	for _, c := range []struct {
		status                *int
		worker                http.HandlerFunc
		cause, logError, next string
	}{
		{new(1), stdoutOnly, "Error occurred during initialization of VM: Bad agent ***", "", "rejects an option"},
		{new(1), denied, "worker's message", "denied access", "Read the log."},
		{new(killed), denied, "worker's message", "", "SIGKILL"},
		{nil, denied, "worker's message", "", "cannot start the process"},
	} {
		why := askWhy(t, NewHandler(newExitingFixture(t, c.status, c.worker).opts), "")
		x := why.Exits
		assert.Equal(t, c.cause, x.Cause)
		assert.Contains(t, x.LogError, c.logError)
		assert.Contains(t, why.Next, c.next)
	}
}

func TestFitRoute(t *testing.T) {
	f := newFixture(standbyStatus())
	f.opts.Details = newDetails()
	assert.Contains(t, f.get("/v1/fit?cores=2&memory_mb=1024").Body.String(), `"executors": 4`)
	for _, query := range []string{"", "cores=0&memory_mb=1", "cores=1&memory_mb=1g", "cores=9999999999&memory_mb=1"} {
		assert.Equal(t, http.StatusBadRequest, f.get("/v1/fit?"+query).Code, "%q", query)
	}
}

func TestApplicationPageShowsTheCause(t *testing.T) {
	f := newExitingFixture(t, new(1), serveLogText(unknownHostLog+"Caused by: java.net.UnknownHostException: <b>\n"))
	mustContain(t, f.get("/app/?appId=app-1").Body.String(), "3 executors exited.", "spark.driver.host",
		"<pre>Caused by: java.net.UnknownHostException: &lt;b&gt;</pre>", "executor=2&amp;stream=stderr")
}

func TestApplicationPagePagesExecutors(t *testing.T) {
	f, details := newFixture(leaderStatus()), newDetails()
	app := adminapi.AppDetail{App: adminapi.App{ID: "app-1", Active: true}}
	for i := range 60 {
		app.Executors = append(app.Executors, adminapi.Executor{ID: i, State: "RUNNING", StartMillis: 1000})
	}
	app.Removed = []adminapi.RemovedExecutor{{ID: 60, State: "EXITED", StartMillis: 2000, EndMillis: 3000}}
	f.opts.Details, details.apps["app-1"] = details, app
	f.opts.Now = func() time.Time { return time.UnixMilli(5000) }
	for query, rows := range map[string]int{"": 50, "&page=2": 11, "&state=ended": 1, "&state=live&page=2": 10} {
		assert.Equal(t, rows, strings.Count(f.get("/app/?appId=app-1"+query).Body.String(), `<tr id="executor-`),
			"%q: rows", query)
	}
	mustContain(t, f.get("/app/?appId=app-1&page=2").Body.String(), `x1="0%" x2="100%"`, `x1="25%" x2="50%"`)
}

func TestDriverPage(t *testing.T) {
	f, details := newFixture(leaderStatus()), newDetails()
	details.drivers = map[string]adminapi.Driver{
		"driver-2": {ID: "driver-2", State: "RELAUNCHING", Attempt: 1, Predecessor: "driver-1", Successor: "driver-3",
			WorkerID: "worker-1", Exception: "worker <lost>", AppID: "app-1"},
		"driver-3": {ID: "driver-3", State: "SUBMITTED", Attempt: 2, Predecessor: "driver-2", Waiting: true},
	}
	why := adminapi.WhyWaiting{
		ID: "driver-3", Waiting: true, Text: "no room", Driver: &adminapi.WhyRequest{Size: adminapi.Size{Cores: 2}},
		Largest: &adminapi.Size{Cores: 8, MemoryMB: 1024},
		Holders: []adminapi.Holder{{Kind: adminapi.KindApp, ID: "app-7", Unlimited: true}},
	}
	f.opts.Details, details.why = details, map[string]adminapi.WhyWaiting{"driver-2": why, "driver-3": why}
	mustContain(t, f.get("/driver/?id=driver-2").Body.String(), "worker &lt;lost&gt;", `href="/app/?appId=app-1"`,
		`id="attempt-1"`, `id="attempt-2"`, "/logs/?driver=driver-2&amp;stream=stderr")
	mustContain(t, f.get("/driver/?id=driver-3").Body.String(), "No room.", "2 cores", "8 cores, 1 GiB",
		`href="/app/?appId=app-7"`, "no core limit")
	assert.Equal(t, http.StatusNotFound, f.get("/driver/?id=driver-1").Code, "an unknown driver")
}
