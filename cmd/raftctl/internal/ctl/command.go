package ctl

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

// Bind makes cmd call Prepare and then run, and returns cmd. The form of cmd.Use decides which arguments it accepts:
// "status" none, "drain WORKER" exactly one, "log-level [LEVEL]" at most one. run receives the first argument or "".
func (e *Env) Bind(cmd *cobra.Command, run func(ctx context.Context, arg string) error) *cobra.Command {
	_, param, _ := strings.Cut(cmd.Use, " ")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		required := param != "" && !strings.HasPrefix(param, "[")
		switch {
		case len(args) > 1, len(args) == 1 && (param == "" || args[0] == ""):
			return ExitUsage.Errorf("unexpected arguments %q\nusage: %s", args, cmd.UseLine())
		case len(args) == 0 && required:
			return ExitUsage.Errorf("missing argument %s\nusage: %s", param, cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := e.Prepare(cmd); err != nil {
			return err
		}
		return run(cmd.Context(), cmd.Flags().Arg(0))
	}
	return cmd
}

// Group returns a command that only holds subcommands.
func Group(use, short string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	cmd.AddCommand(subcommands...)
	RequireSubcommand(cmd)
	return cmd
}

// RequireSubcommand makes a missing or unknown subcommand a usage error. Cobra would print the help and exit with 0.
func RequireSubcommand(cmd *cobra.Command) {
	cmd.Args = cobra.ArbitraryArgs
	cmd.SuggestionsMinimumDistance = 2
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.PrintErrln(cmd.UsageString())
			return ExitUsage.Errorf("missing command")
		}
		similar := cmd.SuggestionsFor(args[0])
		if len(similar) == 0 && cmd.HasParent() {
			for _, sub := range cmd.Commands() {
				similar = append(similar, sub.Name())
			}
		}
		suggestion := ""
		if len(similar) > 0 {
			suggestion = "; did you mean " + strings.Join(similar, " or ") + "?"
		}
		return ExitUsage.Errorf("unknown command %q for %s%s\n"+
			"next: %[2]s --help", args[0], cmd.CommandPath(), suggestion)
	}
}
