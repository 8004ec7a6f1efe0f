package master_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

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
	if line := s.StatusLine(); !strings.HasPrefix(line, "leading, term ") {
		t.Errorf("status line %q", line)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.CheckLoop(ctx); err != nil {
		t.Fatal(err)
	}
	release := make(chan struct{})
	s.Service().Post(func() { <-release })
	short, stop := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer stop()
	if err := s.CheckLoop(short); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("blocked loop: got %v, want a timeout", err)
	}
	close(release)
	if err := s.CheckLoop(ctx); err != nil {
		t.Error(err)
	}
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
