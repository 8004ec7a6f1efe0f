package sparkrpc

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

func TestLargeMasterStateNeedsItsLimit(t *testing.T) {
	state := &sparkmsg.MasterStateResponse{Workers: make([]sparkmsg.WorkerInfo, 10_000)}
	for i := range state.Workers {
		state.Workers[i].WebUIAddress = strings.Repeat("x", 2000) // in total more than a trusted frame
	}
	master := serve(t, func(c *Config) { c.Limits.MaxReplyQueueBytes = 64 << 20 })
	master.rec.mu.Lock()
	master.rec.onAsk = func(_ *Conn, _ Inbound, reply func(sparkmsg.Message, error)) {
		reply(&sparkmsg.ForWireVersion{Message: state, WireVersion: sparkmsg.WireB}, nil)
	}
	master.rec.mu.Unlock()
	to := frame.Address{Host: "127.0.0.1", Port: int32(netip.MustParseAddrPort(master.addr).Port())}

	for limit, want := range map[int]error{0: ErrConnClosed, sparkmsg.MaxMasterState: nil} {
		tool := serve(t, func(c *Config) { c.Limits.MaxMasterState = limit })
		done := make(chan error, 1)
		tool.Ask(to, "Master", sparkmsg.WireB, &sparkmsg.RequestMasterState{}, testTimeout,
			func(_ sparkmsg.Message, err error) { done <- err })
		assert.ErrorIs(t, <-done, want, "limit %d", limit)
	}
}
