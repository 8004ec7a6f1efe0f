package raftnet

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Votes may be requested for TimeoutNowTTL after a TimeoutNow request has arrived. An injected request does not expire.
func TestTimeoutNowExpires(t *testing.T) {
	const ttl = time.Minute
	var elapsed atomic.Int64
	a := newEndpoint(t, "a")
	b := newEndpoint(t, "b", func(cfg *TransportConfig) {
		cfg.TimeoutNowTTL = ttl
		cfg.Now = func() time.Duration { return BootTime() + time.Duration(elapsed.Load()) }
	})
	a.respond(t, func(any) any { return struct{}{} })
	b.respond(t, func(any) any { return struct{}{} })
	requestVote := func(transfer bool) error {
		req := &raft.RequestVoteRequest{LeadershipTransfer: transfer}
		return b.trans.RequestVote("a", raft.ServerAddress(a.addr), req, &raft.RequestVoteResponse{})
	}
	require.NoError(t, a.timeoutNow(b))
	assert.NoError(t, requestVote(true), "right after the request")
	elapsed.Add(int64(ttl) + 1)
	assert.ErrorIs(t, requestVote(true), ErrStaleTimeoutNow, "after the TTL")
	assert.NoError(t, requestVote(false), "ordinary election")
	require.NoError(t, b.trans.InjectTimeoutNow(0))
	elapsed.Add(int64(ttl) + 1)
	assert.NoError(t, requestVote(true), "after an injected request")
	require.NoError(t, a.timeoutNow(b))
	assert.NoError(t, requestVote(true), "after a new request")
}

// Another node may win an election before Raft gets to a TimeoutNow request, which would then depose the new leader.
func TestTimeoutNowIsBoundToTerm(t *testing.T) {
	for name, tc := range map[string]struct {
		busy    bool // an earlier RPC changes the term
		inspect bool // the term changes during Inspect
		ok      bool
	}{
		"same term":        {ok: true},
		"Raft was busy":    {busy: true},
		"Inspect was slow": {inspect: true},
	} {
		t.Run(name, func(t *testing.T) {
			var term, delivered atomic.Uint64
			term.Store(7)
			a := newEndpoint(t, "a")
			b := newEndpoint(t, "b", func(cfg *TransportConfig) {
				cfg.State = func() (raft.RaftState, uint64) { return raft.Follower, term.Load() }
				cfg.Inspect = func(any) error {
					if tc.inspect {
						term.Store(8)
					}
					return nil
				}
			})
			b.respond(t, func(request any) any {
				if _, ok := request.(*raft.TimeoutNowRequest); ok {
					delivered.Add(1)
				} else if tc.busy {
					term.Store(8)
				}
				return struct{}{}
			})
			if tc.ok {
				assert.NoError(t, a.timeoutNow(b), "from the leader")
				assert.NoError(t, b.trans.InjectTimeoutNow(8), "injected")
				assert.EqualValues(t, 2, delivered.Load(), "requests that Raft received")
			} else {
				assert.ErrorContains(t, a.timeoutNow(b), ErrStaleTimeoutNow.Error(), "from the leader")
				assert.ErrorIs(t, b.trans.InjectTimeoutNow(8), ErrStaleTimeoutNow, "injected")
				assert.Zero(t, delivered.Load(), "requests that Raft received")
			}
			assert.NoError(t, b.trans.InjectTimeoutNow(0), "injected for any term")
		})
	}
}

// A heartbeat with a new term must be handled by Raft's main goroutine.
func TestHeartbeatFastPathRequiresSameTerm(t *testing.T) {
	a := newEndpoint(t, "a", func(cfg *TransportConfig) {
		cfg.Replicating = func(raft.ServerID, uint64) bool { return true }
	})
	b := newEndpoint(t, "b", func(cfg *TransportConfig) {
		cfg.State = func() (raft.RaftState, uint64) { return raft.Follower, 7 }
	})
	var passed, queued atomic.Int32
	b.trans.SetHeartbeatHandler(func(rpc raft.RPC) {
		passed.Add(1)
		rpc.Respond(struct{}{}, nil)
	})
	b.respond(t, func(any) any {
		queued.Add(1)
		return struct{}{}
	})
	for term, want := range map[uint64]*atomic.Int32{7: &passed, 8: &queued} {
		before := want.Load()
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte("a"), Addr: []byte(a.addr)}, Term: term}
		err := a.trans.AppendEntries("b", raft.ServerAddress(b.addr), req, &raft.AppendEntriesResponse{})
		require.NoError(t, err)
		assert.Equal(t, before+1, want.Load(),
			"term %d: %d on the fast path, %d queued", term, passed.Load(), queued.Load())
	}
}

// Raft rejects writes while a TimeoutNow request is pending, so a paused target must not block it for a whole RPC
// timeout.
func TestTimeoutNowDoesNotWaitForPausedTarget(t *testing.T) {
	a := newEndpoint(t, "a", func(cfg *TransportConfig) { cfg.TimeoutNowTTL = 20 * time.Millisecond })
	b := newEndpoint(t, "b") // never consumes its RPCs
	assert.ErrorIs(t, a.timeoutNow(b), errTargetTimeout)
}
