package node

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/resolve"
)

// nameServer resolves "IP.test" to IP while it is not broken.
type nameServer struct{ broken atomic.Bool }

func (s *nameServer) query(_ context.Context, host string, _ int) ([]netip.Addr, error) {
	if s.broken.Load() {
		return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr(strings.TrimSuffix(host, ".test"))}, nil
}

func byName(address string) string { return strings.Replace(address, ":", ".test:", 1) }

// use lists the masters by name. Each start of a master begins with an empty memory.
func (s *nameServer) use(cfg *Config) {
	var list []string
	for _, address := range cfg.Cluster {
		list = append(list, byName(address))
	}
	cfg.Cluster = list
	cfg.Self = byName(cfg.Self)
	cfg.Faults.nameCheckInterval = nameRetryInterval
	cfg.Faults.resolver = &resolve.Resolver{Query: s.query}
}

func TestFailoverWithoutNameServer(t *testing.T) {
	t.Parallel()
	var names nameServer
	c := startAll(t, 3, names.use)
	c.propose()
	old := c.leader()
	names.broken.Store(true)
	eventually.True(t, "the alarm", func() bool { return old.alarmed(AlarmNameUnresolved, "no such host") })
	old.kill()
	c.propose()
	l := c.leader()
	assert.True(t, l.logged("starting fast failover"), "the new leader was not elected by fast failover")

	old.start()
	eventually.NoError(t, "the restarted master to learn the leader's address", func() error {
		_, err := old.node.cfg.Faults.resolver.Lookup(t.Context(), hostOf(byName(l.addr)))
		return err
	})
	c.converge()
	names.broken.Store(false)
	eventually.True(t, "watch connections", c.connected)
	eventually.True(t, "the alarm to end", func() bool { return !l.alarmed(AlarmNameUnresolved) })
}

// Kubernetes removes the name of a deleted pod, and may give its address to another master.
func TestLastKnownAddressOfAnotherMasterIsRejected(t *testing.T) {
	t.Parallel()
	var names nameServer
	m := startAll(t, 1, names.use).members[0]
	names.broken.Store(true)
	network := raftnet.Network{Resolver: &resolve.Resolver{Query: names.query}}
	network.Resolver.Suggest("gone.test", hostOf(m.addr))
	remote, err := network.Probe(t.Context(), "gone.test:"+testPort, m.hello(raftnet.KindProbe, "x", byName(m.addr)))
	require.Error(t, err)
	assert.Empty(t, remote.NodeID)
}

func TestRecoveryDoesNotTakeFailedLookupForLostMaster(t *testing.T) {
	check := func(cause *net.DNSError) error {
		return new(RecoverReport).checkProbe(Member{}, raftnet.Hello{}, &net.OpError{Op: "dial", Err: cause})
	}
	assert.ErrorIs(t, check(&net.DNSError{IsTimeout: true}), ErrUnsafe, "dead name server")
	assert.NoError(t, check(&net.DNSError{IsNotFound: true}), "deleted name")
}
