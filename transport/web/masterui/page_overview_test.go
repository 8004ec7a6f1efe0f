package masterui

import (
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// visibleText removes the tags from a page and joins its words with single spaces.
func visibleText(page string) string {
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, "")
	return strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}

func TestOverviewListsProblems(t *testing.T) {
	st := leaderStatus()
	st.Quorum.Peers[1].Reachable, st.Quorum.Reachable, st.Quorum.Tolerance = false, 2, 0
	st.Alarms = []adminapi.Alarm{{Code: adminapi.AlarmBackupFailed, Text: "the last backup is 3 days old"}}
	f := newFixture(st)
	now := f.opts.Now().UnixMilli()
	f.state.cluster.Workers = []adminapi.Worker{{ID: "worker-1", State: "DEAD"}, {ID: "worker-2", State: "DEAD"}}
	f.state.status.Attention = []adminapi.Problem{
		{Kind: adminapi.ProblemNoUsableWorker},
		{Kind: adminapi.ProblemDeadWorkers, Count: 2, ID: "worker-1", EndMillis: now},
		{Kind: adminapi.ProblemStuckApps, Count: 1, ID: "a1", Name: "huge", Reason: "fits no worker"},
		{Kind: adminapi.ProblemFailingApps, Count: 1, ID: "a2", Name: "looping", Reason: "9 executors exited"},
		{Kind: adminapi.ProblemWaitingApps, Count: 3, ID: "a3", Reason: "no free cores"},
		{Kind: adminapi.ProblemWaitingDrivers, Count: 1, ID: "driver-2", Reason: "no free memory"},
		{Kind: adminapi.ProblemFailedApps, Count: 1, ID: "a4", Name: "recent", EndMillis: now},
		{Kind: adminapi.ProblemFailedDrivers, Count: 1, ID: "driver-1", EndMillis: now, Reason: "no such jar"},
	}
	text := visibleText(f.get("/").Body.String())
	mustContain(t, text, "At risk · Spark Master at spark://10.0.0.1:7077",
		"At risk: 10.0.0.2:7077 is down; one more failure stops scheduling. Next: start 10.0.0.2:7077",
		"Master 10.0.0.2:7077 is down", "the last backup is 3 days old", "Worker worker-1 died", "and 1 more",
		"huge cannot start. Fits no worker.", "looping loses its executors. 9 executors exited.", "recent failed",
		"No worker is alive and undrained", "Driver driver-1 failed", "No such jar.",
		"a3 is waiting. No free cores. and 2 more", "Driver driver-2 is waiting. No free memory.")
	assert.NotContains(t, text, "Nothing that", "the overview says that all is well")
}

func TestOverviewOfHealthyStandby(t *testing.T) {
	f := newFixture(standbyStatus())
	f.state.status.Attention = []adminapi.Problem{{Kind: adminapi.ProblemNoUsableWorker}}
	text := visibleText(f.get("/").Body.String())
	mustContain(t, text, "No worker has registered")
	assert.NotContains(t, text, "alive and undrained", "the lack of workers is reported twice")
	f.state.status.Attention = nil
	f.state.cluster.Workers = []adminapi.Worker{{ID: "worker-1", State: adminapi.StateAlive}}
	page := f.get("/").Body.String()
	mustContain(t, visibleText(page), "Healthy: 3 masters", "Nothing that the masters can see", "Status: STANDBY")
	mustContain(t, page, `The leader is <a href="http://10.0.0.1:8080">`)
	assert.Equal(t, http.StatusBadRequest, f.get("/?span=1y").Code, "an unknown span")
}

func TestChartsShowGapsAndFailovers(t *testing.T) {
	f := newFixture(leaderStatus())
	const end = 1_000_000_000 // the last of 360 intervals of 10 s
	sample := func(intervalsAgo int64, booked int) Sample {
		return Sample{TimeMillis: end - intervalsAgo*10_000, Cores: Amount{booked, 8}}
	}
	f.opts.Usage = &fakeUsage{[]Sample{
		sample(400, 8), sample(59, 2), sample(58, 2), sample(56, 4), sample(1, 8), sample(0, 6),
	}}
	f.state.status.LeaderChanges = []adminapi.LeaderChange{
		{TimeMillis: end - 900_000, Address: "first"}, {TimeMillis: end - 90_000, Address: "b", Reason: "a crashed"},
	}
	page := f.get("/").Body.String()
	mustContain(t, page, `class="booked" d="M300 100H300V75H303V50H304V100M358 100H358V0H359V25H360V100"`,
		`d="M350 0V100"><title>b took over: a crashed`, "6 of 8 booked",
		`<div class="scale"><span>8</span><span>4</span><span>0</span>`, `datetime="1970-01-12T12:46:50Z"`)
	mustContain(t, html.UnescapeString(page), `[{"x":300,"text":"2 of 8 booked"},{"x":303,"text":"4 of 8 booked"},`+
		`{"x":304,"text":""},{"x":358,"text":"8 of 8 booked"},{"x":359,"text":"6 of 8 booked"}]`)
	assert.NotContains(t, page, "first took over", "the charts mark the first election")
	assert.NotContains(t, page, "GPUs", "the cluster has none")
}

