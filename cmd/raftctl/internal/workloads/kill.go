package workloads

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func killCommand(env *ctl.Env) *cobra.Command {
	cmd := ctl.Group("kill", "Kill an application or a driver", killAppCommand(env), killDriverCommand(env))
	cmd.SuggestFor = []string{"delete", "stop", "cancel"}
	return cmd
}

func killAppCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "app APP...", Short: "Kill applications and their executors",
		Example: `  raftctl kill app etl --dry-run
  raftctl kill app app-20240131093000-0042 --yes`,
	}
	return env.BindChanges(cmd, func(ctx context.Context, f ctl.ChangeFlags, names []string) error {
		return kill(ctx, env, f, adminapi.KindApp, names)
	})
}

// irreversible returns the plan of a change that cannot be undone. If it has no effect, there is no prompt.
func irreversible(action string, noEffect bool) ctl.Plan {
	if noEffect {
		return ctl.Plan{Action: action, Harmless: true}
	}
	return ctl.Plan{Action: action, Warning: "this cannot be undone"}
}

// kill kills applications or drivers through the admin API.
func kill(ctx context.Context, env *ctl.Env, f ctl.ChangeFlags, kind string, names []string) error {
	var changes []ctl.Change[adminapi.KillResult]
	for _, name := range names {
		id, err := env.Resolve(ctx, kind, name)
		if err != nil {
			return err
		}
		changes = append(changes, killChange(kind, id))
	}
	return ctl.RunAll(ctx, f, changes)
}

func killChange(kind, id string) ctl.Change[adminapi.KillResult] {
	req := adminapi.KillRequest{Kind: kind, ID: id}
	return ctl.Change[adminapi.KillResult]{
		Path: "/v1/kill", Request: &req, DryRun: &req.DryRun, Lookup: "raftctl " + kind + "s",
		Plan: func(r adminapi.KillResult) ctl.Plan {
			usage := ""
			if kind == adminapi.KindApp {
				usage = ctl.Count(r.Executors, "executor") + ", " + ctl.Count(r.Cores, "core")
			}
			return irreversible("kill "+kind+" "+named(r.ID, ctl.Notes(r.Name, r.State, usage)), r.Already)
		},
		Result: func(t *ctl.Table, r adminapi.KillResult) {
			t.Row(r.Message)
			if kind == adminapi.KindDriver && !r.Done && !r.Already {
				t.Notef("next: raftctl driver-status %s --wait", adminapi.ShellQuote(r.ID))
			}
		},
	}
}

func killDriverCommand(env *ctl.Env) *cobra.Command {
	g := &gateway{env: env}
	var all bool
	cmd := &cobra.Command{
		Use:     "driver [DRIVER...]",
		Short:   "Kill cluster-mode drivers; a supervised driver is not restarted",
		Example: "  raftctl kill driver driver-20240131093000-0007",
	}
	env.BindChanges(cmd, func(ctx context.Context, f ctl.ChangeFlags, names []string) error {
		if err := g.validate(); err != nil {
			return err
		}
		switch {
		case all == (len(names) > 0):
			return ctl.ExitUsage.Errorf("specify either a driver ID or --all")
		case g.kind == gatewayAdmin && all:
			return ctl.ExitUsage.Errorf("--all requires --gateway rest or rpc")
		case g.kind == gatewayAdmin:
			return kill(ctx, env, f, adminapi.KindDriver, names)
		case all:
			return g.kill(ctx, f, "")
		case len(names) > 1:
			return ctl.ExitUsage.Errorf("--gateway rest and rpc take one driver ID")
		}
		return g.kill(ctx, f, names[0])
	})
	g.addFlags(cmd, gatewayAdmin)
	cmd.Flags().BoolVar(&all, "all", false,
		"kill all drivers (--gateway rest or rpc; raftmaster or Spark 4.0 and later)")
	return cmd
}

// kill kills a driver through the gateway, or all drivers if id is empty.
func (g *gateway) kill(ctx context.Context, f ctl.ChangeFlags, id string) error {
	c, err := g.connect(ctx, false)
	if err != nil {
		return err
	}
	defer c.Close()
	plan := irreversible("kill all drivers", false)
	send := c.KillAll
	if id != "" {
		s, err := c.Status(ctx, id)
		if err != nil {
			return gatewayError(err)
		}
		if !s.Found {
			return unknownDriver(id)
		}
		plan = irreversible("kill driver "+named(id, describeState(s)), s.Final())
		send = func(ctx context.Context) (submit.Kill, error) { return c.Kill(ctx, id) }
	}
	return f.Do(plan, func() error {
		r, err := send(ctx)
		if err != nil {
			return gatewayError(err)
		}
		if err := g.env.Print(r, func(t *ctl.Table) { t.Row(r.Message) }); err != nil {
			return err
		}
		if !r.Accepted {
			return ctl.ExitError.Errorf("%s rejected the request: %s", r.Master, r.Message)
		}
		return nil
	})
}
