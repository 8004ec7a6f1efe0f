package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/testing/raftleak"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, raftleak.Ignore()...) }

// fakeNode is the leader of a three-node cluster, with a real state machine.
type fakeNode struct {
	mu      sync.Mutex
	status  node.Status
	lease   bool
	machine *fsm.Machine
	index   uint64

	upgradeTarget fsm.ProtocolVersion
	upgradeErr    error

	onTransfer func(n *fakeNode, target string) error
	onAdd      func(n *fakeNode, id, address string, voter bool) error
	onRemove   func(n *fakeNode, id string, force bool) error
}

func (n *fakeNode) View() fsm.View          { return n.machine.View() }
func (n *fakeNode) ConfirmLeadership() bool { return n.lease }

// Status fills in the fields that a real node derives: the leader's details, each peer's lag, and the peer order.
func (n *fakeNode) Status() node.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := n.status
	out.Peers = slices.SortedFunc(slices.Values(out.Peers), func(a, b node.Peer) int {
		return strings.Compare(a.Address, b.Address)
	})
	for i, p := range out.Peers {
		if p.NodeID != out.NodeID {
			out.Peers[i].Lag = out.LastLogIndex - p.MatchIndex
		}
		if p.NodeID == out.Leader.NodeID {
			out.Leader = p
		}
	}
	return out
}

func (n *fakeNode) TransferLeadership(_ context.Context, target string) (node.Transfer, error) {
	return node.Transfer{}, n.onTransfer(n, target)
}

func (*fakeNode) Check(context.Context)                     {}
func (*fakeNode) AwaitPeer(context.Context, string, string) {}

func (n *fakeNode) AddPeer(_ context.Context, id, address string, voter bool) error {
	return n.onAdd(n, id, address, voter)
}

func (n *fakeNode) RemovePeer(_ context.Context, id string, force bool) error {
	return n.onRemove(n, id, force)
}

func (n *fakeNode) UpgradeTarget() (fsm.ProtocolVersion, error) { return n.upgradeTarget, n.upgradeErr }

func (n *fakeNode) FinalizeUpgrade(context.Context) (fsm.ProtocolVersion, error) {
	if n.upgradeErr == nil {
		n.index++
		n.machine.Apply(n.index, 1, fsm.RaiseProtocolVersion{Version: n.upgradeTarget})
	}
	return n.UpgradeTarget()
}

func (n *fakeNode) set(change func(*node.Status)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.status)
}

// following returns a status change that makes the node a follower of the given leader, or of none.
func following(leaderID string) func(*node.Status) {
	return func(s *node.Status) { s.Role, s.Leader = node.RoleFollower, node.Peer{NodeID: leaderID} }
}

func (n *fakeNode) apply(t testing.TB, cmd fsm.Command) any {
	t.Helper()
	n.index++
	res := n.machine.Apply(n.index, 7, cmd)
	require.NoError(t, res.Err, "%T", cmd)
	return res.Value
}

// newNode returns the leader n1. Its peers are n3, which is down, itself, and n2, in that order.
func newNode() *fakeNode {
	return &fakeNode{lease: true, machine: fsm.NewMachine(), status: node.Status{
		NodeID: "n1", BootID: "b1", Address: "a:7077", ClusterID: "c1", Role: node.RoleLeader, Term: 7,
		CommitIndex: 100, AppliedIndex: 99, LastLogIndex: 101, Leader: node.Peer{NodeID: "n1"}, LastContact: -1,
		Peers: []node.Peer{
			{NodeID: "n3", Address: "c:7077", WebURL: "http://c:8080", Member: true, Voter: true,
				LastContact: 3 * time.Second, MatchIndex: 51, Problem: "refused"},
			{NodeID: "n1", Address: "a:7077", WebURL: "http://a:8080", Version: "1.0", Member: true, Voter: true,
				Connected: true, LastContact: -1},
			{NodeID: "n2", Address: "b:7077", WebURL: "http://b:8080", Version: "0.9", Member: true, Voter: true,
				Connected: true, LastContact: 12 * time.Millisecond, MatchIndex: 101},
		},
	}}
}

