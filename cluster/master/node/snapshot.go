package node

import (
	"bytes"
	"cmp"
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
func (n *Node) TakeSnapshot(ctx context.Context) error {
	in := n.instance.Load()
	if err := in.wait(ctx, in.raft.Snapshot()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take snapshot: %w", err)
	}
	return nil
}

// retainingLog keeps Raft from compacting the entries that a follower needs after a snapshot. If each transfer took
// longer than the trailing entries last, the follower would never catch up. The limit in bytes still applies.
type retainingLog struct {
	raft.LogStore
	transport *raftnet.Transport
}

// DeleteRange implements raft.LogStore. Followers need entries only from a leader, which never removes a suffix.
func (l retainingLog) DeleteRange(from, to uint64) error {
	if to = min(to, l.transport.FirstNeeded()-1); to < from {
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
	n            *Node
	lastSnapshot time.Time
	running      atomic.Bool
}

func (c *compactor) check() {
	n := c.n
	var alarm string
	if err := n.store.SnapshotError(); err != nil {
		alarm = "the log cannot be compacted: " + err.Error()
	}
	n.alarms.set(AlarmSnapshotFailed, alarm)

	index, _ := n.instance.Load().lastSnapshot()
	if err := n.store.TrimTo(cmp.Or(n.cfg.Faults.trailingBytes, trailingBytes), index); err != nil {
		n.throttle.Logger(n.log, "trim").Warn("failed to compact the log", "error", err)
	}
	size := n.store.BytesAfter(index)
	if size <= cmp.Or(n.cfg.Faults.snapshotBytes, snapshotBytes) || time.Since(c.lastSnapshot) < minSnapshotInterval ||
		c.running.Swap(true) {
		return
	}
	c.lastSnapshot = time.Now()
	n.log.Info("taking snapshot because of the log's size", "bytes", size, "snapshot_index", index)
	n.spawn(func() {
		defer c.running.Store(false)
		if err := n.TakeSnapshot(n.ctx); err != nil && !n.stopping() {
			n.log.Warn("snapshot failed", "error", err)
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
// chunks, and a final fsm.CommitRestore entry makes all masters switch at the same index. Nothing changes before that
// entry. Only the leader can restore, one snapshot at a time.
//
// The leader service must take over again afterwards, because its sessions refer to the previous state.
func (n *Node) RestoreSnapshot(ctx context.Context, state []byte) (err error) {
	if !n.restoreMu.TryLock() {
		return ErrBusy
	}
	defer n.restoreMu.Unlock()
	if err := n.CheckRestore(state); err != nil {
		return err
	}
	id, chunks := "restore-"+raftstore.NewID(), 0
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
