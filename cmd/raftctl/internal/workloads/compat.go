package workloads

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func compatCommand(env *ctl.Env) *cobra.Command {
	return ctl.Group("compat", "List or clear worker exclusions caused by failed launches",
		compatListCommand(env), compatClearCommand(env))
}

func compatListCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List worker exclusions"}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		return ctl.Show(ctx, env, "/v1/incompatible", func(t *ctl.Table, v adminapi.ExclusionsResponse) {
			t.Row("WORKER", "ADDRESS", "SPARK", "EXCLUDED FOR")
			for _, x := range v.Pairs {
				t.Row(x.WorkerID, x.Worker, release(x.SparkVersion, x.WireVersion), excludedFor(x))
			}
		})
	})
}

func excludedFor(x adminapi.Exclusion) string {
	if x.Kind == adminapi.KindDriver {
		return named("drivers", release("", x.DriverWireVersion))
	}
	return named(x.AppID, x.AppName)
}

func allExcludedFor(exclusions []adminapi.Exclusion) []string {
	var names []string
	for _, x := range exclusions {
		names = append(names, excludedFor(x))
	}
	return names
}

func compatClearCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.ClearExclusionsRequest
	describe := func(r adminapi.ClearExclusionsResult) string {
		return "exclusions of " + r.WorkerID + ": " + ctl.List(ctl.Shorten(allExcludedFor(r.Pairs)))
	}
	cmd := &cobra.Command{Use: "clear WORKER", Short: "Clear the exclusions of a worker"}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, worker string) error {
		req.Worker = worker
		if req.AppID != "" {
			id, err := env.Resolve(ctx, adminapi.KindApp, req.AppID)
			if err != nil {
				return err
			}
			req.AppID = id
		}
		return ctl.Change[adminapi.ClearExclusionsResult]{
			Path:    "/v1/clear-incompatible",
			Request: &req,
			DryRun:  &req.DryRun,
			Lookup:  workersLookup + " and raftctl compat list",
			// No prompt: if launches still fail, the worker is excluded again.
			Plan: func(r adminapi.ClearExclusionsResult) ctl.Plan {
				return ctl.Plan{Action: "clear " + describe(r), Harmless: true}
			},
			Result: func(t *ctl.Table, r adminapi.ClearExclusionsResult) { t.Linef("cleared %s", describe(r)) },
		}.Run(ctx, f)
	})
	cmd.Flags().StringVar(&req.AppID, "app", "", "only clear the exclusion for this application")
	return cmd
}