// newBackend returns a Backend that started at 500 ms and whose clock stands at 1000 ms.
func newBackend(n *fakeNode, local leader.Status) *Backend {
	local.Leading = true
	return NewBackend(Config{
		Static: adminapi.Status{Version: "1.0", URL: "spark://a:7077", WebURL: "http://a:8080", StartedMillis: 500},
		Node:   n, Leader: &fakeLeader{n: n, local: local}, DecommissionEnabled: true,
		Alive:    func() bool { return true },
		Alarms:   func() []adminapi.Alarm { return nil },
		Notes:    func() []string { return nil },
		Refusals: &Refusals{},
		Redact:   func(s string) string { return strings.ReplaceAll(s, "hunter2", "***") },
		Now:      func() time.Time { return time.UnixMilli(1000) },
	})
}

func TestFullQuotaRaisesAnAlarmAndExplainsWaitingApplications(t *testing.T) {
	n := newNode()
	b := newBackend(n, leader.Status{})
	meta := fsm.Meta{Stamp: "20260102030405"}
	n.apply(t, fsm.RegisterApplication{Meta: meta, Source: "192.0.2.1", Driver: fsm.Address{Host: "d", Port: 1},
		Payload: make([]byte, fsm.MaxPayloadBytes)})
	assert.Empty(t, b.Brief().Alarms, "alarms within the default budget")
	n.apply(t, fsm.LeaderElected{NodeID: "n1", Settings: fsm.Settings{MaxStateBytes: 1 << 20}})
	a := b.Brief().Alarms
	require.Len(t, a, 1, "alarms")
	assert.Equal(t, "state_budget", a[0].Code)
	assert.Contains(t, a[0].Text, "192.0.2.1")
	assert.Contains(t, a[0].Text, "spark.raftmaster.state.maxSize")
	why, _ := b.WhyWaiting("app-20260102030405-0000")
	assert.Equal(t, adminapi.LimitBudget, why.Limit, "explanation")
	assert.NotEmpty(t, why.Next)
}

func TestAlarmsAndStallAffectHealth(t *testing.T) {
	n := newNode()
	b := newBackend(n, leader.Status{})
	b.cfg.Alarms = func() []adminapi.Alarm {
		return []adminapi.Alarm{{Code: adminapi.AlarmBackupFailed, Text: "backup"}}
	}
	n.status.Alarms = []node.Alarm{{Code: node.AlarmDiskSlow, Text: "disk"},
		{Code: node.AlarmCommitStalled, Text: "stall"}}
	want := []adminapi.Alarm{
		{Code: "disk_slow", Text: "disk"},
		{Code: adminapi.AlarmCommitStalled, Text: "stall"},
		{Code: adminapi.AlarmBackupFailed, Text: "backup"},
	}
	h := adminapi.HealthOf(b.Brief())
	assert.True(t, h.Ready, "with alarms only: Ready")
	assert.Equal(t, want, h.Alarms)
	n.status.Stalled = true
	for name, st := range map[string]adminapi.Status{"Brief": b.Brief(), "Status": b.Status()} {
		h := adminapi.HealthOf(st)
		assert.False(t, h.Ready, "%s while stalled: Ready", name)
		assert.Equal(t, "stall", h.Reason, "%s while stalled", name)
		assert.Equal(t, want, h.Alarms, "%s while stalled", name)
	}
}

func TestFencedMasterIsNotReady(t *testing.T) {
	n := newNode()
	n.status.Fenced = true
	b := newBackend(n, leader.Status{})
	b.cfg.Alive = func() bool { return false }
	h := adminapi.HealthOf(b.Brief())
	assert.False(t, h.Ready, "a fenced master is ready")
	assert.Contains(t, h.Reason, "restored without this master")
}

func TestRolesMatchNode(t *testing.T) {
	for role, want := range map[node.Role]string{
		node.RoleLeader: adminapi.RoleLeader, node.RoleFollower: adminapi.RoleFollower,
		node.RoleCandidate: adminapi.RoleCandidate, node.RoleFresh: adminapi.RoleFresh,
		node.RoleStopped: adminapi.RoleStopped,
	} {
		n := newNode()
		n.status.Role = role
		assert.Equal(t, want, newBackend(n, leader.Status{}).Brief().Role, "role %s", role)
	}
}

