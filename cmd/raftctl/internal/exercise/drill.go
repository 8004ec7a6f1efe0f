package exercise

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/ops/drill"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

const (
	historyUsage = "report history file (default: $XDG_STATE_HOME/raftmaster/drills.jsonl)"
	// maxOperatorName is the masters' limit for the author of a lock, in bytes.
	maxOperatorName = 128
)

func drillCommand(env *ctl.Env) *cobra.Command {
	cmd := ctl.Group("drill", "Inject a fault, time the recovery and check that nothing was lost",
		drillKindCommand(env, drill.Transfer, "Transfer leadership"),
		drillKindCommand(env, drill.KillLeader, "Kill the leader with SIGKILL; its supervisor must restart it"),
		drillKindCommand(env, drill.PauseLeader, "Pause the leader with SIGSTOP"),
		drillKindCommand(env, drill.Partition, "Cut a master off from other masters"),
		drillKindCommand(env, drill.SlowDisk, "Delay each log sync of a master"),
		drillKindCommand(env, drill.FullDisk, "Fail each log write of a master"),
		drillKindCommand(env, drill.RollingRestart, "Restart all masters one at a time, the leader last"),
		drillKindCommand(env, drill.All, "Run every possible drill once, or random ones"),
		drillStatusCommand(env), drillHistoryCommand(env))
	cmd.Long = `Inject a fault, time the recovery and compare the state with that before.

The masters must run with --enable-drills. A drill is refused unless all masters
are healthy and the cluster can tolerate a failure. Faults expire even if raftctl
dies; Ctrl-C removes the fault at once and prints a partial report.

Exit codes: 0 passed, 3 no leader in time, 4 state lost, incomplete or interrupted,
5 refused.`
	return cmd
}

type drillOptions struct {
	drill.Config
	history, testAppHost string
	noHistory, noTestApp bool
}

func drillKindCommand(env *ctl.Env, kind, short string) *cobra.Command {
	o := drillOptions{Config: drill.Config{Kind: kind}}
	cmd := &cobra.Command{Use: kind, Short: short}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		if o.Rounds < 1 {
			return ctl.ExitUsage.Errorf("--repeat must be at least 1")
		}
		if o.Random && !cmd.Flag("seed").Changed {
			o.Seed = uint64(rand.Uint32())
			env.Notef("seed %d", o.Seed)
		}
		return o.run(ctx, env, f)
	})
	fs := cmd.Flags()
	fs.IntVar(&o.Rounds, "repeat", 1, "number of rounds")
	fs.IntVar(&o.Rounds, "rounds", 1, "alias of --repeat")
	fs.DurationVar(&o.Between, "between", time.Second, "pause between rounds")
	fs.DurationVar(&o.Limit, "limit", time.Minute, "time limit for each stage of the recovery")
	fs.StringVar(&o.history, "history", "", historyUsage)
	fs.BoolVar(&o.noHistory, "no-history", false, "do not save the report")
	fs.BoolVar(&o.noTestApp, "no-test-app", false, "do not register a test application to time the first registration")
	fs.StringVar(&o.testAppHost, "test-app-host", "",
		"address that the test application advertises (default: detected)")
	hasTarget := kind == drill.Partition || kind == drill.SlowDisk || kind == drill.FullDisk
	if hasTarget {
		fs.StringVar(&o.Target, "target", "", "address, node ID or host of the affected master (default: the leader)")
	}
	if hasTarget || kind == drill.PauseLeader || kind == drill.All {
		fs.DurationVar(&o.Duration, "duration", 0, "length of the fault (default: 5s for a pause, else 10s)")
	}
	if kind == drill.SlowDisk || kind == drill.All {
		fs.DurationVar(&o.Delay, "delay", 50*time.Millisecond, "delay added to each sync")
	}
	if kind == drill.Partition {
		fs.StringSliceVar(&o.Peers, "from", nil, "masters to cut the target off from (default: all)")
	}
	if kind == drill.All {
		fs.BoolVar(&o.Random, "random", false, "choose a random kind and target for each round")
		fs.Uint64Var(&o.Seed, "seed", 0, "seed for --random (default: random)")
	}
	return cmd
}

