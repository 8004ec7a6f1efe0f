package raftnet

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// BootTime reads CLOCK_BOOTTIME. Unlike the monotonic clock behind time.Now, it keeps running while the machine is
// suspended, which a lease depends on. Only differences between readings are meaningful.
func BootTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("read CLOCK_BOOTTIME: %v", err)) // available since Linux 2.6.39
	}
	return time.Duration(ts.Nano())
}
