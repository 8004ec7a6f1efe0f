package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/certtest"
	"raftmaster/transport/raftnet"
)

func TestImplausibleTermIsRejected(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	in := m.node.instance.Load()
	before := in.raft.CurrentTerm()
	for _, ahead := range []uint64{maxTermLead + 1, 1 << 40, ^uint64(0) - before} {
		term := before + ahead
		for kind, err := range forgeRaftRequests(t, nil, m, m.hello(raftnet.KindRaft, "forger", m.addr), term) {
			// Raft's RPCs carry errors as text
			assert.ErrorContains(t, err, errTermTooFar.Error(), "%s with term %d", kind, term)
		}
	}
	assert.Equal(t, before, in.raft.CurrentTerm(), "term")
	assert.True(t, m.node.LeaseValid(), "the leader lost its lease")
	assert.Equal(t, 1, strings.Count(m.logs.String(), "rejected Raft request"), "log lines")
	assert.NoError(t, m.node.workarounds.checkTerm(in, &raft.RequestVoteRequest{Term: before + maxTermLead}),
		"a term at the limit")
}

// serveHello responds to every handshake at addr with hello.
func serveHello(t *testing.T, addr string, hello raftnet.Hello) {
	t.Helper()
	ln, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	var served sync.WaitGroup
	served.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			served.Go(func() {
				defer c.Close()
				// The node under test may close the connection at any time.
				_, _, _ = raftnet.Network{}.Accept(c, func(raftnet.Hello) raftnet.Hello { return hello })
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		served.Wait()
	})
}

func TestNewNodeJoinsOnlyConfirmedLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	m, down, listed := c.members[0], c.list[1], c.list[2]
	m.start()
	leader := m.hello(raftnet.KindRaft, "leader", listed)
	leader.ClusterID = "cluster"
	serveHello(t, listed, leader)
	leader.Target = m.node.NodeID()
	for name, edit := range map[string]func(*raftnet.Hello){
		"unlisted address": func(h *raftnet.Hello) { h.Address = "127.0.0.1:1" },
		"own address":      func(h *raftnet.Hello) { h.Address = m.addr },
		"address is down":  func(h *raftnet.Hello) { h.Address = down },
		"no address":       func(h *raftnet.Hello) { h.Address = "" },
		"another node":     func(h *raftnet.Hello) { h.NodeID = "forged" },
		"another cluster":  func(h *raftnet.Hello) { h.ClusterID = "forged" },
	} {
		h := leader
		edit(&h)
		_, err := handshake(t, nil, m.addr, h)
		require.Equal(t, raftnet.RefusedNotJoined, raftnet.CodeOf(err), "%s: %v", name, err)
		require.Empty(t, m.node.ClusterID(), "%s: %v", name, err)
	}
	_, err := handshake(t, nil, m.addr, leader)
	require.NoError(t, err)
	assert.Equal(t, "cluster", m.node.ClusterID(), "the real leader")
}

func TestUnknownAddressIsRefused(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	dial := func(kind raftnet.Kind, nodeID, address string) error {
		_, err := handshake(t, nil, m.addr, m.hello(kind, nodeID, address))
		return err
	}
	for _, kind := range []raftnet.Kind{raftnet.KindRaft, raftnet.KindWatch, raftnet.KindProbe} {
		err := dial(kind, "unknown", "127.0.0.1:1")
		assert.Equal(t, raftnet.RefusedNotMember, raftnet.CodeOf(err), "%s: %v", kind, err)
		assert.NoError(t, dial(kind, "other", m.addr), "%s from a listed address", kind)
	}
	eventually.True(t, "the alarm about a master that keeps dialing", func() bool {
		refused := dial(raftnet.KindWatch, "learner", "127.0.0.1:2") != nil
		return refused && m.alarmed(AlarmPeerRefused, "127.0.0.1:2")
	})
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	require.NoError(t, m.node.AddPeer(ctx, "learner", "127.0.0.1:2", false))
	for _, address := range []string{"127.0.0.1:2", "127.0.0.1:3"} { // a member may have moved
		assert.NoError(t, dial(raftnet.KindWatch, "learner", address), "a member at %s", address)
	}
}

