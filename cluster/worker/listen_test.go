package worker

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
)

// Only a port in use leads to the next port, and every error includes a hint.
func TestListen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	ln, err := listen("127.0.0.1", port, 16)
	require.NoError(t, err, "listen after a port in use")
	assert.NoError(t, ln.Close())
	for name, c := range map[string]struct {
		host  string
		port  int
		wants []string
	}{
		"taken":   {"127.0.0.1", port, []string{"address already in use", "choose another --port"}},
		"foreign": {"192.0.2.77", 20001, []string{"192.0.2.77:20001", "not an address of this machine", "--host"}},
		"unknown": {"nowhere.invalid", 0, []string{"cannot resolve the worker's host", "--host"}},
	} {
		retries := 16
		if name == "taken" {
			retries = 0
		}
		ln, err := listen(c.host, c.port, retries)
		if err == nil {
			t.Errorf("%s: listens at %v", name, ln.Addr())
			assert.NoError(t, ln.Close())
			continue
		}
		for _, want := range c.wants {
			assert.ErrorContains(t, err, want, name)
		}
	}
}

// A worker whose name resolves to loopback in /etc/hosts must not start if a master is on another machine.
func TestUnreachableWorkerIsRejected(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr(map[string]string{"m1": "127.0.1.1", "m2": "10.0.0.2"}[host])}, nil
	}
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 1, 1), Port: 7078}
	s := &config.Worker{Host: "w", Masters: []config.Address{{Host: "m1", Port: 7077}, {Host: "m2", Port: 7077}}}
	_, err := checkReachable(bound, s, lookup)
	assert.ErrorContains(t, err, "w resolves to 127.0.1.1")
	assert.ErrorContains(t, err, "m2")
	s.Host = "127.0.1.1" // an explicit loopback address
	warning, err := checkReachable(bound, s, lookup)
	require.NoError(t, err)
	assert.Contains(t, warning, "is a loopback address, but master m2")
	s.Masters = s.Masters[:1]
	for _, s.Host = range []string{"w", "127.0.1.1"} {
		warning, err := checkReachable(bound, s, lookup)
		require.NoError(t, err, "%s, with the master on the same machine", s.Host)
		assert.Empty(t, warning, "%s, with the master on the same machine", s.Host)
	}
}

func TestMovedPortsAreLogged(t *testing.T) {
	s := settings(t, nil, 1)
	s.PortMaxRetries = 16
	for _, port := range []*int{&s.Port, &s.WebUIPort} {
		taken, err := net.Listen("tcp", net.JoinHostPort(s.Host, "0"))
		require.NoError(t, err)
		defer taken.Close()
		*port = taken.Addr().(*net.TCPAddr).Port
	}
	cfg, sink := newConfig(t, s, "")
	w, err := New(cfg)
	require.NoError(t, err)
	assert.NoError(t, w.Close())
	assert.Equal(t, 2, strings.Count(sink.String(), "configured port is in use"), "warnings:\n%s", sink.String())
	s.WebUIHost = "192.0.2.77"
	_, err = New(cfg)
	assert.ErrorContains(t, err, "bind web UI", "web UI on a foreign address")
	assert.ErrorContains(t, err, "SPARK_LOCAL_IP")
}
