package node

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/eventually"
)

// bootstrapAlone forms a cluster of one at addr, stops it, and returns its data directory and cluster ID.
func bootstrapAlone(t *testing.T, addr string) (dir, clusterID string) {
	t.Helper()
	c := newCluster(t, 1)
	m := c.members[0]
	m.addr, m.edit = addr, withList(addr)
	c.list = []string{addr}
	m.start()
	c.leader()
	clusterID = m.node.ClusterID()
	m.kill()
	return m.dir, clusterID
}

// awaitWrongClusterHalt waits until the member halts with an error that contains its directory and the given texts.
func (m *member) awaitWrongClusterHalt(t *testing.T, texts ...string) {
	t.Helper()
	eventually.True(t, m.addr+" to halt", func() bool { return m.fatalError() != nil })
	err := m.fatalError()
	assert.ErrorIs(t, err, raftstore.ErrOtherCluster)
	for _, text := range append(texts, m.dir) {
		assert.ErrorContains(t, err, text)
	}
	assert.False(t, m.node.LeaseValid(), "the halted master has a lease")
}

// R11: the data directory of another single-voter cluster must not lead at an address of this cluster.
func TestSoleVoterHaltsInForeignList(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	lost := c.followers()[0]
	lost.kill()
	ownID := c.leader().node.ClusterID()
	elsewhere, foreignID := bootstrapAlone(t, newHosts(1)[0])
	sameAddress, foreignID2 := bootstrapAlone(t, lost.addr)

	// The list alone must halt it. Responses from the others would too, with another error if they arrive first.
	c.net.isolate(lost.addr)
	lost.dir = elsewhere
	lost.start()
	lost.awaitWrongClusterHalt(t, foreignID, lost.addr)
	lost.kill()
	c.net.isolate()

	lost.dir = sameAddress
	lost.start()
	lost.awaitWrongClusterHalt(t, foreignID2, ownID)
	lost.mu.Lock()
	assert.Empty(t, lost.elected, "terms in which the foreign master was elected")
	lost.mu.Unlock()
	l := c.leader()
	eventually.True(t, "the alarm at the leader", func() bool {
		return l.alarmed(AlarmPeerOtherCluster, lost.addr, foreignID2)
	})
	lost.kill()

	lost.dir = t.TempDir()
	lost.start()
	eventually.True(t, "the alarm to change", func() bool {
		return l.alarmed(AlarmPeerNoData, lost.addr) && !l.alarmed(AlarmPeerOtherCluster)
	})
	c.propose()
	for _, m := range c.running() {
		assert.NoError(t, m.fatalError(), "%s halted", m.addr)
	}
}

// If the others are down when a sole voter starts, it looks like a cluster that is about to grow, and it leads. It
// halts once a majority of its list turns out to belong to another cluster.
func TestSoleVoterYieldsToForeignMajority(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	ownID := c.leader().node.ClusterID()
	for _, m := range c.members {
		m.kill()
	}
	single := c.members[0]
	dir, foreignID := bootstrapAlone(t, single.addr)
	single.dir = dir
	single.start()
	eventually.True(t, "the sole voter to lead", single.node.LeaseValid)
	c.members[1].start()
	eventually.True(t, "the alarm", func() bool { return single.alarmed(AlarmPeerOtherCluster, ownID) })
	require.NoError(t, single.fatalError())
	assert.True(t, single.node.LeaseValid(), "one foreign master of three stopped the sole voter")
	c.members[2].start()
	single.awaitWrongClusterHalt(t, foreignID, ownID)
	single.kill()
	c.propose()
}

func TestTwoSoleVotersDoNotBothLead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	for _, m := range c.members {
		m.dir, _ = bootstrapAlone(t, m.addr)
	}
	c.members[0].start()
	eventually.True(t, "the first to lead", c.members[0].node.LeaseValid)
	c.members[1].start()
	c.members[1].awaitWrongClusterHalt(t, c.members[0].addr)
	assert.True(t, c.members[0].node.LeaseValid(), "the second master stopped the first")
}

func TestMasterOfOtherClusterIsRefused(t *testing.T) {
	t.Parallel()
	one := startAll(t, 1, nil)
	c := startAll(t, 3, nil)
	foreign, home := one.leader().node.ClusterID(), c.leader().node.ClusterID()
	foreigner := c.followers()[0]
	foreigner.kill()
	one.members[0].kill()
	foreigner.dir = one.members[0].dir
	foreigner.start()
	for _, m := range c.running() {
		eventually.True(t, "a refusal in the log of "+m.addr, func() bool {
			return m.logged("connection between masters refused", "cluster "+foreign, "cluster "+home)
		})
	}
	assert.Equal(t, foreign, foreigner.node.ClusterID(), "the foreign master switched clusters")
}
