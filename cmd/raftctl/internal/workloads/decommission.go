package workloads

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func decommissionCommand(env *ctl.Env) *cobra.Command {
	var req adminapi.DecommissionRequest
	cmd := &cobra.Command{
		Use:     "decommission [WORKER]",
		Short:   "Permanently decommission a worker, or all workers of a host",
		Example: "  raftctl decommission --host w7.example.com --dry-run",
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, worker string) error {
		req.Worker = worker
		if (worker == "") == (len(req.Hosts) == 0) {
			return ctl.ExitUsage.Errorf("specify either a worker or --host")
		}
		var before []adminapi.Worker // the final response no longer shows their executors
		return ctl.Change[adminapi.WorkerChange]{
			Path: "/v1/decommission", Request: &req, DryRun: &req.DryRun, Lookup: workersLookup,
			Plan: func(c adminapi.WorkerChange) ctl.Plan {
				before = c.Workers
				if worker != "" && len(before) == 1 {
					req.Worker = before[0].ID // the name may match another worker by the time of the reply
				}
				return irreversible("decommission "+describeWorkers(before...), c.Changed == 0)
			},
			Result: func(t *ctl.Table, c adminapi.WorkerChange) {
				for _, w := range c.Workers {
					i := slices.IndexFunc(before, func(b adminapi.Worker) bool { return b.ID == w.ID })
					if i >= 0 {
						w = before[i]
					}
					if i >= 0 && w.State == "DECOMMISSIONED" {
						t.Linef("%s was already decommissioned", describeWorkers(w))
					} else {
						t.Linef("%s decommissioned", describeWorkers(w))
					}
				}
			},
		}.Run(ctx, f)
	})
	cmd.Flags().StringSliceVar(&req.Hosts, "host", nil, "decommission all workers of this host (repeatable)")
	return cmd
}
