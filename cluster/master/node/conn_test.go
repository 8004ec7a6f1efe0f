package node

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/limit"
	"raftmaster/transport/raftnet"
)

// holdConn opens a connection and keeps it open until the test ends or the master closes it.
func holdConn(t *testing.T, addr string, h raftnet.Hello) {
	t.Helper()
	conn, _, err := raftnet.Network{}.Dial(t.Context(), addr, h)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	if h.Kind == raftnet.KindWatch { // needs pings; it ends with an error either way
		go func() {
			_ = (&watchConn{conn: conn}).run(t.Context(), func() *raftnet.Report { return nil },
				func(raftnet.WatchMessage) {})
		}()
	}
}

// A peer that knows the handshake cannot hold an unlimited number of connections.
func TestPeerConnectionsAreLimited(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	for kind, tc := range map[raftnet.Kind]struct {
		limiter *limit.Limiter
		max     int
	}{
		raftnet.KindWatch: {m.node.conns.watches, maxWatchConnsPerNode},
		raftnet.KindRaft:  {m.node.conns.rafts, maxRaftConnsPerNode},
		raftnet.KindProbe: {m.node.conns.handshakes, 0},
	} {
		for range tc.max + 10 {
			holdConn(t, m.addr, m.hello(kind, "flood", m.addr))
		}
		eventually.True(t, fmt.Sprint(tc.max, " connections of kind ", kind), func() bool {
			return m.node.conns.handshakes.Len() == 0 && tc.limiter.Len() == tc.max
		})
	}
	c.propose()
}

func TestMemberConnectionSurvivesFlood(t *testing.T) {
	t.Parallel()
	for range 3 {
		if floodBesideMember(t) {
			return
		}
	}
	t.Fatal("the member lost its connection in every attempt")
}

// floodBesideMember floods a master of a new cluster, and reports whether the other's connection stayed open. On a busy
// machine a late ping can close it too, so only its eviction fails the test at once.
func floodBesideMember(t *testing.T) (survived bool) {
	c := startAll(t, 2, nil)
	f, l := c.members[0], c.members[1]
	c.propose()
	f.kill() // its first connection dates from before it was a member
	f.start()
	var before *watchConn
	eventually.True(t, "the member's connection", func() bool {
		before = f.node.peers.get(l.addr).conn
		return before != nil
	})
	for i := range maxWatchConns + 5 {
		holdConn(t, l.addr, l.hello(raftnet.KindWatch, fmt.Sprint("flood", i), l.addr))
	}
	eventually.True(t, "an eviction", func() bool { return l.logged("peer connection limit reached") })
	// Only the first eviction is logged. Without its exemption, the member's connection would go first, as the oldest.
	evicted := l.logged("peer connection limit reached", before.conn.LocalAddr().String())
	require.False(t, evicted, "a member's connection was evicted for a non-member's")
	return f.node.peers.get(l.addr).conn == before
}

func TestHandshakeSurvivesFloodFromOtherAddresses(t *testing.T) {
	const member = "192.0.2.1"
	for name, flooder := range map[string]func(int) string{
		"one address":    func(int) string { return "198.51.100.1" },
		"many addresses": func(i int) string { return fmt.Sprint("198.51.100.", i) },
	} {
		cs := newConnections(&env{
			cfg: Config{MaxHandshakes: MaxHandshakes, ClusterIPs: []string{member}}, log: hclog.NewNullLogger(),
		}, nil, nil, nil)
		first := &connFrom{ip: member}
		cs.handshakes.Admit(first)
		for i := range 140 {
			cs.handshakes.Admit(&connFrom{ip: flooder(i)})
		}
		assert.False(t, first.closed, "%s: the member was evicted", name)
		assert.Equal(t, MaxHandshakes, cs.handshakes.Len(), "%s: handshakes", name)
	}
}

type connFrom struct {
	net.Conn
	ip     string
	closed bool
}

func (c *connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip)} }

func (c *connFrom) Close() error {
	c.closed = true
	return nil
}

func TestStalledHandshakesDoNotLockOutMembers(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l := c.leader()
	for range 2 * MaxHandshakes {
		conn, err := net.Dial("tcp", l.addr)
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		_, err = conn.Write([]byte{raftnet.Magic})
		require.NoError(t, err)
	}
	f := c.followers()[0]
	f.kill()
	f.start()
	c.propose()
	c.converge()
}

// Every dial comes from a new port, but a refused master causes one log line per minute. All refusals are counted.
func TestRefusalsAreThrottledAndCounted(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	foreign := m.hello(raftnet.KindWatch, "n", "far:7077")
	foreign.ClusterID = "another"
	for range 20 {
		_, err := handshake(t, nil, m.addr, foreign)
		require.Equal(t, raftnet.RefusedOtherCluster, raftnet.CodeOf(err), "error: %v", err)
	}
	eventually.True(t, "the counter", func() bool { return m.node.Status().RefusedConnections == 20 })
	assert.Equal(t, 1, strings.Count(m.logs.String(), "connection between masters refused"), "log lines")
}
