package raftnet

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// BootTime reads CLOCK_MONOTONIC, which on macOS keeps running while the machine sleeps (clock_gettime(3)), unlike the
// clock behind time.Now. A lease depends on that. Only differences between readings are meaningful.
func BootTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(fmt.Sprintf("read CLOCK_MONOTONIC: %v", err)) // available since macOS 10.12
	}
	return time.Duration(ts.Nano())
}
