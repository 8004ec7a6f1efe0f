package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
)

type options struct {
	rounds, workers, apps, window, churnWindow int
	duration, warmup                           time.Duration
	heartbeatRate                              float64
	release, only, dir, jsonPath               string
	quick, scale, secure                       bool
	scaleWorkers, scaleApps, scaleExecutors    int
}

// Report is the JSON form of a run.
type Report struct {
	Commit     string               `json:"commit"`
	Began      time.Time            `json:"began"`
	Machine    benchmachine.Machine `json:"machine"`
	Spark      string               `json:"spark"`
	Rounds     int                  `json:"rounds"`
	Workers    int                  `json:"workers"`
	Comparison []Comparison         `json:"comparison,omitempty"`
	Scale      *Scale               `json:"scale,omitempty"`
	Remarks    []string             `json:"remarks"`
}

func flags() options {
	var o options
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of each side; medians are printed")
	flag.IntVar(&o.workers, "workers", 1000, "number of workers")
	flag.IntVar(&o.apps, "apps", 100, "applications, of ten executors each")
	flag.IntVar(&o.window, "window", 1000, "worker registrations in flight")
	flag.IntVar(&o.churnWindow, "churn-window", 256, "executor replacements in flight")
	flag.DurationVar(&o.duration, "duration", 6*time.Second, "duration of the timed phases")
	flag.DurationVar(&o.warmup, "warmup", 4*time.Second,
		"duration of the timed phases during warm-up; 0 disables the warm-up")
	flag.Float64Var(&o.heartbeatRate, "heartbeat-rate", 0,
		"total heartbeats per second (default: as many as the master accepts)")
	flag.StringVar(&o.release, "spark", "4.3.0", "release of Spark's master")
	flag.StringVar(&o.only, "only", "",
		"measure only raftmaster or spark; with --scale, finish measures only the finished applications per second")
	flag.StringVar(&o.dir, "dir", "",
		"directory for the masters' data, on a real disk (default: ~/.cache/raftmaster/bench)")
	flag.StringVar(&o.jsonPath, "json", "", "also write the report to this file; - prints only the JSON")
	flag.BoolVar(&o.quick, "quick", false, "run one short round with few workers, as a smoke test")
	flag.BoolVar(&o.scale, "scale", false, "measure a large cluster on raftmaster instead of comparing")
	flag.BoolVar(&o.secure, "secure", false,
		"measure a failover with authenticated and encrypted workers instead of comparing")
	flag.IntVar(&o.scaleWorkers, "scale-workers", 10_000, "workers of --scale")
	flag.IntVar(&o.scaleApps, "scale-apps", 1_000, "applications of --scale")
	flag.IntVar(&o.scaleExecutors, "scale-executors", 50, "executors of each application of --scale")
	flag.Parse()
	if o.quick {
		o.rounds = 1
		o.workers = 50
		o.apps = 5
		o.window = 50
		o.churnWindow = 8
		o.duration = time.Second
		o.warmup = 0
		o.scaleWorkers = 200
		o.scaleApps = 20
		o.scaleExecutors = 10
	}
	return o
}

func main() {
	o := flags()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	report, err := run(ctx, o)
	err = errors.Join(err, realspark.RemoveBinaries())
	if report != nil {
		err = errors.Join(err, show(report, o))
		if !o.quick { // too short for meaningful ratios
			err = errors.Join(err, checkFloors(report.Comparison))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (*Report, error) {
	parts := []string{"raftmaster", "spark"}
	if o.scale {
		parts = []string{onlyFinish}
	}
	if o.only != "" && !slices.Contains(parts, o.only) {
		return nil, fmt.Errorf("--only %s: must be %s", o.only, strings.Join(parts, " or "))
	}
	if o.scale && o.secure {
		return nil, errors.New("--scale and --secure are separate measurements; choose one")
	}
	if o.dir == "" {
		cache, err := realspark.CacheDir()
		if err != nil {
			return nil, err
		}
		o.dir = filepath.Join(cache, "bench")
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return nil, err
	}
	report := &Report{
		Commit:  benchmachine.Commit(),
		Began:   time.Now().UTC(),
		Spark:   o.release,
		Rounds:  o.rounds,
		Workers: o.workers,
	}
	if inMemory(o.dir) {
		report.Remarks = append(report.Remarks, o.dir+" is on tmpfs: the results do not include the cost of disk syncs")
	}
	peers := o.workers + o.apps
	if o.scale {
		peers = o.scaleWorkers + o.scaleApps
	}
	if err := benchmachine.RaiseFileLimit(peers + 2000); err != nil {
		return nil, err
	}
	var err error
	report.Machine, err = benchmachine.Describe(o.dir)
	if err != nil {
		return nil, err
	}
	switch {
	case o.scale:
		report.Scale, err = scale(ctx, o)
	case o.secure:
		report.Scale, err = secure(ctx, o)
	default:
		report.Comparison, err = compare(ctx, o)
	}
	return report, err
}

// inMemory reports whether a directory is on tmpfs.
func inMemory(dir string) bool {
	const tmpfs = 0x01021994
	var s syscall.Statfs_t
	return syscall.Statfs(dir, &s) == nil && s.Type == tmpfs
}

func show(r *Report, o options) error {
	err := benchmachine.WriteJSON(o.jsonPath, r)
	if o.jsonPath == "-" {
		return err
	}
	fmt.Printf("\nraftmaster %s\n%s\n\n", r.Commit, r.Machine)
	for _, remark := range r.Remarks {
		fmt.Println("!!!", remark)
	}
	if r.Comparison != nil {
		fmt.Printf("%d workers, medians of %d rounds; Spark %s\n\n", r.Workers, r.Rounds, r.Spark)
		err = errors.Join(err, printComparison(os.Stdout, r.Comparison))
	}
	if r.Scale != nil {
		err = errors.Join(err, r.Scale.print(os.Stdout))
	}
	return err
}

// progressLine returns a function that shows the current phase: in place on a terminal, otherwise one line per phase.
func progressLine() func(load.Progress) {
	terminal := term.IsTerminal(int(os.Stderr.Fd()))
	last := ""
	return func(p load.Progress) {
		if terminal {
			fmt.Fprintf(os.Stderr, "\r    %-32s %3.0f %% %10d ", p.Phase, 100*p.Part, p.Done)
			if p.Part >= 1 {
				fmt.Fprintln(os.Stderr)
			}
		} else if p.Phase != last {
			benchmachine.Logf("    %s", p.Phase)
		}
		last = p.Phase
	}
}
