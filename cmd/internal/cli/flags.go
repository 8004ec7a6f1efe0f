package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// expectedValues describes the syntax of flag values by pflag type.
var expectedValues = map[string]string{
	"bool":     "true or false",
	"int":      "a whole number",
	"int32":    "a whole number",
	"int64":    "a whole number",
	"uint64":   "a whole number",
	"float64":  "a number",
	"duration": "a time with a unit, such as 500ms or 2s",
}

// PlainFlagError replaces the message of Go's parsers in an error about a flag value with the expected syntax. It
// returns other errors unchanged.
func PlainFlagError(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	flag := invalid.GetFlag()
	expected, ok := expectedValues[flag.Value.Type()]
	if !ok {
		return err
	}
	return fmt.Errorf("invalid argument %q for %q: must be %s", invalid.GetValue(), "--"+flag.Name, expected)
}

// PlainSwitches makes the help of root and its subcommands show a boolean flag as --yes, not as --yes[=true|false].
func PlainSwitches(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainSwitch{f.Value}
			}
		})
		return usage(cmd)
	})
}

// plainSwitch hides the method IsBoolFlag, for which pflag prints the suffix.
type plainSwitch struct{ pflag.Value }