func TestUnchangedPageIsNotSentAgain(t *testing.T) {
	f := newFixture(leaderStatus())
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	h, first := NewHandler(f.opts), httptest.NewRecorder()
	h.ServeHTTP(first, r)
	r.Header.Set("If-None-Match", first.Header().Get("ETag"))
	for _, want := range []int{http.StatusNotModified, http.StatusOK} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, want, w.Code, "status")
		f.state.status.Counts.Executors++
	}
}

func TestLinksToOtherMastersKeepThePage(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details, f.opts.ReverseProxy, f.opts.ReverseProxyURL = newDetails(), true, "https://gateway/spark"
	// A browser that follows such a link gets pages whose links have the prefix, although no proxy removes it.
	for _, prefix := range []string{"", "/spark"} {
		mustContain(t, f.get(prefix+"/app/?appId=app-1&doAs=ops").Body.String(), `href="/spark/workers/"`,
			`href="http://10.0.0.2:8080/app/?appId=app-1&amp;doAs=ops"`)
		assert.Equal(t, http.StatusOK, f.get(prefix+"/static/console.css").Code, "%s/static/console.css", prefix)
	}
}

func TestLogsRejectUnknownParameter(t *testing.T) {
	w := newFixture(leaderStatus()).get("/v1/logs?application=app-1")
	assert.Equal(t, http.StatusBadRequest, w.Code)
	assert.Contains(t, w.Body.String(), "executor")
}

func TestHealthLineCoversWorkers(t *testing.T) {
	for want, outage := range map[string]adminapi.WorkerOutage{
		"No workers: all 2000 workers are dead, so no job can start": {Dead: 2000, Total: 2000},
		"No workers: no worker is running, so no job can start":      {},
		"No workers: every worker is dead, drained or faulty":        {Dead: 1, Total: 3},
		"Degraded: 9 of 10 workers are dead":                         {Usable: 1, Dead: 9, Total: 10},
	} {
		st := leaderStatus()
		st.WorkerOutage = &outage
		for _, path := range []string{"/", "/events/"} {
			mustContain(t, visibleText(newFixture(st).get(path).Body.String()), want, "3 masters are in sync")
		}
	}
	st := leaderStatus()
	st.Quorum.Peers[1].Reachable = false
	st.WorkerOutage = &adminapi.WorkerOutage{Dead: 2, Total: 2}
	mustContain(t, newFixture(st).get("/").Body.String(), `data-level="bad"`, "is down; all 2 workers are dead")
}

func TestFinishedDoesNotClaimSuccess(t *testing.T) {
	f, details := newFixture(leaderStatus()), newDetails()
	f.opts.Details = details
	f.state.cluster.Workers = []adminapi.Worker{{ID: "worker-1", State: adminapi.StateAlive}}
	app := adminapi.App{ID: "app-1", State: "FINISHED", DriverAddress: "laptop:4711"}
	app.EndMillis = f.opts.Now().UnixMilli()
	f.state.cluster.Apps = []adminapi.App{app}
	text := visibleText(f.get("/").Body.String())
	mustContain(t, text, "1 application ended in the last hour", "whether it succeeded")
	assert.NotContains(t, text, "none has failed", "the overview denies a failure that it cannot know of")
	details.apps["app-1"] = adminapi.AppDetail{App: app}
	mustContain(t, visibleText(f.get("/app/?appId=app-1").Body.String()), "traceback", "spark-submit on laptop")
	details.apps["app-1"] = adminapi.AppDetail{App: app, DriverID: "driver-1"}
	mustContain(t, f.get("/app/?appId=app-1").Body.String(), "traceback", "/logs/?driver=driver-1")
}

func TestWorkersAreShownAndFoundByHostName(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster.Workers = []adminapi.Worker{
		{ID: "worker-1", State: adminapi.StateAlive, Host: "192.0.2.1", HostName: "w1.example.com"},
		{ID: "worker-2", State: adminapi.StateAlive, Host: "192.0.2.2", HostName: "w10.example.com"},
	}
	for _, path := range []string{
		"/workers/?host=W1", "/workers/?host=192.0.2.1", "/workers/?view=map&q=w1.", "/search/?q=w1.",
		"/v1/workers?host=w1.example.com",
	} {
		page := f.get(path).Body.String()
		assert.Contains(t, page, "w1.example.com", "%s does not show exactly the first worker", path)
		assert.NotContains(t, page, "worker-2", "%s does not show exactly the first worker", path)
	}
}