func TestAdviceQuotesArguments(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	eventually.True(t, "the alarm about the refused master", func() bool {
		_, err := handshake(t, nil, m.addr, m.hello(raftnet.KindWatch, "new", "m4$(id):7077"))
		return err != nil && m.alarmed(AlarmPeerRefused, "m4")
	})
	require.True(t, m.alarmed(AlarmPeerRefused, "raftctl peers add 'm4$(id):7077'"), "the address is quoted")
	require.Contains(t, emptyMasterAdvice("a;", "b;", "c:1"), "remove 'a;', then raftctl peers add 'b;@c:1'")
}

func TestCheckResponse(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(local, remote *raftnet.Hello)
		want raftnet.RefusalCode
	}{
		"the target":    {func(_, _ *raftnet.Hello) {}, ""},
		"another node":  {func(_, r *raftnet.Hello) { r.NodeID = "x" }, raftnet.RefusedWrongNode},
		"any node":      {func(l, r *raftnet.Hello) { l.Target, r.NodeID = "", "x" }, ""},
		"other cluster": {func(_, r *raftnet.Hello) { r.ClusterID = "d" }, raftnet.RefusedOtherCluster},
		"alias":         {func(_, r *raftnet.Hello) { r.Address = "alias:1" }, ""},
		"alias while forming": {
			func(l, r *raftnet.Hello) { l.ClusterID, r.Address = "", "alias:1" }, raftnet.RefusedClusterList,
		},
	} {
		local := raftnet.Hello{Kind: raftnet.KindRaft, ClusterID: "c", NodeID: "a", Target: "b"}
		remote := raftnet.Hello{ClusterID: "c", NodeID: "b", Address: "b:1"}
		tc.edit(&local, &remote)
		got := cmp.Or(checkResponse(local, remote, "b:1"), &raftnet.Refusal{})
		assert.Equal(t, tc.want, got.Code, "%s: %s", name, got.Reason)
	}
}

func TestCheckCompatible(t *testing.T) {
	local := raftnet.Hello{
		ClusterID: "c", NodeID: "a", BootID: "1", Cluster: []string{"a:1", "b:1"}, MaxVersion: 2, ClusterVersion: 2,
	}
	for name, tc := range map[string]struct {
		kind raftnet.Kind
		edit func(*raftnet.Hello)
		want raftnet.RefusalCode
	}{
		"member":        {raftnet.KindRaft, func(*raftnet.Hello) {}, ""},
		"unknown kind":  {"other", func(*raftnet.Hello) {}, raftnet.RefusedKind},
		"itself":        {raftnet.KindWatch, func(h *raftnet.Hello) { *h = local }, raftnet.RefusedSelf},
		"copy":          {raftnet.KindWatch, func(h *raftnet.Hello) { h.NodeID = "a" }, raftnet.RefusedDuplicateID},
		"other cluster": {raftnet.KindWatch, func(h *raftnet.Hello) { h.ClusterID = "d" }, raftnet.RefusedOtherCluster},
		"other target":  {raftnet.KindRaft, func(h *raftnet.Hello) { h.Target = "x" }, raftnet.RefusedWrongNode},
		"new, Raft":     {raftnet.KindRaft, func(h *raftnet.Hello) { h.ClusterID = "" }, raftnet.RefusedNotJoined},
		"new, watch":    {raftnet.KindWatch, func(h *raftnet.Hello) { h.ClusterID = "" }, ""},
		"other list":    {raftnet.KindWatch, func(h *raftnet.Hello) { h.Cluster = nil }, ""},
		"new, other list": {
			raftnet.KindWatch, func(h *raftnet.Hello) { h.ClusterID, h.Cluster = "", nil }, raftnet.RefusedClusterList,
		},
		"newer release": {raftnet.KindRaft, func(h *raftnet.Hello) { h.MaxVersion = 3 }, ""},
		"older release": {raftnet.KindRaft, func(h *raftnet.Hello) { h.MaxVersion = 1 }, raftnet.RefusedVersion},
		"newer cluster": {raftnet.KindRaft, func(h *raftnet.Hello) { h.ClusterVersion = 3 }, raftnet.RefusedVersion},
	} {
		remote := local
		remote.NodeID, remote.BootID = "b", "2"
		tc.edit(&remote)
		got := cmp.Or(checkCompatible(tc.kind, local, remote), &raftnet.Refusal{})
		assert.Equal(t, tc.want, got.Code, "%s: %s", name, got.Reason)
	}
}