// resolveMasters replaces the hosts in --target and --from with the addresses of their masters. It fails if a load
// balancer hides the masters.
func (o *drillOptions) resolveMasters(ctx context.Context, env *ctl.Env) error {
	s, statusErr := env.Status(ctx)
	if err := env.CheckNoBalancer(ctx); err != nil {
		return err
	}
	if o.Target == "" && len(o.Peers) == 0 {
		return nil // the drill reports the masters that do not respond
	}
	if statusErr != nil {
		return statusErr
	}
	peers := s.Best().Value.Quorum.Peers
	var err error
	for i, name := range o.Peers {
		o.Peers[i], err = env.ResolveMaster(ctx, name, peers)
		if err != nil {
			return err
		}
	}
	o.Target, err = env.ResolveMaster(ctx, o.Target, peers)
	return err
}

func (o *drillOptions) run(ctx context.Context, env *ctl.Env, f ctl.ChangeFlags) error {
	if err := o.resolveMasters(ctx, env); err != nil {
		return err
	}
	// A drill polls constantly and sets its own timeouts.
	env.Transport.DisableKeepAlives = false
	env.Transport.MaxIdleConnsPerHost = 8
	defer env.Transport.CloseIdleConnections()
	client := &drillClient{env: env, api: env.ClientWithTimeout(0)}
	o.Client = client
	o.Endpoints = env.Client.Endpoints
	o.By = operatorName()
	o.Progress = func(text string) { env.Notef("%s %s", time.Now().Format(time.TimeOnly), text) }
	if !o.noTestApp {
		spark, err := env.Spark(nil)
		if err != nil {
			return err
		}
		o.TestApp = drill.SparkTestApp{Host: o.testAppHost, Auth: spark.Auth}
	}
	preview, err := drill.Preview(ctx, o.Config)
	if err != nil {
		return ctl.ExitUsage.Wrap(err)
	}
	preview.DryRun = f.DryRun
	conclude := func(r *drill.Report) error {
		if err := env.Print(r, func(t *ctl.Table) { reportTable(t, r) }); err != nil {
			return err
		}
		return client.explain(drillError(r))
	}
	if preview.Outcome != drill.Passed {
		return conclude(preview)
	}
	return f.Do(ctl.Plan{
		Action:  "inject these faults into cluster " + preview.ClusterID,
		Details: func(t *ctl.Table) { preflightTable(t, preview) },
		JSON:    preview,
	}, func() error {
		r, err := drill.Run(ctx, o.Config)
		if err != nil {
			return ctl.ExitUsage.Wrap(err)
		}
		if !o.noHistory {
			if err := o.saveReport(env, r); err != nil {
				env.Notef("WARNING: save report: %v", err)
			}
		}
		return conclude(r)
	})
}

func (o *drillOptions) saveReport(env *ctl.Env, r *drill.Report) error {
	path, err := historyPath(env, o.history)
	if err != nil {
		return err
	}
	return drill.Append(path, r)
}

// drillClient is a drill.Client that keeps the advice for a failed request, because a report holds only the error text.
type drillClient struct {
	env  *ctl.Env
	api  drill.Client
	hint atomic.Value // string
}

func (c *drillClient) Get(ctx context.Context, endpoint, path string, response any) error {
	return c.observe(c.api.Get(ctx, endpoint, path, response))
}

func (c *drillClient) Post(ctx context.Context, endpoint, path string, request, response any) error {
	return c.observe(c.api.Post(ctx, endpoint, path, request, response))
}

func (c *drillClient) observe(err error) error {
	if err != nil && c.env.Hint(err) != "" {
		c.hint.Store(c.env.Hint(err))
	}
	return err
}

// explain adds the advice to the error of a refused drill. Once a fault is injected, failed requests are expected.
func (c *drillClient) explain(err error) error {
	if hint, ok := c.hint.Load().(string); ok && ctl.CodeOf(err) == ctl.ExitRefused {
		return ctl.WithHint(err, hint)
	}
	return err
}

// operatorName returns user@host.
func operatorName() string {
	name := "?"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "?"
	}
	name += "@" + host
	return name[:min(len(name), maxOperatorName)]
}

// drillError converts the outcome of a drill to the error of the command.
func drillError(r *drill.Report) error {
	problems := slices.Clone(r.Problems)
	for _, round := range r.Rounds {
		notes := slices.Clone(round.Problems)
		if n := round.Damages(); n > 0 {
			notes = append(notes, ctl.Count(n, "unexplained difference"))
		}
		if text := ctl.Notes(notes...); text != "" {
			problems = append(problems, fmt.Sprintf("round %d: %s", round.Number, text))
		}
	}
	text := ctl.Notes(problems...)
	switch r.Outcome {
	case drill.Passed:
		return nil
	case drill.NoLeader:
		return ctl.ExitNoLeader.Errorf("drill failed: %s\nnext: raftctl status", text)
	case drill.Refused:
		return ctl.ExitRefused.Errorf("drill refused, nothing was changed: %s", text)
	case drill.Interrupted:
		return ctl.ExitUnhealthy.Errorf("drill interrupted; the fault was removed")
	default:
		return ctl.ExitUnhealthy.Errorf("drill failed (%s): %s", r.Outcome, text)
	}
}

