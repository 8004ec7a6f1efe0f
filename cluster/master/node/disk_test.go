package node

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
)

// faultyCluster is a cluster of three whose disks can fail, hang or be slow independently.
type faultyCluster struct {
	*cluster
	disks map[*member]*faultyDisk
}

type faultyDisk struct {
	errno   atomic.Uintptr // if not 0, every write fails with it
	onWrite atomic.Value   // func() error, called before each write
	hang    sync.RWMutex   // writes block while it is locked
	delay   atomic.Int64   // added to each write
}

func (d *faultyDisk) fail(errno syscall.Errno) { d.errno.Store(uintptr(errno)) }
func (d *faultyDisk) repair()                  { d.errno.Store(0) }

func startFaulty(t *testing.T, edits ...func(*Config)) *faultyCluster {
	t.Helper()
	c := &faultyCluster{newCluster(t, 3), make(map[*member]*faultyDisk)}
	for _, m := range c.members {
		d := &faultyDisk{}
		c.disks[m] = d
		m.edit = func(cfg *Config) {
			for _, edit := range edits {
				edit(cfg)
			}
			cfg.Faults.WriteFault = func() error {
				if errno := d.errno.Load(); errno != 0 {
					return syscall.Errno(errno)
				}
				if f, ok := d.onWrite.Load().(func() error); ok {
					return f()
				}
				return nil
			}
			cfg.Faults.BeforeSync = func() {
				d.hang.RLock()
				defer d.hang.RUnlock()
				time.Sleep(time.Duration(d.delay.Load()))
			}
		}
		m.start()
	}
	c.awaitFormed()
	c.propose()
	return c
}

// awaitRecovery waits until a member's disk is reported as healthy everywhere and the member has caught up.
func (c *faultyCluster) awaitRecovery(m *member) {
	c.t.Helper()
	eventually.True(c.t, "the alarm to clear", func() bool {
		return !m.alarmed(AlarmDiskUnwritable) && m.emitted(EventStorage, m.addr, "healthy again")
	})
	c.propose()
	c.converge()
	for _, other := range c.members {
		eventually.True(c.t, "a healthy peer at "+other.addr, func() bool {
			p := other.peer(m.addr)
			return !p.Unwritable && p.Problem == ""
		})
	}
}

// R04: a failing disk costs the leader its leadership, and has no effect on the cluster if it is a follower's. The
// master recovers by itself.
func TestWriteFailures(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for _, fault := range []syscall.Errno{syscall.ENOSPC, syscall.EROFS, syscall.EIO} {
		t.Run(fault.Error(), func(t *testing.T) {
			t.Parallel()
			c := startFaulty(t)
			l := c.leader()
			c.disks[l].fail(fault)
			cmd := command()
			l.node.Propose(cmd)
			eventually.True(t, "the proposal to fail", func() bool { return l.failure(cmd.Header().RequestID) != nil })
			err := l.failure(cmd.Header().RequestID)
			assert.ErrorIs(t, err, ErrStorage)
			assert.ErrorIs(t, err, fault)
			eventually.True(t, "another leader", func() bool { return c.leader() != l })
			c.propose()
			eventually.True(t, "the alarm and the event", func() bool {
				return l.alarmed(AlarmDiskUnwritable, fault.Error()) && l.emitted(EventStorage, l.addr, fault.Error())
			})
			next := c.leader()
			eventually.True(t, "the problem at the new leader", func() bool {
				return strings.Contains(next.peer(l.addr).Problem, fault.Error())
			})
			assert.True(t, next.emitted(EventFailover, l.addr, fault.Error()),
				"the new leader has no event with the reason for the election")
			c.disks[l].repair()
			c.awaitRecovery(l)

			f, term := c.followers()[0], c.leader().node.Status().Term
			c.disks[f].fail(fault)
			c.propose()
			eventually.True(t, "the follower's alarm", func() bool {
				return f.alarmed(AlarmDiskUnwritable, fault.Error())
			})
			c.propose()
			assert.Equal(t, term, c.leader().node.Status().Term, "a follower's disk changed the term")
			c.disks[f].repair()
			c.awaitRecovery(f)
		})
	}
}

