package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"raftmaster/transport/wait"
)

var errSurvivedKill = errors.New("still running after SIGKILL, likely orphaned")

// procInfo describes any process of the machine.
type procInfo struct {
	pid int
	sid int // ID of its process session
	// start tells apart the processes that have had this PID since the boot. Its unit depends on the system.
	start uint64
}

// processTable lists the running processes. Concurrent callers share a scan, which matters when many children exit at
// once.
type processTable struct {
	mu      sync.Mutex
	scanned time.Time // start of the last scan
	running []procInfo
}

// list returns the result of a scan that started after the call. Zombies are omitted.
func (t *processTable) list() ([]procInfo, error) {
	called := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.scanned.After(called) {
		return t.running, nil
	}
	start := time.Now()
	running, err := listProcs()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	t.scanned = start
	t.running = running
	return running, nil
}

// terminate sends SIGTERM to all processes that match, and SIGKILL after grace, until none is left. name is the child
// that they belong to.
func (r *Runner) terminate(ctx context.Context, name string, grace time.Duration, match func(procInfo) bool) error {
	start := time.Now()
	delay := 10 * time.Millisecond
	var sinceKill time.Duration // adds up the delays, so that a pause of this process does not count
	for round := 0; ; round++ {
		elapsed := time.Since(start)
		running, err := r.procs.list()
		if err != nil {
			return err
		}
		count := 0
		var signalErr error // matters only if a process survives
		for _, info := range running {
			if !match(info) {
				continue
			}
			count++
			if elapsed >= grace {
				signalErr = errors.Join(signalErr, signalExactly(info, unix.SIGKILL))
			} else if round == 0 {
				signalErr = errors.Join(signalErr, signalExactly(info, unix.SIGTERM))
			}
		}
		if count == 0 {
			return nil
		}
		if sinceKill > r.killTimeout {
			return errors.Join(errSurvivedKill, signalErr)
		}
		if round == 0 {
			r.log.Info("killing leftover processes", "name", name, "processes", count)
		}
		if !wait.Sleep(ctx, delay) {
			return ctx.Err()
		}
		if elapsed >= grace {
			sinceKill += delay
		}
		delay = min(2*delay, 250*time.Millisecond)
	}
}

// signalExactly signals a process, unless it has exited or its PID has been reused.
func signalExactly(info procInfo, sig unix.Signal) error {
	// FindProcess opens a pidfd where available, which pins the process between the check and the signal.
	p, err := os.FindProcess(info.pid)
	if err != nil {
		return err
	}
	if now, readErr := readProc(info.pid); readErr == nil && now.start == info.start {
		err = p.Signal(sig)
	}
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	return errors.Join(err, p.Release())
}
