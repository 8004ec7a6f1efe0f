package node

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

// counted returns the number of voters that count toward the tolerance, as the master sees it.
func (m *member) counted() (count int) {
	for _, p := range m.node.Status().Peers {
		if p.Voter && p.OutOfSync == "" && p.PartitionedFrom == "" {
			count++
		}
	}
	return count
}

// awaitCounted waits until every running master counts this many voters.
func (c *cluster) awaitCounted(want int) {
	c.t.Helper()
	eventually.True(c.t, "the number of voters in sync", func() bool {
		return !slices.ContainsFunc(c.running(), func(m *member) bool { return m.counted() != want })
	})
}

// rejectEntries makes a master reject everything that would extend its log. Heartbeats pass.
func (c *cluster) rejectEntries(m *member) {
	c.net.onDeliver(m.addr, func(kind string) error {
		if kind == "AppendEntries" || kind == "InstallSnapshot" {
			return errCut
		}
		return nil
	})
}

// failAppends fails the entries that a master sends to the node IDs that match. Heartbeats pass.
func (c *cluster) failAppends(m *member, match func(to string) bool) {
	c.net.onSendTo(m.addr, func(to, kind string) error {
		if kind == "AppendEntries" && match(to) {
			return errCut
		}
		return nil
	})
}

// anyAlarm reports whether some running master raises the alarm.
func (c *cluster) anyAlarm(code AlarmCode, fragments ...string) bool {
	return slices.ContainsFunc(c.running(), func(m *member) bool { return m.alarmed(code, fragments...) })
}

func TestFollowerWithoutProgressDoesNotCount(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startAll(t, 3, nil)
	c.awaitCounted(3)
	stuck := c.followers()[0]
	c.rejectEntries(stuck)
	c.propose()
	c.awaitCounted(2)
	eventually.True(t, "the alarm", func() bool { return c.anyAlarm(AlarmFollowerStuck, stuck.addr) })
	c.net.onDeliver(stuck.addr, nil)
	c.awaitCounted(3)
	eventually.True(t, "the alarm to clear", func() bool { return !c.anyAlarm(AlarmFollowerStuck) })
}

// In an idle cluster no entry exposes a fault, so Check must.
func TestCheckFindsFaultsOfIdleFollower(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, fault := range map[string]struct{ inject, repair func(*faultyDisk) }{
		"frozen":    {func(d *faultyDisk) { d.hang.Lock() }, func(d *faultyDisk) { d.hang.Unlock() }},
		"read-only": {func(d *faultyDisk) { d.fail(syscall.EROFS) }, (*faultyDisk).repair},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startFaulty(t)
			// On a loaded machine, Check can time out before the write test has begun.
			eventually.True(t, "Check to find the fault", func() bool {
				c.awaitCounted(3)
				f := c.followers()[0]
				fault.inject(c.disks[f])
				defer fault.repair(c.disks[f])
				if f.node.Check(t.Context()); f.peer(f.addr).OutOfSync == "" {
					return false
				}
				c.awaitCounted(2)
				return true
			})
			c.awaitCounted(3)
		})
	}
	t.Run("link that drops large packets", func(t *testing.T) {
		t.Parallel()
		c := startNarrow(t, 3)
		c.awaitCounted(3)
		f := c.followers()[0]
		c.dropLarge(f, nil)
		eventually.True(t, "the alarm", func() bool { return c.anyAlarm(AlarmFollowerStuck) })
		f.node.Check(t.Context())
		assert.NotEqual(t, 3, f.counted(), "all voters count")
	})
}

func TestCatchUp(t *testing.T) {
	var c catchUp
	now := time.Now()
	for i, step := range []struct {
		after      time.Duration
		have, want uint64
		keepsUp    bool
	}{
		{0, 10, 1000, false},
		{5 * time.Second, 999, 2000, false},
		{time.Second, 1000, 2100, false}, // that is the log of six seconds ago
		{time.Second, 2100, 9000, true},  // far behind in entries, but only by a second
		{time.Second / 2, 2200, 9000, true},
		{time.Second / 2, 2300, 9000, false},
		{time.Minute, 9000, 9000, true},
		{time.Second, 9000, 9001, true},
		{time.Second, 9000, 9001, false}, // stuck on one entry
	} {
		now = now.Add(step.after)
		assert.Equal(t, step.keepsUp, c.observe(now, step.have, step.want), "step %d: keeps up", i)
	}
}

