package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
)

// onlyEarly leaves a stalled leader no other way out than a successor.
func onlyEarly(cfg *Config) {
	cfg.FailoverTimeout = time.Second
	cfg.Faults.stallTimeout = time.Hour
}

func TestStalledLeaderResignsForBetterVoter(t *testing.T) {
	t.Parallel()
	for name, inject := range map[string]func(*faultyCluster, *member) (repair func()){
		"disk hangs": func(c *faultyCluster, l *member) func() {
			c.disks[l].hang.Lock()
			return c.disks[l].hang.Unlock
		},
		"entries are lost": func(c *faultyCluster, l *member) func() {
			c.failAppends(l, func(string) bool { return true })
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startFaulty(t, onlyEarly)
			l := c.leader()
			defer inject(c, l)()
			l.node.Propose(command())
			eventually.True(t, "another leader", func() bool { return c.leader() != l })
			c.propose()
		})
	}
}

// The followers have no write under way while the leader's hangs, so only a test shows that they are no better.
func TestLeaderStaysIfAllDisksStall(t *testing.T) {
	t.Parallel()
	c := startFaulty(t, onlyEarly)
	l := c.leader()
	for _, d := range c.disks {
		d.hang.Lock()
		defer d.hang.Unlock()
	}
	l.node.Propose(command())
	eventually.True(t, "a long stall", func() bool { return l.node.store.PendingWrite() > 4*l.node.cfg.FailoverTimeout })
	assert.False(t, l.emitted(EventStalled), "the leader resigned although no other disk works")
}
