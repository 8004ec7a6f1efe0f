package node

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

// Only one follower requests pre-votes after a silence, and it wins the next term. A loaded machine can miss the time
// limit for taking turns, so the test repeats the failover until that happens.
func TestSilentLeaderIsReplacedInOneElection(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	eventually.True(t, "a failover in which the followers took turns", func() bool {
		c.net.isolate()
		c.propose()
		eventually.True(t, "watch connections", c.connected)
		old := c.leader()
		term := old.node.raft().CurrentTerm()
		c.net.isolate(old.addr)
		var next *member
		eventually.True(t, "another leader", func() bool {
			next = c.leader()
			return next != old
		})
		campaigned := func(m *member) bool { return m.logged("leader is silent", fmt.Sprintf("term=%d ", term)) }
		return next.node.raft().CurrentTerm() == term+1 && campaigned(next) &&
			!slices.ContainsFunc(c.members, func(m *member) bool { return m != next && m != old && campaigned(m) })
	})
}

// checkContactNow relies on how Raft handles ReloadConfig. Raft must not run under synctest: it records global metrics,
// and a summary that was created on the fake clock blocks all other tests while it catches up with the real one.
func TestContactCheckDoesNotWaitForRaftsTimer(t *testing.T) {
	t.Parallel()
	config := (&Config{FailoverTimeout: time.Hour, Logger: hclog.NewNullLogger()}).raftConfig("a")
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("a")
	voters := raft.Configuration{Servers: configuration("a", "b", "c")}
	require.NoError(t, raft.BootstrapCluster(config, store, store, snapshots, transport, voters))
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, transport)
	require.NoError(t, err)
	defer func() { _ = r.Shutdown().Error() }()
	before := r.ReloadableConfig()
	require.NoError(t, checkContactNow(r))
	eventually.True(t, "Raft to become a candidate", func() bool { return r.State() == raft.Candidate })
	assert.Equal(t, before, r.ReloadableConfig())
}

// A campaign whose pre-vote failed leaves the term unchanged, and must not block fast failover for the rest of it.
func TestCampaignAnnouncementExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &env{cfg: Config{FailoverTimeout: time.Second}}
		f := &failover{env: e, elections: &electionTimer{env: e}}
		f.sawCampaign(8)
		assert.True(t, f.contested(7), "a campaign for term 8 does not contest term 7")
		assert.False(t, f.contested(8), "a campaign for term 8 contests term 8")
		time.Sleep(time.Second)
		assert.False(t, f.contested(7), "the announcement has not expired after the failover timeout")
	})
}
