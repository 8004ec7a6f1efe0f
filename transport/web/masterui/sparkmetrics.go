package masterui

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// sparkMetricRoutes serves one instance of Spark's metrics system as JSON (MetricsServlet) and in Spark's Prometheus
// format (PrometheusServlet). Both are always enabled, whereas Spark requires configuration for the second.
func (h *Handler) sparkMetricRoutes(
	instance string, limited func(http.HandlerFunc) http.HandlerFunc, gauges func(adminapi.Cluster) []uibase.Gauge,
) {
	route := func(format, contentType string, write func(io.Writer, []uibase.Gauge) error) {
		path := "/metrics/" + instance + "/" + format
		h.metricRoutes = append(h.metricRoutes, path+"/")
		h.page(path, limited(func(w http.ResponseWriter, r *http.Request) {
			_, c := h.sparkView()
			uibase.Stream(w, r, h.opts.Log, contentType, func(w io.Writer) error { return write(w, gauges(c)) })
		}))
	}
	route("json", uibase.SparkJSON, uibase.WriteMetricsJSON)
	route("prometheus", uibase.PlainText, uibase.WriteMetricsPrometheus)
}

// masterGauges follows MasterSource: workers includes DEAD ones, and waitingApps counts the state, not the queue.
func masterGauges(c adminapi.Cluster) []uibase.Gauge {
	alive := filter(c.Workers, workerIsAlive)
	active := filter(c.Apps, appIsActive)
	waiting := filter(active, func(a adminapi.App) bool { return a.State == "WAITING" })
	return []uibase.Gauge{
		{Name: "master.aliveWorkers", Number: int64(len(alive))},
		{Name: "master.apps", Number: int64(len(active))},
		{Name: "master.waitingApps", Number: int64(len(waiting))},
		{Name: "master.workers", Number: int64(len(c.Workers))},
	}
}

// applicationGauges follows ApplicationSource, for active and retained applications. The time in each name is that of
// the registration, so the names survive a failover (G-76).
func (h *Handler) applicationGauges(c adminapi.Cluster) []uibase.Gauge {
	var out []uibase.Gauge
	for _, a := range c.Apps {
		prefix := fmt.Sprintf("application.%s.%d", a.Name, a.StartMillis)
		out = append(out,
			uibase.Gauge{Name: prefix + ".cores", Number: int64(a.Cores)},
			uibase.Gauge{Name: prefix + ".runtime_ms", Number: runtimeMillis(a, h.opts.Now())},
			uibase.Gauge{Name: prefix + ".status", Text: a.State, IsText: true})
	}
	// Two applications with the same name may register in the same millisecond, and a duplicate name fails a scrape.
	slices.SortStableFunc(out, func(a, b uibase.Gauge) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(out, func(a, b uibase.Gauge) bool { return a.Name == b.Name })
}
