package masters

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func upgradeCommand(env *ctl.Env) *cobra.Command {
	return ctl.Group("upgrade", "Finish an upgrade of the masters", finalizeCommand(env))
}

func finalizeCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.FinalizeRequest
	change := ctl.Change[adminapi.FinalizeResult]{
		Path:    "/v1/upgrade/finalize",
		Request: &req,
		DryRun:  &req.DryRun,
		Lookup:  "raftctl status --verbose",
		Plan:    finalizePlan,
		Result: func(t *ctl.Table, r adminapi.FinalizeResult) {
			if r.To == r.From {
				t.Linef("nothing to finalize: the cluster already uses protocol version %d", r.To)
				return
			}
			t.Linef("finalized the upgrade: the cluster uses protocol version %d", r.To)
		},
	}
	cmd := &cobra.Command{
		Use:     "finalize",
		Short:   "Raise the cluster's protocol version to that of its masters",
		Example: "  raftctl upgrade finalize --dry-run",
		Long: `Raise the cluster's protocol version to that of its masters.

Upgraded masters keep to the old protocol version, so each of them can be rolled
back, and features that need the new version stay off. This command turns them
on and cannot be undone. Every member must be upgraded and running.`,
	}
	return env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		return change.Run(ctx, f)
	})
}

func finalizePlan(r adminapi.FinalizeResult) ctl.Plan {
	if r.To == r.From {
		return ctl.Plan{Action: fmt.Sprintf("keep protocol version %d", r.To), Harmless: true}
	}
	return ctl.Plan{
		Action:  fmt.Sprintf("raise the protocol version from %d to %d", r.From, r.To),
		Warning: "no master can be rolled back afterwards",
	}
}