// A removed master is started again on its old data. It raises an alarm itself. The leader raises one too if the
// address is in its list, and otherwise refuses the connection and logs that.
func TestRemovedMasterIsReported(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, listed := range map[string]bool{"listed": true, "unlisted": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 4)
			for _, m := range c.members[:3] {
				m.edit = withList(c.list[:3]...)
			}
			for _, m := range c.members[:3] {
				m.start()
			}
			old := c.members[3]
			old.start()
			ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
			defer cancel()
			id := old.node.NodeID()
			c.asLeader("the new member", func(n *Node) error { return n.AddPeer(ctx, id, old.addr, true) })
			added := c.propose()
			eventually.True(t, "the new member to catch up", func() bool { return old.has(added) })
			old.kill()
			c.asLeader("the removal", func(n *Node) error { return n.RemovePeer(ctx, id, true) })
			for _, m := range c.members[:3] { // a restart also makes them forget the removed master's address
				m.kill()
				if listed {
					m.edit = nil
				}
				m.start()
			}
			c.propose()
			old.start()
			eventually.True(t, "its own alarm", func() bool {
				return old.alarmed(AlarmRemoved, id) && old.emitted(EventNonMember, id) &&
					old.logged(string(AlarmRemoved))
			})
			eventually.True(t, "the leader's report", func() bool {
				l := c.leader()
				if listed {
					return l.alarmed(AlarmPeerNonMember, old.addr, id) && l.emitted(EventNonMember, old.addr)
				}
				return l.logged("connection between masters refused", old.addr, id) &&
					l.node.Status().RefusedConnections > 0
			})
			old.kill()
			eventually.True(t, "the alarm to clear", func() bool { return !c.leader().alarmed(AlarmPeerNonMember) })
		})
	}
}

// For each way in which TLS can fail, both sides raise an alarm that names the peer and the reason.
func TestAuthenticationFailuresRaiseAlarms(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	ca, other := certtest.New(t, "ca"), certtest.New(t, "other")
	for name, c := range map[string]struct {
		edit               func(*Config)
		atOthers, atFaulty string // in the alarms of the other masters and of the misconfigured one
	}{
		"without TLS":       {func(*Config) {}, "does not use TLS", "requires TLS"},
		"another authority": {secure(other), "invalid peer certificate", "invalid peer certificate"},
		"expired": {func(cfg *Config) {
			cfg.TLS = staticTLS(ca, ca.Issue(func(c *x509.Certificate) {
				c.NotAfter = time.Now().Add(-time.Minute)
			}, hostOf(cfg.Self)), cfg.Self)
		}, "expired", "rejected this master's certificate"},
		"for another host": {func(cfg *Config) {
			cfg.TLS = staticTLS(ca, ca.Issue(nil, "127.0.0.9"), cfg.Self)
		}, "127.0.0.9", "not valid for master"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cl := startAll(t, 3, secure(ca))
			faulty := cl.followers()[0]
			faulty.kill()
			faulty.edit = c.edit
			faulty.start()
			l := cl.leader()
			eventually.True(t, "the leader's alarm", func() bool {
				return l.alarmed(AlarmPeerAuthFailed, faulty.addr, c.atOthers)
			})
			eventually.True(t, "its own alarm", func() bool {
				return faulty.alarmed(AlarmPeerAuthFailed, l.addr, c.atFaulty)
			})
			faulty.kill()
			faulty.edit = secure(ca)
			faulty.start()
			eventually.True(t, "the alarms to clear", func() bool {
				return !cl.leader().alarmed(AlarmPeerAuthFailed) && !faulty.alarmed(AlarmPeerAuthFailed)
			})
		})
	}
}

