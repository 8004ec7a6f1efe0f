package workerui

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestHealthChecksWrittenForSpark(t *testing.T) {
	f := newFixture(t)
	want := f.get("/healthz").Body.String()
	for path, agent := range map[string]string{
		"/health": "curl/8", "/health/": "", "/healthz/": "", "/ping": "", "/anything": "kube-probe/1.30",
	} {
		w := f.do(http.MethodGet, path, "User-Agent", agent)
		assert.Equal(t, http.StatusOK, w.Code, path)
		assert.Equal(t, want, w.Body.String(), path)
	}
}

func TestConfiguredMetricsPaths(t *testing.T) {
	f := newFixture(t)
	f.opts.MetricsPaths = map[string]string{"/metrics": "/metrics/prometheus/", "/j": "/metrics/json/"}
	mustContain(t, f.get("/metrics").Body.String(), "# TYPE ", "\nmetrics_worker_executors_Value")
	mustContain(t, f.get("/metrics/").Body.String(), "\nmetrics_worker_executors_Value")
	mustContain(t, f.get("/metrics/worker/prometheus").Body.String(), "\nmetrics_worker_executors_Value")
	mustContain(t, f.get("/metrics/json/x").Body.String(), `"gauges"`)
	mustContain(t, f.get("/j").Body.String(), `"gauges"`)
}
