package masterui

import (
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// sample is a recorded response of Spark's master. Its file has a comment line, the header, an empty line and the body.
type sample struct {
	path   string
	status string
	header http.Header
	body   string
}

func readSample(t *testing.T, name string) sample {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name + ".txt")
	require.NoError(t, err)
	text := strings.ReplaceAll(string(data), "\r\n", "\n")
	head, body, ok := strings.Cut(text, "\n\n")
	require.True(t, ok, "%s: no empty line after the head", name)
	lines := strings.Split(head, "\n")
	s := sample{
		path: strings.TrimPrefix(strings.TrimPrefix(lines[0], "# GET http://127.0.0.1:22380"),
			"# GET http://127.0.0.1:22180"), status: lines[1], header: http.Header{},
		body: strings.TrimSuffix(body, "\n"),
	}
	for _, l := range lines[2:] {
		k, v, _ := strings.Cut(l, ": ")
		s.header.Add(k, v)
	}
	return s
}

// recorded sets the state that Spark's master had when the samples were taken.
func recorded(f *fixture, active bool, now int64) {
	st := leaderStatus()
	st.URL = "spark://127.0.0.1:22377"
	f.state.status = st
	worker := adminapi.Worker{ID: "worker-20261130120657-127.0.0.1-22381", Host: "127.0.0.1", Port: 22381,
		WebURL: "http://127.0.0.1:22382",
		State:  adminapi.StateAlive, Cores: 2, MemoryMB: 2048, LastHeartbeatMillis: 1796040540246}
	app := adminapi.App{ID: "app-20261130120819-0000", Name: "Sample App", User: "root", State: "FINISHED", Cores: 1,
		MemoryPerExecutorMB: 600, StartMillis: 1796040499244, EndMillis: 1796040499244 + 48346}
	if active {
		worker.CoresUsed, worker.MemoryUsedMB, worker.LastHeartbeatMillis = 1, 600, 1796040510250
		app.State, app.Active, app.EndMillis = "RUNNING", true, 0
	}
	f.state.cluster = adminapi.Cluster{Workers: []adminapi.Worker{worker}, Apps: []adminapi.App{app}}
	f.opts.Now = func() time.Time { return time.UnixMilli(now).UTC() }
}

func TestSparkJSONFullObject(t *testing.T) {
	t.Run("running", func(t *testing.T) {
		f := newFixture(adminapi.Status{})
		recorded(f, true, 1796040499244+14984)
		checkSample(t, f, readSample(t, "spark-4.3.0_master_json_apprunning"))
	})
	t.Run("done", func(t *testing.T) {
		f := newFixture(adminapi.Status{})
		recorded(f, false, 1796040549000)
		checkSample(t, f, readSample(t, "spark-4.3.0_master_json_appdone"))
	})
	t.Run("idle", func(t *testing.T) {
		s := readSample(t, "spark-4.3.0_master_json_idle")
		f := newFixture(adminapi.Status{})
		recorded(f, false, 1796040549000)
		f.state.cluster.Apps = nil
		f.state.cluster.Workers[0].LastHeartbeatMillis = heartbeatOf(t, s)
		checkSample(t, f, s)
	})
	t.Run("standby", func(t *testing.T) {
		s := readSample(t, "spark-3.5.9_standby_json")
		s.path = "/json/"
		f := newFixture(standbyStatus())
		f.state.status.URL = "spark://127.0.0.1:22577"
		f.state.cluster = adminapi.Cluster{Workers: []adminapi.Worker{{
			ID: "replicated, not shown", State: adminapi.StateAlive, Cores: 4,
		}}}
		assert.Equal(t, s.body, f.get("/json/").Body.String())
	})
}

func heartbeatOf(t *testing.T, s sample) int64 {
	t.Helper()
	var v struct {
		Workers []struct {
			LastHeartbeat int64 `json:"lastheartbeat"`
		} `json:"workers"`
	}
	require.NoError(t, json.Unmarshal([]byte(s.body), &v))
	require.Len(t, v.Workers, 1, "the sample does not contain exactly one worker")
	return v.Workers[0].LastHeartbeat
}

// checkSample compares the body byte for byte, and all headers except those that vary per response.
func checkSample(t *testing.T, f *fixture, s sample) {
	t.Helper()
	w := f.get(s.path)
	assert.Equal(t, s.body, w.Body.String())
	assert.Contains(t, s.status, " 200 ")
	assert.Equal(t, http.StatusOK, w.Code)
	for name, want := range s.header {
		switch name {
		case "Date":
		case "Content-Security-Policy":
			mustContain(t, w.Header().Get(name), "default-src 'self'; script-src 'self';",
				"object-src 'none'; base-uri 'self';", "frame-ancestors 'self';")
		default:
			if diff := cmp.Diff(want, w.Header().Values(name)); diff != "" {
				t.Errorf("header %s (-want +got):\n%s", name, diff)
			}
		}
	}
}

