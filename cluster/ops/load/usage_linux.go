package load

import (
	"fmt"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ReadUsage returns the total CPU time and the current memory of a process. It works only on Linux.
func ReadUsage(pid int) (Usage, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return Usage{}, fmt.Errorf("find process %d: %w", pid, err)
	}
	status, err := proc.NewStatus()
	if err != nil {
		return Usage{}, fmt.Errorf("read memory of process %d: %w", pid, err)
	}
	// The times in /proc have a resolution of 10 ms, which is too coarse for short series. Read the process's CPU clock
	// instead; its ID is computed as in clock_getcpuclockid(3).
	var cpu unix.Timespec
	if err := unix.ClockGettime(^int32(pid)<<3|2, &cpu); err != nil {
		return Usage{}, fmt.Errorf("read CPU time of process %d: %w", pid, err)
	}
	return Usage{
		CPUSeconds: time.Duration(cpu.Nano()).Seconds(),
		RSSMB:      float64(status.VmRSS) / 1e6,
		AnonMB:     float64(status.RssAnon) / 1e6,
	}, nil
}
