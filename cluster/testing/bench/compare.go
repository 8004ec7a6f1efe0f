package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
)

// metric is one measurement that is taken of both masters.
type metric struct {
	Name   string `json:"name"`
	Unit   string `json:"unit"`
	result string // name of the load.Result that value reads
	value  func(r *load.Result) float64
	less   bool    // a smaller value is better
	floor  float64 // minimum ratio in raftmaster's favour; 0 if there is none
}

func perSecond(r *load.Result) float64 { return r.PerSecond }

func latency(r *load.Result) float64 {
	if r.LatencyMS == nil {
		return 0
	}
	return r.LatencyMS.P50
}

func perCPU(r *load.Result) float64 {
	if r.Master == nil {
		return 0
	}
	return r.Master.PerCPUSecond
}

func eachMicros(r *load.Result) float64 {
	if r.Master == nil {
		return 0
	}
	return r.Master.EachMicros
}

const (
	heartbeats   = "heartbeats"
	registration = "worker registrations"
	apps         = "application registrations"
	replacing    = "executor launches, replacing"
	atOnce       = "executor launches, at once"
	changes      = "executor state changes"
	rssWorkers   = "resident memory, workers registered"
	rssPeak      = "resident memory, peak"
)

var metrics = []metric{
	{Name: registration, Unit: "1/s", result: registration, value: perSecond, floor: 3},
	{Name: "application registration, median", Unit: "ms", result: apps, value: latency, less: true, floor: 0.5},
	{Name: replacing, Unit: "1/s", result: replacing, value: perSecond, floor: 5},
	{Name: atOnce, Unit: "1/s", result: atOnce, value: perSecond},
	{Name: changes, Unit: "1/s", result: changes, value: perSecond},
	{Name: "heartbeats per CPU-second", Unit: "1/s", result: heartbeats, value: perCPU, floor: 2},
	{Name: "leader's CPU for a worker registration", Unit: "µs", result: registration, value: eachMicros, less: true},
	{Name: "leader's CPU for a replaced executor", Unit: "µs", result: replacing, value: eachMicros, less: true},
	{Name: "leader's CPU for a launch of a burst", Unit: "µs", result: atOnce, value: eachMicros, less: true},
	{Name: rssWorkers, Unit: "MB", less: true, floor: 3},
	{Name: rssPeak, Unit: "MB", less: true},
}

// Comparison is the outcome for one metric.
type Comparison struct {
	metric
	Raftmaster       []float64 `json:"raftmaster"`
	Spark            []float64 `json:"spark"`
	RaftmasterMedian float64   `json:"raftmaster_median"`
	SparkMedian      float64   `json:"spark_median"`
	Times            float64   `json:"times_better"` // 0 if one side was not measured
	Floor            float64   `json:"floor,omitempty"`
	FloorMet         bool      `json:"floor_met"`
	LessIsBetter     bool      `json:"less_is_better"`
}

// belowFloor reports whether both masters were measured and the ratio is too low.
func (c Comparison) belowFloor() bool { return c.Times > 0 && c.Times < c.Floor }

// checkFloors returns an error that names each ratio below its floor.
func checkFloors(list []Comparison) error {
	var errs []error
	for _, c := range list {
		if c.belowFloor() {
			errs = append(errs, fmt.Errorf("%s: the ratio %.2f is below the floor of %g", c.Name, c.Times, c.Floor))
		}
	}
	return errors.Join(errs...)
}

// series holds the values of each round by metric name.
type series map[string][]float64

// masterOptions describes three raftmaster servers, or Spark's master with ZooKeeper and its default heap size.
func masterOptions(kind realspark.MasterKind, spark realspark.Spark) realspark.Options {
	opts := realspark.Options{Kind: kind}
	if kind == realspark.KindSpark {
		opts.Spark = spark
		opts.ZooKeeper = true
		opts.Conf = map[string]string{"spark.master.rest.enabled": "false"}
		opts.MasterEnv = map[string]string{"SPARK_DAEMON_MEMORY": "1g"}
	}
	return opts
}

