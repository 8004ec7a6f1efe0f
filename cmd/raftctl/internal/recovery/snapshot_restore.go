package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/node"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// restoreTimeout is the time that the leader may take to read, check and commit a snapshot. It equals the leader's own
// limit, so that a slow upload does not fail earlier.
const restoreTimeout = 30 * time.Minute

type restoreOptions struct {
	env                          *ctl.Env
	otherCluster, offline, force bool
	dataDir, address             string
}

func restoreCommand(env *ctl.Env) *cobra.Command {
	o := restoreOptions{env: env}
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a snapshot into a new or empty cluster",
		Long: `Restore a snapshot into a new or empty cluster.

Start the new masters with --await-restore, so that workers cannot register first
and lose their executors. The leader then takes over the workers and applications
in the snapshot, so restore only if the original cluster is permanently lost.

With --offline, the command instead initializes an empty data directory as the
first master of a new cluster. FILE may also be an old data directory, as for
snapshot inspect.`,
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, file string) error {
		switch {
		case file == "-":
			return ctl.ExitUsage.Errorf("restore reads the snapshot several times and needs a file")
		case !o.offline && (o.dataDir != "" || o.address != "" || o.force):
			return ctl.ExitUsage.Errorf("--data-dir, --address and --force require --offline")
		case o.offline && (o.dataDir == "" || o.address == "" || o.otherCluster):
			return ctl.ExitUsage.Errorf("--offline requires --data-dir and --address, and excludes " +
				"--force-other-cluster")
		}
		info, state, err := loadSnapshot(file)
		if err != nil {
			return snapshotError(err)
		}
		if o.offline {
			return o.restoreOffline(ctx, f, info, state)
		}
		return o.restore(ctx, f, file, info.Size)
	})
	fs := cmd.Flags()
	fs.BoolVar(&o.otherCluster, "force-other-cluster", false,
		"take over the workers and applications of a snapshot from another cluster")
	fs.BoolVar(&o.offline, "offline", false, "write a data directory instead of contacting the leader")
	fs.StringVar(&o.dataDir, "data-dir", "", "with --offline, the empty or missing data directory")
	fs.StringVar(&o.address, "address", "", "with --offline, the master's HOST:PORT as in --cluster")
	fs.BoolVar(&o.force, "force", false, "with --offline, proceed even if a cluster appears to be running")
	return cmd
}

func (o *restoreOptions) restore(ctx context.Context, f ctl.ChangeFlags, file string, size int64) error {
	endpoint, err := leaderEndpoint(ctx, o.env)
	if err != nil {
		return err
	}
	preview, err := o.upload(ctx, endpoint, file, size, true)
	if err != nil {
		return err
	}
	plan := restorePlan(preview, "the cluster")
	if plan.Warning != "" && !o.otherCluster && !f.DryRun {
		return ctl.ExitRefused.Errorf("%s; nothing was changed\n"+
			"next: pass --force-other-cluster if that cluster is permanently lost; to test a backup, run raftctl "+
			"snapshot inspect %s --verify", plan.Warning, file)
	}
	return f.Do(plan, func() error {
		r, err := o.upload(ctx, endpoint, file, size, false)
		if err != nil {
			return err
		}
		return o.env.Print(r, func(t *ctl.Table) {
			countRows(t, r.Snapshot)
			t.Linef("restored %s on all masters", file)
			t.Notef("next: raftctl hash compares the masters, and raftctl status shows the takeover")
		})
	})
}

