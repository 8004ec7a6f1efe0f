package master

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/config"
)

// Clients are given a host that they can connect to.
func TestRESTHost(t *testing.T) {
	for _, c := range []struct{ host, advertise, rest, want string }{
		{"0.0.0.0", "a", "0.0.0.0", "a"},
		{"10.0.0.1", "a", "10.0.0.1", "a"},
		{"a", "a", "::", "a"},
		{"a", "a", "[::]", "a"},
		{"a", "a", "127.0.0.1", "127.0.0.1"},
		{"a", "b", "rest.example", "rest.example"},
	} {
		cfg := config.Config{Host: c.host, AdvertiseHost: c.advertise, RESTHost: c.rest}
		assert.Equal(t, c.want, restHost(cfg), "%+v", c)
	}
}
