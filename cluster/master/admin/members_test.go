package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// makeUnreachable disconnects the first peer, n3.
func makeUnreachable(s *node.Status) { s.Peers[0].Connected, s.Peers[0].LastContact = false, -1 }

// newMembershipFixture returns the leader of three healthy masters, and the list of membership calls made to its node.
func newMembershipFixture(t *testing.T, change func(*node.Status)) (*fakeNode, *Backend, *[]string) {
	t.Helper()
	n := newNode()
	n.status.Peers[0].Connected, n.status.Peers[0].LastContact = true, time.Millisecond
	if change != nil {
		change(&n.status)
	}
	calls := &[]string{}
	n.onAdd = func(n *fakeNode, id, address string, voter bool) error {
		*calls = append(*calls, fmt.Sprintf("add %s %s %v", id, address, voter))
		n.set(func(s *node.Status) {
			for i := range s.Peers {
				if s.Peers[i].NodeID == id {
					s.Peers[i].Member, s.Peers[i].Voter = true, voter
					return
				}
			}
			s.Peers = append(s.Peers, node.Peer{
				NodeID: id, Address: address, Member: true, Voter: voter, LastContact: -1,
			})
		})
		return nil
	}
	n.onRemove = func(_ *fakeNode, id string, force bool) error {
		*calls = append(*calls, fmt.Sprintf("remove %s %v", id, force))
		return nil
	}
	return n, newBackend(n, leader.Status{}), calls
}

func TestAddPeerWithoutStateWarnsOfARestart(t *testing.T) {
	_, b, calls := newMembershipFixture(t, nil)
	b.cfg.Ephemeral = true
	_, err := b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: "n4", Address: "d:7077", Voter: true})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err))
	assert.ErrorContains(t, err, "kills the running jobs")
	assert.ErrorContains(t, err, "membership.md#give-a-master-a-data-directory")
	assert.Empty(t, *calls)
}

func TestAddPeerPromotesAfterCatchUp(t *testing.T) { synctest.Test(t, testAddPeerPromotesAfterCatchUp) }

func testAddPeerPromotesAfterCatchUp(t *testing.T) {
	n, b, calls := newMembershipFixture(t, nil)
	req := adminapi.AddPeerRequest{NodeID: "n4", Address: "d:7077", Voter: true, DryRun: true}
	want := adminapi.PeerChange{
		NodeID: "n4", Address: "d:7077", Voter: true, Before: adminapi.NewVotes(3, 3), After: adminapi.NewVotes(4, 4),
		DryRun: true,
	}
	got, err := b.AddPeer(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, want, got, "dry run")
	require.Empty(t, *calls, "calls of a dry run")
	// The new master responds after a while, far behind at first.
	go func() {
		for _, lastIndex := range []uint64{0, 1, 101} {
			time.Sleep(3 * pollInterval)
			n.set(func(s *node.Status) {
				for i := range s.Peers {
					if p := &s.Peers[i]; p.NodeID == "n4" {
						assert.False(t, p.Voter, "promoted before it caught up")
						p.Connected, p.LastContact, p.MatchIndex = true, 0, lastIndex
						if p.OutOfSync = "behind"; lastIndex == s.LastLogIndex {
							p.OutOfSync = ""
						}
					}
				}
			})
		}
	}()
	req.DryRun, want.DryRun, want.Reachable = false, false, true
	got, err = b.AddPeer(t.Context(), req)
	require.NoError(t, err)
	assert.Equal(t, want, got)
	assert.Equal(t, []string{"add n4 d:7077 false", "add n4 d:7077 true"}, *calls)
}

func TestAddPeerTimeoutLeavesNonVoter(t *testing.T) {
	_, b, calls := newMembershipFixture(t, nil)
	_, err := b.AddPeer(t.Context(),
		adminapi.AddPeerRequest{NodeID: "n4", Address: "d:7077", Voter: true, WaitMillis: 30})
	assert.Equal(t, adminapi.CodeTimeout, adminapi.ErrorCode(err))
	assert.ErrorContains(t, err, "raftctl peers promote n4")
	assert.ErrorContains(t, err, "unreachable")
	assert.Equal(t, []string{"add n4 d:7077 false"}, *calls)
	_, err = b.PromotePeer(t.Context(), adminapi.PromotePeerRequest{Peer: "n4"})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "promoting an unreachable member: %v", err)
}

