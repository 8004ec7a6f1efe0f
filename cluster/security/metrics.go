package security

import "github.com/prometheus/client_golang/prometheus"

var remaining = prometheus.NewDesc("raftmaster_certificate_remaining_seconds",
	"Time until the TLS certificate for cluster, web, rest or rpc expires; negative afterwards.",
	[]string{"use"}, nil)

// Describe implements prometheus.Collector.
func (cr *Credentials) Describe(ch chan<- *prometheus.Desc) { ch <- remaining }

// Collect implements prometheus.Collector.
func (cr *Credentials) Collect(ch chan<- prometheus.Metric) {
	now := cr.opts.Now()
	for _, c := range cr.certificates {
		ch <- prometheus.MustNewConstMetric(remaining, prometheus.GaugeValue, c.get().notAfter.Sub(now).Seconds(),
			c.use)
	}
}
