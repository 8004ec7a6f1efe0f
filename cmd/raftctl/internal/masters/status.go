package masters

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	defaultWatchInterval = 2 * time.Second
	minWatchInterval     = 100 * time.Millisecond
	// clearScreen moves the cursor home and erases the display (ECMA-48).
	clearScreen = "\x1b[H\x1b[J"
)

func statusCommand(env *ctl.Env) *cobra.Command {
	var interval time.Duration
	var count int
	var verbose bool
	cmd := &cobra.Command{
		Use:   "status [--watch [INTERVAL]]",
		Short: "Show whether the cluster is well, with its alarms, masters and totals",
		Long: `Show whether the cluster is well, with its alarms, masters and totals.

The exit code is about the masters. The verdict also reports if no worker is
usable or most are dead. Whatever else needs attention is listed below it.

With --watch, the status is refreshed until interrupted, even while masters are
down, and treats all members as endpoints. JSON output then has one object
per line.`,
		Example: `  raftctl status --endpoints http://a:8080,http://b:8080,http://c:8080
  raftctl status --watch 1s`,
	}
	env.Bind(cmd, func(ctx context.Context, arg string) (err error) {
		if !cmd.Flag("watch").Changed {
			if arg != "" || count != 0 {
				return ctl.ExitUsage.Errorf("an interval and --count require --watch")
			}
			return showStatus(ctx, env, verbose)
		}
		if arg != "" { // pflag parses the value in "--watch 1s" as an argument, because the value is optional
			interval, err = time.ParseDuration(arg)
		}
		if err != nil || interval < minWatchInterval || count < 0 {
			return ctl.ExitUsage.Errorf("--watch must be a duration of at least %v, and --count must not be negative",
				minWatchInterval)
		}
		return watchStatus(ctx, env, interval, count, verbose)
	})
	cmd.Flags().DurationVar(&interval, "watch", 0, "refresh at this interval")
	cmd.Flag("watch").NoOptDefVal = defaultWatchInterval.String()
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false,
		"also show storage, the protocol version and security warnings")
	cmd.Flags().IntVar(&count, "count", 0,
		"with --watch, stop after this many refreshes and exit with the code of the last")
	return cmd
}

// statusResult is the JSON output of "status".
type statusResult struct {
	Summary adminapi.Summary `json:"summary"`
	// Leader is the master that holds the lease, or null.
	Leader    *adminapi.Leader     `json:"leader"`
	Endpoints []ctl.EndpointResult `json:"endpoints"`
	// Statuses has one element for each endpoint that responded.
	Statuses []adminapi.Status `json:"statuses"`
	// Problem is set if the masters belong to different clusters or more than one leads.
	Problem string `json:"problem"`
}

func newStatusResult(s ctl.ClusterStatus, problem error) statusResult {
	endpoints := []ctl.EndpointResult{}
	for _, m := range s {
		endpoints = append(endpoints, ctl.NewEndpointResult(m.Endpoint, m.Err))
	}
	return statusResult{statusSummary(s, problem), s.Leader(), endpoints, s.Statuses(), s.Problem()}
}

// statusSummary returns the verdict of "status". Unlike that of "health", it covers the workers.
func statusSummary(s ctl.ClusterStatus, problem error) adminapi.Summary {
	summary := s.Summary(problem)
	if best := s.Best(); best != nil {
		return summary.WithWorkers(best.Value.WorkerOutage)
	}
	return summary
}

func showStatus(ctx context.Context, env *ctl.Env, verbose bool) error {
	s, err := env.Status(ctx)
	if err != nil {
		return err
	}
	problem := env.CheckHealth(ctx, s)
	err = env.Print(newStatusResult(s, problem), func(t *ctl.Table) {
		statusTable(t, s, env.OtherStatuses(ctx, s), problem, verbose)
	})
	if err != nil {
		return err
	}
	return problem
}

// attention describes the problems of workers, applications and drivers. At least one master must have responded.
func attention(s ctl.ClusterStatus) []string {
	var lines []string
	for _, p := range s.Best().Value.Attention {
		lines = append(lines, problemText(p))
	}
	return lines
}

func problemText(p adminapi.Problem) string {
	apps := ctl.Count(p.Count, "application")
	drivers := ctl.Count(p.Count, "driver")
	why := "; see raftctl why-waiting " + adminapi.ShellQuote(p.ID)
	switch p.Kind {
	case adminapi.ProblemNoUsableWorker:
		return "no worker is ALIVE and undrained, so no job can start; see raftctl workers"
	case adminapi.ProblemDeadWorkers:
		return ctl.Count(p.Count, "dead worker") + "; see raftctl workers --state dead"
	case adminapi.ProblemFaultyWorkers:
		return ctl.Count(p.Count, "worker") + " unable to start processes; see raftctl workers"
	case adminapi.ProblemUndialableWorkers:
		return ctl.Count(p.Count, "worker") + " at risk: " + p.Reason + "; see raftctl workers"
	case adminapi.ProblemStuckApps:
		return apps + " waiting and unable to start" + why
	case adminapi.ProblemFailingApps:
		return apps + " losing executors" + why
	case adminapi.ProblemSilentApps:
		return apps + " with a silent driver" + why
	case adminapi.ProblemWaitingApps:
		return apps + " waiting" + why
	case adminapi.ProblemWaitingDrivers:
		return drivers + " waiting" + why
	case adminapi.ProblemFailedApps:
		return apps + " failed in the last hour; see raftctl apps --state failed"
	case adminapi.ProblemFailedDrivers:
		return drivers + " failed in the last hour; see raftctl drivers --state failed,error,killed"
	}
	return p.Kind + " " + p.ID // from a newer master
}

// statusUpdate is one line of the JSON output of "status --watch". Failure holds the error and exit code that "status"
// would have returned.
type statusUpdate struct {
	TimeMillis int64 `json:"time_millis"`
	statusResult
	ctl.Failure
}

func watchStatus(ctx context.Context, env *ctl.Env, interval time.Duration, count int, verbose bool) error {
	for n := 1; ; n++ {
		start := time.Now()
		s, problem := env.MemberStatus(ctx)
		if problem == nil {
			problem = env.ExplainBalancer(ctx, env.CheckHealth(ctx, s))
		}
		if ctx.Err() != nil {
			return nil
		}
		if env.CanRedraw() && !env.JSON() {
			fmt.Fprint(env, clearScreen)
		}
		update := statusUpdate{time.Now().UnixMilli(), newStatusResult(s, problem), ctl.NewFailure(problem)}
		err := env.PrintItem(update, func(t *ctl.Table) {
			t.Linef("%s  raftctl status --watch", ctl.Time(update.TimeMillis))
			if s.Best() != nil {
				statusTable(t, s, nil, problem, verbose)
			}
			t.Row()
			if problem != nil {
				t.Notef("%v\n", problem)
			}
		})
		if err != nil {
			return err
		}
		if n == count {
			return problem
		}
		if !wait.Sleep(ctx, interval-time.Since(start)) {
			return nil
		}
	}
}
