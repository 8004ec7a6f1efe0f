package hosts

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnLoopback(t *testing.T) {
	at := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 7077} }
	for _, c := range []struct {
		bound net.Addr
		want  bool
	}{
		{at("127.0.1.1"), true}, {at("::1"), true}, {at("10.0.0.1"), false}, {at("0.0.0.0"), false},
		{&net.UnixAddr{Name: "x"}, false},
	} {
		assert.Equal(t, c.want, OnLoopback(c.bound), "%s", c.bound)
	}
}

func TestFirstRemoteHost(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		ip, ok := map[string]string{"here": "127.0.1.2", "there": "10.0.0.2", "mapped": "::ffff:127.0.0.3"}[host]
		if !ok {
			return nil, errors.New("no name server")
		}
		return []netip.Addr{netip.MustParseAddr(ip)}, nil
	}
	for want, others := range map[string][]string{
		"":              {"here", "mapped", "unknown", "127.0.0.9", "0.0.0.0", "[::1]"},
		"there":         {"here", "unknown", "there", "10.0.0.3"},
		"10.0.0.3":      {"10.0.0.3"},
		"[2001:db8::1]": {"[::1]", "[2001:db8::1]"},
	} {
		assert.Equal(t, want, FirstRemoteHost(t.Context(), lookup, others), "%q", others)
	}
}