// measure warms the cluster up with one pass of the load, and appends the results of a second pass to s.
func (s series) measure(ctx context.Context, o options, c *realspark.Cluster) error {
	cfg := load.Config{
		Release:   o.release,
		Workers:   o.workers,
		Apps:      o.apps,
		Executors: 10,
		Phases: []load.Phase{load.PhaseWorkers, load.PhaseHeartbeats, load.PhaseApps, load.PhaseBurst,
			load.PhaseChurn},
		Window:        o.window,
		Burst:         o.workers,
		Timeout:       3 * time.Minute,
		Duration:      o.duration,
		Warmup:        o.warmup,
		ChurnWindow:   o.churnWindow,
		Net:           90,
		HeartbeatRate: o.heartbeatRate,
	}
	if o.warmup > 0 {
		warm := cfg
		warm.Duration = o.warmup
		warm.Warmup = 0
		if _, err := runLoad(ctx, c, warm); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
	}
	report, err := runLoad(ctx, c, cfg)
	if err != nil {
		return err
	}
	for _, m := range metrics {
		if r := report.Find(m.result); r != nil && m.value != nil {
			s[m.Name] = append(s[m.Name], m.value(r))
		}
	}
	var peak, withWorkers float64
	for _, r := range report.Results {
		if r.Master == nil {
			continue
		}
		peak = max(peak, r.Master.RSSMB)
		if r.Name == registration || r.Name == heartbeats {
			withWorkers = max(withWorkers, r.Master.RSSMB)
		}
	}
	s[rssPeak], s[rssWorkers] = append(s[rssPeak], peak), append(s[rssWorkers], withWorkers)
	return nil
}

// compare measures both masters in each round and alternates which goes first.
func compare(ctx context.Context, o options, r *Report) error {
	if o.only != "" && o.only != "raftmaster" && o.only != "spark" {
		return fmt.Errorf("--only %s: must be raftmaster or spark", o.only)
	}
	var spark realspark.Spark
	if o.only != "raftmaster" {
		var err error
		spark, err = realspark.Install(ctx, o.release, logf)
		if err != nil {
			return err
		}
	}
	results := map[realspark.MasterKind]series{realspark.KindRaft: {}, realspark.KindSpark: {}}
	kinds := []realspark.MasterKind{realspark.KindRaft, realspark.KindSpark}
	for round := range o.rounds {
		for _, kind := range kinds {
			if o.only != "" && o.only != string(kind) {
				continue
			}
			logf("round %d of %d: %s", round+1, o.rounds, kind)
			err := withCluster(o, masterOptions(kind, spark), func(c *realspark.Cluster) error {
				c.StartMasters()
				return results[kind].measure(ctx, o, c)
			})
			if err != nil {
				return fmt.Errorf("%s: %w", kind, err)
			}
		}
		slices.Reverse(kinds)
	}
	for _, m := range metrics {
		c := Comparison{metric: m, Floor: m.floor, LessIsBetter: m.less}
		c.Raftmaster = results[realspark.KindRaft][m.Name]
		c.Spark = results[realspark.KindSpark][m.Name]
		c.RaftmasterMedian = median(c.Raftmaster)
		c.SparkMedian = median(c.Spark)
		if c.RaftmasterMedian > 0 && c.SparkMedian > 0 {
			c.Times = c.RaftmasterMedian / c.SparkMedian
			if m.less {
				c.Times = 1 / c.Times
			}
			c.FloorMet = m.floor > 0 && c.Times >= m.floor
		}
		r.Comparison = append(r.Comparison, c)
	}
	if o.quick { // too short for meaningful ratios
		return nil
	}
	return checkFloors(r.Comparison)
}

func (r *Report) printComparison(w io.Writer) {
	fmt.Fprintf(w, "%d workers, medians of %d rounds; Spark %s\n\n", r.Workers, r.Rounds, r.Spark)
	fmt.Fprintln(w, "METRIC\tRAFTMASTER\tSPARK + ZOOKEEPER\tUNIT\tTIMES BETTER\tFLOOR\tROUNDS (RAFTMASTER; SPARK)")
	for _, c := range r.Comparison {
		floor := format(c.Floor)
		if c.FloorMet {
			floor += " met"
		} else if c.belowFloor() {
			floor += " MISSED"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s; %s\n", c.Name, format(c.RaftmasterMedian), format(c.SparkMedian),
			c.Unit, format(c.Times), floor, format(c.Raftmaster...), format(c.Spark...))
	}
}
