package leadership

import (
	"context"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
)

const (
	awaitingRestoreText = "started with --await-restore: staying in STANDBY until the state is restored; " +
		"run raftctl migrate or snapshot restore; until then, a start without the flag and " +
		"RAFTMASTER_AWAIT_RESTORE begins an empty cluster, which kills any running jobs"
	handedOverText = "the cluster was handed over to Spark's master: staying in STANDBY; stop this master, " +
		"or run raftctl migrate --back --cancel if Spark's master has not taken over"
)

var errNotLeader = adminapi.Errorf(adminapi.CodeNoLeader, "%v", node.ErrNotLeader)

// Alarms returns the reasons why no master can become ALIVE.
func (c *Controller) Alarms() []adminapi.Alarm {
	var alarms []adminapi.Alarm
	if c.awaitingRestore() {
		alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmAwaitingRestore, Text: awaitingRestoreText})
	}
	if c.handedOver() {
		alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmHandedOver, Text: handedOverText})
	}
	return alarms
}

// awaitingRestore reports whether --await-restore is holding this master in STANDBY. That is the case until the
// cluster has either restored a snapshot, which advances the id counters, or had a serving leader. So the flag has no
// effect on an existing cluster.
func (c *Controller) awaitingRestore() bool {
	if !c.awaitRestore {
		return false
	}
	view := c.node().View()
	nextApp, _ := view.Counters()
	return nextApp == 0 && !view.HadLeader()
}

// restoreApplied has the leader take over again in the same term, so that it contacts the restored workers and
// applications.
func (c *Controller) restoreApplied(index uint64) {
	c.log.Info("state replaced by a restored snapshot", "index", index)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term != 0 {
		c.service.Deposed(c.term)
		c.takeOverLocked(leader.Election{Reason: "snapshot restored"})
	}
}

// handedOver reports whether raftctl migrate --back is holding all masters in STANDBY. The fact is replicated, so that
// no master calls the workers back after a restart.
func (c *Controller) handedOver() bool { return c.node().View().HandedOver() }

// HandOver ends the leader service for good, and tells the peers to use Spark's masters at the URL to. Once it has
// returned, this master's state includes everything that was ever acknowledged. It does nothing if the cluster has been
// handed over already. Errors are of type *adminapi.Error.
func (c *Controller) HandOver(ctx context.Context, to string) error {
	if c.handedOver() {
		return nil
	}
	if !c.Alive() { // The leader service is about to record its own election, which would undo the handover.
		return errNotLeader
	}
	resume := c.Quiesce(ctx)
	defer resume()
	if err := c.service.PrepareHandOver(ctx, to); err != nil {
		return errNotLeader
	}
	if err := c.node().HandOver(ctx); err != nil {
		return adminapi.Errorf(adminapi.CodeTimeout, "hand over: %v; it may still take effect", err)
	}
	return nil
}

// handOverApplied stops the leader service, while this node remains the Raft leader.
func (c *Controller) handOverApplied() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term != 0 {
		c.log.Warn(handedOverText, "term", c.term)
		c.standDownLocked(c.term)
	}
}

// CancelHandOver starts the leader service again. It does nothing unless the cluster has been handed over. Errors are
// of type *adminapi.Error.
func (c *Controller) CancelHandOver() error {
	if !c.handedOver() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term == 0 {
		return errNotLeader
	}
	c.takeOverLocked(leader.Election{Reason: "handover canceled"})
	return nil
}
