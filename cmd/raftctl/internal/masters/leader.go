package masters

import (
	"context"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func leaderCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "leader", Short: "Print the address of the leader", Example: `  ssh "$(raftctl leader | cut -d: -f1)"`,
	}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		leader, err := env.Leader(ctx)
		if err != nil {
			return err
		}
		return env.Print(adminapi.LeaderOf(leader.Value), func(t *ctl.Table) { t.Row(leader.Value.Address) })
	})
}
