package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"raftmaster/cluster/testing/realspark"
)

// command is one benchmark.
type command struct {
	name, summary string
	flags         string // the names of its flags, apart from commonFlags
	defaults      options
	run           func(context.Context, options, *Report) error
	print         func(*Report, io.Writer) // separates columns with tabs
}

const (
	commonFlags    = "dir json quick"
	defaultRelease = "4.3.0"
)

var commands = []command{
	{
		name:     "compare",
		summary:  "three masters against Spark's master with ZooKeeper (the default)",
		flags:    "rounds spark workers apps window churn-window duration warmup heartbeat-rate only",
		defaults: options{rounds: 3, release: defaultRelease, workers: 1000, apps: 100, duration: 6 * time.Second},
		run:      compare,
		print:    (*Report).printComparison,
	},
	{
		name:     "failover",
		summary:  "failovers with Spark's workers and an application attached",
		flags:    "rounds spark workers warmups kinds",
		defaults: options{rounds: 20, release: defaultRelease, workers: 1000},
		run:      measureFailovers,
		print:    (*Report).printFailovers,
	},
	{
		name:     "secure",
		summary:  "a failover with authenticated and encrypted workers",
		flags:    "workers",
		defaults: options{workers: 1000},
		run:      secure,
		print:    (*Report).printScale,
	},
	{
		name:     "scale",
		summary:  "the leader's CPU, memory and disk use in a cluster of a given size",
		flags:    "workers apps executors duration",
		defaults: options{workers: 10_000, apps: 1000, duration: time.Minute},
		run:      scale,
		print:    (*Report).printScale,
	},
	{
		name:     "finish",
		summary:  "finished applications per second in a small and in a large cluster",
		flags:    "workers duration",
		defaults: options{workers: 10_000, duration: 6 * time.Second},
		run:      finishRates,
		print:    (*Report).printScale,
	},
	{
		name:     "queue",
		summary:  "registrations behind a long queue of drivers, while clients submit more",
		flags:    "rounds drivers",
		defaults: options{rounds: 5},
		run:      measureQueue,
		print:    (*Report).printScale,
	},
	{
		name:     "worker",
		summary:  "the Go worker against Spark's; --spark takes a list, separated by spaces",
		flags:    "rounds spark settle",
		defaults: options{rounds: 5, release: "3.5.10 " + defaultRelease},
		run:      compareWorkers,
		print:    (*Report).printWorkers,
	},
}

type options struct {
	rounds, warmups, workers, apps, executors, drivers, window, churnWindow int
	duration, warmup, settle                                                time.Duration
	heartbeatRate                                                           float64
	release, only, kinds, dir, jsonPath                                     string
	quick                                                                   bool
}

// allFlags defines the flags of all commands. Those that several commands have take their defaults from o.
func (o *options) allFlags() *flag.FlagSet {
	f := new(flag.FlagSet)
	f.StringVar(&o.dir, "dir", "", "directory for the masters' data, on a disk (default: ~/.cache/raftmaster/bench)")
	f.StringVar(&o.jsonPath, "json", "", "also write the report to this file; - prints only the JSON")
	f.BoolVar(&o.quick, "quick", false, "run one short round with few workers, whatever the other flags say")
	f.IntVar(&o.rounds, "rounds", o.rounds, "measured rounds; medians are printed")
	f.StringVar(&o.release, "spark", o.release, "Spark release")
	f.IntVar(&o.workers, "workers", o.workers, "number of simulated workers")
	f.IntVar(&o.apps, "apps", o.apps, "number of simulated applications")
	f.DurationVar(&o.duration, "duration", o.duration, "duration of the timed phases")
	f.IntVar(&o.executors, "executors", 50, "executors of each application; a worker has room for 16")
	f.IntVar(&o.drivers, "drivers", 12_000, "number of queued drivers")
	f.IntVar(&o.window, "window", 1000, "worker registrations in flight")
	f.IntVar(&o.churnWindow, "churn-window", 256, "executor replacements in flight")
	f.DurationVar(&o.warmup, "warmup", 4*time.Second, "duration of the timed phases of the warm-up; 0 disables it")
	f.Float64Var(&o.heartbeatRate, "heartbeat-rate", 0, "total heartbeats per second (default: unlimited)")
	f.StringVar(&o.only, "only", "", "measure only raftmaster or spark")
	f.IntVar(&o.warmups, "warmups", 3, "unmeasured rounds before the first measured one")
	f.StringVar(&o.kinds, "kinds", "SIGKILL,SIGSTOP,cut-off,SIGTERM,fresh,memory",
		"measurements to take; only memory uses --workers")
	f.DurationVar(&o.settle, "settle", 8*time.Second, "time before memory is read")
	return f
}

// parse returns the command that args name and its options. It exits after a usage error or --help.
func parse(args []string) (command, options) {
	cmd := commands[0]
	if i := slices.IndexFunc(commands, func(c command) bool { return len(args) > 0 && c.name == args[0] }); i >= 0 {
		cmd, args = commands[i], args[1:]
	}
	o := cmd.defaults
	all := o.allFlags()
	flags := flag.NewFlagSet(cmd.name, flag.ExitOnError)
	for name := range strings.FieldsSeq(commonFlags + " " + cmd.flags) {
		f := all.Lookup(name)
		flags.Var(f.Value, name, f.Usage)
	}
	flags.Usage = func() {
		fmt.Fprint(os.Stderr, "Usage: scripts/bench [COMMAND] [FLAGS]\n\n")
		for _, c := range commands {
			fmt.Fprintf(os.Stderr, "  %-9s %s\n", c.name, c.summary)
		}
		fmt.Fprintf(os.Stderr, "\nFlags of %s:\n", cmd.name)
		flags.PrintDefaults()
	}
	_ = flags.Parse(args) // It exits on an error.
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "bench: unexpected argument %q\n", flags.Arg(0))
		flags.Usage()
		os.Exit(2)
	}
	if o.quick {
		o.rounds, o.warmups = 1, 0
		o.workers, o.apps, o.executors = 50, 5, 10
		o.drivers = 100
		o.window, o.churnWindow = 50, 8
		o.duration, o.warmup, o.settle = time.Second, 0, time.Second
	}
	return cmd, o
}

func main() {
	if err := run(parse(os.Args[1:])); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run runs a benchmark and shows its report. After an error, the report has what was measured until then.
func run(cmd command, o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.dir == "" {
		cache, err := realspark.CacheDir()
		if err != nil {
			return err
		}
		o.dir = filepath.Join(cache, "bench")
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	if err := raiseFileLimit(o.workers + o.apps + 2000); err != nil {
		return err
	}
	report, err := newReport(o)
	if err != nil {
		return err
	}
	err = cmd.run(ctx, o, report)
	err = errors.Join(err, realspark.RemoveBinaries(), report.writeJSON(o.jsonPath))
	if o.jsonPath != "-" {
		err = errors.Join(err, report.print(cmd))
	}
	return err
}
