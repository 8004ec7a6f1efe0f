package ctl

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Bind makes cmd call Prepare and then run, and returns cmd. The form of cmd.Use decides which arguments it accepts:
// "status" none, "logs APP" exactly one, "log-level [LEVEL]" at most one. run receives the first argument or "".
func (e *Env) Bind(cmd *cobra.Command, run func(ctx context.Context, arg string) error) *cobra.Command {
	return e.bindAll(cmd, func(ctx context.Context, args []string) error { return run(ctx, first(args)) })
}

// bindAll is Bind with all arguments. It also accepts the forms "drain WORKER..." and "decommission [WORKER...]".
func (e *Env) bindAll(cmd *cobra.Command, run func(ctx context.Context, args []string) error) *cobra.Command {
	_, param, _ := strings.Cut(cmd.Use, " ")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		required := param != "" && !strings.HasPrefix(param, "[")
		tooMany := len(args) > 1 && !TakesSeveral(cmd) || len(args) > 0 && param == ""
		switch {
		case tooMany, slices.Contains(args, ""):
			return ExitUsage.Errorf("unexpected arguments %q\nusage: %s", args, cmd.UseLine())
		case len(args) == 0 && required:
			return ExitUsage.Errorf("missing argument %s\nusage: %s", param, cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := e.Prepare(cmd); err != nil {
			return err
		}
		err := run(cmd.Context(), args)
		return e.ExplainBalancer(cmd.Context(), err)
	}
	return cmd
}

// TakesSeveral reports whether the argument of a command may be repeated.
func TakesSeveral(cmd *cobra.Command) bool { return strings.Contains(cmd.Use, "...") }

func first(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// AcceptList lets a bound command that prints a list be followed by the verb "list" or "ls", and returns it.
func AcceptList(cmd *cobra.Command) *cobra.Command {
	withoutVerb := func(next func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			if verb := first(args); verb == "list" || verb == "ls" {
				args = args[1:]
			}
			return next(cmd, args)
		}
	}
	cmd.Args = withoutVerb(cmd.Args)
	cmd.RunE = withoutVerb(cmd.RunE)
	return cmd
}

// ListGroup is a Group whose subcommand list, which must have no flags, also runs if none is given.
func ListGroup(use, short string, list *cobra.Command, others ...*cobra.Command) *cobra.Command {
	list.Aliases = []string{"ls"}
	cmd := Group(use, short, append([]*cobra.Command{list}, others...)...)
	reject := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return list.RunE(cmd, nil)
		}
		return reject(cmd, args)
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
