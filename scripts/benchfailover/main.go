package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
)

type options struct {
	rounds, warmups int
	release         string
	kinds           []string
	jsonPath        string
	fleet           int
}

// Report is the JSON form of a run. Durations are milliseconds.
type Report struct {
	Commit     string               `json:"commit"`
	Began      time.Time            `json:"began"`
	Machine    benchmachine.Machine `json:"machine"`
	Spark      string               `json:"spark"`
	Rounds     int                  `json:"rounds"`
	Warmups    int                  `json:"warmups"`
	Failovers  []Result             `json:"failovers"`
	FreshAlive *Figures             `json:"fresh_single_master_alive_ms"`
	Memory     *Memory              `json:"memory"`
	LeftOut    []string             `json:"left_out"`
}

// Result holds the times for one kind of leader failure.
type Result struct {
	Kind     string  `json:"kind"`
	Leader   Figures `json:"new_leader_ms"`
	Attached Figures `json:"all_attached_ms"`
}

// Figures summarize a series of durations in milliseconds.
type Figures = benchmachine.Figures

func figures(samples []time.Duration) Figures { return benchmachine.Sum(samples) }

func main() {
	var opts options
	var kinds string
	flag.IntVar(&opts.rounds, "rounds", 20, "measured rounds of each kind")
	flag.IntVar(&opts.warmups, "warmups", 3, "unmeasured rounds before the first measured one")
	flag.StringVar(&opts.release, "spark", "4.3.0", "PySpark release of the workers and the application")
	flag.StringVar(&kinds, "kinds", "SIGKILL,SIGSTOP,cut-off,SIGTERM,fresh,memory", "measurements to take")
	flag.StringVar(&opts.jsonPath, "json", "", "also write the report to this file")
	flag.IntVar(&opts.fleet, "fleet", 1000, "number of workers for the memory measurement")
	flag.Parse()
	opts.kinds = strings.Split(kinds, ",")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	report, err := run(ctx, opts)
	err = errors.Join(err, realspark.RemoveBinaries())
	if err == nil {
		printReport(report)
		err = benchmachine.WriteJSON(opts.jsonPath, report)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench-failover:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, opts options) (Report, error) {
	report := Report{
		Began:   time.Now().UTC(),
		Spark:   opts.release,
		Rounds:  opts.rounds,
		Warmups: opts.warmups,
		Commit:  benchmachine.Commit(),
	}
	var err error
	report.Machine, err = benchmachine.Describe("")
	if err != nil {
		return report, err
	}
	spark, err := realspark.Install(ctx, opts.release, benchmachine.Logf)
	if err != nil {
		return report, err
	}
	for _, kind := range opts.kinds {
		if ctx.Err() != nil {
			return report, ctx.Err()
		}
		benchmachine.Logf("%s", kind)
		if err := measure(ctx, &report, kind, spark, opts); err != nil {
			return report, fmt.Errorf("%s: %w", kind, err)
		}
	}
	return report, nil
}

func measure(ctx context.Context, report *Report, kind string, spark realspark.Spark, opts options) error {
	switch kind {
	case "fresh":
		f, err := freshMaster(ctx, opts)
		report.FreshAlive = &f
		return err
	case "memory":
		m, err := memoryWithFleet(ctx, opts)
		report.Memory = &m
		return err
	case "cut-off":
		if err := netns.Check(func(n *netns.Network) error { return n.Cut(0) }); err != nil {
			reason := "network namespaces need root and iproute2: " + err.Error()
			benchmachine.Logf("LEFT OUT cut-off: %s", reason)
			report.LeftOut = append(report.LeftOut, "cut-off: "+reason)
			return nil
		}
	case "SIGKILL", "SIGSTOP", "SIGTERM":
	default:
		return errors.New("unknown kind")
	}
	r, err := failovers(ctx, kind, spark, opts)
	report.Failovers = append(report.Failovers, r)
	return err
}

func printReport(r Report) {
	fmt.Printf("\nraftmaster %s, Spark %s, %d rounds after %d warm-ups\n", r.Commit, r.Spark, r.Rounds, r.Warmups)
	fmt.Printf("%s\n\n", r.Machine)
	fmt.Printf("%-10s  %22s  %22s\n", "leader", "new leader, ms", "all re-attached, ms")
	fmt.Printf("%-10s  %11s %10s  %11s %10s\n", "", "median", "worst", "median", "worst")
	for _, f := range r.Failovers {
		fmt.Printf("%-10s  %11.0f %10.0f  %11.0f %10.0f\n", f.Kind, f.Leader.Median, f.Leader.Worst, f.Attached.Median,
			f.Attached.Worst)
	}
	fmt.Println()
	if r.FreshAlive != nil {
		fmt.Printf("fresh single master ALIVE after    %8.0f ms (worst %.0f)\n",
			r.FreshAlive.Median, r.FreshAlive.Worst)
	}
	if r.Memory != nil {
		fmt.Printf("RssAnon with %5d workers         %8.1f MB\n", r.Memory.Workers, r.Memory.RssAnonMB)
	}
	for _, l := range r.LeftOut {
		fmt.Println("!!!", l)
	}
}
