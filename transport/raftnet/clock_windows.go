package raftnet

import (
	"time"

	"golang.org/x/sys/windows"
)

// BootTime reads GetTickCount64, which keeps running while the machine sleeps. A lease depends on that. Only
// differences between readings are meaningful.
func BootTime() time.Duration { return windows.DurationSinceBoot() }
