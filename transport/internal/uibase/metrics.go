package uibase

import (
	"bufio"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// Gauge is a metric of Spark with a number or, if IsText is set, a text as its value.
type Gauge struct {
	Name   string
	Number int64
	Text   string
	IsText bool
}

// staticCounters and staticHistograms appear in every registry of Spark (StaticSources.scala), always zero in a daemon.
var (
	staticCounters = []string{"HiveExternalCatalog.fileCacheHits", "HiveExternalCatalog.filesDiscovered",
		"HiveExternalCatalog.hiveClientCalls", "HiveExternalCatalog.parallelListingJobCount",
		"HiveExternalCatalog.partitionsFetched"}
	staticHistograms = []string{"CodeGenerator.compilationTime", "CodeGenerator.generatedClassSize",
		"CodeGenerator.generatedMethodSize", "CodeGenerator.sourceCodeSize"}
)

// zeroHistogram lists the fields of an empty histogram as MetricsServlet and PrometheusServlet print them.
var zeroHistogram = []struct{ json, prometheus, value string }{
	{"count", "Count", "0"}, {"max", "Max", "0"}, {"mean", "Mean", "0.0"}, {"min", "Min", "0"},
	{"p50", "50thPercentile", "0.0"}, {"p75", "75thPercentile", "0.0"}, {"p95", "95thPercentile", "0.0"},
	{"p98", "98thPercentile", "0.0"}, {"p99", "99thPercentile", "0.0"}, {"p999", "999thPercentile", "0.0"},
	{"stddev", "StdDev", "0.0"},
}

// WriteMetricsJSON writes gauges and Spark's static sources as MetricsServlet does: Dropwizard's JSON format 4.0.0, on
// one line. The names must be unique.
func WriteMetricsJSON(out io.Writer, gauges []Gauge) error {
	var values, counters, fields, histograms []string
	for _, g := range gauges {
		value := strconv.FormatInt(g.Number, 10)
		if g.IsText {
			value = quote(g.Text)
		}
		values = append(values, quote(g.Name)+`:{"value":`+value+"}")
	}
	for _, name := range staticCounters {
		counters = append(counters, quote(name)+`:{"count":0}`)
	}
	for _, f := range zeroHistogram {
		fields = append(fields, quote(f.json)+":"+f.value)
	}
	for _, name := range staticHistograms {
		histograms = append(histograms, quote(name)+":{"+strings.Join(fields, ",")+"}")
	}
	_, err := fmt.Fprintf(out,
		`{"version":"4.0.0","gauges":{%s},"counters":{%s},"histograms":{%s},"meters":{},"timers":{}}`,
		strings.Join(values, ","), strings.Join(counters, ","), strings.Join(histograms, ","))
	return err
}

// WriteMetricsPrometheus writes gauges and Spark's static sources as PrometheusServlet does. Like Spark, it omits text
// gauges. If several names map to the same key, only the first is written, because a duplicate fails the scrape.
func WriteMetricsPrometheus(out io.Writer, gauges []Gauge) error {
	w := bufio.NewWriter(out)
	seen := map[string]bool{}
	for _, g := range gauges {
		if key := prometheusKey(g.Name); !g.IsText && !seen[key] {
			seen[key] = true
			fmt.Fprintf(w, "%sNumber{type=\"gauges\"} %d\n%[1]sValue{type=\"gauges\"} %d\n", key, g.Number)
		}
	}
	for _, name := range staticCounters {
		fmt.Fprintf(w, "%sCount{type=\"counters\"} 0\n", prometheusKey(name))
	}
	for _, name := range staticHistograms {
		for _, f := range zeroHistogram {
			fmt.Fprintf(w, "%s%s{type=\"histograms\"} %s\n", prometheusKey(name), f.prometheus, f.value)
		}
	}
	return w.Flush()
}

var notAlphanumeric = regexp.MustCompile(`[^0-9A-Za-z]`)

// prometheusKey maps a name as PrometheusServlet does, which also keeps application names from injecting syntax.
func prometheusKey(name string) string {
	return "metrics_" + notAlphanumeric.ReplaceAllString(name, "_") + "_"
}
