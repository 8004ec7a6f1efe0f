package node

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

// smallSnapshots makes a follower that is behind a snapshot receive it instead of entries.
func smallSnapshots(cfg *Config) { cfg.Faults.trailingEntries = 1 }

// without returns a config edit that disables a mechanism.
func without(s mechanism) func(*Config) {
	return func(cfg *Config) { cfg.Faults.disabled |= s }
}

// divergedLeader cuts the leader off and lets it append a tail that is never committed, while the others commit entries
// and take snapshots. If longTail is set, the tail extends past the others' log. The old leader stays cut off.
func divergedLeader(t *testing.T, edit func(*Config), longTail bool) (c *cluster, old *member) {
	t.Helper()
	c = startAll(t, 3, func(cfg *Config) {
		smallSnapshots(cfg)
		if edit != nil {
			edit(cfg)
		}
	})
	c.propose()
	c.converge()
	old = c.leader()
	tail, committed := 150, 60
	if !longTail {
		tail, committed = 60, 150
	}
	base := old.node.Status().LastLogIndex
	c.net.isolate(old.addr)
	for range tail {
		old.node.Propose(command())
	}
	eventually.True(t, "the tail on the old leader's disk", func() bool {
		_, last, err := old.node.store.Bounds()
		return err == nil && last >= base+uint64(tail)
	})
	eventually.True(t, "the old leader to step down", func() bool { return old.node.raft().State() != raft.Leader })
	c.proposeMany(committed)
	for _, m := range c.members {
		if m == old {
			continue
		}
		want := c.leader().node.View().Index()
		eventually.True(t, m.addr+" to catch up", func() bool { return m.node.View().Index() >= want })
		require.NoError(t, m.node.TakeSnapshot(t.Context()))
	}
	// The leader is still retrying its first entry, which would replace the tail. Its successor starts at the snapshot.
	l := c.leader()
	l.kill()
	l.start()
	c.leader()
	return c, old
}

// R02: a follower whose log conflicts with the leader's snapshot catches up (hashicorp/raft #697).
func TestSnapshotReplacesConflictingTail(t *testing.T) {
	t.Parallel()
	c, old := divergedLeader(t, nil, true)
	var installs atomic.Int32
	c.net.onDeliver(old.addr, func(kind string) error {
		if kind == "InstallSnapshot" {
			installs.Add(1)
		}
		return nil
	})
	c.net.isolate()
	c.converge()
	c.propose()
	c.converge()
	assert.True(t, old.logged("conflicts with the leader's snapshot"), "the test did not reach the workaround")
	k := installs.Load()
	assert.Positive(t, k, "snapshots sent")
	assert.LessOrEqual(t, k, int32(10), "snapshots sent; after the repair, one must be enough")
	checkNoStaleEntries(t, old)
	old.kill()
	old.start() // the repaired data directory must pass verification
	c.propose()
	c.converge()
}

// Without the workaround, Raft 1.7.3 keeps the conflicting tail, and would vote as if it lacked the snapshot. If this
// test fails after an upgrade of Raft, the workaround may no longer be needed.
func TestWithoutSnapshotWorkaroundTailRemains(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, old := divergedLeader(t, without(snapshotWorkaround), true)
	n := old.node
	c.net.onDeliver(old.addr, func(kind string) error {
		if index, _ := n.instance.Load().lastSnapshot(); index > 0 && kind == "AppendEntries" {
			return errCut
		}
		return nil
	})
	c.net.isolate()
	eventually.True(t, "the snapshot", func() bool { return old.node.Status().SnapshotIndex > 0 })
	_, snapshotTerm := old.node.instance.Load().lastSnapshot()
	_, term := raftStats(old.node.raft().Stats()).lastEntry()
	assert.Less(t, term, snapshotTerm, "Raft removed the tail by itself, so the workaround is no longer needed")
}

func TestSnapshotClearsConflictingPrefix(t *testing.T) {
	t.Parallel()
	c, old := divergedLeader(t, nil, false)
	c.net.isolate()
	c.converge()
	c.propose()
	c.converge()
	checkNoStaleEntries(t, old)
}

func TestWithoutSnapshotWorkaroundConflictsRemain(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, old := divergedLeader(t, without(snapshotWorkaround), false)
	c.net.isolate()
	c.converge()
	assert.NotZero(t, staleEntries(t, old), "Raft cleared the log by itself, so the workaround is no longer needed")
}

