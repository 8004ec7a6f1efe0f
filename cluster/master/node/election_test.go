package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

// A vote takes three or four writes in a row, which is several failover timeouts here.
func TestSlowDisksElectLeader(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startFaulty(t, func(cfg *Config) { cfg.FailoverTimeout = 200 * time.Millisecond })
	old := c.leader()
	for _, d := range c.disks {
		d.delay.Store(int64(400 * time.Millisecond))
	}
	old.kill()
	c.propose()
}

func TestElectionTimeoutGrowsAndReturns(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, func(cfg *Config) { cfg.FailoverTimeout = 200 * time.Millisecond })
	timeout := func(m *member) time.Duration { return m.node.raft().ReloadableConfig().ElectionTimeout }
	for _, m := range c.members {
		c.net.onDeliver(m.addr, func(kind string) error {
			if kind == "RequestPreVote" {
				return nil
			}
			return errCut
		})
	}
	m := c.members[0]
	grown := m.node.cfg.FailoverTimeout << maxElectionDoublings
	eventually.True(t, "the timeout to grow", func() bool { return timeout(m) >= grown })
	for _, m := range c.members {
		c.net.onDeliver(m.addr, nil)
	}
	eventually.True(t, "the timeout to return", func() bool { return timeout(m) < grown/2 })
}

// One crawling disk must not slow down the elections of the others, unless they need its vote.
func TestMajorityWriteTime(t *testing.T) {
	for name, tc := range map[string]struct {
		times map[string]time.Duration
		want  time.Duration
	}{
		"another is slow":        {map[string]time.Duration{"a": 1, "b": 2, "c": 90}, 2},
		"this node is slow":      {map[string]time.Duration{"a": 90, "b": 2, "c": 1}, 90},
		"the slow one is needed": {map[string]time.Duration{"a": 1, "c": 90}, 90},
		"alone":                  {map[string]time.Duration{"a": 1}, 1},
	} {
		a := assessment{reports: make(map[string]raftnet.Report)}
		for id, took := range tc.times {
			a.reports[id] = raftnet.Report{WriteTime: took}
		}
		assert.Equal(t, tc.want, a.majorityWriteTime("a", configuration("a", "b", "c")), name)
	}
}

// In an idle cluster, no append shows that the disk has become slow.
func TestCheckMeasuresSyncTime(t *testing.T) {
	t.Parallel()
	c := startFaulty(t, shortStall)
	f := c.followers()[0]
	slow := f.node.cfg.slowWrite()
	c.disks[f].delay.Store(int64(slow))
	eventually.True(t, "the leader to learn of the slow disk", func() bool {
		f.node.Check(t.Context())
		p := c.leader().peer(f.addr)
		return p.SlowDisk && p.SyncTime >= syncTime(slow)
	})
}