// A condition must last for two checks, because a master that starts or stops can fail one handshake. The alarm clears
// as soon as the condition does.
func TestPeerAlarmIsDebounced(t *testing.T) {
	t.Parallel()
	m := startAll(t, 1, nil).members[0]
	n := m.node
	a := &admission{ // not driven by the node's own ticker
		env: &n.env, cluster: &n.clusterState, store: n.store, watcher: n.watcher, settings: &n.settings,
		hello: n.hello,
	}
	m.node.peers.add("x:1")
	m.node.peers.update("x:1", func(p *peer) { p.err = raftnet.ErrAuthentication })
	for checks, want := range []int{0, 0, 1} {
		assert.Len(t, a.alarms(), want, "after %d checks", checks)
		a.updateAlarms()
	}
	m.node.peers.update("x:1", func(p *peer) { p.err = nil })
	assert.Empty(t, a.alarms(), "after the condition ended")
}

// A node ID moves to a new address only if the process at the old address is gone.
func TestPeerMovesOnlyAfterExit(t *testing.T) {
	t.Parallel()
	conn := &watchConn{}
	for name, tc := range map[string]struct {
		change  func(*peer)
		contact bool
		boot    string
		moves   bool
	}{
		"still connected":           {func(p *peer) { p.conn = conn }, false, "b2", false},
		"one process, two names":    {func(p *peer) { p.conn = conn }, true, "b1", true},
		"disconnected":              {func(*peer) {}, false, "b2", true},
		"recent Raft contact":       {func(*peer) {}, true, "b2", false},
		"recent contact, exited":    {func(p *peer) { p.exitedBoot = "b1" }, true, "b2", true},
		"recent contact, shut down": {func(p *peer) { p.goodbyeBoot = "b1" }, true, "b2", true},
		"an earlier process exited": {func(p *peer) { p.conn, p.exitedBoot = conn, "b0" }, false, "b2", false},
	} {
		var table peerTable
		table.add("old:1")
		table.add("new:1")
		table.update("old:1", func(p *peer) { p.hello = raftnet.Hello{NodeID: "x", BootID: "b1"} })
		table.update("old:1", tc.change)
		next := &watchConn{remote: raftnet.Hello{NodeID: "x", BootID: tc.boot}}
		err := table.connect("new:1", next, tc.contact)
		at, p := table.byID("x").addr, table.get("new:1")
		if tc.moves {
			assert.NoError(t, err, name)
			assert.Equal(t, "new:1", at, name)
			assert.Same(t, next, p.conn, name)
		} else {
			assert.Equal(t, raftnet.RefusedDuplicateID, raftnet.CodeOf(err), "%s: %v", name, err)
			assert.Equal(t, "old:1", at, name)
			assert.Nil(t, p.conn, name)
		}
	}
}