// A follower truncates a conflicting tail and then fails to write the new entries. Raft still caches the old end of the
// log, and without a restart would reject all further entries.
func TestWriteFailureAfterTruncation(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	c.converge()
	old := c.leader()
	base := old.node.Status().LastLogIndex
	c.net.isolate(old.addr)
	for range 10 {
		old.node.Propose(command())
	}
	end := uint64(0)
	eventually.True(t, "an uncommitted tail", func() bool {
		_, last, err := old.node.store.Bounds()
		end = last
		return err == nil && last >= base+10
	})
	eventually.True(t, "the old leader to step down", func() bool { return old.node.raft().State() != raft.Leader })
	c.propose()
	var failed atomic.Bool
	c.disks[old].onWrite.Store(func() error {
		if _, last, err := old.node.store.Bounds(); err == nil && last < end && !failed.Swap(true) {
			return syscall.EIO
		}
		return nil
	})
	c.net.isolate()
	eventually.True(t, "the failure", failed.Load)
	c.propose()
	c.converge()
	eventually.True(t, "the alarm to clear", func() bool { return !old.alarmed(AlarmDiskUnwritable) })
}

// Raft's leader adopts a new configuration even if it could not store the entry.
func TestUnstoredConfigurationIsDiscarded(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l := c.leader()
	c.disks[l].fail(syscall.EIO)
	require.ErrorIs(t, l.node.AddPeer(t.Context(), "unstored", "127.0.0.1:1", false), ErrStorage)
	eventually.True(t, "another leader", func() bool { return c.leader() != l })
	c.disks[l].repair()
	c.awaitRecovery(l)
	for _, m := range c.members {
		assert.False(t, m.node.members().has("unstored"), "%s still has the member that was never stored", m.addr)
	}
}

// Raft panics if it cannot save a new term. The master must instead wait for the disk, and still be able to stop.
func TestUnsavedTermBlocksWithoutPanic(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l, f := c.leader(), c.followers()[0]
	c.disks[f].fail(syscall.EROFS)
	l.kill()
	eventually.True(t, "the follower to block", func() bool { return f.node.store.TermError() != nil })
	f.kill()
	require.False(t, f.logged("shutdown failed"), "the shutdown waited for the disk")
	c.disks[f].repair()
	f.start()
	l.start()
	c.propose()
	c.converge()
}

// Even an idle leader notices that its data directory was removed or unmounted.
func TestMissingDataDirectory(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	for _, label := range []string{"leader", "follower"} {
		m := c.leader()
		if label == "follower" {
			m = c.followers()[0]
		}
		aside := m.dir + "-aside"
		require.NoError(t, os.Rename(m.dir, aside))
		eventually.True(t, "the alarm of the "+label, func() bool {
			return m.alarmed(AlarmDiskUnwritable, raftstore.ErrGone.Error(), m.dir)
		})
		eventually.True(t, "another leader", func() bool { return c.leader() != m })
		c.propose()
		require.NoError(t, os.Rename(aside, m.dir))
		c.awaitRecovery(m)
	}
}

func TestMasterWithoutClusterHaltsIfItsDirectoryIsGone(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 3).members[0]
	m.start()
	require.NoError(t, os.Rename(m.dir, m.dir+"-aside"))
	eventually.True(t, "the halt", func() bool { return m.fatalError() != nil })
	assert.ErrorIs(t, m.fatalError(), raftstore.ErrGone)
}

// A hanging write blocks Raft's leader but not its heartbeats. They must stop so that another master is elected.
func TestLeaderWithHangingDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l := c.leader()
	c.disks[l].hang.Lock()
	l.node.Propose(command())
	eventually.True(t, "the alarm", func() bool { return l.alarmed(AlarmDiskUnwritable, raftstore.ErrHung.Error()) })
	eventually.True(t, "another leader", func() bool { return c.leader() != l })
	c.disks[l].hang.Unlock()
	c.awaitRecovery(l)
}