func TestLeaderStatus(t *testing.T) {
	n := newNode()
	n.apply(t, fsm.LeaderElected{
		Meta: fsm.Meta{NowMillis: 900}, NodeID: "n2", Reason: "first", Settings: fsm.DefaultSettings(),
	})
	st := newBackend(n, leader.Status{ElectedAt: time.UnixMilli(910), Awaited: []leader.Awaited{
		{Kind: "worker", ID: "w", Address: "h:1", Deadline: time.UnixMilli(2000), Attempts: 2},
		{Kind: "app", ID: "x", Deadline: time.UnixMilli(1500)},
		{Kind: "worker", ID: "dead", Dead: true, Deadline: time.UnixMilli(9000)},
	}}).Status()
	assert.Equal(t, adminapi.StateAlive, st.State)
	assert.True(t, st.LeaseValid, "LeaseValid")
	assert.EqualValues(t, 7, st.Term)
	assert.EqualValues(t, 100, st.CommitIndex)
	assert.EqualValues(t, 99, st.AppliedIndex)
	assert.EqualValues(t, 1000, st.NowMillis)
	assert.Equal(t, "spark://a:7077", st.URL)
	assert.Equal(t, &adminapi.Leader{NodeID: "n1", Address: "a:7077", WebURL: "http://a:8080"}, st.Leader)
	want := adminapi.Quorum{Voters: 3, Needed: 2, Reachable: 2, Writable: 2, Tolerance: 0, Peers: []adminapi.Peer{
		{
			NodeID: "n1", Address: "a:7077", WebURL: "http://a:8080", Self: true, Member: true, Voter: true,
			Role: adminapi.RoleLeader, Reachable: true, Version: "1.0",
		},
		{
			NodeID: "n2", Address: "b:7077", WebURL: "http://b:8080", Member: true, Voter: true,
			Role: adminapi.RoleFollower, Reachable: true,
			LastContactMillis: 12, Version: "0.9",
		},
		{
			NodeID: "n3", Address: "c:7077", WebURL: "http://c:8080", Member: true, Voter: true,
			Role: adminapi.RoleUnknown, LastContactMillis: 3000, Lag: 50, Problem: "refused",
		},
	}}
	if diff := cmp.Diff(want, st.Quorum); diff != "" {
		t.Errorf("quorum (-want +got):\n%s", diff)
	}
	require.NotNil(t, st.Takeover)
	assert.EqualValues(t, 2000, st.Takeover.DeadlineMillis)
	assert.Len(t, st.Takeover.Awaited, 2)
	assert.EqualValues(t, 910, st.Takeover.StartedMillis)
	assert.EqualValues(t, 7, st.Takeover.Term)
	assert.Equal(t, []adminapi.LeaderChange{{
		Term: 7, Index: 1, NodeID: "n2", Address: "b:7077", TimeMillis: 900, Reason: "first",
	}}, st.LeaderChanges)
}

// A voter that cannot write its log is reachable but acknowledges nothing, so the quorum must not depend on it.
func TestUnwritableVoterReducesTolerance(t *testing.T) {
	n := newNode()
	n.set(func(s *node.Status) {
		for i := range s.Peers {
			s.Peers[i].Connected, s.Peers[i].LastContact = true, 0
			s.Peers[i].Unwritable = s.Peers[i].NodeID == "n2"
		}
	})
	b := newBackend(n, leader.Status{})
	q := b.Status().Quorum
	assert.Equal(t, 3, q.Voters)
	assert.Equal(t, 3, q.Reachable)
	assert.Equal(t, 2, q.Writable)
	assert.Zero(t, q.Tolerance)
	assert.Contains(t, q.Text(), "tolerance left 0; cannot write: b:7077")
	_, err := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: "n3"})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "removing a voter that the quorum needs: %v", err)
	n.set(func(s *node.Status) {
		for i := range s.Peers {
			s.Peers[i].Unwritable = s.Peers[i].NodeID == s.NodeID
		}
	})
	q = b.Status().Quorum
	assert.Equal(t, 2, q.Writable, "with the leader's own disk unwritable")
	assert.Zero(t, q.Tolerance)
}

