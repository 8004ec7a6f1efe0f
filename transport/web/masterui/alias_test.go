package masterui

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
)

func TestHealthChecksWrittenForSpark(t *testing.T) {
	f := newFixture(leaderStatus())
	want := f.get("/healthz").Body.String()
	for path, agent := range map[string]string{
		"/health": "curl/8", "/health/": "", "/healthz/": "", "/ping": "", "/anything": "kube-probe/1.30",
	} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("User-Agent", agent)
		w := f.do(r)
		assert.Equal(t, http.StatusOK, w.Code, path)
		assert.Equal(t, want, w.Body.String(), path)
	}
}

func TestConfiguredMetricsPaths(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Metrics = prometheus.NewRegistry()
	f.opts.MetricsPaths = map[string]string{"/metrics": "/metrics/master/prometheus/", "/j": "/metrics/master/json/"}
	mustContain(t, f.get("/metrics").Body.String(), "# TYPE ", "\nmetrics_master_apps_Value")
	mustContain(t, f.get("/metrics/").Body.String(), "\nmetrics_master_apps_Value")
	mustContain(t, f.get("/j").Body.String(), `"gauges"`)
}

// A configured path has the access rules of the route that it stands for, even if it is otherwise open.
func TestConfiguredMetricsPathsKeepAccessRules(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Tokens, f.opts.Metrics = fakeTokens{byValue: twoTokens, reads: true}, prometheus.NewRegistry()
	f.opts.MetricsPaths = map[string]string{
		"/metrics": "/metrics/applications/prometheus/", "/m": "/metrics/master/prometheus/",
	}
	for path, want := range map[string]int{
		"/metrics": http.StatusUnauthorized, "/m": http.StatusOK, "/health": http.StatusOK,
	} {
		assert.Equal(t, want, f.get(path).Code, path)
	}
}

// A servlet of Spark's serves every path below its own, unless another servlet's path is longer.
func TestPathsBelowAMetricsServlet(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.MetricsPaths = map[string]string{"/metrics": "/metrics/master/prometheus/", "/j": "/metrics/master/json/"}
	for path, want := range map[string]string{
		"/metrics/prometheus": "metrics_master_apps_Value", "/metrics/executors/prometheus/": "metrics_master_apps_Value",
		"/j/x": `"master.apps"`, "/metrics/master/json/": `"master.apps"`, "/metrics/master/json/x": `"master.apps"`,
		"/json/": `"aliveworkers"`,
	} {
		mustContain(t, f.get(path).Body.String(), want)
	}
}
