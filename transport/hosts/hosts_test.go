package hosts

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoopbackAndWildcard(t *testing.T) {
	for host, want := range map[string][2]bool{
		"localhost": {true, false}, "LocalHost": {true, false}, "a.localhost": {true, false},
		"localhost.localdomain": {true, false}, "127.0.0.1": {true, false},
		"127.200.3.4": {true, false}, "::1": {true, false}, "[::1]": {true, false}, "::ffff:127.0.0.1": {true, false},
		"0.0.0.0": {false, true}, "::": {false, true}, "[::]": {false, true},
		"": {}, "host": {}, "localhost.example.org": {}, "notlocalhost": {}, "10.0.0.1": {}, "127.1": {},
		"127.0.0.1:80": {},
	} {
		assert.Equal(t, want, [2]bool{Loopback(host), Wildcard(host)}, "%q", host)
	}
}

func TestFormsOfHost(t *testing.T) {
	for bare, bracketed := range map[string]string{
		"fd00::1": "[fd00::1]", "::ffff:10.0.0.1": "[::ffff:10.0.0.1]", "10.0.0.1": "10.0.0.1", "m1": "m1", "": "",
		"m1:7077": "m1:7077",
	} {
		for _, host := range []string{bare, bracketed} {
			assert.Equal(t, bare, Bare(host))
			assert.Equal(t, bracketed, Bracketed(host))
		}
	}
}
