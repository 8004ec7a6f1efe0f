package recovery

import (
	"bytes"
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"raftmaster/cluster/master/backup"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// snapshotResult is the JSON output of "snapshot save" and "snapshot inspect".
type snapshotResult struct {
	File string `json:"file"`
	backup.Info
	Counts     adminapi.RestoreCounts `json:"counts"`
	ChecksumOK bool                   `json:"checksum_ok"`
	// Verified is true if --verify has restored the snapshot in memory.
	Verified bool `json:"verified"`
}

func newSnapshotResult(file string, info backup.Info) snapshotResult {
	return snapshotResult{File: file, Info: info, Counts: info.RestoreResult().Snapshot, ChecksumOK: true}
}

func (r snapshotResult) table(t *ctl.Table) {
	taken := ctl.Time(r.TakenMillis)
	if r.Address != "" {
		taken += " at " + r.Address
	}
	release := r.Release
	if release == "" {
		release = "unknown"
	}
	t.Row("Cluster:", r.ClusterID)
	t.Field("Taken:", "%s (node %s)", taken, r.Node)
	if r.Newer {
		t.Field("State:", "index %d, term %d", r.Index, r.Term)
	} else {
		t.Field("State:", "index %d, term %d, digest %s", r.Index, r.Term, r.Digest)
	}
	t.Field("Release:", "%s, file format %d, state format %d", release, r.Format, r.StateFormat)
	if r.ProtocolVersion > 0 {
		t.Field("Protocol:", "version %d", r.ProtocolVersion)
	}
	t.Field("Size:", "%s, checksum ok", ctl.Bytes(r.Size))
	if !r.Newer {
		countRows(t, r.Counts)
	}
	if r.Verified {
		t.Row("Verified:", "a master can restore this snapshot")
	}
}

func countRows(t *ctl.Table, c adminapi.RestoreCounts) {
	t.Field("Workers:", "%d live, %d dead", c.WorkersLive, c.WorkersDead)
	t.Field("Applications:", "%d active with %s, %d completed",
		c.AppsActive, ctl.Count(c.Executors, "executor"), c.AppsCompleted)
	t.Field("Drivers:", "%d active, %d completed", c.DriversActive, c.DriversCompleted)
}

func inspectCommand(env *ctl.Env) *cobra.Command {
	var verify bool
	cmd := &cobra.Command{
		Use:   "inspect FILE|-",
		Short: "Validate a snapshot and summarize its contents",
		Long: `Validate a snapshot and summarize its contents. No master is needed.

FILE may also be a data directory, for its newest snapshot, or one of the
snapshots in it. That works even if the log is damaged.

Test backups with --verify. Restoring into a test cluster instead would take over
the workers and applications of the original cluster.`,
	}
	env.Bind(cmd, func(_ context.Context, file string) error {
		snapshot, err := loadSnapshot(env, file)
		if err != nil {
			return err
		}
		r := newSnapshotResult(file, snapshot.Info)
		r.Verified = verify
		if verify {
			if err := verifyState(snapshot.state); err != nil {
				return ctl.ExitError.Errorf("verify %s: the checksum is valid, but the state cannot be restored: %w\n"+
					"next: take another snapshot", file, err)
			}
		}
		return env.Print(r, r.table)
	})
	cmd.Flags().BoolVar(&verify, "verify", false, "also restore it in memory and check the state")
	return cmd
}

// verifyState loads a snapshot in fsm's format, makes the changes that a restore makes, and checks the result.
func verifyState(state []byte) error {
	saved, err := fsm.Restore(bytes.NewReader(state))
	if err != nil {
		return err
	}
	view := saved.View()
	restored := fsm.Rewind(view, view.Index()+1, view.Term()+1)
	return fsm.Check(restored.View())
}

// snapshotError adds an exit code and advice to an error from reading a snapshot.
func snapshotError(err error) error {
	switch {
	case errors.Is(err, backup.ErrNewer):
		return ctl.ExitRefused.Wrap(err)
	case errors.Is(err, backup.ErrDamaged):
		return ctl.WithHint(err, "use another copy or an older snapshot")
	case errors.Is(err, os.ErrNotExist), errors.Is(err, backup.ErrNoFile):
		return ctl.ExitUsage.Wrap(err)
	}
	return err
}
