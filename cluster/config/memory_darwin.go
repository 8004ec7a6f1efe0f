package config

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// systemMemoryMB returns the machine's memory in MiB.
func systemMemoryMB() (int, error) {
	bytes, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0, fmt.Errorf("sysctl hw.memsize: %w", err)
	}
	return int(bytes >> 20), nil
}