func checkNoStaleEntries(t *testing.T, m *member) {
	t.Helper()
	assert.Zero(t, staleEntries(t, m), "entries in the log of %s that were never committed", m.addr)
}

// staleEntries counts the uncommitted entries of divergedLeader's tail that remain below the snapshot. They have an
// older term than the snapshot, unlike everything committed after the cut.
func staleEntries(t *testing.T, m *member) int {
	t.Helper()
	first, last, err := m.node.store.Bounds()
	require.NoError(t, err)
	snap, err := m.node.store.NewestSnapshot()
	require.NoError(t, err)
	require.NotZero(t, snap.Index, "no snapshot")
	count := 0
	for i := max(first, 1); i <= last; i++ {
		term, err := m.node.store.Term(i)
		require.NoError(t, err)
		if term > 0 && i > 10 && i <= snap.Index && term < snap.Term {
			count++ // the common prefix is shorter than ten entries
		}
	}
	return count
}

// stuckTransfer reproduces hashicorp/raft #696. Replication to the target hangs. A first transfer times out and leaves
// its request in the replication's queue of one, a second blocks on that queue, and the leader steps down meanwhile.
// release ends the hanging RPCs.
func stuckTransfer(t *testing.T, edit func(*Config)) (c *cluster, old *member, release func()) {
	t.Helper()
	c = startAll(t, 3, edit)
	c.propose()
	c.converge()
	old = c.leader()
	target := c.followers()[0]
	hang := make(chan struct{})
	release = sync.OnceFunc(func() { close(hang) })
	t.Cleanup(release)
	var hanging, hung atomic.Bool
	hanging.Store(true)
	targetID := target.node.NodeID()
	c.net.onSendTo(old.addr, func(to, kind string) error {
		if to == targetID && kind == "AppendEntries" && hanging.Load() {
			hung.Store(true)
			<-hang
			return errCut
		}
		return nil
	})
	eventually.True(t, "replication to hang", hung.Load)
	c.propose() // an entry that the target lacks
	// TransferLeadership would wait for that entry itself, and so gets here only if one is appended just afterwards.
	transfer := func() raft.Future {
		return old.node.raft().LeadershipTransferToServer(raft.ServerID(targetID), raft.ServerAddress(target.addr))
	}
	require.Error(t, transfer().Error(), "the transfer to a target that does not answer succeeded")
	c.propose()
	second := transfer()
	c.net.isolate(old.addr)
	if second.Error() == nil {
		t.Log("the second transfer succeeded because leadership was lost meanwhile")
	}
	eventually.True(t, "another leader", func() bool { l := c.leader(); return l != old })
	hanging.Store(false)
	c.net.isolate()
	c.converge()
	return c, old, release
}

// keepLeading transfers leadership to m whenever another master has it, until done returns true. Unlike transferTo, it
// does not need m to serve.
func (c *cluster) keepLeading(m *member, description string, done func() bool) {
	c.t.Helper()
	eventually.True(c.t, description, func() bool {
		if done() {
			return true
		}
		for _, other := range c.members {
			if other != m && other.node.LeaseValid() {
				_, err := other.node.TransferLeadership(c.t.Context(), m.addr)
				c.t.Logf("transfer to %s: %v", m.addr, err)
			}
		}
		return false
	})
}

// R01: a leader whose transfer flag is stuck restarts Raft and accepts writes again (hashicorp/raft #696).
func TestStuckTransferIsCleared(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, old, release := stuckTransfer(t, nil)
	c.keepLeading(old, "the restart", func() bool { return old.emitted(EventRaftRestarted) })
	release()
	c.propose()
	c.converge()
	c.transferTo(old)
	c.propose()
	c.converge()
}

// Raft can accept a barrier while it shuts down and never complete it. The waiter would hold the transfer lock forever.
func TestBarrierOnStoppedInstanceReturns(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	n := c.members[0].node
	in := n.instance.Load()
	n.restartRaft(in, "test", nil)
	<-in.stopped
	assert.ErrorIs(t, n.awaitBarrier(in), ErrStopped)
	for range 50 { // Raft picks at random between queuing and rejecting the barrier
		require.Error(t, in.wait(t.Context(), in.raft.Barrier(0)), "a barrier passed on a stopped instance")
	}
	c.propose()
}

