package main

import (
	"fmt"
	"os"
	"text/tabwriter"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
)

// metric is one measurement of a worker.
type metric struct {
	name, unit string
	value      func(s sample) float64
}

var metrics = []metric{
	{"start to registered", "ms", func(s sample) float64 { return s.registered }},
	{"resident memory after registration", "MiB", func(s sample) float64 { return s.idle.RSSMB }},
	{"anonymous memory after registration", "MiB", func(s sample) float64 { return s.idle.AnonMB }},
	{"resident memory with one idle executor", "MiB", func(s sample) float64 { return s.executor.RSSMB }},
	{"anonymous memory with one idle executor", "MiB", func(s sample) float64 { return s.executor.AnonMB }},
	{"grant to RUNNING", "ms", func(s sample) float64 { return s.running }},
	{"grant to the executor's first request", "ms", func(s sample) float64 { return s.configAsked }},
	{"grant to registered with its driver", "ms", func(s sample) float64 { return s.launched }},
	{"CPU until registered", "ms", func(s sample) float64 { return s.atRegistration.CPUMS }},
	{"CPU in total", "ms", func(s sample) float64 { return s.executor.CPUMS }},
}

// series are the samples of one release and kind of worker.
type series struct{ samples []sample }

func key(release string, kind realspark.WorkerKind) string { return release + " " + string(kind) }

func add(all map[string]*series, release string, kind realspark.WorkerKind, s sample) {
	k := key(release, kind)
	if all[k] == nil {
		all[k] = &series{}
	}
	all[k].samples = append(all[k].samples, s)
}

// Result compares both workers on one metric and Spark release.
type Result struct {
	Release     string    `json:"release"`
	Metric      string    `json:"metric"`
	Unit        string    `json:"unit"`
	Ours        float64   `json:"raftmaster_median"`
	Spark       float64   `json:"spark_median"`
	OursSeries  []float64 `json:"raftmaster"`
	SparkSeries []float64 `json:"spark"`
}

func results(all map[string]*series, releases []string) []Result {
	var out []Result
	for _, release := range releases {
		for _, m := range metrics {
			r := Result{Release: release, Metric: m.name, Unit: m.unit,
				OursSeries:  values(all[key(release, realspark.WorkerRaft)], m),
				SparkSeries: values(all[key(release, realspark.WorkerSpark)], m)}
			r.Ours = benchmachine.Median(r.OursSeries)
			r.Spark = benchmachine.Median(r.SparkSeries)
			out = append(out, r)
		}
	}
	return out
}

func values(s *series, m metric) []float64 {
	if s == nil {
		return nil
	}
	var out []float64
	for _, x := range s.samples {
		out = append(out, m.value(x))
	}
	return out
}

func printReport(r Report) {
	fmt.Printf("\nraftmaster %s, %d rounds, load average before %s\n%s\n\n", r.Commit, r.Rounds, r.Load, r.Machine)
	t := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "RELEASE\tMETRIC\tRAFTMASTER\tSPARK\tUNIT\tROUNDS (RAFTMASTER; SPARK)")
	format := benchmachine.Format
	for _, x := range r.Results {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s; %s\n",
			x.Release, x.Metric, format(x.Ours), format(x.Spark), x.Unit,
			format(x.OursSeries...), format(x.SparkSeries...))
	}
	if err := t.Flush(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-worker:", err)
	}
}
