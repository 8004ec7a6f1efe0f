package master_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
)

// CheckLoop fails while the leader service is blocked and succeeds again afterwards.
func TestCheckLoopDetectsHungLeaderService(t *testing.T) {
	t.Parallel()
	s := start(t, 1).leader().Server()
	assert.Regexp(t, `^leading, term `, s.StatusLine(), "status line")
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	require.NoError(t, s.CheckLoop(ctx))
	release := make(chan struct{})
	s.Service().Post(func() { <-release })
	short, stop := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer stop()
	assert.ErrorIs(t, s.CheckLoop(short), context.DeadlineExceeded, "blocked loop")
	close(release)
	assert.NoError(t, s.CheckLoop(ctx))
}

// Without another voter, a stuck master remains the Raft leader. It must not pass for ALIVE, and must still stop.
func TestStuckMasterFailsItsProbesAndStops(t *testing.T) {
	slow(t)
	t.Parallel()
	m := start(t, 1, harness.WithFailoverTimeout(500*time.Millisecond)).leader()
	s := m.Server()
	s.Service().Post(func() { <-t.Context().Done() })
	eventually.True(t, "the alarm", func() bool { return s.Brief().CannotServe() != "" })

	for _, path := range []string{"/healthz", "/readyz", "/leader"} {
		require.Error(t, new(adminapi.Client).Get(t.Context(), m.WebURL(), path, new([]byte)), path)
	}
	require.Contains(t, adminapi.Summarize(s.Brief()).Next, "event loop stands still")
	_, err := s.Service().DriverStatus(t.Context(), "driver-1")
	require.ErrorAs(t, err, new(*leader.NotLeaderError))
	m.Stop()
}
