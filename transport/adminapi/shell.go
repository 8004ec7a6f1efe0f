package adminapi

import (
	"regexp"
	"strings"
)

var shellSafe = regexp.MustCompile(`^[\w./:=,@%+-]+$`)

// ShellQuote quotes an argument for a POSIX shell if necessary.
func ShellQuote(s string) string {
	if shellSafe.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