func TestWithoutTransferWorkaroundWritesAreRejected(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, old, _ := stuckTransfer(t, without(transferWorkaround))
	in := old.node.instance.Load()
	var stuck stopwatch
	c.keepLeading(old, "writes to be rejected for longer than a transfer can take", func() bool {
		err := in.raft.Barrier(0).Error()
		require.Error(t, err, "Raft accepts writes, so the workaround is no longer needed")
		return stuck.observe(time.Now(), errors.Is(err, raft.ErrLeadershipTransferInProgress)) > 2*testTimeout
	})
}

// pausingTransport calls onDecode when Raft is about to record a leader.
type pausingTransport struct {
	*raftnet.Transport
	onDecode func(address string)
}

func (p pausingTransport) DecodePeer(b []byte) raft.ServerAddress {
	p.onDecode(string(b))
	return p.Transport.DecodePeer(b)
}

// staleLeader makes a follower handle a heartbeat just as it becomes a candidate. The leader is dead and the follower's
// log is behind the third master's, so only that master can win, and it needs the follower's vote.
func staleLeader(t *testing.T, edit func(*Config)) (c *cluster, behind *member) {
	t.Helper()
	var leader, follower atomic.Pointer[member]
	var held atomic.Bool
	holding, release := context.WithCancel(t.Context())
	defer release()
	c = startAll(t, 3, func(cfg *Config) {
		cfg.Faults.disabled = fastFailover
		cfg.Faults.wrapTransport = func(transport *raftnet.Transport) raft.Transport {
			return pausingTransport{transport, func(address string) {
				if l, f := leader.Load(), follower.Load(); f != nil && cfg.Self == f.addr && address == l.addr {
					held.Store(true)
					<-holding.Done()
				}
			}}
		}
		if edit != nil {
			edit(cfg)
		}
	})
	c.propose()
	c.converge()
	old := c.leader()
	behind = c.followers()[0]
	id := behind.node.NodeID()
	var blocked atomic.Bool
	c.net.onSendTo(old.addr, func(to, kind string) error {
		if to == id && kind == "AppendEntries" {
			blocked.Store(true)
			return errCut
		}
		return nil
	})
	// The third master must not win before the follower has handled the late heartbeat.
	third := c.followers()[1]
	c.net.onSendTo(third.addr, func(string, string) error { return errCut })
	defer c.net.onSendTo(third.addr, nil)
	c.proposeMany(3)
	// An append that is still in flight would be held instead of a heartbeat, and block Raft's main goroutine.
	eventually.True(t, "the last append to the follower to finish", blocked.Load)
	leader.Store(old)
	follower.Store(behind)
	eventually.True(t, "a heartbeat", held.Load)
	gone := old.killAsync()
	r := behind.node.raft()
	eventually.True(t, "the follower to become a candidate", func() bool { return r.State() == raft.Candidate })
	release()
	eventually.True(t, "the follower to handle the heartbeat", func() bool {
		_, id := r.LeaderWithID()
		return id != "" || behind.emitted(EventRaftRestarted)
	})
	<-gone
	return c, behind
}

func TestCandidateWithStaleLeaderIsRestarted(t *testing.T) {
	t.Parallel()
	c, behind := staleLeader(t, nil)
	assert.NotEqual(t, behind.addr, c.leader().addr, "a master without the last entries was elected")
	assert.True(t, behind.emitted(EventRaftRestarted), "the test did not reach the workaround")
	c.propose()
	c.converge()
}

// If this test fails after an upgrade of Raft, the workaround may no longer be needed.
func TestWithoutStaleLeaderWorkaroundElectionsFail(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, behind := staleLeader(t, without(staleLeaderWorkaround))
	var preVotes atomic.Int32
	c.net.onDeliver(behind.addr, func(kind string) error {
		if kind == "RequestPreVote" {
			preVotes.Add(1)
		}
		return nil
	})
	eventually.True(t, "an election to fail and the next to begin", func() bool {
		for _, m := range c.running() {
			require.NotEqual(t, raft.Leader, m.node.raft().State(), "%s leads", m.addr)
		}
		return preVotes.Load() >= 2
	})
}

