package master

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
)

// Debian resolves a machine's own name to 127.0.1.1. Three masters listening there would wait for each other forever.
func TestLoopbackNameWithRemotePeersFails(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == "b" {
			return []netip.Addr{netip.MustParseAddr("10.0.0.2")}, nil
		}
		return nil, errors.New("no name server")
	}
	cfg := config.Default()
	cfg.Host, cfg.AdvertiseHost, cfg.Port = "a", "a", 7077
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 1, 1), Port: 7077}
	list := func(names ...string) {
		cfg.Cluster = nil
		for _, n := range names {
			cfg.Cluster = append(cfg.Cluster, config.Address{Host: n, Port: 7077})
		}
	}
	list("a", "c", "b")
	_, err := checkReachable(t.Context(), cfg, bound, lookup)
	assert.ErrorIs(t, err, ErrStranded)
	assert.ErrorContains(t, err, "a resolves to 127.0.1.1 on this machine")
	assert.ErrorContains(t, err, "--host 0.0.0.0 --advertise-host a")
	for _, names := range [][]string{{"a"}, {"a", "c"}} { // a single master, and a peer that does not resolve yet
		list(names...)
		warning, err := checkReachable(t.Context(), cfg, bound, lookup)
		require.NoError(t, err, "%q", names)
		assert.Contains(t, warning, "--advertise-host a", "%q", names)
	}
	list("a", "b")
	warning, err := checkReachable(t.Context(), cfg, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, lookup)
	require.NoError(t, err)
	assert.Empty(t, warning)
}

// An explicit loopback --host with remote peers only warns, since the port may be forwarded.
func TestExplicitLoopbackWithRemotePeersWarns(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr(map[string]string{"b": "10.0.0.2", "here": "127.0.0.1"}[host])}, nil
	}
	cfg := config.Default()
	cfg.Host, cfg.AdvertiseHost, cfg.Port = "127.0.0.1", "a", 7077
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7077}
	for other, want := range map[string]string{"b": "--host 127.0.0.1 is a loopback address, but master b is on " +
		"another machine", "here": ""} {
		cfg.Cluster = []config.Address{{Host: "a", Port: 7077}, {Host: other, Port: 7077}}
		warning, err := checkReachable(t.Context(), cfg, bound, lookup)
		require.NoError(t, err, "with peer %s", other)
		if want == "" {
			assert.Empty(t, warning, "with peer %s", other)
		} else {
			assert.Contains(t, warning, want, "with peer %s", other)
		}
	}
}

func TestAdviceToChangeTheAddressWarnsOfAnEmptyStart(t *testing.T) {
	cfg := config.Default()
	cfg.Host = "127.0.0.1"
	cfg.Port = 0
	taken, err := listenCluster(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	defer taken.Close()
	cfg.Port = portOf(taken)
	_, err = listenCluster(t.Context(), cfg, hclog.NewNullLogger())
	assert.ErrorContains(t, err, "--data-dir")
	assert.ErrorContains(t, err, "kill the running jobs")
}