// drillStatusResult is the JSON output of "drill status".
type drillStatusResult struct {
	Masters []adminapi.DrillStatus `json:"masters"`
	Errors  []ctl.EndpointResult   `json:"errors"`
}

func drillStatusCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "status", Short: "Show the active drill locks and faults"}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		results, err := drill.Statuses(ctx, env.Client, env.Client.Endpoints)
		if err != nil {
			return ctl.WithHint(err, env.Hint(err))
		}
		r := drillStatusResult{[]adminapi.DrillStatus{}, ctl.Failures(results)}
		for _, m := range results {
			if m.Err == nil {
				r.Masters = append(r.Masters, m.Value)
			}
		}
		if err := env.Print(r, r.table); err != nil {
			return err
		}
		return ctl.PartialError(env, results)
	})
}

func (r drillStatusResult) table(t *ctl.Table) {
	t.Row("MASTER", "LOCKED BY", "FROM", "FAULT", "EXPIRES IN", "LAST FAULT", "SUPERVISOR")
	for _, m := range r.Masters {
		var lock adminapi.DrillLock
		if m.Lock != nil {
			lock = *m.Lock
		}
		fault := "none"
		var expires, last string
		if f := m.Fault; f != nil {
			fault = f.Detail
			expires = ctl.Duration(max(0, f.ExpiresMillis-m.NowMillis))
		}
		if f := m.Last; f != nil {
			last = fmt.Sprintf("%s, cleared %s ago (%s)", f.Kind, ctl.Since(f.EndedMillis, m.NowMillis), f.Ended)
		}
		t.Row(m.Node, lock.By, lock.Caller, fault, expires, last, m.Supervisor)
	}
}

// historyResult is the JSON output of "drill history".
type historyResult struct {
	File    string         `json:"file"`
	Reports []drill.Report `json:"reports"`
	// Invalid counts the lines that are not reports.
	Invalid int `json:"invalid"`
}

func drillHistoryCommand(env *ctl.Env) *cobra.Command {
	var r historyResult
	var last int
	cmd := &cobra.Command{Use: "history", Short: "List past drills run from this machine"}
	env.Bind(cmd, func(context.Context, string) (err error) {
		r.File, err = historyPath(env, r.File)
		if err != nil {
			return err
		}
		r.Reports, r.Invalid, err = drill.History(r.File, last)
		if err != nil {
			return err
		}
		return env.Print(r, r.table)
	})
	cmd.Flags().StringVar(&r.File, "history", "", historyUsage)
	cmd.Flags().IntVar(&last, "last", 20, "number of reports to show; 0 shows all")
	return cmd
}

// historyPath returns path, or the default from the XDG Base Directory Specification, which ignores relative paths.
func historyPath(env *ctl.Env, path string) (string, error) {
	if path != "" {
		return path, nil
	}
	dir := env.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(env.HomeDir(), ".local", "state")
	}
	if !filepath.IsAbs(dir) {
		return "", ctl.ExitUsage.Errorf("HOME is not set: pass --history")
	}
	return filepath.Join(dir, "raftmaster", "drills.jsonl"), nil
}

func (h historyResult) table(t *ctl.Table) {
	t.Row("TIME", "DRILL", "KIND", "BY", "CLUSTER", "ROUNDS", "ALIVE (MEDIAN)", "ALIVE (MAX)", "OUTCOME")
	for _, r := range h.Reports {
		var median, worst *int64
		for _, p := range r.Percentiles {
			if p.Step == "leader_alive" && p.Kind == r.Kind {
				median, worst = &p.Median, &p.Max
			}
		}
		t.Row(ctl.Time(r.StartedMillis), r.Drill, r.Kind, r.By, r.ClusterID, len(r.Rounds), millis(median),
			millis(worst), r.Outcome)
	}
	if h.Invalid > 0 {
		t.Notef("skipped %s in %s", ctl.Count(h.Invalid, "invalid line"), h.File)
	}
}
