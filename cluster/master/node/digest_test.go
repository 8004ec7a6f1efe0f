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
			err, st := l.node.digests.compare(), l.node.Status().Digest
			require.NoError(t, err)
			require.Equal(t, 3, st.Agreed, "healthy")
			require.NotEmpty(t, st.Digest)
			var victim *member
			for i, m := range c.members {
				if (m == l) == (role == "leader") && victim == nil {
					victim = m
					corrupt[i].Store(true)
				}
			}
			err, st = l.node.digests.compare(), l.node.Status().Digest
			require.NoError(t, err)
			require.Equal(t, 2, st.Agreed, "diverged")
			eventually.True(t, "the minority to halt", func() bool {
				return errors.Is(victim.fatalError(), ErrDiverged)
			})
			if !l.alarmed(AlarmStateDiverged) || !victim.alarmed(AlarmHalted, "to rejoin") {
				t.Errorf("alarms of the leader: %v; of the minority: %v",
					l.node.Status().Alarms, victim.node.Status().Alarms)
			}
			victim.kill()
			c.propose()
			for _, m := range c.running() {
				assert.NoError(t, m.fatalError(), "%s halted too", m.addr)
			}
		})
	}
}
