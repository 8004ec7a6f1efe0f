package debug

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

const allMasters = "all"

var logLevels = []string{"trace", "debug", "info", "warn", "error"}

// logLevelResult is the JSON output of "log-level".
type logLevelResult struct {
	Masters []masterLogLevel     `json:"masters"`
	Errors  []ctl.EndpointResult `json:"errors"`
}

type masterLogLevel struct {
	Endpoint string `json:"endpoint"`
	adminapi.LogLevel
}

func logLevelCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.LogLevelRequest
	var node string
	var duration time.Duration
	cmd := &cobra.Command{
		Use:   "log-level [LEVEL]",
		Short: "Show or change the log level of the masters",
		Long: `Show or change the log level of the masters: trace, debug, info, warn or error.

A change needs no leader and lasts until the next restart, or until --for expires.`,
		Example:   "  raftctl log-level debug --for 10m",
		ValidArgs: logLevels,
	}
	env.Bind(cmd, func(ctx context.Context, level string) error {
		req.Level = strings.ToLower(level)
		req.ForMillis = duration.Milliseconds()
		switch {
		case level == "" && (duration != 0 || req.DryRun):
			return ctl.ExitUsage.Errorf("--for and --dry-run require a level")
		case level != "" && !slices.Contains(logLevels, req.Level):
			return ctl.ExitUsage.Errorf("invalid log level %q: must be one of %s", level, ctl.List(logLevels))
		case duration != 0 && (duration < time.Second || req.ForMillis > adminapi.MaxLogLevelMillis):
			return ctl.ExitUsage.Errorf("--for must be between 1s and 24h")
		}
		endpoints, err := selectMasters(ctx, env, node)
		if err != nil {
			return err
		}
		results := adminapi.Each(endpoints, func(endpoint string) (v adminapi.LogLevel, err error) {
			if level == "" {
				err = env.Client.Get(ctx, endpoint, "/v1/log-level", &v)
			} else {
				err = env.Client.Post(ctx, endpoint, "/v1/log-level", req, &v)
			}
			return v, err
		})
		if err := printLogLevels(env, results, req.DryRun); err != nil {
			return err
		}
		return ctl.PartialError(env, results)
	})
	cmd.Flags().StringVar(&node, "node", allMasters, "address, node ID, host or endpoint of one master")
	cmd.Flags().DurationVar(&duration, "for", 0, "restore the previous level after this time")
	ctl.AddDryRunFlag(cmd, &req.DryRun)
	return cmd
}

// selectMasters returns one endpoint for each member, or for the one that node names.
func selectMasters(ctx context.Context, env *ctl.Env, node string) (endpoints []string, err error) {
	s, err := env.MemberStatus(ctx)
	if err != nil {
		return nil, err
	}
	if err := env.CheckNoBalancer(ctx); err != nil {
		return nil, err
	}
	if node != allMasters {
		node, err = env.ResolveMaster(ctx, strings.TrimRight(node, "/"), s.Best().Value.Quorum.Peers)
		if err != nil {
			return nil, err
		}
	}
	seen := map[string]bool{}
	for _, m := range s {
		_, hostPort, _ := strings.Cut(m.Endpoint, "://")
		key := m.Value.NodeID
		if key == "" { // the master has not responded
			key = m.Endpoint
		}
		if !seen[key] && slices.Contains([]string{allMasters, m.Endpoint, hostPort, key, m.Value.Address}, node) {
			seen[key] = true
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	if endpoints == nil {
		var known []string
		for _, st := range s.Statuses() {
			known = append(known, st.Address)
		}
		return nil, ctl.ExitUsage.Errorf("no reachable master matches %q: found %s", node, ctl.List(known))
	}
	return endpoints, nil
}

func printLogLevels(env *ctl.Env, results []adminapi.Result[adminapi.LogLevel], dryRun bool) error {
	r := logLevelResult{[]masterLogLevel{}, ctl.Failures(results)}
	for _, m := range results {
		if m.Err == nil {
			r.Masters = append(r.Masters, masterLogLevel{m.Endpoint, m.Value})
		}
	}
	return env.Print(r, func(t *ctl.Table) {
		t.Row("MASTER", "LEVEL", "PREVIOUS", "CONFIGURED", "REVERTS", "ENDPOINT")
		for _, m := range r.Masters {
			reverts := ""
			if m.UntilMillis > 0 {
				reverts = "to " + m.RevertsTo + " at " + ctl.Time(m.UntilMillis)
			}
			t.Row(m.Node, m.Level, m.Before, m.Configured, reverts, m.Endpoint)
		}
		if dryRun {
			t.Notef("Dry run: nothing was changed")
		}
	})
}
