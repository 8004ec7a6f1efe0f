package masters

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func transferLeadershipCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.TransferRequest
	change := ctl.Change[adminapi.TransferResult]{
		Path: "/v1/transfer-leadership", Request: &req, DryRun: &req.DryRun, Peer: &req.To, Lookup: peersLookup,
		Plan: func(r adminapi.TransferResult) ctl.Plan {
			target := r.To.Address
			if target == "" {
				target = "the most up-to-date voter"
			}
			return ctl.Plan{Action: "transfer leadership from " + r.From.Address + " to " + target}
		},
		Result: func(t *ctl.Table, r adminapi.TransferResult) {
			t.Linef("%s is the leader, term %d, after %d ms", r.To.Address, r.Term, r.DurationMillis)
			t.Notef("undo: raftctl transfer-leadership --to %s", adminapi.ShellQuote(r.From.Address))
		},
	}
	cmd := &cobra.Command{
		Use: "transfer-leadership", Short: "Transfer leadership to another master",
		Example: "  raftctl transfer-leadership --to m2",
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		return change.Run(ctx, f)
	})
	cmd.Flags().StringVar(&req.To, "to", "",
		"address, node ID or host of the new leader (default: the most up-to-date voter)")
	return cmd
}
