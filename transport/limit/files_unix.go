//go:build unix

package limit

import "syscall"

// openFileLimit returns the soft limit, which the Go runtime has already raised to the hard limit.
func openFileLimit() (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, err
	}
	return limit.Cur, nil
}