func TestSparkJSONFields(t *testing.T) {
	for _, field := range []string{"activeapps", "aliveworkers", "applications", "clusterutilization", "cores",
		"coresused", "memory",
		"memoryused", "resources", "resourcesused", "status", "url", "workers", "completedapps", "activedrivers",
		"completeddrivers", "nosuchfield"} {
		t.Run(field, func(t *testing.T) {
			s := readSample(t, "spark-4.3.0_json_"+field)
			f := newFixture(adminapi.Status{})
			recorded(f, true, 1796040499244+15145)
			require.Equal(t, "/json/"+field, s.path)
			checkSample(t, f, s)
		})
	}
	t.Run("utilization without capacity is 100", func(t *testing.T) {
		f := newFixture(leaderStatus())
		checkSample(t, f, readSample(t, "spark-4.3.0_json_clusterutilization_empty"))
	})
	t.Run("only the first segment counts", func(t *testing.T) {
		f := newFixture(leaderStatus())
		for _, path := range []string{"/json/status/", "/json/status/more", "/json/status123"} {
			assert.Equal(t, "{\n  \"status\" : \"ALIVE\"\n}", f.get(path).Body.String(), path)
		}
		assert.Regexp(t, `^\{\n  "url"`, f.get("/json/123").Body.String(), "/json/123 is not the full object")
	})
}

func TestSparkJSONRedirect(t *testing.T) {
	s := readSample(t, "spark-4.3.0_json_redirect")
	w := newFixture(leaderStatus()).get("/json")
	assert.Equal(t, http.StatusMovedPermanently, w.Code)
	assert.Contains(t, s.status, " 301 ")
	got, want := w.Header().Get("Location"), s.header.Get("Location")
	assert.Equal(t, want, got, "Location")
}

// A leader whose lease has expired must not present its tables as current.
func TestSparkJSONWithoutLeaseIsStandby(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.status.LeaseValid = false
	f.state.cluster = adminapi.Cluster{Workers: []adminapi.Worker{{ID: "w", State: adminapi.StateAlive}}}
	got := f.get("/json/").Body.String()
	mustContain(t, got, `"status" : "STANDBY"`, `"workers" : [ ]`)
}

func TestSparkJSONResourcesAndTypes(t *testing.T) {
	f := newFixture(leaderStatus())
	f.state.cluster = adminapi.Cluster{
		Workers: []adminapi.Worker{
			{
				ID: "w1", State: adminapi.StateAlive, Cores: 2, Resources: []adminapi.Resource{{
					Name: "gpu", Addresses: []string{"1", "0"}, UsedAddresses: []string{"1"},
				}},
			},
			{
				ID: "w2", State: "DEAD", Cores: 8,
				Resources: []adminapi.Resource{{Name: "gpu", Addresses: []string{"7"}}},
			},
		},
		Apps: []adminapi.App{{ID: "a", Active: true, Resources: []adminapi.ResourceRequest{{Name: "gpu", Amount: 1}}}},
	}
	got := f.get("/json/").Body.String()
	mustContain(t, got, `"cores" : 2,`, `"aliveworkers" : 1`,
		"\"resourcesused\" : {\n      \"gpu\" : {\n        \"name\" : \"gpu\",\n        \"addresses\" : [ \"1\" ]\n "+
			"     }\n    }",
		"\"resourcesfree\" : {\n      \"gpu\" : {\n        \"name\" : \"gpu\",\n        \"addresses\" : [ \"0\" ]",
		"\"resources\" : [ {\n    \"gpu\" : {\n      \"name\" : \"gpu\",\n      \"addresses\" : [ \"0\", \"1\" ]\n "+
			"   }\n  } ]",
		"\"resourcesperexecutor\" : [ {\n      \"name\" : \"gpu\",\n      \"amount\" : 1\n    } ]")
	assert.True(t, json.Valid([]byte(got)), "invalid JSON")
}

func TestJavaDate(t *testing.T) {
	at := time.Date(2026, 12, 3, 4, 5, 6, 0, time.UTC)
	assert.Equal(t, "Thu Dec 03 04:05:06 UTC 2026", at.Format(javaDate))
}