// A copy of a running master's data directory is started at another address, with a longer list.
func TestCopiedDataDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.converge()
	original := c.followers()[0]
	dir := t.TempDir()
	original.kill()
	require.NoError(t, copyTree(original.dir, dir))
	original.start()
	id := original.node.NodeID()
	others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == original })
	knownAt := func(addr string) bool {
		return !slices.ContainsFunc(others, func(m *member) bool {
			p := m.node.peers.byID(id)
			return p.addr != addr || p.conn == nil
		})
	}
	eventually.True(t, "connections to the restarted original", func() bool {
		return knownAt(original.addr) && !slices.ContainsFunc(others, func(m *member) bool {
			return m.node.peers.byID(id).hello.BootID != original.node.bootID
		})
	})

	addr := newHosts(1)[0]
	copied := &member{
		t: t, c: c, addr: addr, dir: dir, failed: make(map[string]error),
		edit: withList(append(slices.Clone(c.list), addr)...),
	}
	t.Cleanup(copied.kill)
	copied.start()
	for _, m := range append(others, copied) {
		eventually.True(t, "the alarm at "+m.addr, func() bool {
			return m.alarmed(AlarmPeerDuplicateID, id, original.addr, addr)
		})
	}
	for range 3 {
		r := c.propose()
		require.True(t, knownAt(original.addr), "the copy has displaced the original")
		eventually.True(t, "the entry at the original", func() bool { return original.has(r) })
	}
	a := &others[0].node.admission
	assert.True(t, a.isDuplicate(id, addr), "the copy's votes would count")
	assert.False(t, a.isDuplicate(id, original.addr), "the original's votes would not count")

	copied.kill()
	for _, m := range c.running() {
		eventually.True(t, "the alarm to clear at "+m.addr, func() bool { return !m.alarmed(AlarmPeerDuplicateID) })
	}
	// A master that really moves is accepted.
	original.kill()
	copied.dir = original.dir
	copied.start()
	eventually.True(t, "the move", func() bool { return knownAt(addr) })
	r := c.propose()
	eventually.True(t, "the entry at the new address", func() bool { return copied.has(r) })
	for _, m := range others {
		eventually.True(t, "no alarm at "+m.addr, func() bool { return !m.alarmed(AlarmPeerDuplicateID) })
	}
}

// The clone of a machine advertises the original's address. It dials the others, but is never dialed.
func TestCloneAtTheSameAddressIsNoticed(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	original := c.followers()[0]
	others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == original })
	clone := &member{
		t: t, c: c, addr: newHosts(1)[0], dir: t.TempDir(), failed: make(map[string]error),
		edit: func(cfg *Config) { cfg.Self = original.addr },
	}
	t.Cleanup(clone.kill)
	original.kill()
	require.NoError(t, copyTree(original.dir, clone.dir))
	original.start()
	clone.start()
	for _, m := range others {
		eventually.True(t, "the alarm at "+m.addr, func() bool {
			return m.alarmed(AlarmPeerDuplicateID, original.node.NodeID(), original.addr)
		})
	}
	clone.kill()
	for _, m := range others {
		eventually.True(t, "the alarm to clear at "+m.addr, func() bool { return !m.alarmed(AlarmPeerDuplicateID) })
	}
}

// After a power loss, the connections of the previous process stay open for a while, and its last messages may be late.
func TestRestartIsNotTakenForAClone(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(seconds), 0) }
	for name, tc := range map[string]struct {
		connected, heard, accepted int // the first two are of the dialed connection
		boot                       string
		want                       bool
	}{
		"the same process":             {connected: 0, heard: 20, accepted: 0, boot: "dialed"},
		"the dialed process is gone":   {connected: 0, heard: 16, accepted: 15, boot: "other"},
		"the accepted process is gone": {connected: 19, heard: 20, accepted: 0, boot: "other"},
		"both run":                     {connected: 0, heard: 20, accepted: 15, boot: "other", want: true},
	} {
		p := peer{connectedAt: at(tc.connected), heardAt: at(tc.heard), hello: raftnet.Hello{BootID: "dialed"}}
		c := &watchConn{remote: raftnet.Hello{BootID: tc.boot}, acceptedAt: at(tc.accepted)}
		assert.Equal(t, tc.want, p.runsAlongside(c), "%s: runsAlongside", name)
	}
}
