package exercise

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftmaster/cluster/config"
	"raftmaster/cluster/ops/load"
	"raftmaster/cmd/raftctl/internal/ctl"
)

func loadCommand(env *ctl.Env) *cobra.Command {
	var cfg load.Config
	var masters string
	var phases []string
	cmd := &cobra.Command{
		Use:   "load",
		Short: "Generate load on a test cluster and measure it",
		Long: `Generate load on a test cluster of raftmaster or Spark masters and measure it.

Simulated workers and applications connect from loopback addresses. The phases,
in order: workers (always), heartbeats, apps, burst (one application requests
many executors), churn (executors exit and are replaced), drivers, finish (short
applications), hold (steady heartbeats). The exit code is 4 if any request
failed. Only hold tolerates a failover or Ctrl-C.`,
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		addresses, err := config.ParseCluster(masters)
		if err != nil {
			return ctl.ExitUsage.Errorf("invalid --masters: %w", err)
		}
		cfg.Masters = config.RPCAddresses(addresses)
		cfg.Phases = []load.Phase{load.PhaseWorkers}
		for _, p := range phases {
			cfg.Phases = append(cfg.Phases, load.Phase(strings.TrimSpace(p)))
		}
		spark, err := env.Spark(nil)
		if err != nil {
			return err
		}
		cfg.Auth = spark.Auth
		if f.DryRun {
			cfg.Timeout = min(cfg.Timeout, env.Timeout)
			if _, err := load.FindLeader(ctx, cfg); err != nil {
				return loadError(err)
			}
		}
		return f.Do(ctl.Plan{
			Action: fmt.Sprintf("run %s and %s against %s, phases %v",
				ctl.Count(cfg.Workers, "worker"), ctl.Count(cfg.Apps, "application"), masters, cfg.Phases),
			Warning: "real applications would get executors on workers that run nothing",
		}, func() error { return runLoad(ctx, env, cfg) })
	})
	cmd.PreRunE = checkLoadFlags
	fs := cmd.Flags()
	// The default never comes from --endpoints, which often names a cluster with real jobs.
	fs.StringVar(&masters, "masters", "spark://127.0.0.1:7077", "master URL of the cluster")
	fs.StringSliceVar(&phases, "phases", []string{"heartbeats", "apps", "burst", "churn"},
		"phases to run after workers")
	addLoadFlags(fs, &cfg)
	return cmd
}

func addLoadFlags(fs *pflag.FlagSet, cfg *load.Config) {
	fs.IntVar(&cfg.Workers, "workers", 100, "number of workers")
	fs.IntVar(&cfg.Apps, "apps", 10, "number of applications")
	fs.IntVar(&cfg.Executors, "executors", 10, "single-core executors per application")
	fs.StringVar(&cfg.Release, "release", "4.3.0", "Spark version to imitate")
	fs.Int32Var(&cfg.Cores, "cores", 16, "cores per worker")
	fs.Int32Var(&cfg.MemoryMB, "memory", 65536, "MiB per worker")
	fs.Int32Var(&cfg.ExecutorMB, "executor-memory", 512, "MiB per executor")
	fs.IntVar(&cfg.Window, "window", 256, "concurrent worker registrations")
	fs.IntVar(&cfg.AppWindow, "app-window", 1, "concurrent application registrations, or short applications")
	fs.IntVar(&cfg.ChurnWindow, "churn-window", 32, "concurrent executor replacements")
	fs.IntVar(&cfg.Burst, "burst", 0, "executors in the burst phase (default: one per worker)")
	fs.IntVar(&cfg.Drivers, "drivers", 100, "drivers in the drivers phase")
	fs.Float64Var(&cfg.HeartbeatRate, "heartbeat-rate", 0,
		"heartbeats per second in the heartbeats phase (default: unlimited)")
	fs.DurationVar(&cfg.HeartbeatEvery, "heartbeat-every", 15*time.Second, "heartbeat interval in other phases")
	fs.DurationVar(&cfg.Duration, "duration", 5*time.Second, "length of the heartbeats, churn, finish and hold phases")
	fs.DurationVar(&cfg.Warmup, "warmup", 0, "unmeasured time before heartbeats and churn")
	fs.DurationVar(&cfg.Timeout, "phase-timeout", time.Minute, "time limit per phase")
	fs.IntVar(&cfg.PID, "pid", 0, "local PID of the leader, to measure CPU and memory")
	fs.IntSliceVar(&cfg.Others, "other-pids", nil, "local PIDs of the other masters")
	fs.IntVar(&cfg.Net, "net", 90, "second octet of the workers' addresses; applications use the next")
	fs.IntVar(&cfg.Port, "port", 0, "port of the workers and applications (default: a free one)")
}

