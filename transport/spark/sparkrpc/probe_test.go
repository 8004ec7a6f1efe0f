package sparkrpc

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/resolve"
	"raftmaster/transport/spark/frame"
)

// A name's last known address may now belong to another Spark process, which lacks the endpoint.
func TestMissingEndpointCountsOnlyAtCurrentAddress(t *testing.T) {
	const slow = 700 * time.Millisecond // after which a dial uses the last known address
	here := []netip.Addr{netip.MustParseAddr("127.0.0.1")}
	for name, c := range map[string]struct {
		delay time.Duration
		addrs []netip.Addr
		err   error
		want  ProbeResult
	}{
		"current":           {0, here, nil, ProbeFalse},
		"slow but current":  {slow, here, nil, ProbeFalse},
		"slow and moved":    {slow, []netip.Addr{netip.MustParseAddr("127.0.0.2")}, nil, ProbeUnreachable},
		"slow no such host": {slow, nil, &net.DNSError{IsNotFound: true}, ProbeUnreachable},
		"server failure":    {0, nil, &net.DNSError{IsTemporary: true}, ProbeUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := &resolve.Resolver{Query: func(context.Context, string, int) ([]netip.Addr, error) {
				time.Sleep(c.delay)
				return c.addrs, c.err
			}}
			to := serve(t, nil).listenAddr(t)
			names.Suggest("worker", to.Host)
			to.Host = "worker"
			s := serve(t, func(cfg *Config) { cfg.Resolver = names })
			result := make(chan ProbeResult, 1)
			s.Probe(to, "Worker", testTimeout, func(r ProbeResult) { result <- r })
			got := <-result
			// If this process was delayed, the answer has come in time, and nothing listens at the new address.
			movedInTime := name == "slow and moved" && got == ProbeRefused
			if got != c.want && !movedInTime {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestMissingEndpointCountsAtIPv6Address(t *testing.T) {
	peer := serve(t, nil)
	s := serve(t, func(cfg *Config) {
		cfg.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) { // The machine may lack IPv6.
			return new(net.Dialer).DialContext(ctx, network, peer.addr)
		}
	})
	result := make(chan ProbeResult, 1)
	s.Probe(frame.Address{Host: "[::1]", Port: 7078}, "Worker", testTimeout, func(r ProbeResult) { result <- r })
	assert.Equal(t, ProbeFalse, <-result)
}
