package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// minSnapshotInterval is the minimum time between two snapshots that are triggered by the size of the log.
const minSnapshotInterval = 5 * time.Second

// Snapshot returns the state as of the last applied entry, in O(1).
func (n *Node) Snapshot() fsm.Snapshot { return n.fsm.machine.Load().Snapshot() }

// TakeSnapshot makes Raft write a snapshot and compact the log now, unless nothing has been applied since the last one.
func (n *Node) TakeSnapshot(ctx context.Context) error { return n.instance.Load().takeSnapshot(ctx) }

// retainingLog keeps Raft from compacting the entries that a follower needs after a snapshot. If each transfer took
// longer than the trailing entries last, the follower would never catch up. The limit in bytes still applies.
type retainingLog struct {
	raft.LogStore
	transport *raftnet.Transport
}

// DeleteRange implements raft.LogStore. Followers need entries only from a leader, which never removes a suffix.
func (l retainingLog) DeleteRange(from, to uint64) error {
	to = min(to, l.transport.FirstNeeded()-1)
	if to < from {
		return nil
	}
	return l.LogStore.DeleteRange(from, to)
}

// checkSnapshotTarget keeps a snapshot from being sent again and again to a follower that reports an unwritable disk.
func (n *Node) checkSnapshotTarget(to raft.ServerID, request any) error {
	if _, ok := request.(*raft.InstallSnapshotRequest); ok {
		if p := n.peers.byID(string(to)); p.conn != nil && p.hello.Disk.Unwritable {
			return errors.New(p.hello.Disk.Problem)
		}
	}
	return nil
}

// compactor limits the size of the log in bytes. Raft only counts entries, and entries of hundreds of KiB would grow
// the log to many GiB. It is used by maintain.
type compactor struct {
	*env
	cluster *clusterState
	store   *raftstore.Store
	alarms  *alarmSet

	lastSnapshot time.Time
	running      atomic.Bool
}

func (c *compactor) check() {
	var alarm string
	if err := c.store.SnapshotError(); err != nil {
		alarm = "the log cannot be compacted: " + err.Error()
	}
	c.alarms.set(AlarmSnapshotFailed, alarm)

	index, _ := c.cluster.instance.Load().lastSnapshot()
	if err := c.store.TrimTo(c.cfg.Faults.trailingBytes, index); err != nil {
		c.throttle.Logger(c.log, "trim").Warn("failed to compact the log", "error", err)
	}
	size := c.store.BytesAfter(index)
	due := size > c.cfg.Faults.snapshotBytes && time.Since(c.lastSnapshot) >= minSnapshotInterval
	if !due || c.running.Swap(true) {
		return
	}
	c.lastSnapshot = time.Now()
	c.log.Info("taking snapshot because of the log's size", "bytes", size, "snapshot_index", index)
	c.spawn(func() {
		defer c.running.Store(false)
		if err := c.cluster.instance.Load().takeSnapshot(c.ctx); err != nil && !c.stopping() {
			c.log.Warn("snapshot failed", "error", err)
		}
	})
}

// CheckRestore returns the error with which RestoreSnapshot would reject a snapshot, without restoring it.
func (n *Node) CheckRestore(state []byte) error {
	if len(state) > fsm.MaxRestoreBytes {
		return unsafef("the snapshot is larger than %d bytes", fsm.MaxRestoreBytes)
	}
	return fsm.CheckRestore(n.View(), bytes.NewReader(state))
}

// RestoreSnapshot replaces the state of an empty cluster with a snapshot in fsm's format. The snapshot is replicated in
// chunks, and a final fsm.CommitRestore entry makes all masters switch at the same index. The state is unchanged until
// then. Only the leader can restore, one snapshot at a time.
//
// source is the ID of the snapshot's cluster, which this one then supersedes, or "" for an imported state.
//
// The leader service must take over again afterwards, because its sessions refer to the previous state.
func (n *Node) RestoreSnapshot(ctx context.Context, state []byte, source string) (err error) {
	if !n.restoreMu.TryLock() {
		return ErrBusy
	}
	defer n.restoreMu.Unlock()
	if err := n.CheckRestore(state); err != nil {
		return err
	}
	id := "restore-" + raftstore.NewID()
	chunks := 0
	defer func() {
		if err != nil && chunks > 0 {
			n.discardStaged(id + "-aborted")
		}
	}()
	for chunk := range slices.Chunk(state, fsm.MaxStageBytes) {
		stage := fsm.StageRestore{Meta: newMeta(id), RestoreID: id, Seq: chunks, Data: chunk}
		if _, err := n.commit(ctx, stage); err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
		chunks++
	}
	// As in a recovery, the identity is saved first, so that no crash leaves the restored state without the fence.
	if source != "" && !n.SameCluster(source) {
		if err := n.store.MarkRestoredFrom(source); err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
		n.watcher.announce()
	}
	_, err = n.commit(ctx, fsm.CommitRestore{Meta: newMeta(id), RestoreID: id, Chunks: chunks})
	return err
}

// discardStaged frees the chunks of an aborted restore, which every master holds in memory and in its snapshots, by
// starting another restore of one byte. If that fails, the next leader discards them.
func (n *Node) discardStaged(id string) {
	ctx, cancel := context.WithTimeout(n.ctx, backgroundCommitTimeout)
	defer cancel()
	if _, err := n.commit(ctx, fsm.StageRestore{Meta: newMeta(id), RestoreID: id, Data: []byte{0}}); err != nil {
		n.log.Warn("failed to discard the chunks of an aborted restore", "error", err)
	}
}