// checkLoadFlags rejects zero, which load.Config treats as "use the default" and so would hide a mistake.
func checkLoadFlags(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{
		"workers", "executors", "cores", "memory", "executor-memory", "window", "app-window", "churn-window",
		"drivers", "net", "heartbeat-every", "duration", "phase-timeout",
	} {
		if v := cmd.Flag(name).Value.String(); v == "0" || v == "0s" || strings.HasPrefix(v, "-") {
			return ctl.ExitUsage.Errorf("--%s must be positive", name)
		}
	}
	return nil
}

func runLoad(ctx context.Context, env *ctl.Env, cfg load.Config) error {
	progress := env.NewProgress()
	cfg.Progress = func(p load.Progress) {
		count := fmt.Sprint(p.Done)
		if p.Total > 0 {
			count += fmt.Sprint("/", p.Total)
		}
		progress.Update(p.Phase, count, p.Part)
	}
	r, runErr := load.Run(ctx, cfg)
	progress.Close()
	if r != nil {
		if err := env.Print(r, func(t *ctl.Table) { loadTable(t, r) }); err != nil {
			return err
		}
	}
	if runErr != nil {
		return loadError(runErr)
	}
	if len(r.Errors) > 0 {
		return ctl.ExitUnhealthy.Errorf("some requests failed: %s", ctl.Tally(r.Errors))
	}
	return nil
}

// loadError adds an exit code to an error of package load.
func loadError(err error) error {
	switch {
	case errors.Is(err, load.ErrConfig):
		return ctl.ExitUsage.Wrap(err)
	case errors.Is(err, load.ErrNoLeader):
		return ctl.ExitNoLeader.Wrap(err)
	case errors.Is(err, load.ErrTimeout):
		return ctl.ExitTimeout.Wrap(err)
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	}
	return ctl.WithHint(err, ctl.SparkHint(err))
}

func loadTable(t *ctl.Table, r *load.Report) {
	if len(r.Results) == 0 {
		return // the run failed before its first phase
	}
	t.Row("MEASUREMENT", "COUNT", "SECONDS", "PER SECOND", "P50 MS", "P90 MS", "P99 MS", "MAX MS", "MASTER CPU S",
		"PER CPU S", "RSS MB")
	number := func(v float64, decimals int) string {
		if v > 0 {
			return fmt.Sprintf("%.*f", decimals, v)
		}
		return ""
	}
	for _, s := range r.Results {
		var l load.Percentiles
		if s.LatencyMS != nil {
			l = *s.LatencyMS
		}
		var m load.Usage
		if s.Master != nil {
			m = *s.Master
		}
		t.Row(s.Name, s.Count, number(s.Seconds, 3), number(s.PerSecond, 0),
			number(l.P50, 2), number(l.P90, 2), number(l.P99, 2), number(l.Max, 2),
			number(m.CPUSeconds, 2), number(m.PerCPUSecond, 0), number(m.RSSMB, 1))
	}
	summary := fmt.Sprintf("leader %s; %s, %s, Spark %s",
		r.Leader, ctl.Count(r.Workers, "worker"), ctl.Count(r.Apps, "application"), r.Release)
	if used := r.Generator; used != (load.Usage{}) { // only Linux reports it
		summary += fmt.Sprintf("; the generator used %.1f s of CPU and %.0f MB", used.CPUSeconds, used.RSSMB)
	}
	t.Linef("\n%s", summary)
	if len(r.Errors) > 0 {
		t.Linef("errors: %s", ctl.Tally(r.Errors))
	}
}
