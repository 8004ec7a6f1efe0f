package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Spark's worker joins host and port without adding brackets, and ignores a launch that names another URL.
func TestRPCAddressHasSparksFormOfHost(t *testing.T) {
	for host, want := range map[string]string{
		"fd00::1": "[fd00::1]", "[fd00::1]": "[fd00::1]", "10.0.0.1": "10.0.0.1", "m1": "m1",
	} {
		a := Address{Host: host, Port: 7077}
		assert.Equal(t, want, a.RPC().Host)
		assert.Equal(t, want+":7077", a.String())
	}
}
