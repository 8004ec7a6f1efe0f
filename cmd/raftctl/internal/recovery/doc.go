// Package recovery implements the raftctl commands for snapshots, migrations and a stopped master's data directory.
package recovery

import (
	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
)

// Commands returns the commands of this package.
func Commands(env *ctl.Env) []*cobra.Command {
	return []*cobra.Command{
		ctl.Group("snapshot", "Save, inspect or restore the cluster state",
			saveCommand(env), inspectCommand(env), restoreCommand(env)),
		recoverCommand(env),
		migrateCommand(env),
		ctl.Group("log", "Inspect the Raft log of a stopped master; for the log of a job, see logs", dumpCommand(env)),
	}
}
