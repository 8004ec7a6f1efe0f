package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
)

// abdicateInterval is the minimum time between two attempts to give up leadership because of the disk.
const abdicateInterval = 10 * time.Second

// diskMonitor reacts to faults of the data directory:
//
//   - A write fails (disk full, read-only, I/O error). Raft steps down by itself. Its cached view of the log may be
//     wrong afterwards, so it is restarted once the disk has recovered.
//   - The term cannot be saved. Raft blocks until it can (see raftstore.Store.Attach).
//   - The directory is removed or unmounted. Writes are rejected, and even an idle leader transfers leadership. A node
//     without a cluster has nothing to lose and halts, so that it is restarted on a volume that was mounted late.
//   - A write hangs. Raft's heartbeats would continue and prevent an election, so they are suppressed.
//   - Every write is slow. The leader resigns if succession finds a voter with a quick disk.
//
// Unless it halts, the node informs its peers and resumes by itself when the disk recovers. It does not campaign while
// the disk is unwritable.
type diskMonitor struct {
	*env
	cluster     *clusterState
	store       *raftstore.Store
	alarms      *alarmSet
	watcher     *watcher
	transfers   *transfers
	leaseValid  func() bool
	restartRaft func(old *instance, reason string, repair func() error)
	halt        func(error)

	changed    chan struct{} // the store has become writable or unwritable
	current    atomic.Value  // raftnet.DiskHealth
	usage      usageGauge
	writeTests chan chan struct{} // from testWrite

	lastAbdication time.Time // used only by run
}

// syncTime converts the duration of a write into that of a sync, which is what operators know about their disks.
func syncTime(write time.Duration) time.Duration { return write / raftstore.SyncsPerWrite }

// health returns the result of the last check.
func (d *diskMonitor) health() raftnet.DiskHealth {
	h, _ := d.current.Load().(raftnet.DiskHealth)
	return h
}

// healthOf returns the last known health of a member's disk.
func (d *diskMonitor) healthOf(id raft.ServerID) raftnet.DiskHealth {
	if string(id) == d.nodeID {
		return d.health()
	}
	return d.cluster.peers.byID(string(id)).hello.Disk
}

// runWriteTests accesses the disk periodically and on request. It blocks while the disk hangs.
func (d *diskMonitor) runWriteTests() {
	tick := time.Tick(d.cfg.tickInterval())
	for {
		select {
		case <-d.ctx.Done():
			return
		case done := <-d.writeTests:
			_ = d.store.TestWrite() // the store records the result
			close(done)
		case <-tick:
			in := d.cluster.instance.Load()
			failure := d.store.RestartReason()
			if err := d.store.CheckDisk(); err == nil && failure != nil {
				d.restartRaft(in, "the disk has recovered from a failed write: "+failure.Error(), nil)
			}
		}
	}
}

// testWrite tries a write, and waits until it has ended or ctx is done.
func (d *diskMonitor) testWrite(ctx context.Context) {
	done := make(chan struct{})
	select {
	case d.writeTests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// run publishes the health of the disk periodically, and at once when a write fails or succeeds again.
func (d *diskMonitor) run() {
	tick := time.Tick(d.cfg.tickInterval())
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.changed:
		case <-tick:
		}
		d.check()
	}
}

// check publishes the health of the disk, and gives up leadership if writes fail.
func (d *diskMonitor) check() {
	err := d.store.Health()
	if errors.Is(err, raftstore.ErrGone) && d.store.Identity().ClusterID == "" {
		d.halt(fmt.Errorf("%w: %s was moved, or a volume was mounted over it, before this master joined a cluster; "+
			"start it again", raftstore.ErrGone, d.cfg.DataDir))
		return
	}
	var unwritable, slow string
	if err != nil {
		unwritable = "the Raft log cannot be written: " + err.Error()
	} else if took := d.store.SlowWrite(); took > 0 {
		slow = fmt.Sprintf("the disk is slow: a sync of %s takes %d ms", d.cfg.DataDir, syncTime(took).Milliseconds())
	}
	d.alarms.set(AlarmDiskUnwritable, unwritable)
	d.alarms.set(AlarmDiskSlow, slow)

	previous := d.health()
	now := raftnet.DiskHealth{Problem: unwritable + slow, Unwritable: err != nil}
	d.current.Store(now)
	if now != previous {
		d.watcher.announce()
	}
	healthy, wasHealthy := now.Problem == "", previous.Problem == ""
	if healthy != wasHealthy || now.Unwritable != previous.Unwritable {
		detail := now.Problem
		if healthy {
			detail = "the disk is healthy again"
		}
		d.cluster.emit(EventStorage, d.cfg.Self, detail)
		if slow != "" { // the store logs the other changes
			d.log.Error("disk is slow", "detail", slow)
		}
	}
	// While a write hangs, Raft cannot run a transfer. The followers elect a leader instead.
	if err != nil && !errors.Is(err, raftstore.ErrHung) {
		d.abdicate(now.Problem)
	}
}

// abdicate transfers leadership, if this node has it, to a voter with a healthy disk.
func (d *diskMonitor) abdicate(reason string) {
	if !d.leaseValid() || time.Since(d.lastAbdication) < abdicateInterval {
		return
	}
	to, err := d.transfers.chooseTarget("")
	if err != nil || d.healthOf(to.ID).Problem != "" {
		return
	}
	d.lastAbdication = time.Now()
	d.spawn(func() { d.transfers.abdicate(string(to.ID), reason) })
}
