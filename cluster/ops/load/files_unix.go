//go:build unix

package load

import (
	"fmt"
	"syscall"
)

// reserveFiles raises the open file limit, if necessary, to allow n connections.
func reserveFiles(n int) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("read open file limit: %w", err)
	}
	want := uint64(n) + 64 // standard streams, listeners and the runtime
	if limit.Cur >= want {
		return nil
	}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: want, Max: max(want, limit.Max)}) != nil {
		return fmt.Errorf("%w: %d allowed, %d needed; run ulimit -n %[3]d here and for the masters",
			ErrFiles, limit.Max, want)
	}
	return nil
}