func TestStandbyStatus(t *testing.T) {
	n := newNode()
	n.lease = false
	st := newBackend(n, leader.Status{}).Status()
	assert.False(t, st.LeaseValid, "a leader without a lease reports one")
	assert.Equal(t, adminapi.StateStandby, st.State)
	assert.Equal(t, adminapi.RoleLeader, st.Role)
	assert.Nil(t, st.Takeover)
	n.set(func(s *node.Status) {
		s.NodeID, s.Address, s.Role = "n2", "b:7077", node.RoleFollower
	})
	n.lease = true // must not matter on a follower
	st = newBackend(n, leader.Status{Awaited: []leader.Awaited{{Kind: "worker"}}}).Status()
	assert.Equal(t, adminapi.StateStandby, st.State, "a follower")
	assert.False(t, st.LeaseValid, "a follower reports a lease")
	assert.Nil(t, st.Takeover)
	assert.Equal(t, "a:7077", st.Leader.Address)
	for _, p := range st.Quorum.Peers {
		assert.EqualValues(t, adminapi.Unknown, p.Lag, "follower reports a lag for %s", p.Address)
		if p.Address == "a:7077" {
			assert.Equal(t, adminapi.RoleLeader, p.Role)
			assert.EqualValues(t, adminapi.Unknown, p.LastContactMillis)
		}
	}
	n.set(following(""))
	assert.Nil(t, newBackend(n, leader.Status{}).Status().Leader)
}

// populate registers a worker, a running application with one executor, and a failed application.
func populate(t *testing.T, n *fakeNode) (appID, doneID string) {
	t.Helper()
	meta := fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}
	cores, maxCores := 2, 4
	n.apply(t, fsm.LeaderElected{Meta: meta, NodeID: "n1", Settings: fsm.DefaultSettings()})
	n.apply(t, fsm.RegisterWorker{Meta: meta, ID: "worker-1", Host: "h", Port: 9,
		Address: fsm.Address{Host: "h", Port: 9}, Cores: 8, MemoryMB: 4096,
		WebUIURL: "http://h:8081", WireVersions: 0b11000,
		Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}})
	register := func(port int) string {
		res := n.apply(t, fsm.RegisterApplication{Meta: meta, Name: "Pi", User: "spark", UIURL: "http://d:4040",
			Driver:   fsm.Address{Host: "d", Port: port},
			MaxCores: &maxCores, DefaultCores: fsm.UnlimitedCores, Payload: []byte{1}, WireVersions: 0b10000,
			DefaultProfile: fsm.Profile{
				Cores: &cores, MemoryMB: 1024, Resources: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}},
			}})
		return res.(fsm.RegisterApplicationResult).AppID
	}
	doneID = register(1)
	n.apply(t, fsm.FinishApplication{
		Meta: fsm.Meta{NowMillis: 700}, AppID: doneID, State: fsm.AppFailed, Reason: "driver gone",
	})
	appID = register(2)
	n.apply(t, fsm.PlaceExecutors{Meta: meta,
		Placements: []fsm.Placement{{AppID: appID, WorkerID: "worker-1", Cores: 2, MemoryMB: 1024,
			Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"1"}}}}}})
	return appID, doneID
}

