package node

import (
	"fmt"

	metrics "github.com/hashicorp/go-metrics/compat"
	prom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
)

// RegisterMetrics exports the metrics of hashicorp/raft and raft-boltdb with the prefix raftmaster_. Call it before
// Start. The libraries use go-metrics' global sink, so the last registry receives the metrics of all nodes in the
// process.
func RegisterMetrics(reg prometheus.Registerer) error {
	// Gauges must not expire: one that has not changed for a minute is still correct.
	sink, err := prom.NewPrometheusSinkFrom(prom.PrometheusOpts{Registerer: reg, Expiration: 0})
	if err != nil {
		return fmt.Errorf("register Raft metrics: %w", err)
	}
	conf := metrics.DefaultConfig("raftmaster")
	conf.EnableHostname = false
	conf.EnableRuntimeMetrics = false // client_golang has its own
	if _, err := metrics.NewGlobal(conf, renamingSink{sink}); err != nil {
		return fmt.Errorf("register Raft metrics: %w", err)
	}
	return nil
}

// renamingSink gives the libraries' metrics the names that Prometheus expects: snake case, and _total for counters.
// go-metrics passes every value through the methods with labels.
type renamingSink struct{ metrics.MetricSink }

func (s renamingSink) SetGaugeWithLabels(key []string, value float32, labels []metrics.Label) {
	s.MetricSink.SetGaugeWithLabels([]string{snakeCase(key)}, value, labels)
}

func (s renamingSink) IncrCounterWithLabels(key []string, value float32, labels []metrics.Label) {
	s.MetricSink.IncrCounterWithLabels([]string{snakeCase(key), "total"}, value, labels)
}

func (s renamingSink) AddSampleWithLabels(key []string, value float32, labels []metrics.Label) {
	s.MetricSink.AddSampleWithLabels([]string{snakeCase(key)}, value, labels)
}

// snakeCase joins the parts of a key with underscores, starts a new word at each run of capitals, and lowers those. It
// runs for every sample, several times per commit.
func snakeCase(key []string) string {
	name := make([]byte, 0, 128) // on the stack
	for i, part := range key {
		if i > 0 {
			name = append(name, '_')
		}
		inCapitals := false
		for _, c := range []byte(part) {
			capital := 'A' <= c && c <= 'Z'
			if capital && !inCapitals {
				name = append(name, '_')
			}
			if capital {
				c += 'a' - 'A'
			}
			name = append(name, c)
			inCapitals = capital
		}
	}
	return string(name)
}
