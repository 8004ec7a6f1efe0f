package node

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

func TestDivergedMinorityHalts(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			corrupt := make([]atomic.Bool, 3)
			for i, m := range c.members {
				m.edit = func(cfg *Config) {
					cfg.Faults.corruptDigest = func(d string) string {
						if corrupt[i].Load() {
							return "bad"
						}
						return d
					}
				}
				m.start()
			}
			c.propose()
			l := c.leader()
			eventually.True(t, "watch connections", c.connected)
			c.converge()
			require.NoError(t, l.node.digests.compare())
			st := l.node.Status().Digest
			require.Equal(t, 3, st.Agreed, "masters that agree")
			require.NotEmpty(t, st.Digest)
			var victim *member
			for i, m := range c.members {
				if (m == l) == (role == "leader") && victim == nil {
					victim = m
					corrupt[i].Store(true)
				}
			}
			require.NoError(t, l.node.digests.compare())
			require.Equal(t, 2, l.node.Status().Digest.Agreed, "masters that agree after one has diverged")
			eventually.True(t, "the minority to halt", func() bool {
				return errors.Is(victim.fatalError(), ErrDiverged)
			})
			assert.True(t, l.alarmed(AlarmStateDiverged), "the leader lacks the alarm: %v", l.node.Status().Alarms)
			assert.True(t, victim.alarmed(AlarmHalted, "to rejoin"),
				"the minority lacks the alarm: %v", victim.node.Status().Alarms)
			victim.kill()
			c.propose()
			for _, m := range c.running() {
				assert.NoError(t, m.fatalError(), "%s halted too", m.addr)
			}
		})
	}
}