// Shutdown does not wait for a hanging write, and reports that.
func TestShutdownWithHangingDisk(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l := c.leader()
	n := l.node
	n.cfg.Faults.stopTimeout = time.Second
	c.disks[l].hang.Lock()
	n.Propose(command())
	eventually.True(t, "the write to hang", func() bool { return n.store.Hung() != nil })
	stopped := l.killAsync()
	err := n.stop()
	assert.ErrorIs(t, err, errStopTimeout)
	assert.ErrorIs(t, err, ErrStorage)
	<-stopped
	c.disks[l].hang.Unlock()
	assert.NoError(t, n.stopOnce(), "after the write returned")
	l.start()
	c.propose()
	c.converge()
}

func TestLeaderWithSlowDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := startFaulty(t, shortStall)
	l := c.leader()
	c.disks[l].delay.Store(int64(l.node.cfg.slowWrite() + 100*time.Millisecond))
	eventually.True(t, "another leader", func() bool {
		c.propose()
		return c.leader() != l && l.alarmed(AlarmDiskSlow)
	})
	assert.True(t, l.emitted(EventStorage, l.addr, "slow"), "no event about the slow disk")
	c.disks[l].delay.Store(0)
	c.awaitRecovery(l)
	assert.False(t, l.alarmed(AlarmDiskSlow), "the alarm is still raised")
}

// R04: with two of three disks full, the leader keeps its lease, reports why nothing is committed, and resumes when the
// disks have space again.
func TestTwoFullDisksStallCommits(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	l, followers := c.leader(), c.followers()
	for _, f := range followers {
		c.disks[f].fail(syscall.ENOSPC)
	}
	l.node.Propose(command())
	eventually.True(t, "the alarm", func() bool {
		return l.alarmed(AlarmCommitStalled, "2 of 3 voters", syscall.ENOSPC.Error(), followers[0].addr,
			followers[1].addr) &&
			l.node.Status().Stalled && l.node.LeaseValid()
	})
	for _, p := range l.node.Status().Peers {
		assert.Equal(t, p.Address != l.addr, p.Unwritable, "%s: Unwritable", p.Address)
		assert.True(t, p.Connected, "%s is not connected", p.Address)
	}
	for _, f := range followers {
		c.disks[f].repair()
	}
	for _, f := range followers {
		c.awaitRecovery(f)
	}
	eventually.True(t, "the alarm to clear", func() bool {
		return !l.alarmed(AlarmCommitStalled) && !l.node.Status().Stalled
	})
}

// A master that connects later learns about a fault that was announced before.
func TestDiskFaultReachesRestartedPeer(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	faulty, other := c.followers()[0], c.followers()[1]
	c.disks[faulty].fail(syscall.ENOSPC)
	c.propose()
	eventually.True(t, "the alarm", func() bool { return faulty.alarmed(AlarmDiskUnwritable) })
	other.kill()
	other.start()
	eventually.True(t, "the fault at the restarted master", func() bool { return other.peer(faulty.addr).Unwritable })
}

// While the disk hangs, callers get the previous reading and its age, and no second reading starts.
func TestUsageGaugeDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g usageGauge
		hang := make(chan struct{})
		check := func(measure func() diskUsage, wantBytes int64, wantOverdue time.Duration) {
			t.Helper()
			u, overdue := g.read(measure)
			assert.Equal(t, wantBytes, u.logBytes)
			assert.Equal(t, wantOverdue, overdue)
		}
		check(func() diskUsage { return diskUsage{logBytes: 1} }, 1, 0)
		check(func() diskUsage { <-hang; return diskUsage{logBytes: 2} }, 1, usageTimeout)
		time.Sleep(time.Minute)
		check(func() diskUsage { return diskUsage{logBytes: 3} }, 1, usageTimeout+time.Minute)
		close(hang)
		synctest.Wait()
		check(func() diskUsage { return diskUsage{logBytes: 4} }, 4, 0)
	})
}