func TestAddPeerRefusals(t *testing.T) {
	fresh := func(p node.Peer) func(*node.Status) {
		return func(s *node.Status) { s.Peers = append(s.Peers, p) }
	}
	for _, c := range []struct {
		id, address string
		voter       bool
		change      func(*node.Status)
		code, text  string
	}{
		{"", "d:7077", true, nil, adminapi.CodeBadRequest, "invalid node ID"},
		{"a b", "d:7077", true, nil, adminapi.CodeBadRequest, "invalid node ID"},
		{"n4", "d", true, nil, adminapi.CodeBadRequest, "host:port"},
		{"n4", ":7077", true, nil, adminapi.CodeBadRequest, "host:port"},
		{"n4", "d:0", true, nil, adminapi.CodeBadRequest, "host:port"},
		{"n4", "d:65536", true, nil, adminapi.CodeBadRequest, "host:port"},
		{"n4", "http://d:80", true, nil, adminapi.CodeBadRequest, "host:port"},
		{"n2", "b:7077", true, nil, adminapi.CodeRefused, "already a voter"},
		{"n2", "d:7077", true, nil, adminapi.CodeRefused, "already a voter"},
		{"n4", "c:7077", true, nil, adminapi.CodeRefused, "raftctl peers remove n3"},
		{"n4", "d:7077", false, fresh(node.Peer{NodeID: "n4", Address: "d:7077", Member: true}), adminapi.CodeRefused,
			"already a non-voter"},
		{"n4", "d:7077", true, fresh(node.Peer{NodeID: "n5", Address: "d:7077", Connected: true}), adminapi.CodeRefused,
			"is n5, not n4"},
		{"n4", "d:7077", true, fresh(node.Peer{NodeID: "n4", Address: "e:7077", Connected: true}),
			adminapi.CodeRefused, "is at e:7077"},
		{"n4", "d:7077", true, fresh(node.Peer{Address: "d:7077", Problem: "refused", LastContact: -1}),
			adminapi.CodeRefused, "start the master there first"},
		{"n4", "d:7077", true, following("n2"), adminapi.CodeNotLeader, "not the leader"},
		{"n4", "d:7077", true, following(""), adminapi.CodeNoLeader, "no leader"},
	} {
		_, b, calls := newMembershipFixture(t, c.change)
		_, err := b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: c.id, Address: c.address, Voter: c.voter})
		assert.Equal(t, c.code, adminapi.ErrorCode(err), "%s@%s", c.id, c.address)
		assert.ErrorContains(t, err, c.text, "%s@%s", c.id, c.address)
		assert.Empty(t, *calls, "%s@%s", c.id, c.address)
	}
}

// A master has lost its disk and restarted with a new ID, while its address still belongs to the old member.
func TestReplaceLostPeer(t *testing.T) {
	lost := func(s *node.Status) {
		makeUnreachable(s)
		s.Peers = append(s.Peers, node.Peer{NodeID: "n9", Address: "c:7077", Connected: true, LastContact: -1})
	}
	_, b, _ := newMembershipFixture(t, lost)
	_, err := b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: "n9", Address: "c:7077", Voter: true})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "adding before the old member is removed: %v", err)
	// The address selects the member, not the new master.
	got, err := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: "c:7077"})
	want := adminapi.PeerChange{
		NodeID: "n3", Address: "c:7077", Voter: true, Before: adminapi.NewVotes(3, 2), After: adminapi.NewVotes(2, 2),
	}
	require.NoError(t, err)
	assert.Equal(t, want, got)
	_, b, calls := newMembershipFixture(t, func(s *node.Status) { lost(s); s.Peers = s.Peers[1:] })
	got, err = b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: "n9", Address: "c:7077"})
	require.NoError(t, err)
	assert.False(t, got.Voter, "Voter")
	assert.True(t, got.Reachable, "Reachable")
	assert.Equal(t, adminapi.NewVotes(2, 2), got.After)
	assert.Len(t, *calls, 1)
}

