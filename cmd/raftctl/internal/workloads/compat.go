package workloads

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func compatCommand(env *ctl.Env) *cobra.Command {
	return ctl.ListGroup("compat", "List or clear worker exclusions caused by failed launches",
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
	var app string
	cmd := &cobra.Command{Use: "clear WORKER...", Short: "Clear the exclusions of workers"}
	env.BindChanges(cmd, func(ctx context.Context, f ctl.ChangeFlags, workers []string) (err error) {
		if app != "" {
			app, err = env.Resolve(ctx, adminapi.KindApp, app)
			if err != nil {
				return err
			}
		}
		var changes []ctl.Change[adminapi.ClearExclusionsResult]
		for i, worker := range env.WorkerNames(ctx, workers...) {
			req := adminapi.ClearExclusionsRequest{Worker: worker, AppID: app}
			changes = append(changes, clearExclusions(req, workers[i]))
		}
		return ctl.RunAll(ctx, f, changes)
	})
	cmd.Flags().StringVar(&app, "app", "", "only clear the exclusion for this application")
	return cmd
}

func clearExclusions(req adminapi.ClearExclusionsRequest, name string) ctl.Change[adminapi.ClearExclusionsResult] {
	describe := func(r adminapi.ClearExclusionsResult) string {
		return "exclusions of " + r.WorkerID + ": " + ctl.List(ctl.Shorten(allExcludedFor(r.Pairs)))
	}
	return ctl.Change[adminapi.ClearExclusionsResult]{
		Path:    "/v1/clear-incompatible",
		Request: &req,
		DryRun:  &req.DryRun,
		Workers: []string{name},
		Lookup:  workersLookup + " and raftctl compat list",
		// No prompt: if launches still fail, the worker is excluded again.
		Plan: func(r adminapi.ClearExclusionsResult) ctl.Plan {
			return ctl.Plan{Action: "clear " + describe(r), Harmless: true}
		},
		Result: func(t *ctl.Table, r adminapi.ClearExclusionsResult) { t.Linef("cleared %s", describe(r)) },
	}
}