// After a restart, Raft would vote at once, although the leader's lease may rest on its last acknowledgement.
func TestRestartedVoterDoesNotVoteAtOnce(t *testing.T) {
	t.Parallel()
	m := startAll(t, 1, nil).members[0]
	m.kill()
	var clock atomic.Int64
	m.edit = func(cfg *Config) { cfg.Faults.bootTime = func() time.Duration { return time.Duration(clock.Load()) } }
	m.start()
	inspect := func(request any) error { return m.node.workarounds.inspect(m.node.instance.Load(), request) }
	requests := []any{&raft.RequestVoteRequest{}, &raft.RequestPreVoteRequest{}}
	for _, request := range requests {
		assert.ErrorIs(t, inspect(request), errJustStarted, "%T right after the start", request)
	}
	assert.NoError(t, inspect(&raft.RequestVoteRequest{LeadershipTransfer: true}),
		"a vote for the target of a transfer")
	clock.Add(int64(m.node.cfg.FailoverTimeout))
	for _, request := range requests {
		assert.NoError(t, inspect(request), "%T after one failover timeout", request)
	}
}

// raftStats reads a figure that Raft has dropped or reformatted as 0.
func TestRaftStatsHaveTheFiguresInUse(t *testing.T) {
	t.Parallel()
	stats := startAll(t, 1, nil).members[0].node.raft().Stats()
	for _, key := range []string{
		"commit_index", "applied_index", "fsm_pending",
		"last_log_index", "last_log_term", "last_snapshot_index", "last_snapshot_term",
	} {
		_, err := strconv.ParseUint(stats[key], 10, 64)
		assert.NoError(t, err, key)
	}
}

// recordingStableStore records the keys that Raft writes.
type recordingStableStore struct {
	raft.StableStore
	keys []string
}

func (s *recordingStableStore) Set(key, value []byte) error {
	s.keys = append(s.keys, string(key))
	return s.StableStore.Set(key, value)
}

func (s *recordingStableStore) SetUint64(key []byte, value uint64) error {
	s.keys = append(s.keys, string(key))
	return s.StableStore.SetUint64(key, value)
}

// Package raftstore holds back the first half of a vote until Raft writes the second.
func TestRaftWritesVoteInKnownOrder(t *testing.T) {
	t.Parallel()
	config := (&Config{FailoverTimeout: minFailoverTimeout, Logger: hclog.NewNullLogger()}).raftConfig("a")
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("a")
	voters := raft.Configuration{Servers: configuration("a")}
	require.NoError(t, raft.BootstrapCluster(config, store, store, snapshots, transport, voters))
	stable := &recordingStableStore{StableStore: store}
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, stable, snapshots, transport)
	require.NoError(t, err)
	eventually.True(t, "the election", func() bool { return r.State() == raft.Leader })
	require.NoError(t, r.Shutdown().Error())
	assert.Regexp(t, `CurrentTerm LastVoteTerm LastVoteCand$`, strings.Join(stable.keys, " "))
}

// raftLogger recognizes the errors about other masters by their keys.
func TestUnreachablePeerCausesNoRaftErrors(t *testing.T) {
	t.Parallel()
	sink := &logSink{}
	log := hclog.New(&hclog.LoggerOptions{Output: sink, Level: hclog.Debug})
	config := (&Config{FailoverTimeout: minFailoverTimeout, Logger: log}).raftConfig("a")
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("a")
	err := raft.BootstrapCluster(config, store, store, snapshots, transport,
		raft.Configuration{Servers: configuration("a")})
	require.NoError(t, err)
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, transport)
	require.NoError(t, err)
	defer func() { _ = r.Shutdown().Error() }()
	eventually.True(t, "the election", func() bool { return r.State() == raft.Leader })
	require.NoError(t, r.AddNonvoter("b", "b", 0, 0).Error())
	eventually.True(t, "replication to fail", func() bool {
		return containsAll(sink.String(), "failed to heartbeat", "failed to appendEntries")
	})
	r.AddVoter("b", "b", 0, 0) // never commits, and costs the leader its majority
	eventually.True(t, "an election to fail", func() bool { return containsAll(sink.String(), "requestVote RPC") })
	assert.NotContains(t, sink.String(), "[ERROR]")
}
