package masterui

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// submatches returns the first group of every match of pattern in body.
func submatches(pattern, body string) (out []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(body, -1) {
		out = append(out, html.UnescapeString(m[1]))
	}
	return out
}

func rowIDs(body string) []string { return submatches(`<tr id="([^"]+)"`, body) }

// addWorkers adds n workers with a quarter of their cores and all their memory booked, perHost on each host.
func addWorkers(f *fixture, n, perHost int) []adminapi.Worker {
	for i := range n {
		f.state.cluster.Workers = append(f.state.cluster.Workers, adminapi.Worker{
			ID: fmt.Sprintf("w%05d", i), Host: fmt.Sprintf("h%05d", i/perHost), State: adminapi.StateAlive,
			Cores: 4, CoresUsed: 1, MemoryMB: 1024, MemoryUsedMB: 1024, SparkVersion: []string{"3.5.9", "4.3.0"}[i%2],
		})
	}
	return f.state.cluster.Workers
}

func TestPagerReachesEveryRowAndKeepsTheQuery(t *testing.T) {
	f := newFixture(leaderStatus())
	manyApps(f, 260)
	var seen []string
	for next := []string{"?state=active&sort=-id&limit=9999"}; len(next) > 0; {
		body := f.get("/apps/" + next[0]).Body.String()
		require.LessOrEqual(t, len(rowIDs(body)), pageRows, "rows on one page")
		seen, next = append(seen, rowIDs(body)...), submatches(`rel="next" href="([^"]+)"`, body)
	}
	require.Len(t, slices.Compact(seen), 130, "rows")
	assert.Equal(t, "app-000258", seen[0])
	assert.Equal(t, "app-000000", seen[129])
	mustContain(t, f.get("/apps/?q=app&sort=-cores&page=2").Body.String(), "51 to 100 of 260",
		`aria-sort="descending"><a href="?q=app&amp;sort=cores">`, `type="hidden" name="sort" value="-cores"`)
}

func TestListsStartWithWhatMatters(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster.Apps = []adminapi.App{
		{ID: "old", StartMillis: 1}, {ID: "new", StartMillis: 5},
		{ID: "ended-first", StartMillis: 6, EndMillis: 7}, {ID: "ended-last", StartMillis: 2, EndMillis: 8},
	}
	workers := addWorkers(f, 4, 1)
	workers[1].State, workers[2].Draining, workers[3].State = "DECOMMISSIONED", true, "DEAD"
	for path, want := range map[string]string{
		"/apps/":            "new old ended-last ended-first",
		"/workers/":         "w00003 w00002 w00001 w00000",
		"/workers/?sort=id": "w00000 w00001 w00002 w00003",
	} {
		assert.Equal(t, want, strings.Join(rowIDs(f.get(path).Body.String()), " "), path)
	}
}

func TestAppsAreListedUnderTheirSubmitter(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster.Apps = []adminapi.App{{ID: "app-1", User: "root", SharingUser: "ann"}}
	for _, query := range []string{"user=ann", "user=root", "q=ann", "q=root"} {
		mustContain(t, f.get("/apps/?"+query).Body.String(), `<a href="?user=ann">ann</a>`)
	}
}

func TestEmptyListsExplainThemselves(t *testing.T) {
	f := newFixture(leaderStatus())
	mustContain(t, f.get("/apps/").Body.String(), "--master spark://10.0.0.1:7077,")
	mustContain(t, f.get("/drivers/").Body.String(), "--deploy-mode cluster")
	mustContain(t, f.get("/workers/?view=map").Body.String(), "raftmaster worker spark://")
	manyApps(f, 1)
	mustContain(t, f.get("/apps/?user=nobody").Body.String(), "Nothing matches")
	mustContain(t, f.get("/workers/?page=2").Body.String(), "has no page 2")
	for _, path := range []string{"/apps/?x=1", "/drivers/?state=x", "/workers/?group=x", "/workers/?view=map&x="} {
		assert.Equal(t, http.StatusBadRequest, f.get(path).Code, "%s", path)
	}
}

func TestWorkerMap(t *testing.T) {
	f := newFixture(leaderStatus())
	workers := addWorkers(f, 6, 2)
	workers[5].State, workers[5].Host = "DEAD", `"><script>`
	f.state.executors = []adminapi.Executor{{AppID: "a", WorkerID: "w00002"}, {AppID: "b", WorkerID: "w00003"}}
	for _, c := range []struct{ query, pattern, want string }{
		{"", `class="tiles (\w+)`, "DEAD ALIVE ALIVE ALIVE"},
		{"", `class="fill3" href="/worker/\?id=(\w+)"`, "w00005 w00000 w00001 w00002 w00003 w00004"},
		{"", `title="(&#34;[^"]+)"`, "\"><script>\n25 % booked"},
		{"&group=release&sort=-id", `<h2>(\d[^<]+)`, "3.5.9 · 3 4.3.0 · 2"},
		{"&color=memory&q=h00001", `<a class="(fill\d+)"`, "fill10 fill10"},
		{"&app=a", ` lit" href="/worker/\?id=(\w+)"`, "w00002"},
	} {
		body := f.get("/workers/?view=map" + c.query).Body.String()
		assert.Equal(t, c.want, strings.Join(submatches(c.pattern, body), " "), "%s, %s", c.query, c.pattern)
	}
}

