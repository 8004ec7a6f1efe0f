package workerui

import (
	"io"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/logqueue"
)

// sparkMetrics serves the gauges of Spark's WorkerSource. Unlike in Spark, the Prometheus format needs no
// configuration.
func (h *Handler) sparkMetrics(contentType string, write func(io.Writer, []uibase.Gauge) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		uibase.Stream(w, r, h.opts.Log, contentType, func(w io.Writer) error {
			return write(w, gauges(h.backend.View()))
		})
	}
}

func gauges(v View) []uibase.Gauge {
	return []uibase.Gauge{
		{Name: "worker.coresFree", Number: int64(max(v.Cores-v.CoresUsed, 0))},
		{Name: "worker.coresUsed", Number: int64(v.CoresUsed)},
		{Name: "worker.executors", Number: int64(len(v.Executors))},
		{Name: "worker.memFree_MB", Number: int64(v.MemoryMB - v.MemoryUsedMB)},
		{Name: "worker.memUsed_MB", Number: int64(v.MemoryUsedMB)},
	}
}

const namespace = "raftmaster_worker"

func (h *Handler) registerMetrics() {
	h.rejectedConns = prometheus.NewCounter(prometheus.CounterOpts{
		Namespace: namespace, Name: "http_connections_refused_total",
		Help: "Web UI connections rejected at the connection limit.",
	})
	h.busyResponses = prometheus.NewCounter(prometheus.CounterOpts{
		Namespace: namespace, Name: "http_busy_total", Help: "Requests rejected with 503 at the concurrency limit.",
	})
	h.metrics = prometheus.NewRegistry()
	h.metrics.MustRegister(h.rejectedConns, h.busyResponses, viewCollector{h}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), logqueue.NewCollector(namespace))
}

// viewCollector exports a fresh View at each scrape.
type viewCollector struct{ h *Handler }

func boolValue(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Describe implements prometheus.Collector. It must not call the backend, which may not be ready yet, so it leaves the
// collector unchecked.
func (viewCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c viewCollector) Collect(out chan<- prometheus.Metric) {
	v := c.h.backend.View()
	labeled := func(name, help string, value float64, labels prometheus.Labels) {
		desc := prometheus.NewDesc(namespace+"_"+name, help, nil, labels)
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
	}
	gauge := func(name, help string, value int) { labeled(name, help, float64(value), nil) }
	gauge("ready", "1 if /readyz returns 200.", boolValue(v.NotReady() == ""))
	gauge("registered", "1 if a master has accepted the worker.", boolValue(v.Registered))
	gauge("connected", "1 if connected to the master.", boolValue(v.Connected))
	gauge("decommissioned", "1 if the worker is decommissioned.", boolValue(v.Decommissioned))
	gauge("cores", "Cores offered.", v.Cores)
	gauge("cores_used", "Cores used by executors and drivers.", v.CoresUsed)
	gauge("memory_bytes", "Memory offered.", v.MemoryMB<<20)
	gauge("memory_used_bytes", "Memory used by executors and drivers.", v.MemoryUsedMB<<20)
	gauge("executors", "Unfinished executors.", len(v.Executors))
	gauge("drivers", "Unfinished drivers.", len(v.Drivers))
	gauge("problems", "Problems listed on the worker's page.", len(v.Problems))
	labeled("last_heartbeat_timestamp_seconds", "Unix time of the last heartbeat, or 0.",
		float64(v.LastHeartbeatMillis)/1000, nil)
	seen := map[string]bool{} // a duplicate name would fail the scrape
	for _, r := range v.Resources {
		name := label(r.Name)
		used := len(r.UsedAddresses)
		if seen[name] {
			continue
		}
		seen[name] = true
		for state, n := range map[string]int{"used": used, "free": len(r.Addresses) - used} {
			labeled("resource_addresses", "Addresses of custom resources.", float64(n),
				prometheus.Labels{"resource": name, "state": state})
		}
	}
	labeled("info", "Identity of the worker; always 1.", 1, prometheus.Labels{
		"version": label(c.h.opts.Version), "spark_version": label(v.SparkVersion),
		"worker_id": label(v.ID), "master": label(v.MasterURL),
	})
}

// label makes s a valid label value.
func label(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
