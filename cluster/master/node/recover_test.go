package node

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// R09: two of three disks are lost.
func TestRecoverSingleSurvivor(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	id := c.propose()
	c.converge()
	ctx := context.Background()
	log := hclog.NewNullLogger()
	last := c.members[2]
	opts := RecoverOptions{DataDir: last.dir, Logger: log}
	_, err := Recover(ctx, opts)
	assert.ErrorIs(t, err, raftstore.ErrInUse, "recovery of a running master")
	last.kill()
	c.propose()
	_, err = Recover(ctx, opts)
	assert.ErrorIs(t, err, ErrUnsafe, "recovery while a majority runs")
	for _, m := range c.members[:2] {
		m.kill()
		m.dir = t.TempDir()
	}
	opts.DryRun = true
	dry, err := Recover(ctx, opts)
	require.NoError(t, err)
	require.Len(t, dry.Before, 3, "dry run")
	require.Len(t, dry.After, 1)
	require.Empty(t, dry.Backup)
	require.NotZero(t, dry.Workers)
	opts.DryRun = false
	r, err := Recover(ctx, opts)
	require.NoError(t, err)
	require.Equal(t, dry.Digest, r.Digest, "recovery")
	t.Cleanup(func() {
		assert.NoError(t, os.RemoveAll(r.Backup))
	})
	var entries int
	err = DumpLog(r.Backup, 0, 0, log, func(e LogEntry) error {
		if e.RequestID == id && e.Command != "" {
			entries++
		}
		return nil
	})
	require.NoError(t, err)
	assert.Equal(t, 1, entries, "occurrences of the entry in the copy")
	last.start()
	assert.Equal(t, r.Digest, c.leader().node.View().Digest().String())
	assert.True(t, last.node.SameCluster(r.ClusterID), "the ID before the recovery counts as foreign")
	assert.True(t, last.node.SameCluster(r.ClusterAfter), "the ID after the recovery counts as foreign")
	assert.False(t, last.node.SameCluster("other"), "a foreign ID counts as this cluster's")
	c.propose()
	for _, m := range c.members[:2] {
		m.start()
		c.asLeader("a new voter", func(n *Node) error { return n.AddPeer(ctx, m.node.NodeID(), m.addr, true) })
	}
	c.propose()
	c.converge()
}

