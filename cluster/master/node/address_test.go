package node

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

// advertising returns a config edit for a master that identifies itself as address, wherever it listens.
func advertising(address string, list []string) func(*Config) {
	return func(cfg *Config) { cfg.Self, cfg.Cluster = address, list }
}

func (m *member) awaitAddressHalt(t *testing.T, texts ...string) {
	t.Helper()
	eventually.True(t, m.addr+" to halt", func() bool { return m.fatalError() != nil })
	err := m.fatalError()
	assert.ErrorIs(t, err, ErrWrongAddress)
	for _, text := range texts {
		assert.ErrorContains(t, err, text)
	}
}

func TestAddressOfOtherMemberIsRefused(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	m, owner := c.members[2], c.members[1]
	m.kill()
	m.edit = advertising(owner.addr, c.list)
	err := m.tryStart()
	require.ErrorIs(t, err, ErrWrongAddress, "start")
	assert.ErrorContains(t, err, owner.addr)
	assert.ErrorContains(t, err, owner.node.NodeID())
	assert.ErrorContains(t, err, m.addr)
	m.kill()
	m.edit = nil
	m.start()
	c.propose()
	c.converge()
}

// A new master learns only from the log that the address it advertises is taken.
func TestNewMemberWithTakenAddressHalts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 4)
	for _, m := range c.members[:3] {
		m.edit = withList(c.list[:3]...)
		m.start()
	}
	owner, added := c.members[0], c.members[3]
	c.propose()
	c.converge()
	owner.kill()
	added.edit = advertising(owner.addr, c.list[:3])
	added.start()
	c.asLeader("the new member", func(n *Node) error {
		return n.AddPeer(t.Context(), added.node.NodeID(), added.addr, false)
	})
	added.awaitAddressHalt(t, owner.addr, added.addr)
}

// A member that still listens at its recorded address has not moved, so the address it advertises is a mistake.
func TestAdvertisedAddressMustReachMember(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	m, typo := c.members[2], newHosts(1)[0]
	m.kill()
	var probed atomic.Bool
	m.edit = func(cfg *Config) {
		advertising(typo, append(slices.Clone(c.list[:2]), typo))(cfg)
		cfg.Faults.network = func(op any, peer string) error {
			if op == (dialOp{}) && peer == m.addr && !probed.Swap(true) {
				return errCut // one failed probe must not decide
			}
			return nil
		}
	}
	m.start()
	m.awaitAddressHalt(t, typo, m.addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	assert.Empty(t, m.elected, "terms in which the master served")
}
