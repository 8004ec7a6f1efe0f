package masterui

import (
	"encoding/json"
	"net/http"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// sparkMaster is /json/ as recorded from Spark's master.
type sparkMaster struct {
	URL     string `json:"url"`
	Status  string `json:"status"`
	Workers []struct {
		ID                                         string `json:"id"`
		Host                                       string `json:"host"`
		WebUI                                      string `json:"webuiaddress"`
		State                                      string `json:"state"`
		Port, Cores, CoresUsed, Memory, MemoryUsed int
		LastHeartbeat                              int64
	}
	ActiveApps, CompletedApps       []sparkMasterApp
	ActiveDrivers, CompletedDrivers []sparkMasterDriver
}

type sparkMasterApp struct {
	ID, Name, User, State    string
	StartTime, Duration      int64
	Cores, MemoryPerExecutor int
}

type sparkMasterDriver struct {
	ID, StartTime, State, Worker, MainClass string
	Cores, Memory                           int
}

// replayed returns a fixture with the state that Spark's master had when the sample was recorded.
func replayed(t *testing.T, s sample) *fixture {
	t.Helper()
	var m sparkMaster
	require.NoError(t, json.Unmarshal([]byte(s.body), &m))
	f := newFixture(leaderStatus())
	f.state.status.URL = m.URL
	var c adminapi.Cluster
	for _, w := range m.Workers {
		c.Workers = append(c.Workers,
			adminapi.Worker{ID: w.ID, Host: w.Host, Port: w.Port, WebURL: w.WebUI, State: w.State, Cores: w.Cores,
				CoresUsed: w.CoresUsed, MemoryMB: w.Memory, MemoryUsedMB: w.MemoryUsed,
				LastHeartbeatMillis: w.LastHeartbeat})
	}
	now := int64(1796040514228)
	for _, a := range m.ActiveApps {
		c.Apps = append(c.Apps, a.app(true))
		now = a.StartTime + a.Duration
	}
	for _, a := range m.CompletedApps {
		c.Apps = append(c.Apps, a.app(false))
	}
	for _, d := range m.ActiveDrivers {
		c.Drivers = append(c.Drivers, d.driver(t, true))
	}
	for _, d := range m.CompletedDrivers {
		c.Drivers = append(c.Drivers, d.driver(t, false))
	}
	f.state.cluster = c
	f.opts.Now = func() time.Time { return time.UnixMilli(now).UTC() }
	return f
}

func (a sparkMasterApp) app(active bool) adminapi.App {
	out := adminapi.App{ID: a.ID, Name: a.Name, User: a.User, State: a.State, Active: active, Cores: a.Cores,
		MemoryPerExecutorMB: a.MemoryPerExecutor, StartMillis: a.StartTime}
	if !active {
		out.EndMillis = a.StartTime + a.Duration
	}
	return out
}

func (d sparkMasterDriver) driver(t *testing.T, active bool) adminapi.Driver {
	t.Helper()
	start, err := strconv.ParseInt(d.StartTime, 10, 64)
	require.NoError(t, err)
	out := adminapi.Driver{
		ID: d.ID, State: d.State, Active: active, Cores: d.Cores, MemoryMB: d.Memory, MainClass: d.MainClass,
		SubmittedMillis: start,
	}
	if d.Worker != "None" {
		out.WorkerID = d.Worker
	}
	out.Waiting = active && out.WorkerID == ""
	return out
}

// Given the state of a recorded master of either release, /json/ is identical to the recording.
func TestB190_JSONEqualsRecordedMasters(t *testing.T) {
	for _, name := range []string{"3.5.9_master_json_apprunning", "3.5.9_master_json_driverwaiting",
		"3.5.9_master_json_workerdead",
		"3.5.9_master_json_decommissioned", "4.3.0_master_json_apprunning", "4.3.0_master_json_driverwaiting",
		"4.3.0_master_json_workerdead", "4.3.0_master_json_decommissioned"} {
		t.Run(name, func(t *testing.T) {
			s := readSample(t, "spark-"+name)
			f := replayed(t, s)
			assert.Equal(t, s.body, f.get("/json/").Body.String())
		})
	}
}

func TestB190_DriverFieldsOfJSON(t *testing.T) {
	full := readSample(t, "spark-4.3.0_master_json_driverwaiting")
	for _, name := range []string{"activedrivers", "clusterutilization"} {
		s := readSample(t, "spark-4.3.0_json_"+name+"_driverwaiting")
		checkSample(t, replayed(t, full), s)
	}
	// Spark 3.5.9 has no sub-paths: it returns the whole object for every path under /json/.
	old := readSample(t, "spark-3.5.9_json_activedrivers_driverwaiting")
	assert.Contains(t, old.body, `"aliveworkers"`,
		"the recording of 3.5.9 has a single field; update docs/CONFORMANCE.md")
}

// A driver whose command has fewer than three arguments must not fail the response, as it does in Spark.
func TestG72_DriverWithoutClass(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster.Drivers = []adminapi.Driver{{ID: "driver-1", State: "SUBMITTED", Active: true, Waiting: true,
		Resources: []adminapi.Resource{{Name: "gpu", Addresses: []string{"1", "0"}}}}}
	w := f.get("/json/activedrivers")
	require.Equal(t, http.StatusOK, w.Code, "%s", w.Body)
	mustContain(t, w.Body.String(), `"mainclass" : ""`, `"worker" : "None"`, `"starttime" : "0"`,
		`"addresses" : [ "0", "1" ]`)
}

// metricSamples pairs each recording of Spark's metrics with a recording of /json/ from about the same time.
var metricSamples = []struct{ name, path, state string }{
	{"3.5.9_metrics_master_json_apprunning", "/metrics/master/json/", "3.5.9_master_json_apprunning"},
	{"4.3.0_metrics_master_json_apprunning", "/metrics/master/json/", "4.3.0_master_json_apprunning"},
	{"3.5.9_metrics_apps_json_apprunning", "/metrics/applications/json/", "3.5.9_master_json_apprunning"},
	{"4.3.0_metrics_apps_json_apprunning", "/metrics/applications/json/", "4.3.0_master_json_apprunning"},
	{"4.3.0_metrics_apps_json_appdone", "/metrics/applications/json/", "4.3.0_master_json_appdone"},
	{"3.5.9_metrics_master_prom_apprunning", "/metrics/master/prometheus/", "3.5.9_master_json_apprunning"},
	{"4.3.0_metrics_master_prom_apprunning", "/metrics/master/prometheus/", "4.3.0_master_json_apprunning"},
	{"3.5.9_metrics_apps_prom_apprunning", "/metrics/applications/prometheus/", "3.5.9_master_json_apprunning"},
	{"4.3.0_metrics_apps_prom_apprunning", "/metrics/applications/prometheus/", "4.3.0_master_json_apprunning"},
}

// Names and types match Spark's in both formats and releases. Only times differ, because Spark takes them a few
// milliseconds after the registration.
func TestG76_SparkMetricsMatchRecordings(t *testing.T) {
	for _, c := range metricSamples {
		t.Run(c.name, func(t *testing.T) {
			s := readSample(t, "spark-"+c.name)
			w := replayed(t, readSample(t, "spark-"+c.state)).get(c.path)
			assert.Equal(t, http.StatusOK, w.Code)
			assert.Equal(t, s.header.Get("Content-Type"), w.Header().Get("Content-Type"))
			want, got := maskTimes(s.body), maskTimes(w.Body.String())
			if strings.TrimRight(got, "\n") != strings.TrimRight(want, "\n") {
				t.Errorf("(-Spark +ours):\n%s", cmp.Diff(strings.Split(want, ","), strings.Split(got, ",")))
			}
		})
	}
}

// maskTimes replaces creation times in names, and runtimes.
func maskTimes(body string) string {
	lines := strings.Split(body, "\n")
	for i, l := range lines {
		if strings.Contains(l, "_runtime_ms_") {
			lines[i] = l[:strings.LastIndex(l, " ")] + " TIME"
		}
	}
	body = strings.Join(lines, "\n")
	fields := strings.Split(body, `_ms":{"value":`)
	for i := 1; i < len(fields); i++ {
		fields[i] = "TIME" + strings.TrimLeft(fields[i], "0123456789")
	}
	body = strings.Join(fields, `_ms":{"value":`)
	var out strings.Builder
	for len(body) > 0 {
		at := strings.Index(body, "1796040")
		if at < 0 {
			break
		}
		out.WriteString(body[:at] + "CREATED")
		body = strings.TrimLeft(body[at:], "0123456789")
	}
	return out.String() + body
}

// Any application name yields a well-formed response without duplicate metric names.
func TestG76_MetricNamesAreSafe(t *testing.T) {
	f := newFixture(leaderStatus())
	for _, name := range []string{"a b", "a_b", "a b", "quote\" \\ new\nline {x=\"y\"} 1",
		"ünï", "", strings.Repeat("n", 5000)} {
		f.state.cluster.Apps = append(f.state.cluster.Apps, adminapi.App{
			ID: name, Name: name, State: "RUNNING", Active: true, StartMillis: 7, Cores: 1,
		})
	}
	var v struct {
		Gauges map[string]struct{ Value any }
	}
	body := f.get("/metrics/applications/json/").Body.Bytes()
	require.NoError(t, json.Unmarshal(body, &v))
	assert.Len(t, v.Gauges, 3*6, "gauges of 6 different names")
	assert.Equal(t, 1, strings.Count(string(body), `"application.a b.7.cores"`))
	seen := map[string]bool{}
	for _, line := range strings.Split(strings.TrimSpace(f.get("/metrics/applications/prometheus/").Body.String()),
		"\n") {
		key, _, _ := strings.Cut(line, " ")
		assert.False(t, seen[key], "twice: %s", key)
		seen[key] = true
		assert.Regexp(t, `^metrics_\w*\{type="(gauges|counters|histograms)"\}$`, key)
	}
}

// Like Spark's standbys, a standby reports zeros, so that sums over all masters are correct.
func TestB009_StandbyReportsZero(t *testing.T) {
	f := newFixture(standbyStatus())
	f.state.cluster = adminapi.Cluster{Workers: []adminapi.Worker{{ID: "w", State: adminapi.StateAlive}},
		Apps: []adminapi.App{{ID: "a", Name: "a", Active: true, State: "WAITING"}}}
	mustContain(t, f.get("/metrics/master/json/").Body.String(),
		`"gauges":{"master.aliveWorkers":{"value":0},"master.apps":{"value":0},`+
			`"master.waitingApps":{"value":0},"master.workers":{"value":0}}`)
	mustContain(t, f.get("/metrics/applications/json/").Body.String(), `"gauges":{}`)
	f.state.status = leaderStatus()
	f.state.cluster.Workers = append(f.state.cluster.Workers, adminapi.Worker{ID: "d", State: "DEAD"})
	mustContain(t, f.get("/metrics/master/prometheus/").Body.String(), `metrics_master_workers_Value{type="gauges"} 2`,
		`metrics_master_aliveWorkers_Value{type="gauges"} 1`, `metrics_master_waitingApps_Number{type="gauges"} 1`)
}

// A path without its trailing slash redirects to the one with it, keeping the query.
func TestG72_ContextPathsRedirect(t *testing.T) {
	f := newFixture(leaderStatus())
	paths := []string{"/json", "/app", "/app/json", "/environment", "/log", "/logPage", "/metrics/master/json",
		"/metrics/master/prometheus",
		"/metrics/applications/json", "/metrics/applications/prometheus"}
	sort.Strings(paths)
	for _, path := range paths {
		w := f.get(path + "?appId=app-1")
		assert.Equal(t, http.StatusMovedPermanently, w.Code, path)
		assert.Equal(t, path+"/?appId=app-1", w.Header().Get("Location"), path)
	}
	f.opts.ReverseProxy, f.opts.ReverseProxyURL = true, "https://portal.example/spark/"
	assert.Equal(t, "/spark/json/", f.get("/json").Header().Get("Location"), "behind a proxy")
}