func TestWorkerMapGroupsTilesOfLargeClusters(t *testing.T) {
	f := newFixture(leaderStatus())
	addWorkers(f, maxTiles+1, 1)[700].State = "DEAD"
	body := f.get("/workers/?view=map").Body.String()
	links := submatches(`<a class="fill\d" href="([^"]+)"`, body)
	require.Len(t, links, 201, "tiles")
	require.Equal(t, "/worker/?id=w00700", links[0])
	require.Len(t, submatches(`class="tiles (\w+)`, body), 2)
	rows := rowIDs(f.get("/workers/" + links[200]).Body.String())
	assert.Contains(t, rows, "w01991", "the rows that the last tile leads to")
}

func TestWorkerPageShowsDrainProgress(t *testing.T) {
	f, details := newFixture(leaderStatus()), newDetails()
	worker := adminapi.Worker{ID: "w", Host: "h", State: adminapi.StateAlive, Draining: true, Executors: 1}
	details.workers = map[string]adminapi.WorkerDetail{"w": {
		Worker: worker, Executors: []adminapi.Executor{{AppID: "app-1", ID: 4}},
		Drivers:    []adminapi.Driver{{ID: "driver-1"}},
		Failures:   []adminapi.RemovedExecutor{{AppID: "app-1", ID: 3, ExitStatus: new(137)}},
		Exclusions: []adminapi.Exclusion{{AppID: "app-2"}, {DriverWireVersion: "E"}},
	}}
	f.opts.Details = details
	mustContain(t, f.get("/worker/?id=w").Body.String(), "Not safe to stop yet", "1 executor and 0 drivers",
		"/logs/?app=app-1&amp;executor=4&amp;stream=stderr", "/logs/?driver=driver-1", "Exit code 137",
		"/app/?appId=app-2", "drivers of Spark", "raftctl compat clear w")
	worker.Executors = 0
	details.workers["w"] = adminapi.WorkerDetail{Worker: worker}
	mustContain(t, f.get("/worker/?id=w").Body.String(), "Safe to stop.", "Undrain")
	assert.Equal(t, http.StatusNotFound, f.get("/worker/?id=x").Code, "unknown worker")
}

func TestAdviceQuotesArguments(t *testing.T) {
	f := newFixture(leaderStatus())
	details := newDetails()
	details.workers = map[string]adminapi.WorkerDetail{"w$(id)": {
		Worker: adminapi.Worker{ID: "w$(id)"}, Exclusions: []adminapi.Exclusion{{AppID: "app-1"}},
	}}
	f.opts.Details = details
	mustContain(t, f.get("/worker/?id=w$(id)").Body.String(), "raftctl compat clear &#39;w$(id)&#39;")
}

func TestSearch(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Details = &fakeDetails{
		apps:    map[string]adminapi.AppDetail{"app-7": {}},
		drivers: map[string]adminapi.Driver{"driver-7": {ID: "driver-7"}, "h00001": {ID: "driver-8"}},
		workers: map[string]adminapi.WorkerDetail{"worker-7": {}},
	}
	addWorkers(f, 30, 15)
	f.state.cluster.Apps = []adminapi.App{{ID: "a1", Name: "<b>H00001</b>"}, {ID: "a2"}}
	f.state.cluster.Drivers = []adminapi.Driver{{ID: "d1", Worker: "h00001:1"}}
	body := f.get("/search/?q=h00001").Body.String()
	mustContain(t, body, "&lt;b&gt;H00001", "/driver/?id=d1", `href="/workers/?q=h00001">15 workers`)
	mustContain(t, f.get("/search/?q=zebra").Body.String(), "No application, driver or worker matches")
	for id, want := range map[string]string{
		"app-7": "/app/?appId=app-7", "driver-7": "/driver/?id=driver-7", "worker-7": "/worker/?id=worker-7",
	} {
		w := f.get("/search/?q=+" + id)
		assert.Equal(t, http.StatusFound, w.Code, "exact ID %s", id)
		assert.Equal(t, want, w.Header().Get("Location"), "exact ID %s", id)
	}
}

func TestWouldItFit(t *testing.T) {
	f := newFixture(leaderStatus())
	addWorkers(f, 1, 1)
	mustContain(t, f.get("/workers/?view=map&cores=2&memory_mb=512").Body.String(),
		`class="marked ok">Some would start.`, `value="512"`, `name="view" value="map"`)
	mustContain(t, f.get("/workers/?cores=9&memory_mb=512").Body.String(), `id="fit" class="marked warn"`)
}
