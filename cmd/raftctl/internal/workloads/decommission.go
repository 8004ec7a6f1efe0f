package workloads

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func decommissionCommand(env *ctl.Env) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:     "decommission [WORKER...]",
		Short:   "Permanently decommission workers, or all workers of a host",
		Example: "  raftctl decommission --host w7.example.com --dry-run",
	}
	env.BindChanges(cmd, func(ctx context.Context, f ctl.ChangeFlags, workers []string) error {
		if (len(workers) == 0) == (len(hosts) == 0) {
			return ctl.ExitUsage.Errorf("specify either a worker or --host")
		}
		if len(hosts) > 0 {
			req := adminapi.DecommissionRequest{Hosts: env.WorkerNames(ctx, hosts...)}
			return decommission(req, hosts...).Run(ctx, f)
		}
		var changes []ctl.Change[adminapi.WorkerChange]
		for i, worker := range env.WorkerNames(ctx, workers...) {
			changes = append(changes, decommission(adminapi.DecommissionRequest{Worker: worker}, workers[i]))
		}
		return ctl.RunAll(ctx, f, changes)
	})
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "decommission all workers of this host (repeatable)")
	return cmd
}

func decommission(req adminapi.DecommissionRequest, names ...string) ctl.Change[adminapi.WorkerChange] {
	var before []adminapi.Worker // the final response no longer shows their executors
	return ctl.Change[adminapi.WorkerChange]{
		Path: "/v1/decommission", Request: &req, DryRun: &req.DryRun, Lookup: workersLookup, Workers: names,
		Plan: func(c adminapi.WorkerChange) ctl.Plan {
			before = c.Workers
			if req.Worker != "" && len(before) == 1 {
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
	}
}
