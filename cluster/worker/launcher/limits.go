package launcher

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrTooLarge is returned if the arguments and environment exceed the kernel's limits.
var ErrTooLarge = errors.New("command is too large")

// checkStrings rejects strings that execve(2) would reject or truncate. Errors do not quote values, which may be
// secret. firstArgument is the index of the first argument after the main class.
func checkStrings(c Command, firstArgument int) error {
	if strings.IndexByte(c.Dir, 0) >= 0 {
		return errors.New("the working directory has a NUL byte")
	}
	limit := maxStringBytes()
	total := 0
	for i, s := range slices.Concat(c.Argv, c.Env) {
		if strings.IndexByte(s, 0) >= 0 {
			return errors.New(c.nameOf(i, firstArgument) + " has a NUL byte")
		}
		if len(s) >= limit {
			return fmt.Errorf("%w: %s has %d bytes, limit is %d",
				ErrTooLarge, c.nameOf(i, firstArgument), len(s), limit-1)
		}
		const pointer = 8
		total += len(s) + 1 + pointer
	}
	if limit := argumentSpace(); total > limit {
		return fmt.Errorf("%w: %d arguments and %d variables take %d bytes, limit is %d (see ulimit -s)", ErrTooLarge,
			len(c.Argv), len(c.Env), total, limit)
	}
	return nil
}

// nameOf describes element i of Argv followed by Env.
func (c Command) nameOf(i, firstArgument int) string {
	key, _, hasValue := strings.Cut(slices.Concat(c.Argv, c.Env)[i], "=")
	switch {
	case i >= len(c.Argv):
		return fmt.Sprintf("environment variable %q", key)
	case i == 0:
		return "the path of java"
	case i >= firstArgument:
		return fmt.Sprintf("argument %d", i-firstArgument+1)
	case i == firstArgument-1:
		return "the main class"
	case hasValue && strings.HasPrefix(key, "-") && len(key) < 200:
		return fmt.Sprintf("java option %q", key)
	}
	return fmt.Sprintf("java option number %d", i)
}
