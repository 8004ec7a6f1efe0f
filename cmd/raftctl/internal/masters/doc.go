// Package masters implements the raftctl commands that inspect the masters and change the membership or leadership of
// the cluster.
package masters

import (
	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
)

// Commands returns the commands of this package.
func Commands(env *ctl.Env) []*cobra.Command {
	return []*cobra.Command{
		statusCommand(env), leaderCommand(env), healthCommand(env), hashCommand(env), peersCommand(env),
		transferLeadershipCommand(env), upgradeCommand(env), versionCommand(env),
	}
}