func TestPartitionsAmongFiveVoters(t *testing.T) {
	for name, tc := range map[string]struct {
		deaf []string // "ab" means that b does not hear a
		want int
	}{
		"none":                   {nil, 0},
		"one way":                {[]string{"bc"}, 1},
		"one voter from several": {[]string{"eb", "ec", "de"}, 1},
		"two pairs":              {[]string{"bc", "de"}, 2},
	} {
		a := assessment{reports: map[string]raftnet.Report{}, verdicts: map[string]verdict{}}
		var voters members
		ids := strings.Split("abcde", "")
		for _, id := range ids {
			hears := slices.DeleteFunc(slices.Clone(ids), func(from string) bool {
				return slices.Contains(tc.deaf, from+id)
			})
			a.reports[id], a.verdicts[id] = raftnet.Report{Hears: hears}, verdict{}
			voters = append(voters, raft.Server{ID: raft.ServerID(id)})
		}
		a.findPartitions(voters)
		assert.Len(t, a.partitioned, tc.want, "%s: set aside", name)
	}
}

// Followers that cannot exchange entries cannot replace their leader.
func TestFaultyLinkBetweenFollowersUsesUpTolerance(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startNarrow(t, 3)
	c.awaitCounted(3)
	f := c.followers()
	c.dropLarge(f[0], f[1])
	eventually.True(t, "the alarm", func() bool {
		return c.anyAlarm(AlarmLinkBroken, f[0].addr, f[1].addr) ||
			c.anyAlarm(AlarmFollowerStuck) // after an election
	})
	// If one of the two has been elected, the other one does not receive its report and counts no voters.
	eventually.True(t, "two voters to count", func() bool { return c.leader().counted() == 2 })
	c.heal()
	c.awaitCounted(3)
}

func TestReplayIsReported(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.proposeMany(3 * maxAppendEntries)
	c.converge()
	f := c.followers()[0]
	f.kill()
	var blocked atomic.Bool
	resume := make(chan struct{})
	f.onBatch = func() {
		blocked.Store(true)
		<-resume
	}
	f.start()
	func() {
		defer close(resume)
		eventually.True(t, "the first batch", blocked.Load)
		// The log line alone could be from before the restart.
		eventually.True(t, "the report", func() bool { return f.node.progress.report.Load().Replaying })
		eventually.True(t, "the log line", func() bool { return f.logged("replaying the log") })
		st := f.node.Status()
		assert.True(t, st.Replaying, "not replaying while the first batch is blocked")
		assert.Less(t, st.AppliedIndex, st.CommitIndex)
		c.awaitCounted(2)
	}()
	c.awaitCounted(3)
	eventually.True(t, "the log line", func() bool { return f.logged("log replayed") })
}

// A follower's commit index ends with its own log, and so does not show what it lacks.
func TestFollowerReplaysUntilItHasCaughtUp(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.converge()
	f := c.followers()[0]
	c.killFollower(f)
	c.proposeMany(8 * maxAppendEntries)
	// The first append is the one that the leader has been retrying, with the commit index of that time.
	var allowed atomic.Int32
	c.net.onDeliver(f.addr, func(kind string) error {
		if kind == "AppendEntries" && !allowed.CompareAndSwap(1, 0) {
			return errCut
		}
		return nil
	})
	f.start()
	var st Status
	for range 2 {
		previous := st.CommitIndex
		eventually.True(t, "a part of the log", func() bool {
			st = f.node.Status()
			if st.CommitIndex == previous {
				allowed.Store(1)
			}
			return st.CommitIndex > previous && st.AppliedIndex == st.CommitIndex
		})
		assert.True(t, st.Replaying, "replaying at entry %d", st.AppliedIndex)
	}
	assert.False(t, f.node.progress.assess().reports[st.NodeID].Replaying, "replaying, as reported to peers")

	c.net.onDeliver(f.addr, nil)
	c.converge()
	eventually.True(t, "the end of the replay", func() bool { return !f.node.Status().Replaying })
}

// The cause lies with the leader, so another leader ends it. The first transfer fails, and must be repeated.
func TestLeaderHandsOverIfItCannotReplicateToFollower(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startAll(t, 3, shortStall)
	l, followers := c.leader(), c.followers()
	f, fID := followers[0], followers[0].node.NodeID()
	var failed atomic.Bool
	c.net.onDeliver(followers[1].addr, func(kind string) error {
		if kind == "TimeoutNow" && !failed.Swap(true) {
			return errCut
		}
		return nil
	})
	c.failAppends(l, func(to string) bool { return to == fID })
	id := c.propose()
	eventually.True(t, "the follower to catch up", func() bool { return f.has(id) })
}