func TestRemovePeer(t *testing.T) {
	for _, c := range []struct {
		name, peer string
		force      bool
		change     func(*node.Status)
		code, text string
		did        string
	}{
		{"one of three", "n3", false, nil, "", "", "remove n3 false"},
		{"unknown", "n9", false, nil, adminapi.CodeNotFound, `"n9"`, ""},
		{"empty name", "", false, nil, adminapi.CodeNotFound, "", ""},
		{"non-member", "n8", false, func(s *node.Status) {
			s.Peers = append(s.Peers, node.Peer{NodeID: "n8", Address: "x:1"})
		}, adminapi.CodeNotFound, "is not a member", ""},
		{"the leader", "a:7077", false, nil, adminapi.CodeRefused, "raftctl transfer-leadership", ""},
		{"the leader, by force", "n1", true, nil, "", "", "remove n1 true"},
		{"needed for the quorum", "n2", false, makeUnreachable, adminapi.CodeRefused, "would lose its quorum", ""},
		{"a voter that is not in sync does not count", "n2", false, func(s *node.Status) {
			s.Peers[0].OutOfSync = "behind"
		}, adminapi.CodeRefused, "1 of the 2 remaining voters", ""},
		{"a non-voter, while the voters in sync are no majority", "n4", false, func(s *node.Status) {
			s.Peers[0].OutOfSync, s.Peers[2].OutOfSync = "behind", "behind"
			s.Peers = append(s.Peers, node.Peer{NodeID: "n4", Address: "d:7077", Member: true})
		}, adminapi.CodeRefused, "1 of the 3 remaining voters", ""},
		{"forced", "n2", true, makeUnreachable, "", "", "remove n2 true"},
		{"the only voter", "n1", true, func(s *node.Status) {
			s.Peers = s.Peers[1:2]
		}, adminapi.CodeRefused, "only voter", ""},
		{"on a standby", "n3", false, following("n2"), adminapi.CodeNotLeader, "b:7077", ""},
	} {
		_, b, calls := newMembershipFixture(t, c.change)
		for _, dry := range []bool{true, false} {
			_, err := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: c.peer, Force: c.force, DryRun: dry})
			if c.code == "" {
				assert.NoError(t, err, "%s, dry run %t", c.name, dry)
			} else {
				assert.Equal(t, c.code, adminapi.ErrorCode(err), "%s, dry run %t", c.name, dry)
				assert.ErrorContains(t, err, c.text, "%s, dry run %t", c.name, dry)
			}
			if dry {
				assert.Empty(t, *calls, "%s: calls of a dry run", c.name)
			}
		}
		assert.Equal(t, c.did, strings.Join(*calls, ";"), "%s: calls", c.name)
	}
}

// With a real node, a dry run changes nothing and has the same result as the change itself.
func TestDryRunAgreesWithChange(t *testing.T) {
	const self, other = "127.0.0.1:1", "127.0.0.1:2"
	n, err := node.Start(node.Config{
		Cluster: []string{self}, Self: self, DataDir: t.TempDir(), Logger: hclog.NewNullLogger(),
		FailoverTimeout: time.Second, Fatal: func(err error) { t.Errorf("the node halted: %v", err) },
	}, node.Hooks{
		Applied: func([]fsm.Applied) {}, ProposeFailed: func(fsm.Command, error) {}, Restored: func(fsm.View) {},
		Elected: func(uint64) {}, Deposed: func(uint64) {},
	})
	require.NoError(t, err)
	defer n.Kill()
	eventually.True(t, "leadership", n.LeaseValid)
	b := newBackend(newNode(), leader.Status{})
	b.cfg.Node = impatientNode{n}

	type change func(dryRun bool) (adminapi.PeerChange, error)
	add := func(id, address string) change {
		return func(dryRun bool) (adminapi.PeerChange, error) {
			return b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: id, Address: address, DryRun: dryRun})
		}
	}
	remove := func(name string, force bool) change {
		return func(dryRun bool) (adminapi.PeerChange, error) {
			return b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: name, Force: force, DryRun: dryRun})
		}
	}
	for _, step := range []struct {
		name   string
		change change
		code   string
	}{
		{"add an invalid ID", add("a b", other), adminapi.CodeBadRequest},
		{"add at the leader's address", add("n2", self), adminapi.CodeRefused},
		{"add the leader as a non-voter", add(n.NodeID(), self), adminapi.CodeRefused},
		{"add a non-voter", add("n2", other), ""},
		{"add at its address", add("n3", other), adminapi.CodeRefused},
		{"remove the only voter", remove(self, true), adminapi.CodeRefused},
		{"remove the non-voter", remove("n2", false), ""},
		{"remove it again", remove("n2", false), adminapi.CodeNotFound},
	} {
		before := n.MemberAddresses()
		planned, dryErr := step.change(true)
		if diff := cmp.Diff(before, n.MemberAddresses()); diff != "" {
			t.Fatalf("%s: the dry run changed the members:\n%s", step.name, diff)
		}
		done, err := step.change(false)
		planned.DryRun = false
		assert.Equal(t, done, planned, "%s: result of the dry run", step.name)
		assert.Equal(t, adminapi.ErrorCode(err), adminapi.ErrorCode(dryErr),
			"%s: error of the dry run: %v", step.name, dryErr)
		assert.Equal(t, step.code, adminapi.ErrorCode(err), "%s: %v", step.name, err)
	}
}

