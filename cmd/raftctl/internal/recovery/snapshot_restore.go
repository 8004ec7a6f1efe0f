package recovery

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// restoreTimeout is the time that the leader may take to read, check and commit a snapshot. It equals the leader's own
// limit, so that a slow upload does not fail earlier.
const restoreTimeout = 30 * time.Minute

type restoreOptions struct {
	env          *ctl.Env
	otherCluster bool
}

// restoreResult is the JSON output of "snapshot restore".
type restoreResult struct {
	adminapi.RestoreResult
	notStarted
}

func (r restoreResult) table(t *ctl.Table) {
	r.list(t)
	countRows(t, r.Snapshot)
	r.countRow(t)
}

func restoreCommand(env *ctl.Env) *cobra.Command {
	o := restoreOptions{env: env}
	cmd := &cobra.Command{
		Use:   "restore FILE|-",
		Short: "Restore a snapshot into a new or empty cluster",
		Long: `Restore a snapshot into a new or empty cluster.

Start the new masters with --await-restore, so that workers cannot register first
and lose their executors. The leader then takes over the workers and applications
in the snapshot, so restore only if the original cluster is permanently lost.

FILE may also be an old data directory, as for snapshot inspect. With -, the
snapshot is read from a pipe, and --yes or --dry-run is required.`,
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, file string) error {
		snapshot, err := loadSnapshot(env, file)
		if err != nil {
			return err
		}
		return o.restore(ctx, f, file, snapshot)
	})
	cmd.Flags().BoolVar(&o.otherCluster, "force-other-cluster", false,
		"take over the workers and applications of a snapshot from another cluster")
	return cmd
}

func (o *restoreOptions) restore(ctx context.Context, f ctl.ChangeFlags, file string, snapshot snapshotFile) error {
	endpoint, err := leaderEndpoint(ctx, o.env)
	if err != nil {
		return err
	}
	preview, err := o.upload(ctx, endpoint, snapshot.content, true)
	if err != nil {
		return err
	}
	waiting, err := predictRestore(snapshot.state, preview.RetainedDrivers)
	if err != nil {
		return fmt.Errorf("list the waiting drivers of %s: %w", snapshotName(file), err)
	}
	plan := restorePlan(restoreResult{preview, waiting})
	if plan.Warning != "" && !o.otherCluster && !f.DryRun {
		return ctl.ExitRefused.Errorf("%s; nothing was changed\n"+
			"next: pass --force-other-cluster if that cluster is permanently lost; to test a backup, run raftctl "+
			"snapshot inspect %s --verify", plan.Warning, adminapi.ShellQuote(file))
	}
	return f.Do(plan, func() error {
		response, err := o.upload(ctx, endpoint, snapshot.content, false)
		if err != nil {
			if ctl.CodeOf(err) != ctl.ExitRefused {
				waiting.noteAfterFailure(o.env)
			}
			return err
		}
		r := restoreResult{response, waiting}
		defer r.warn(o.env)
		return o.env.Print(r, func(t *ctl.Table) {
			r.table(t)
			t.Linef("restored %s on all masters", snapshotName(file))
			t.Notef("next: raftctl hash compares the masters, and raftctl status shows the takeover")
		})
	})
}

// predictRestore restores a state in memory, as a cluster with the given limit of its history does. Nil stands for the
// default limit.
func predictRestore(state []byte, retainedDrivers *int) (notStarted, error) {
	machine, err := fsm.Restore(bytes.NewReader(state))
	if err != nil {
		return notStarted{}, err
	}
	saved := machine.View()
	if saved.Index() == 0 { // a state that was imported from Spark's master keeps its queue
		return notStarted{Drivers: []waitingDriver{}}, nil
	}
	// The settings of the snapshot do not apply, and only an election replaces them.
	election := fsm.LeaderElected{NodeID: "raftctl", Settings: fsm.DefaultSettings()}
	if retainedDrivers != nil {
		election.Settings.RetainedDrivers = *retainedDrivers
	}
	if err := machine.Apply(saved.Index()+1, saved.Term(), election).Err; err != nil {
		return notStarted{}, err
	}
	restored := fsm.Rewind(machine.View(), saved.Index()+2, saved.Term())
	return findNotStarted(saved, restored.View()), nil
}

// leaderEndpoint finds the Raft leader. With --await-restore it stays STANDBY, so the usual search would not accept it.
func leaderEndpoint(ctx context.Context, env *ctl.Env) (string, error) {
	s, err := env.Status(ctx)
	if err != nil {
		return "", err
	}
	if err := s.Conflict(); err != nil {
		return "", err
	}
	if leader := s.ReportedLeader(); leader != nil && s.Leader() == nil {
		if m := s.Find(leader.NodeID); m != nil {
			return m.Endpoint, nil
		}
		if leader.WebURL != "" {
			return leader.WebURL, nil
		}
	}
	leader, err := env.FindLeader(ctx, s)
	if err != nil {
		return "", err
	}
	return leader.Endpoint, nil
}

func restorePlan(r restoreResult) ctl.Plan {
	plan := ctl.Plan{
		Action: fmt.Sprintf("restore index %d of cluster %s, taken %s, into the cluster",
			r.Index, r.Cluster, ctl.Time(r.TakenMillis)),
		Details: r.table,
		JSON:    r,
	}
	if peers := r.TakenOver(); peers != "" {
		plan.Warning = "the restore takes over from another cluster, " + r.Cluster + " (" + peers + ")"
	}
	return plan
}

// upload sends the snapshot file to the leader.
func (o *restoreOptions) upload(
	ctx context.Context, endpoint string, content []byte, dryRun bool,
) (adminapi.RestoreResult, error) {
	ctx, cancel := context.WithTimeout(ctx, o.env.Timeout+restoreTimeout)
	defer cancel()
	progress := o.env.NewProgress()
	defer progress.Close()
	req := adminapi.RestoreRequest{DryRun: dryRun, ForceOtherCluster: o.otherCluster}
	size := int64(len(content))
	body := progress.Reader(bytes.NewReader(content), "uploading", size)
	r, err := o.env.Client.Restore(ctx, endpoint, req, body, size)
	return r, o.env.ChangeError(endpoint, err, dryRun, "raftctl events")
}
