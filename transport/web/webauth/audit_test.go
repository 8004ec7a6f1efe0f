package webauth

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestClientKey(t *testing.T) {
	for ip, want := range map[string]string{
		"::ffff:10.0.0.1": "10.0.0.1", "10.0.0.1": "10.0.0.1", "2001:db8:1:2:3::4": "2001:db8:1:2::/64",
		"fe80::1%eth0": "fe80::/64", "odd": "odd",
	} {
		assert.Equal(t, want, clientKey(ip), ip)
	}
}