// Two masters that were presumed lost come back. They are a majority of the old voters, but must neither serve nor roll
// the survivor back.
func TestLostMastersAreFenced(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	for _, m := range c.members {
		m.kill()
	}
	survivor, lost := c.members[2], c.members[:2]
	r, err := Recover(t.Context(), RecoverOptions{
		DataDir: survivor.dir, BackupDir: t.TempDir(), Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	require.True(t, raftstore.RecoveredSince(r.ClusterAfter, r.ClusterID),
		"%s is not a later generation of %s", r.ClusterAfter, r.ClusterID)
	survivor.start()
	id := c.propose()
	for _, m := range lost {
		m.start()
	}
	eventually.True(t, "a fenced leader among the lost masters", func() bool {
		return slices.ContainsFunc(lost, func(m *member) bool { return m.logged(errFenced.Error()) })
	})
	for _, m := range lost {
		eventually.True(t, "the alarms about "+m.addr, func() bool {
			return m.alarmed(AlarmPeerOtherCluster, "restored without this master", r.ClusterAfter) &&
				survivor.alarmed(AlarmPeerOtherCluster, m.addr, "before the recovery")
		})
		assert.True(t, m.node.Status().Fenced, "%s is not fenced", m.addr)
		assert.False(t, survivor.node.Status().Fenced, "the survivor is fenced")
		m.mu.Lock()
		assert.Empty(t, m.elected, "terms in which %s served", m.addr)
		m.mu.Unlock()
	}
	err = survivor.node.AddPeer(t.Context(), lost[0].node.NodeID(), lost[0].addr, true)
	assert.ErrorIs(t, err, ErrUnsafe, "adding a master of the old cluster")
	assert.ErrorContains(t, err, "data directory aside")
	survivor.kill()
	survivor.start() // a sole voter yields to a foreign cluster, but not to the one it was recovered from
	assert.Equal(t, survivor.addr, c.leader().addr, "leader")
	assert.NoError(t, survivor.fatalError())
	assert.True(t, survivor.has(id), "the survivor lost its entry")
	for _, m := range lost {
		m.kill()
	}
	_, err = Recover(t.Context(), RecoverOptions{
		DataDir: lost[0].dir, DryRun: true, Logger: hclog.NewNullLogger(),
	})
	assert.ErrorIs(t, err, ErrUnsafe, "recovery of a fenced master")
	assert.ErrorContains(t, err, "restored without this master")
	for _, m := range lost {
		m.dir = t.TempDir()
		m.start()
		c.asLeader("a new voter", func(n *Node) error { return n.AddPeer(t.Context(), m.node.NodeID(), m.addr, true) })
	}
	c.propose()
	c.converge()
}

// recoverAll recovers stopped masters with the same member list and checks that all get the same cluster ID.
func recoverAll(t *testing.T, list []Member, masters ...*member) (clusterID string) {
	t.Helper()
	for _, m := range masters {
		r, err := Recover(t.Context(), RecoverOptions{
			DataDir: m.dir, Members: list, BackupDir: t.TempDir(), Logger: hclog.NewNullLogger(),
		})
		require.NoError(t, err, "recovery of %s", m.addr)
		if clusterID == "" {
			clusterID = r.ClusterAfter
		}
		assert.Equal(t, clusterID, r.ClusterAfter, "%s was recovered with another ID than the others", m.addr)
		if r.ClusterID != clusterID {
			assert.True(t, raftstore.RecoveredSince(clusterID, r.ClusterID),
				"%s: %s is not a later generation of %s", m.addr, clusterID, r.ClusterID)
		}
	}
	return clusterID
}

// One survivor missed the removal of a voter. Given the same member list, it still gets the same cluster ID.
func TestRecoverWithDifferingConfigurations(t *testing.T) {
	t.Parallel()
	c := startAll(t, 4, nil)
	c.propose()
	c.converge()
	var list []Member
	followers := c.followers()
	removed, late := followers[0], followers[1]
	survivors := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == removed })
	for _, m := range survivors {
		list = append(list, Member{NodeID: m.node.NodeID(), Address: m.addr})
	}
	id := removed.node.NodeID()
	late.kill()
	c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(t.Context(), id, false) })
	c.propose()
	for _, m := range c.members {
		m.kill()
	}
	first := recoverAll(t, list, survivors...)
	for _, m := range survivors {
		m.start()
	}
	c.propose()
	c.converge()
	for _, m := range survivors {
		m.kill()
	}
	second := recoverAll(t, list, survivors...)
	assert.True(t, raftstore.RecoveredSince(second, first),
		"a second recovery after an election gave %s, want a later generation than %s", second, first)
}