func TestTables(t *testing.T) {
	n := newNode()
	appID, doneID := populate(t, n)
	b := newBackend(n, leader.Status{
		LastHeartbeats: map[string]time.Time{"worker-1": time.UnixMilli(999)},
		WorkerNotes:    map[string]string{"worker-1": "note"},
	})
	c := b.Cluster()
	wantWorkers := []adminapi.Worker{{ID: "worker-1", Host: "h", Port: 9, WebURL: "http://h:8081", State: "ALIVE",
		Cores: 8, CoresUsed: 2, MemoryMB: 4096,
		MemoryUsedMB: 1024, Executors: 1, LastHeartbeatMillis: 999, RegisteredMillis: 600,
		WireVersion: "DE", Note: "note",
		Resources: []adminapi.Resource{{Name: "gpu", Addresses: []string{"0", "1"}, UsedAddresses: []string{"1"}}}}}
	if diff := cmp.Diff(wantWorkers, c.Workers); diff != "" {
		t.Errorf("workers (-want +got):\n%s", diff)
	}
	app := adminapi.App{ID: appID, Name: "Pi", User: "spark", State: "RUNNING", Active: true, Cores: 2, MaxCores: 4,
		Executors: 1, MemoryPerExecutorMB: 1024,
		CoresPerExecutor: 2, Resources: []adminapi.ResourceRequest{{Name: "gpu", Amount: 1}}, UIURL: "http://d:4040",
		DriverAddress: "d:2", StartMillis: 600,
		WireVersion: "E", MemoryMB: 1024, SharingUser: "spark"}
	done := app
	done.MemoryMB = 0
	done.ID, done.State, done.Active, done.Cores, done.Executors, done.DriverAddress = doneID, "FAILED",
		false, 0, 0, "d:1"
	done.EndMillis, done.EndReason = 700, "driver gone"
	if diff := cmp.Diff([]adminapi.App{app, done}, c.Apps); diff != "" {
		t.Errorf("applications (-want +got):\n%s", diff)
	}
	wantExecutors := []adminapi.Executor{{
		AppID: appID, ID: 0, WorkerID: "worker-1", Worker: "h:9", State: "LAUNCHING", Cores: 2, MemoryMB: 1024,
		StartMillis: 600,
	}}
	for _, id := range []string{"", appID} {
		if diff := cmp.Diff(wantExecutors, b.Executors(id)); diff != "" {
			t.Errorf("executors of %q (-want +got):\n%s", id, diff)
		}
	}
	assert.Empty(t, b.Executors("app-no"), "executors of an unknown application")
	n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 800}, ID: "worker-1", Reason: "no heartbeat"})
	c = newBackend(n, leader.Status{}).Cluster()
	w := c.Workers[0]
	assert.Equal(t, "DEAD", w.State, "a dead worker")
	assert.Equal(t, "no heartbeat", w.Note)
	assert.Zero(t, w.LastHeartbeatMillis)
}

func TestTransfer(t *testing.T) {
	moved := func(n *fakeNode, target string) error {
		if target == "" {
			target = "n2"
		}
		n.set(following(target))
		n.set(func(s *node.Status) { s.Term++ })
		return nil
	}
	for _, to := range []string{"", "n2", "b:7077"} {
		n := newNode()
		n.onTransfer = moved
		got, err := newBackend(n, leader.Status{}).TransferLeadership(t.Context(), adminapi.TransferRequest{To: to})
		require.NoError(t, err, "to %q", to)
		assert.Equal(t, adminapi.Leader{NodeID: "n2", Address: "b:7077", WebURL: "http://b:8080"}, got.To, "to %q", to)
		assert.EqualValues(t, 8, got.Term, "to %q", to)
		assert.Equal(t, "a:7077", got.From.Address, "to %q", to)
	}
	never := func(*fakeNode, string) error { t.Error("unexpected transfer"); return nil }
	for _, c := range []struct {
		to     string
		change func(*node.Status)
		want   string
	}{
		{"n1", nil, adminapi.CodeRefused},
		{"n3", nil, adminapi.CodeRefused}, // unreachable
		{"n9", nil, adminapi.CodeNotFound},
		{"n2", func(s *node.Status) { s.Peers[2].Voter = false }, adminapi.CodeRefused},
		{"", func(s *node.Status) { s.Peers[2].Connected, s.Peers[2].LastContact = false, -1 }, adminapi.CodeRefused},
		{"n2", func(s *node.Status) { s.Peers[2].OutOfSync = "behind" }, adminapi.CodeRefused},
		{"n2", following("n3"), adminapi.CodeNotLeader},
		{"n2", following(""), adminapi.CodeNoLeader},
	} {
		n := newNode()
		n.onTransfer = never
		if c.change != nil {
			n.set(c.change)
		}
		_, err := newBackend(n, leader.Status{}).TransferLeadership(t.Context(), adminapi.TransferRequest{To: c.to})
		assert.Equal(t, c.want, adminapi.ErrorCode(err), "to %q: %v", c.to, err)
	}
	n := newNode()
	n.onTransfer = never
	got, err := newBackend(n, leader.Status{}).TransferLeadership(t.Context(), adminapi.TransferRequest{To: "n2",
		DryRun: true})
	require.NoError(t, err)
	assert.True(t, got.DryRun, "dry run: DryRun")
	assert.Equal(t, "n2", got.To.NodeID)
	assert.EqualValues(t, 7, got.Term)
	n.onTransfer = func(*fakeNode, string) error { return errors.New("the target is behind") }
	_, err = newBackend(n, leader.Status{}).TransferLeadership(t.Context(), adminapi.TransferRequest{})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err))
	assert.ErrorContains(t, err, "behind")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	n.onTransfer = func(*fakeNode, string) error { return nil } // steps down, but no new leader appears
	_, err = newBackend(n, leader.Status{}).TransferLeadership(ctx, adminapi.TransferRequest{})
	assert.Equal(t, adminapi.CodeTimeout, adminapi.ErrorCode(err), "error: %v", err)
}

