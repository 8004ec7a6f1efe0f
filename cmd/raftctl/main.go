package main

import (
	"context"
	_ "embed"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"raftmaster/cmd/internal/cli"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/cmd/raftctl/internal/debug"
	"raftmaster/cmd/raftctl/internal/exercise"
	"raftmaster/cmd/raftctl/internal/masters"
	"raftmaster/cmd/raftctl/internal/recovery"
	"raftmaster/cmd/raftctl/internal/security"
	"raftmaster/cmd/raftctl/internal/workloads"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	code := run(ctx, ctl.SystemTerminal(), os.Args[1:])
	stop()
	os.Exit(int(code))
}

// run executes one command line.
func run(ctx context.Context, t ctl.Terminal, args []string) ctl.ExitCode {
	env := &ctl.Env{Terminal: t, Build: cli.CurrentBuild()}
	root := newRoot(env)
	root.SetArgs(args)
	return env.Exit(root.ExecuteContext(ctx))
}

//go:embed help.tmpl
var usageTemplate string

// tasks groups the commands in the help. Each lists its commands in the order in which they appear.
var tasks = []struct{ title, commands string }{
	{"Check the cluster", "status health events leader version"},
	{"Inspect applications, drivers and workers", "apps drivers executors workers describe why-waiting logs"},
	{"Start and stop work", "submit driver-status kill clear sharing"},
	{"Maintain workers", "drain undrain decommission compat canary"},
	{"Maintain masters", "peers transfer-leadership upgrade hash log-level debug"},
	{"Back up, recover and migrate", "snapshot recover log migrate"},
	{"Secure and test", "security drill load"},
}

func init() { cobra.EnableCommandSorting = false }

func newRoot(env *ctl.Env) *cobra.Command {
	root := ctl.Group("raftctl", "Administer a raftmaster cluster")
	root.Long = `Administer a raftmaster cluster through the web UI ports of its masters.

A global flag that is not given comes from its variable, such as RAFTCTL_TOKEN_FILE for --token-file,
or else from a line in the configuration file, such as "endpoints = http://a:8080,http://b:8080".
--insecure is a flag only. Paths in the file are relative to it.

APP, DRIVER and WORKER stand for an ID or a unique prefix of one, the name of an application or
driver, or the host or host:port of a worker. After a command that prints a list, "list" is optional.

Results go to standard output, and notes to standard error. Exit codes: 0 success, 1 error,
2 invalid usage, 3 no leader (any data shown may be stale), 4 unhealthy or partial result,
5 refused for safety, 124 timeout.`
	root.Example = `  raftctl status                  # Is the cluster well?
  raftctl why-waiting etl         # Why is the application named etl not running?
  raftctl logs etl --follow       # Where is its log?
  raftctl events --since 12h      # What happened last night?`
	root.Version = env.Build.Version
	root.SilenceUsage = true
	root.SilenceErrors = true
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	root.SetUsageTemplate(usageTemplate)
	cli.PlainSwitches(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && cmd.Name() != "describe" && len(args) > 0 {
			return cmd.RunE(cmd, args) // the flag is unknown because the command is
		}
		return ctl.ExitUsage.Errorf("%w\nnext: %s --help", cli.PlainFlagError(err), cmd.CommandPath())
	})
	env.AddGlobalFlags(root)
	commands := slices.Concat(masters.Commands(env), workloads.Commands(env), recovery.Commands(env),
		exercise.Commands(env), debug.Commands(env), []*cobra.Command{security.Command(env)})
	for _, task := range tasks {
		root.AddGroup(&cobra.Group{ID: task.title, Title: task.title})
		for name := range strings.FieldsSeq(task.commands) {
			if i := slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				commands[i].GroupID = task.title
				root.AddCommand(commands[i])
				commands = slices.Delete(commands, i, i+1)
			}
		}
	}
	root.AddCommand(commands...)
	addCompletions(env, root)
	return root
}
