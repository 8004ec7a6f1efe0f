package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"raftmaster/transport/wait"
)

var errSurvivedKill = errors.New("still running after SIGKILL, likely orphaned")

// processTable lists the running processes. Concurrent callers share a scan of /proc, which matters when many children
// exit at once.
type processTable struct {
	mu      sync.Mutex
	scanned time.Time // start of the last scan
	running []procfs.ProcStat
}

// list returns the result of a scan that started after the call. Zombies are omitted.
func (t *processTable) list() ([]procfs.ProcStat, error) {
	called := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.scanned.After(called) {
		return t.running, nil
	}
	start := time.Now()
	procs, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	t.scanned, t.running = start, nil
	for _, p := range procs {
		// An error means that the process has exited since it was listed.
		if s, err := p.Stat(); err == nil && s.State != "Z" && s.State != "X" {
			t.running = append(t.running, s)
		}
	}
	return t.running, nil
}

func readStat(pid int) (procfs.ProcStat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

// terminate sends SIGTERM to all processes that match, and SIGKILL after grace, until none is left. name is the child
// that they belong to.
func (r *Runner) terminate(
	ctx context.Context, name string, grace time.Duration, match func(procfs.ProcStat) bool,
) error {
	start := time.Now()
	for first, delay := true, 10*time.Millisecond; ; first, delay = false, min(2*delay, 250*time.Millisecond) {
		elapsed := time.Since(start)
		running, err := r.procs.list()
		if err != nil {
			return err
		}
		count := 0
		for _, s := range running {
			if !match(s) {
				continue
			}
			count++
			if elapsed >= grace {
				err = errors.Join(err, signalExactly(s, unix.SIGKILL))
			} else if first {
				err = errors.Join(err, signalExactly(s, unix.SIGTERM))
			}
		}
		switch {
		case count == 0:
			return nil
		case elapsed-grace > r.killTimeout:
			return errors.Join(errSurvivedKill, err)
		case first:
			r.log.Info("killing leftover processes", "name", name, "processes", count)
		}
		if !wait.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}

// signalExactly signals the process described by s, unless it has exited or its PID has been reused.
func signalExactly(s procfs.ProcStat, sig unix.Signal) error {
	// FindProcess opens a pidfd where available, which pins the process between the check and the signal.
	p, err := os.FindProcess(s.PID)
	if err != nil {
		return err
	}
	if now, statErr := readStat(s.PID); statErr == nil && now.Starttime == s.Starttime {
		err = p.Signal(sig)
	}
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	return errors.Join(err, p.Release())
}