// leaderEndpoint finds the Raft leader. With --await-restore it stays STANDBY, so the usual search would not accept it.
func leaderEndpoint(ctx context.Context, env *ctl.Env) (string, error) {
	s, err := env.Status(ctx)
	if err := cmp.Or(err, s.Conflict()); err != nil {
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

func restorePlan(r adminapi.RestoreResult, target string) ctl.Plan {
	return ctl.Plan{
		Action: fmt.Sprintf("restore index %d of cluster %s, taken %s, into %s",
			r.Index, r.Cluster, ctl.Time(r.TakenMillis), target),
		Details: func(t *ctl.Table) { countRows(t, r.Snapshot) },
		Warning: ctl.If(r.TakenOver() != "", "the restore takes over from another cluster, "+r.Cluster+" ("+
			r.TakenOver()+")"),
		JSON: r,
	}
}

// upload sends the snapshot file to the leader.
func (o *restoreOptions) upload(
	ctx context.Context, endpoint, file string, size int64, dryRun bool,
) (r adminapi.RestoreResult, err error) {
	f, err := openSnapshot(file)
	if err != nil {
		return r, err
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(ctx, o.env.Timeout+restoreTimeout)
	defer cancel()
	progress := o.env.NewProgress()
	defer progress.Close()
	req := adminapi.RestoreRequest{DryRun: dryRun, ForceOtherCluster: o.otherCluster}
	r, err = o.env.Client.Restore(ctx, endpoint, req, progress.Reader(f, "uploading", size), size)
	return r, o.env.ChangeError(endpoint, err, dryRun, "raftctl events")
}

// offlineResult is the JSON output of "snapshot restore --offline".
type offlineResult struct {
	adminapi.RestoreResult
	// NewCluster and NodeID are empty after a dry run in an empty directory.
	NewCluster string `json:"new_cluster_id"`
	NodeID     string `json:"node_id"`
	Address    string `json:"address"`
	DataDir    string `json:"data_dir"`
	Digest     string `json:"digest"`
}

// restoreOffline creates the data directory of the first master of a new cluster.
func (o *restoreOptions) restoreOffline(ctx context.Context, f ctl.ChangeFlags, info backup.Info, state []byte) error {
	address, err := parseAddress("--address", o.address)
	if err == nil && !o.force {
		err = o.checkClusterLost(ctx, info)
	}
	if err != nil {
		return err
	}
	r := offlineResult{RestoreResult: info.RestoreResult(), Address: address.String(), DataDir: o.dataDir}
	bootstrap := func(dryRun bool) error {
		report, err := node.BootstrapFromSnapshot(ctx, node.BootstrapOptions{
			DataDir:       r.DataDir,
			Address:       r.Address,
			State:         state,
			SourceCluster: info.ClusterID,
			DryRun:        dryRun,
			Logger:        hclog.NewNullLogger(),
		})
		r.OtherCluster = true
		r.DryRun = dryRun
		r.NewCluster = report.ClusterID
		r.NodeID = report.NodeID
		r.Digest = report.Digest
		return dataDirError(err)
	}
	if err := bootstrap(true); err != nil {
		return err
	}
	plan := restorePlan(r.RestoreResult, r.DataDir+" as a new cluster with the master "+r.Address)
	plan.JSON = r
	return f.Do(plan, func() error {
		if err := bootstrap(false); err != nil {
			return ctl.WithHint(err, "the data directory is incomplete; run the command again")
		}
		return o.env.Print(r, func(t *ctl.Table) {
			t.Row("New cluster ID:", r.NewCluster)
			t.Row("New voters:", r.NodeID+"@"+r.Address)
			countRows(t, r.Snapshot)
			t.Linef("restored the snapshot into %s", r.DataDir)
			regrowSteps(t, r.Address, r.DataDir)
			t.Notef("Restore on one machine only: each restored directory is a separate cluster.")
		})
	})
}

// checkClusterLost refuses if a cluster may still be running, because two clusters would compete for the workers.
func (o *restoreOptions) checkClusterLost(ctx context.Context, info backup.Info) error {
	s := ctl.ClusterStatus(o.env.Client.Statuses(ctx))
	if leader := s.ReportedLeader(); leader != nil {
		return ctl.ExitRefused.Errorf("a cluster with the leader %s is running\n"+
			"next: restore without --offline, or pass --force if that is an unrelated cluster", leader.Address)
	}
	for _, m := range s {
		apiErr, _ := errors.AsType[*adminapi.Error](m.Err)
		denied := apiErr != nil && slices.Contains(
			[]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests}, apiErr.HTTPStatus)
		if denied || ctl.TLSHint(m.Err) != "" {
			return ctl.ExitRefused.Errorf("cannot check for a running cluster at %s: %s\n"+
				"next: pass the token or certificates for that master, or --force", m.Endpoint, ctl.Reason(m.Err))
		}
	}
	if info.Address != "" && node.ClusterRunsAt(ctx, info.ClusterID, info.Address) {
		return ctl.ExitRefused.Errorf("cluster %s still has a master running at %s\n"+
			"next: test a backup with raftctl snapshot inspect --verify, repair a lost quorum with raftctl recover, "+
			"or pass --force", info.ClusterID, info.Address)
	}
	return nil
}