// One master repeats an interrupted recovery, one repeats a completed recovery, and one runs it once.
func TestRecoverIsRepeatable(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	var list []Member
	for _, m := range c.members {
		list = append(list, Member{NodeID: m.node.NodeID(), Address: m.addr})
	}
	for _, m := range c.members {
		m.kill()
	}
	interrupted, done, once := c.members[0], c.members[1], c.members[2]
	r, err := Recover(t.Context(), RecoverOptions{
		DataDir: interrupted.dir, Members: list, DryRun: true, Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	store, err := raftstore.Open(raftstore.Options{Dir: interrupted.dir, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	// and then a crash
	require.NoError(t, store.MarkRecovered(nodeIDs(list), r.LastIndex, ""))
	require.NoError(t, store.Close())
	recoverAll(t, list, interrupted, done, done, once)
	for _, m := range c.members {
		m.start()
	}
	c.propose()
	c.converge()
}

// The cluster refuses a removed member's probe. The refusal still shows that the cluster is alive.
func TestRecoverRefusesRemovedMember(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	removed := c.followers()[0]
	id := removed.node.NodeID()
	removed.kill()
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(ctx, id, false) })
	opts := RecoverOptions{DataDir: removed.dir, Logger: hclog.NewNullLogger(), DryRun: true}
	eventually.True(t, "a refusal because of the leader", func() bool {
		_, err := Recover(ctx, opts)
		return errors.Is(err, ErrUnsafe) && strings.Contains(err.Error(), "knows a leader")
	})
	opts.Force = true
	_, err := Recover(ctx, opts)
	assert.NoError(t, err, "with Force")
}

// Three or more survivors can outvote the one that has the last acknowledged writes. Two cannot, and neither can the
// full set of old voters.
func TestMayLoseWrites(t *testing.T) {
	for _, tc := range []struct {
		before, after string
		want          bool
	}{{"abc", "abc", false}, {"abc", "a", false}, {"abcde", "ab", false}, {"abcdefg", "abc", true},
		{"abc", "abd", true}} {
		r := RecoverReport{oldVoters: strings.Split(tc.before, "")}
		for _, id := range strings.Split(tc.after, "") {
			r.After = append(r.After, Member{NodeID: id})
		}
		assert.Equal(t, tc.want, r.MayLoseWrites(), "%s of %s", tc.after, tc.before)
	}
}

// Two survivors elect a leader while the third, whose log was longer, is down. The third must adopt their state, also
// after a restart, although Raft considers its own snapshot newer.
func TestSurvivorWithLongerLogFollowsLeader(t *testing.T) {
	t.Parallel()
	c := startAll(t, 5, nil)
	c.propose()
	c.converge()
	late, longer := c.followers()[:2], c.leader()
	survivors := append([]*member{longer}, late...)
	var list []Member
	for _, m := range survivors {
		list = append(list, Member{NodeID: m.node.NodeID(), Address: m.addr})
	}
	for _, m := range late {
		m.kill()
	}
	for range 5 {
		c.propose()
	}
	for _, m := range c.running() {
		m.kill()
	}
	recoverAll(t, list, append(survivors, longer)...) // twice on the longer log, which leaves two snapshots
	for _, m := range late {
		m.start()
	}
	c.propose()
	longer.start()
	c.converge()
	for range 2 {
		longer.kill()
		longer.start()
		c.propose()
		c.converge()
	}
}

// Two of three voters are a majority even if they have no leader yet, so neither may be recovered.
func TestRecoverRefusesWhileMajorityResponds(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	single, dead, last := c.members[0], c.members[1], c.members[2]
	last.kill()
	dead.kill()
	opts := RecoverOptions{DataDir: last.dir, DryRun: true, Logger: hclog.NewNullLogger()}
	var err error
	eventually.True(t, single.addr+" to lose its leader", func() bool {
		_, err = Recover(t.Context(), opts)
		return err == nil || !strings.Contains(err.Error(), "knows a leader")
	})
	assert.ErrorIs(t, err, ErrUnsafe)
	assert.ErrorContains(t, err, "2 of 3 voters")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Recover(canceled, opts)
	assert.ErrorIs(t, err, context.Canceled)
	opts.Force = true
	r, err := Recover(context.Background(), opts)
	require.NoError(t, err, "with Force")
	assert.Len(t, r.Reachable, 1)
}

// The kernel accepts connections for a paused process, which may resume and lead.
func TestRecoverRefusesWhileMemberHangs(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	for _, m := range c.members {
		m.kill()
	}
	hung := c.members[0].addr
	ln, err := net.Listen("tcp", hung)
	require.NoError(t, err)
	opts := RecoverOptions{DataDir: c.members[2].dir, DryRun: true, Logger: hclog.NewNullLogger()}
	_, err = Recover(t.Context(), opts)
	require.ErrorIs(t, err, ErrUnsafe, "with a hanging member")
	assert.ErrorContains(t, err, hung)
	assert.ErrorContains(t, err, "does not respond")
	opts.Force = true
	r, err := Recover(context.Background(), opts)
	require.NoError(t, err)
	assert.Len(t, r.Unreachable, 2, "with Force")
	require.NoError(t, ln.Close())
	opts.Force = false
	r, err = Recover(context.Background(), opts)
	require.NoError(t, err)
	assert.Len(t, r.Unreachable, 2, "after the member has exited")
}

// A master that responds at its old address is running, even if the probe of its new one is refused.
func TestRecoverCountsMasterThatRespondsAtOneAddress(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	self, other, moved := c.members[0], c.members[1], newHosts(1)[0]
	list := []Member{{self.node.NodeID(), self.addr}, {other.node.NodeID(), moved}}
	hello := other.hello("", other.node.NodeID(), other.addr)
	for _, m := range c.members {
		m.kill()
	}
	serveHello(t, other.addr, hello)
	hello.Refusal = raftnet.Refusef(raftnet.RefusedNotMember, "not a member")
	serveHello(t, moved, hello)
	_, err := Recover(t.Context(), RecoverOptions{
		DataDir: self.dir, Members: list, DryRun: true, Logger: hclog.NewNullLogger(),
	})
	assert.ErrorIs(t, err, ErrUnsafe)
	assert.ErrorContains(t, err, "2 of 3 voters")
}

// The masters halt on an entry that they cannot decode, and hold different numbers of entries after it.
func TestRecoverDiscardsUndecodableEntry(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	var index, term uint64
	for _, m := range c.members {
		m.kill()
	}
	logger, workers := hclog.NewNullLogger(), 0
	// Give all masters the first one's log, followed by the bad entry.
	var logs []*raft.Log
	for i, m := range c.members {
		store, err := raftstore.Open(raftstore.Options{Dir: m.dir, Logger: logger})
		require.NoError(t, err)
		if i == 0 {
			err = readLog(store, 0, 0, func(l *raft.Log, damage error) error {
				logs, index, term = append(logs, l), l.Index+1, l.Term
				return damage
			})
		}
		bad := &raft.Log{Index: index + uint64(i), Term: term, Data: raftstore.AddChecksum([]byte{0x7F, 1, 0x80})}
		logs = append(logs, bad)
		require.NoError(t, err)
		require.NoError(t, store.TruncateFrom(1))
		require.NoError(t, store.Logs().StoreLogs(logs))
		require.NoError(t, store.Close())
	}
	ids := make(map[string]bool)
	for _, m := range c.members {
		opts := RecoverOptions{DataDir: m.dir, KeepVoters: true, BackupDir: t.TempDir(), Logger: logger}
		_, err := Recover(t.Context(), opts)
		assert.ErrorIs(t, err, ErrBadEntry)
		opts.DiscardFrom = index
		r, err := Recover(t.Context(), opts)
		require.NoError(t, err)
		require.Len(t, r.After, 3)
		ids[r.ClusterAfter], workers = true, r.Workers

		// A run that was interrupted after it wrote the snapshot is completed once, with the same result.
		store, err := raftstore.Open(raftstore.Options{Dir: m.dir, Logger: logger})
		require.NoError(t, err)
		require.NoError(t, store.Logs().StoreLogs(logs[:len(logs)-len(c.members)]))
		require.NoError(t, store.Close())
		for _, done := range []bool{false, true} {
			opts.BackupDir = t.TempDir()
			again, err := Recover(t.Context(), opts)
			require.NoError(t, err)
			require.Equal(t, done, again.AlreadyDiscarded)
			require.Equal(t, r.ClusterAfter, again.ClusterAfter)
		}
	}
	require.Len(t, ids, 1, "cluster IDs")
	require.NotZero(t, workers)
	for _, m := range c.members {
		m.start()
	}
	c.propose()
	c.converge()
}

// The lost masters may have launched a driver that is still waiting in the survivor's log.
func TestRecoveryDoesNotStartWaitingDriver(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	survivor := c.members[0]
	c.asLeader("a waiting driver", func(n *Node) error {
		if survivor.node.View().Totals().DriversWaiting > 0 {
			return nil
		}
		n.Propose(fsm.SubmitDriver{Meta: command().Header(), Cores: 1, MainClass: "Main"})
		return errors.New("not applied yet")
	})
	for _, m := range c.running() {
		m.kill()
	}
	recoverAll(t, nil, survivor)
	survivor.start()
	view := c.leader().node.View()
	n := view.Totals()
	require.Zero(t, n.DriversWaiting)
	require.NotZero(t, n.DriversCompleted)
	for d := range view.CompletedDrivers {
		assert.Equal(t, fsm.DriverStateUnknown, d.State, "driver %s", d.ID)
	}
}
