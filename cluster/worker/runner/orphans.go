package runner

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
)

// KillOrphans kills the children of previous workers with this work directory, and their descendants. Call it before
// the first Start. If it fails, the records of the survivors are kept for the next attempt.
func (r *Runner) KillOrphans(ctx context.Context) error {
	entries, err := os.ReadDir(r.ledger.children)
	if err != nil {
		return fmt.Errorf("read process ledger: %w", err)
	}
	var group errgroup.Group
	for _, e := range entries {
		path := filepath.Join(r.ledger.children, e.Name())
		group.Go(func() error {
			rec, err := readRecord(path)
			if err != nil {
				r.log.Warn("ignoring invalid process record", "file", path, "error", err)
			} else if rec.machine == r.ledger.machine { // otherwise the host or container has restarted
				if err := r.killOrphan(ctx, rec); err != nil {
					return fmt.Errorf("kill orphan %s (pid %d): %w", rec.Name, rec.Pid, err)
				}
			}
			return os.Remove(path)
		})
	}
	return group.Wait()
}

func (r *Runner) killOrphan(ctx context.Context, rec record) error {
	found := false
	err := r.terminate(ctx, rec.Name, r.orphanGrace, func(info procInfo) bool {
		owned := rec.owns(info)
		found = found || owned
		return owned
	})
	if found && err == nil {
		r.log.Warn("killed orphan of a previous worker", "name", rec.Name, "pid", rec.Pid)
	}
	return err
}

// owns reports whether a process is the recorded one or a member of its process session.
func (rec record) owns(info procInfo) bool {
	if info.sid != rec.Pid {
		return false
	}
	if leader, err := readProc(rec.Pid); err == nil {
		// The kernel does not reuse a PID while a process session has that ID, so a different leader means that the
		// recorded one has ended.
		return leader.start == rec.Start
	}
	// The leader is gone. The PID could have been reused by another leader that is gone too, so also require that the
	// process runs in the child's directory.
	return info.start >= rec.Start && runsIn(info.pid, rec.Dir)
}

// runsIn reports whether the working directory of a process is known to be dir or below it.
func runsIn(pid int, dir string) bool {
	cwd, err := workingDir(pid)
	return err == nil && strings.HasPrefix(cwd+"/", dir+"/")
}