// impatientNode does not wait for masters that will never start.
type impatientNode struct{ *node.Node }

func (impatientNode) AwaitPeer(context.Context, string, string) {}

func TestPromotePeer(t *testing.T) {
	nonVoter := node.Peer{NodeID: "n4", Address: "d:7077", Member: true, Connected: true, MatchIndex: 101}
	for _, c := range []struct {
		name       string
		edit       func(*node.Peer)
		code, text string
	}{
		{"ready", func(*node.Peer) {}, "", ""},
		{"voter", func(p *node.Peer) { p.Voter = true }, adminapi.CodeRefused, "already a voter"},
		{"down", func(p *node.Peer) {
			p.Connected, p.LastContact, p.Problem = false, -1, "refused"
		}, adminapi.CodeRefused, "unreachable (refused)"},
		{"silent", func(p *node.Peer) { p.MatchIndex = 0 }, adminapi.CodeRefused, "no entries acknowledged"},
		{"behind", func(p *node.Peer) { p.MatchIndex, p.OutOfSync = 1, "stuck" }, adminapi.CodeRefused, "499 entries behind"},
		{"non-member", func(p *node.Peer) { p.Member = false }, adminapi.CodeNotFound, "is not a member"},
	} {
		_, b, calls := newMembershipFixture(t, func(s *node.Status) {
			p := nonVoter
			c.edit(&p)
			s.Peers = append(s.Peers, p)
			if c.name == "behind" {
				s.LastLogIndex = 500
			}
		})
		got, err := b.PromotePeer(t.Context(), adminapi.PromotePeerRequest{Peer: "n4", DryRun: true})
		if c.code != "" {
			assert.Equal(t, c.code, adminapi.ErrorCode(err), c.name)
			assert.ErrorContains(t, err, c.text, c.name)
			continue
		}
		require.NoError(t, err, c.name)
		assert.Empty(t, *calls, c.name)
		assert.Equal(t, adminapi.NewVotes(4, 4), got.After, c.name)
		_, err = b.PromotePeer(t.Context(), adminapi.PromotePeerRequest{Peer: "d:7077"})
		assert.NoError(t, err, c.name)
		assert.Equal(t, []string{"add n4 d:7077 true"}, *calls, c.name)
	}
}

func TestOneChangeAtATime(t *testing.T) {
	n, b, calls := newMembershipFixture(t, nil)
	n.onRemove = func(_ *fakeNode, id string, _ bool) error {
		*calls = append(*calls, id)
		_, remove := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: "n2"})
		_, add := b.AddPeer(t.Context(), adminapi.AddPeerRequest{NodeID: "n4", Address: "d:7077"})
		_, promote := b.PromotePeer(t.Context(), adminapi.PromotePeerRequest{Peer: "n2"})
		for _, err := range []error{remove, add, promote} {
			assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "during another change")
			assert.ErrorContains(t, err, "in progress")
		}
		_, err := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: "n2", DryRun: true})
		assert.NoError(t, err, "dry run during a change")
		return nil
	}
	for _, id := range []string{"n3", "n2"} {
		_, err := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: id})
		assert.NoError(t, err, id)
	}
	assert.Equal(t, []string{"n3", "n2"}, *calls)
}

