package node

import (
	"cmp"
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
//   - The directory is removed or unmounted. Writes are rejected, and even an idle leader transfers leadership.
//   - A write hangs. Raft's heartbeats would continue and prevent an election, so they are suppressed.
//   - Every write is slow. Leadership is transferred to a master with a healthy disk.
//
// In each case the node informs its peers and resumes by itself when the disk recovers. It does not campaign while the
// disk is unwritable.
type diskMonitor struct {
	n        *Node
	changed  chan struct{} // the store has become writable or unwritable
	current  atomic.Value  // raftnet.DiskHealth
	usage    usageGauge
	requests chan chan struct{} // from probeNow

	lastAbdication time.Time // used only by run
}

func newDiskMonitor(n *Node) *diskMonitor {
	return &diskMonitor{n: n, changed: make(chan struct{}, 1), requests: make(chan chan struct{})}
}

func (d *diskMonitor) storeOptions() raftstore.Options {
	c := &d.n.cfg
	return raftstore.Options{
		Dir:            c.DataDir,
		Logger:         c.Logger.Named("store"),
		WriteFault:     c.Faults.WriteFault,
		BeforeSync:     c.Faults.BeforeSync,
		SlowAfter:      c.slowWrite(),
		HangAfter:      c.stallTimeout(),
		OnHealthChange: func() { signal(d.changed) },
	}
}

// health returns the result of the last check.
func (d *diskMonitor) health() raftnet.DiskHealth {
	h, _ := d.current.Load().(raftnet.DiskHealth)
	return h
}

// healthOf returns the last known health of a member's disk.
func (d *diskMonitor) healthOf(id raft.ServerID) raftnet.DiskHealth {
	if string(id) == d.n.nodeID {
		return d.health()
	}
	return d.n.peers.byID(string(id)).hello.Disk
}

// probe probes the disk periodically and on request. It blocks while the disk hangs.
func (d *diskMonitor) probe() {
	n := d.n
	for tick := time.Tick(n.cfg.tickInterval()); ; {
		select {
		case <-n.ctx.Done():
			return
		case done := <-d.requests:
			_ = n.store.TestWrite() // the store records the result
			close(done)
		case <-tick:
			in := n.instance.Load()
			if failure := n.store.RestartReason(); n.store.CheckDisk() == nil && failure != nil {
				n.restartRaft(in, "the disk has recovered from a failed write: "+failure.Error(), nil)
			}
		}
	}
}

// probeNow tries a write, and waits until it has ended or ctx is done.
func (d *diskMonitor) probeNow(ctx context.Context) {
	done := make(chan struct{})
	select {
	case d.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// run checks the disk periodically, and at once when a write fails or succeeds again.
func (d *diskMonitor) run() {
	for tick := time.Tick(d.n.cfg.tickInterval()); ; d.check() {
		select {
		case <-d.n.ctx.Done():
			return
		case <-d.changed:
		case <-tick:
		}
	}
}

// check publishes the health of the disk, and gives up leadership if it is bad.
func (d *diskMonitor) check() {
	n := d.n
	err := n.store.Health()
	var unwritable, slow string
	if took := n.store.SlowWrite(); err != nil {
		unwritable = "the Raft log cannot be written: " + err.Error()
	} else if took > 0 {
		slow = fmt.Sprintf("the disk is slow: the last write to %s took %d ms", n.cfg.DataDir, took.Milliseconds())
	}
	n.alarms.set(AlarmDiskUnwritable, unwritable)
	n.alarms.set(AlarmDiskSlow, slow)

	previous, now := d.health(), raftnet.DiskHealth{Problem: unwritable + slow, Unwritable: err != nil}
	d.current.Store(now)
	if now != previous {
		n.watcher.announce()
	}
	if now.Unwritable != previous.Unwritable || (now.Problem == "") != (previous.Problem == "") {
		n.emit(EventStorage, n.cfg.Self, cmp.Or(now.Problem, "the disk is healthy again"))
		if slow != "" { // the store logs the other changes
			n.log.Error("disk is slow, another master should lead", "detail", slow)
		}
	}
	// While a write hangs, Raft cannot run a transfer. The followers elect a leader instead.
	if now.Problem == "" || errors.Is(err, raftstore.ErrHung) || !n.LeaseValid() ||
		time.Since(d.lastAbdication) < abdicateInterval {
		return
	}
	if to, err := n.transfers.chooseTarget(""); err == nil && d.healthOf(to.ID).Problem == "" {
		d.lastAbdication = time.Now()
		n.spawn(func() { n.abdicate(string(to.ID), now.Problem) })
	}
}
