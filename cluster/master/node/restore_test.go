package node

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/certtest"
	"raftmaster/transport/raftnet"
)

// restoreInto restores the state of from into the cluster to.
func restoreInto(t *testing.T, to *cluster, from *Node) {
	t.Helper()
	var state bytes.Buffer
	require.NoError(t, from.Snapshot().Write(&state))
	to.asLeader("the restore", func(n *Node) error {
		return n.RestoreSnapshot(t.Context(), state.Bytes(), from.ClusterID())
	})
}

// startAlone starts a new cluster of one at addr.
func startAlone(t *testing.T, addr string, edit func(*Config)) *cluster {
	t.Helper()
	c := newCluster(t, 1)
	c.list = []string{addr}
	c.members[0].addr = addr
	c.members[0].edit = edit
	c.members[0].start()
	return c
}

func (m *member) isFenced() bool { return m.node.Status().Fenced }

// The restored master has the name of a lost one and lists only itself, so its TLS rules do not know the others. All
// lost masters return, also the one whose name was taken, which never dials the restored master.
func TestRestoreFencesTheLostMasters(t *testing.T) {
	t.Parallel()
	withTLS := secure(certtest.New(t, "ca"))
	old := startAll(t, 3, withTLS)
	source := old.leader().node
	for _, m := range old.members {
		m.kill()
	}
	namesake := old.members[0]
	name := namesake.addr
	c := startAlone(t, name, withTLS)
	restoreInto(t, c, source)
	restored := c.leader()

	_, err := Recover(t.Context(), RecoverOptions{
		DataDir: old.members[1].dir, DryRun: true, Logger: hclog.NewNullLogger(),
		TLSAt: func(self string) (*raftnet.Security, error) {
			cfg := Config{Self: self}
			withTLS(&cfg)
			return cfg.TLS, nil
		},
	})
	assert.ErrorIs(t, err, ErrUnsafe, "recovery of a lost master")
	assert.ErrorContains(t, err, errFenced.Error())

	namesake.addr = newHosts(1)[0]
	namesake.edit = func(cfg *Config) {
		cfg.Self = name
		withTLS(cfg)
	}
	for _, m := range old.members {
		m.start()
	}
	for _, m := range old.members {
		eventually.True(t, "the fence and the alarms of "+m.addr, func() bool {
			return m.isFenced() && m.alarmed(AlarmPeerOtherCluster, "restored without this master")
		})
	}
	eventually.True(t, "the alarm of the restored master", func() bool {
		return restored.alarmed(AlarmPeerOtherCluster, old.members[1].addr, "before the recovery or restore")
	})

	// With the full list, a sole voter yields to a foreign cluster, but not to the one that it supersedes.
	restored.kill()
	c.list = old.list
	restored.start()
	c.propose()
	assert.NoError(t, restored.fatalError(), "the restored master halted")
}

func TestAllMembersLearnOfARestore(t *testing.T) {
	t.Parallel()
	source := startAll(t, 1, nil).leader().node
	c := startAll(t, 3, nil)
	restoreInto(t, c, source)
	for _, m := range c.members {
		eventually.True(t, "the identity of "+m.addr, func() bool {
			return slices.Equal(m.node.store.Identity().RestoredFrom, []string{source.ClusterID()})
		})
	}
}

// startServing starts three masters whose leader has recorded its takeover, as the leader service does.
func startServing(t *testing.T) *cluster {
	t.Helper()
	c := startAll(t, 3, nil)
	c.asLeader("the takeover", func(n *Node) error {
		_, err := n.commit(t.Context(), fsm.LeaderElected{Meta: newMeta("elected"), NodeID: n.NodeID()})
		return err
	})
	c.converge()
	return c
}

// After a rehearsed restore, a master starts on its real data while its peers still report the restored cluster.
func TestFollowerOfServingLeaderIsNotFenced(t *testing.T) {
	t.Parallel()
	production := startServing(t)
	leader := production.leader()
	m := production.followers()[0]
	m.kill()
	rehearsal := startAlone(t, m.addr, nil)
	restoreInto(t, rehearsal, leader.node)
	for _, p := range production.running() {
		eventually.True(t, p.addr+" to report the rehearsal", func() bool { return p.node.hello().SupersededBy != "" })
	}
	rehearsal.leader().kill()
	m.start()
	m.node.admission.standing.set(standingFenced) // in case the peers have noticed the end of the rehearsal first
	production.converge()
	// A report during the transfer would fence it for good, because no later leader records its takeover here.
	eventually.True(t, "the peers to stop reporting the rehearsal", func() bool {
		mayReport := func(p peer) bool { return !p.dialed || p.response.SupersededBy != "" }
		return !slices.ContainsFunc(m.node.peers.list(), mayReport)
	})
	eventually.True(t, "the end of the fence", func() bool { return !m.isFenced() })
	production.transferTo(m)
	production.propose()
	require.Equal(t, m.addr, production.leader().addr, "the leader")
}

// A former leader is never fenced, so two clusters would serve if it took over.
func TestFencedLeaderGivesWayOnlyAfterTheOtherClusterHasStopped(t *testing.T) {
	t.Parallel()
	old := startAll(t, 3, nil)
	old.propose()
	fenced := old.leader()
	followers := old.followers()
	former, down := followers[0], followers[1]
	former.node.admission.standing.set(standingServed)
	down.kill()
	restored := startAlone(t, down.addr, nil)
	restoreInto(t, restored, fenced.node)
	eventually.True(t, "the alarm", func() bool {
		return fenced.alarmed(AlarmPeerOtherCluster, "restored without this master")
	})
	fenced.node.admission.standing.set(standingFenced)
	time.Sleep(10 * assessInterval)
	require.False(t, fenced.emitted(EventStalled), "resignation while the other cluster runs")

	restored.leader().kill()
	eventually.True(t, "the former leader to lead", func() bool { return old.leader() == former })
}

// A backup is tried out on a machine of production whose master is down. Production must still be able to fail over.
func TestRestoreDoesNotFenceAServingCluster(t *testing.T) {
	t.Parallel()
	production := startServing(t)
	followers := production.followers()
	standby, down := followers[0], followers[1]
	down.kill()
	restoreInto(t, startAlone(t, down.addr, nil), production.leader().node)
	eventually.True(t, "the alarm of the standby", func() bool {
		return standby.alarmed(AlarmPeerOtherCluster, "restored without this master")
	})
	require.False(t, standby.isFenced(), "the standby is fenced")
	production.transferTo(standby)
	production.propose()
}

// A test cluster at other addresses is never dialed, and its own dials change nothing.
func TestRestoredClusterCannotFenceByDialing(t *testing.T) {
	t.Parallel()
	production := startAll(t, 3, nil)
	test := startAll(t, 1, nil)
	restoreInto(t, test, production.leader().node)
	for _, m := range production.members {
		_, err := test.leader().node.conns.probe(m.addr, eventually.Timeout)
		assert.Equal(t, raftnet.RefusedOtherCluster, raftnet.CodeOf(err), "probe of %s = %v", m.addr, err)
		assert.False(t, m.isFenced(), "%s is fenced", m.addr)
	}
}