func TestNodeErrorsHaveCodes(t *testing.T) {
	for err, want := range map[error]string{
		node.ErrUnsafe: adminapi.CodeRefused, node.ErrUnknownPeer: adminapi.CodeNotFound,
		node.ErrNotLeader: adminapi.CodeNotLeader, node.ErrTransferring: adminapi.CodeNotLeader,
		node.ErrUnknownOutcome: adminapi.CodeTimeout, context.DeadlineExceeded: adminapi.CodeTimeout,
		node.ErrStorage: adminapi.CodeInternal,
	} {
		n, b, _ := newMembershipFixture(t, nil)
		n.onRemove = func(*fakeNode, string, bool) error { return fmt.Errorf("deep: %w", err) }
		_, got := b.RemovePeer(t.Context(), adminapi.RemovePeerRequest{Peer: "n3"})
		assert.Equal(t, want, adminapi.ErrorCode(got), "code for %q", err)
		assert.ErrorContains(t, got, err.Error())
	}
}

// A member whose address another master has taken is unreachable, however recently it responded.
func TestPeerReachability(t *testing.T) {
	st := node.Status{NodeID: "n1", Address: "a:1", Role: node.RoleLeader, Peers: []node.Peer{
		{NodeID: "n2", Address: "b:1", Connected: true, Member: true, Voter: true, LastContact: time.Millisecond},
		{NodeID: "n3", Address: "c:1", Member: true, Voter: true, LastContact: time.Millisecond},
		{NodeID: "old", Address: "d:1", Member: true, Voter: true, LastContact: time.Millisecond},
		{NodeID: "new", Address: "d:1", Connected: true, LastContact: -1},
		{NodeID: "n5", Address: "e:1", Connected: true, Member: true, LastContact: time.Hour},
	}}
	want := map[string]bool{"n2": true, "n3": true, "old": false, "new": true, "n5": true}
	for _, p := range st.Peers {
		got := peerStatus(p, st)
		assert.Equal(t, want[p.NodeID], got.Reachable, p.NodeID)
		assert.Equal(t, p.Member, got.Member, p.NodeID)
	}
}

func TestPeerWithClosedPortIsUnreachable(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		closedFor, lastContact time.Duration
		reachable              bool
	}{
		"just killed":                     {5 * ms, 20 * ms, false},
		"last message read late":          {20 * ms, 19 * ms, false},
		"responding behind a firewall":    {time.Minute, 50 * ms, true},
		"silent behind a firewall":        {time.Minute, contactWindow, false},
		"only the watch connection broke": {0, time.Second, true},
	} {
		p := node.Peer{Address: "b:1", Member: true, Voter: true, ClosedFor: c.closedFor, LastContact: c.lastContact}
		assert.Equal(t, c.reachable, peerStatus(p, node.Status{NodeID: "n1", Role: node.RoleLeader}).Reachable,
			"%s: reachable", name)
	}
}

func TestStateDigest(t *testing.T) {
	n := newNode()
	n.apply(t, fsm.LeaderElected{Meta: fsm.Meta{NowMillis: 900}, NodeID: "n2", Settings: fsm.DefaultSettings()})
	b := newBackend(n, leader.Status{})
	st := b.Status()
	assert.EqualValues(t, 1, st.StateIndex)
	assert.Equal(t, n.View().Digest().String(), st.StateDigest)
	assert.Empty(t, b.Brief().StateDigest, "Brief computes the digest")
}

// Each election counts once, whichever master won it, unless it happened before this process started.
func TestLeaderChanges(t *testing.T) {
	n := newNode()
	m := NewMetrics(prometheus.NewRegistry(), newBackend(n, leader.Status{})) // started at 500 ms
	for _, step := range []struct {
		terms    []uint64
		atMillis int64
		want     uint64
	}{{nil, 0, 0}, {[]uint64{2, 3, 5}, 499, 0}, {[]uint64{6}, 500, 1}, {nil, 0, 1},
		{[]uint64{7, 9}, 900, 3}, {nil, 0, 3}} {
		for _, term := range step.terms {
			n.index++
			res := n.machine.Apply(n.index, term, fsm.LeaderElected{
				Meta: fsm.Meta{NowMillis: step.atMillis}, NodeID: "n2", Settings: fsm.DefaultSettings(),
			})
			require.NoError(t, res.Err)
		}
		assert.Equal(t, step.want, m.LeaderChanged(), "%+v", step)
	}
}