func TestMetrics(t *testing.T) {
	n := newNode()
	populate(t, n)
	reg := prometheus.NewPedanticRegistry()
	m := NewMetrics(reg, newBackend(n, leader.Status{Awaited: []leader.Awaited{{Kind: "app"}}}))
	m.Applied(time.Millisecond)
	m.DecodeError("frame")
	m.ConnectionOpened("spark")
	m.ConnectionOpened("spark")
	m.ConnectionClosed("spark")
	m.Committed("RegisterWorker", time.Millisecond)
	want := `
raftmaster_alive 1
raftmaster_applied_index 99
raftmaster_apps{state="COMPLETED"} 1
raftmaster_apps{state="RUNNING"} 1
raftmaster_apps{state="WAITING"} 0
raftmaster_commit_index 100
raftmaster_connections{kind="internal"} 0
raftmaster_connections{kind="spark"} 1
raftmaster_cores 8
raftmaster_cores_used 2
raftmaster_decode_errors_total{reason="frame"} 1
raftmaster_executors{state="LAUNCHING"} 1
raftmaster_executors{state="RUNNING"} 0
raftmaster_leader_changes_total 1
raftmaster_memory_used_bytes 1.073741824e+09
raftmaster_peer_lag_entries{peer="c:7077"} 50
raftmaster_peer_last_contact_seconds{peer="b:7077"} 0.012
raftmaster_quorum_reachable_voters 2
raftmaster_quorum_tolerance 0
raftmaster_quorum_voters 3
raftmaster_ready 1
raftmaster_role{role="follower"} 0
raftmaster_role{role="leader"} 1
raftmaster_takeover_awaited_peers 1
raftmaster_term 7
raftmaster_workers{state="ALIVE"} 1
raftmaster_workers{state="DEAD"} 0
raftmaster_apply_duration_seconds_count 1
raftmaster_commit_duration_seconds_count{command="RegisterWorker"} 1
raftmaster_info{address="a:7077",cluster_id="c1",node_id="n1",version="1.0"} 1
`
	got := gather(t, reg)
	for _, line := range strings.Split(strings.TrimSpace(want), "\n") {
		assert.Contains(t, got, "\n"+line+"\n")
	}
	problems, err := promlint.New(strings.NewReader(got)).Lint()
	require.NoError(t, err)
	assert.Empty(t, problems)
}

// Peers choose the class names, and must not be able to flood or break the metrics with them.
func TestDecodeErrorLabelsAreBounded(t *testing.T) {
	reg := prometheus.NewPedanticRegistry()
	m := NewMetrics(reg, newBackend(newNode(), leader.Status{}))
	for _, bad := range []string{"", "a\xffb", "x\ny", "ünïcode", strings.Repeat("x", 1000), `quote"`} {
		m.DecodeError(bad)
	}
	for i := range 1000 {
		m.DecodeError(fmt.Sprintf("org.evil.Class%d", i))
	}
	got := gather(t, reg)
	assert.Equal(t, maxReasons+1, strings.Count(got, "raftmaster_decode_errors_total{"),
		"label values, including %q", otherReason)
	want := fmt.Sprintf("raftmaster_decode_errors_total{reason=\"other\"} %d\n", 1000-(maxReasons-2)+6)
	assert.Contains(t, got, want)
}
