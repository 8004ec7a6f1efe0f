package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

// Node is the part of node.Node that saves and restores the state.
type Node interface {
	NodeID() string
	ClusterID() string
	SameCluster(id string) bool
	ConfirmLeadership() bool
	Snapshot() fsm.Snapshot
	CheckRestore(state []byte) error
	RestoreSnapshot(ctx context.Context, state []byte, source string) error
}

// Backend implements masterui.Snapshots.
type Backend struct {
	Node Node
	// Status describes the cluster: its leader, the releases of its members, and whether the state is loaded.
	Status func() adminapi.Status
	// Address is this master's entry in the cluster list, and Version its release. Both are written to each file.
	Address string
	Version string
	// MaxStateBytes is the memory budget of the state. Zero means fsm.DefaultMaxStateBytes.
	MaxStateBytes int
}

func (b *Backend) header() backup.Header {
	return backup.Header{
		ClusterID:   b.Node.ClusterID(),
		TakenMillis: time.Now().UnixMilli(),
		Node:        b.Node.NodeID(),
		Address:     b.Address,
		Release:     b.Version,
	}
}

// checkHasState returns the reason why this master has nothing to save, or nil. An empty or outdated state would take
// the place of a good backup. The status must be read before the state.
func checkHasState(st adminapi.Status) error {
	switch {
	case st.ClusterID == "":
		return refused("this master has not joined a cluster yet and has no state to save")
	case !st.StateKnown():
		return refused("%s; start a majority of the masters, or see docs/operations/backup.md", adminapi.NotLoaded)
	case st.AlarmText(adminapi.AlarmAwaitingRestore) != "":
		return refused("this master awaits a restore and has no state to save; run raftctl snapshot restore")
	}
	return nil
}

// SaveSnapshot implements masterui.Snapshots.
func (b *Backend) SaveSnapshot(_ context.Context, w io.Writer, begin func(masterui.SnapshotHead)) error {
	if err := checkHasState(b.Status()); err != nil {
		return err
	}
	state := b.Node.Snapshot()
	begin(masterui.SnapshotHead{Index: state.View().Index(), EstimatedBytes: estimateSize(state.View().Totals())})
	_, err := backup.Write(w, b.header(), state)
	return err
}

// estimateSize estimates the bytes of a snapshot for a progress bar, from average record sizes.
func estimateSize(t fsm.Totals) int64 {
	n := backup.CountsOf(t)
	smallRecords := n.WorkersLive + n.WorkersDead + n.AppsCompleted + n.DriversActive + n.DriversCompleted
	return int64(2048 + 512*smallRecords + 3072*n.AppsActive + 256*n.Executors + t.DriverPayloadBytes)
}

// RestoreSnapshot implements masterui.Snapshots.
func (b *Backend) RestoreSnapshot(
	ctx context.Context, req adminapi.RestoreRequest, body io.Reader,
) (adminapi.RestoreResult, error) {
	if err := b.CheckMayRestore(); err != nil {
		return adminapi.RestoreResult{}, err
	}
	info, state, err := backup.Read(body)
	if err != nil {
		return adminapi.RestoreResult{}, restoreError(err)
	}
	result := info.RestoreResult()
	result.OtherCluster = !b.Node.SameCluster(info.ClusterID)
	result.DryRun = req.DryRun
	result.RetainedDrivers = new(b.Node.Snapshot().View().Settings().RetainedDrivers)
	// An import has index 0 and has never been within a budget. In half of it, no address can exceed its quota.
	if info.Index == 0 && info.Totals.HeapBytes > b.budget()/2 {
		return result, refused("the imported state takes %d KiB; set %s on the masters to more than twice as much",
			info.Totals.HeapBytes>>10, fsm.BudgetSetting)
	}
	if err := b.Node.CheckRestore(state); err != nil {
		return result, restoreError(err)
	}
	if req.DryRun {
		return result, nil
	}
	// An operator who is only testing a backup must not take workers away from a cluster that is still running.
	if peers := result.TakenOver(); peers != "" && !req.ForceOtherCluster {
		return result,
			refused("the snapshot is from another cluster, %s, and these masters would take over its peers (%s); "+
				"if that cluster is permanently lost, pass --force-other-cluster; "+
				"to test a backup, use raftctl snapshot inspect --verify", info.ClusterID, peers)
	}
	source := info.ClusterID
	if info.Index == 0 { // an import comes from Spark's master
		source = ""
	}
	if err := b.Node.RestoreSnapshot(ctx, state, source); err != nil {
		return result, restoreError(err)
	}
	return result, nil
}

func (b *Backend) budget() int {
	if b.MaxStateBytes == 0 {
		return fsm.DefaultMaxStateBytes
	}
	return b.MaxStateBytes
}

// CheckMayRestore requires this master to be the Raft leader; it need not be ALIVE (--await-restore). All reachable
// members must run the same release, because each of them decodes the snapshot. Errors are of type *adminapi.Error.
func (b *Backend) CheckMayRestore() error {
	st := b.Status()
	if !b.Node.ConfirmLeadership() {
		if st.Leader == nil || st.Leader.NodeID == st.NodeID {
			return adminapi.Errorf(adminapi.CodeNoLeader, "there is no leader to restore the snapshot")
		}
		return &adminapi.Error{
			Code:    adminapi.CodeNotLeader,
			Message: fmt.Sprintf("this master is not the leader; the leader is %s", st.Leader.Address),
			Leader:  st.Leader,
		}
	}
	for _, p := range st.Quorum.Peers {
		otherRelease := p.Version != "" && p.Version != st.Version
		if p.Member && p.Reachable && otherRelease {
			return refused("this master runs release %s and %s runs %s; finish the upgrade first",
				st.Version, p.Address, p.Version)
		}
	}
	return nil
}

// restoreError converts an error of a restore to an API error.
func restoreError(err error) error {
	switch {
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrNotOurs):
		return adminapi.Errorf(adminapi.CodeBadRequest, "%v", err)
	case errors.Is(err, fsm.ErrNotEmpty):
		return refused("%v; a snapshot can only be restored into a new or empty cluster: "+
			"start masters on new data directories with --await-restore, keep the old ones, and restore there", err)
	case errors.Is(err, backup.ErrNewer), errors.Is(err, fsm.ErrInvalidCommand), errors.Is(err, node.ErrUnsafe),
		errors.Is(err, node.ErrBusy):
		return refused("%v", err)
	case errors.Is(err, node.ErrUnknownOutcome):
		return adminapi.Errorf(adminapi.CodeTimeout, "%v; the restore may still take effect: check raftctl events", err)
	case errors.Is(err, node.ErrNotLeader), errors.Is(err, node.ErrTransferring):
		return adminapi.Errorf(adminapi.CodeNoLeader, "%v", err)
	case errors.Is(err, context.DeadlineExceeded):
		return adminapi.Errorf(adminapi.CodeTimeout, "%v", err)
	}
	return adminapi.Errorf(adminapi.CodeInternal, "%v", err)
}

func refused(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeRefused, format, args...)
}
