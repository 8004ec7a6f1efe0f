package peerui

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// process is a Prober that finds a Spark process with these endpoints at every address, or none if there are none.
type process []string

func (p process) Probe(_ sparkmsg.Address, endpoint string, _ time.Duration, done func(sparkrpc.ProbeResult)) {
	switch {
	case len(p) == 0:
		done(sparkrpc.ProbeRefused)
	case slices.Contains(p, endpoint):
		done(sparkrpc.ProbeTrue)
	default:
		done(sparkrpc.ProbeFalse)
	}
}

// A peer that registers through a relay can name the relay's port, where the master itself answers.
func TestAMasterAtAnUnlistedAddressIsNoPeer(t *testing.T) {
	for name, c := range map[string]struct {
		process process
		want    bool
	}{
		"worker":  {process{sparkrpc.VerifierEndpoint, "Worker"}, true},
		"driver":  {process{sparkrpc.VerifierEndpoint, "AppClient"}, true},
		"master":  {process{sparkrpc.VerifierEndpoint, "Master"}, false},
		"nothing": {nil, false},
	} {
		spark := &sparkAddresses{rpc: c.process, known: map[netip.AddrPort]bool{}}
		assert.Equal(t, c.want, spark.contains(t.Context(), netip.MustParseAddrPort("127.0.0.1:7500")), name)
	}
}
