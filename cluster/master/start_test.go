package master_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// A failed start explains the cause and leaves no goroutine, port or lock behind.
func TestFailedStartLeavesNothing(t *testing.T) {
	c := start(t, 1)
	running := c.masters[0].Config
	fresh := func() config.Config { return harness.New(t, 1).Masters[0].Config }
	for name, tc := range map[string]struct {
		cfg  func() config.Config
		want []string
		is   error
	}{
		"data directory in use": {func() config.Config {
			cfg := fresh()
			cfg.DataDir = running.DataDir
			return cfg
		}, []string{running.DataDir, "--data-dir"}, raftstore.ErrInUse},
		"busy cluster port": {func() config.Config {
			cfg := fresh()
			cfg.Host = running.Host
			return cfg
		}, []string{running.BindAddress(), "cluster port"}, nil},
		"busy web port": {func() config.Config {
			cfg := fresh()
			cfg.WebUIHost = running.WebUIHost
			return cfg
		}, []string{"MasterUI", "spark.port.maxRetries"}, nil},
		"no token file": {func() config.Config {
			cfg := fresh()
			cfg.AdminTokenFile = filepath.Join(t.TempDir(), "none")
			return cfg
		}, []string{"token file", "none"}, os.ErrNotExist},
		"damaged log": {func() config.Config {
			m := harness.Start(t, 1).Masters[0]
			m.Stop()
			cfg := m.Config
			require.NoError(t, os.WriteFile(filepath.Join(cfg.DataDir, "raft.db"), []byte("not a log"), 0o600))
			return cfg
		}, []string{"raft.db"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := tc.cfg()
			before := goleak.IgnoreCurrent()
			s, err := master.Start(cfg, hclog.NewNullLogger(), "test")
			if err == nil {
				s.Kill()
				t.Fatal("the master started, want an error")
			}
			for _, want := range tc.want {
				assert.ErrorContains(t, err, want)
			}
			if tc.is != nil {
				assert.ErrorIs(t, err, tc.is)
			}
			goleak.VerifyNone(t, before)
			checkReleased(t, cfg, running)
		})
	}
	assert.NotNil(t, c.findLeader(), "the running master was disturbed")
}

// checkReleased verifies that the ports and the lock of cfg are free, except those it shares with the running master.
func checkReleased(t *testing.T, cfg, running config.Config) {
	t.Helper()
	web := config.Address{Host: cfg.WebUIHost, Port: cfg.WebUIPort}.String()
	for _, p := range []struct {
		addr string
		busy bool
	}{{cfg.BindAddress(), cfg.Host == running.Host}, {web, cfg.WebUIHost == running.WebUIHost}} {
		if p.busy {
			continue
		}
		ln, err := net.Listen("tcp", p.addr)
		if err != nil {
			t.Errorf("a port is still taken: %v", err)
			continue
		}
		_ = ln.Close()
	}
	if cfg.DataDir == running.DataDir {
		return
	}
	store, err := raftstore.Open(raftstore.Options{Dir: cfg.DataDir, Logger: hclog.NewNullLogger()})
	assert.NotErrorIs(t, err, raftstore.ErrInUse, "the lock is still held")
	if err == nil {
		_ = store.Close()
	}
}

// A master whose data directory belongs to another cluster is rejected, and the others continue without it.
func TestDataDirectoryOfAnotherCluster(t *testing.T) {
	t.Parallel()
	foreign := start(t, 1)
	dir := foreign.masters[0].Config.DataDir
	theirs := foreign.masters[0].Server().Node().ClusterID()
	foreign.skipChecks = true // it loses its data directory
	foreign.masters[0].Stop()

	c := start(t, 3)
	c.skipChecks = true
	c.settle()
	ours := c.masters[0].Server().Node().ClusterID()
	lost := c.standbys()[0]
	lost.Stop()
	lost.Config.DataDir = dir
	s := lost.Start()
	eventually.True(t, "its log to name both clusters", func() bool {
		return strings.Contains(lost.Log(), ours) && strings.Contains(lost.Log(), theirs)
	})
	eventually.True(t, "the leader to report the peer's problem", func() bool {
		for _, p := range c.leader().Server().Node().Status().Peers {
			if p.Address == lost.String() && strings.Contains(p.Problem, theirs) && strings.Contains(p.Problem, ours) {
				return true
			}
		}
		return false
	})
	// It was a single voter. If it kept running, there would be two leaders.
	select {
	case err := <-s.Fatal():
		assert.ErrorIs(t, err, raftstore.ErrOtherCluster)
		assert.ErrorContains(t, err, dir)
	case <-time.After(eventually.Timeout):
		t.Error("the master keeps running")
	}
	assert.Empty(t, c.leader().Server().Fatal(), "the leader failed too")
}

// Masters with different cluster lists do not form a cluster, and they log the lists.
func TestDifferentClusterLists(t *testing.T) {
	slow(t)
	t.Parallel()
	c := prepare(t, 3)
	c.skipChecks = true
	c.masters[1].Config.Cluster = c.masters[1].Config.Cluster[:2]
	for _, m := range c.masters[:2] {
		m.Start()
	}
	for _, m := range c.masters[:2] {
		eventually.True(t, m.String()+" to log the other list", func() bool {
			return strings.Contains(m.Log(), "differ") && strings.Contains(m.Log(), c.masters[2].String())
		})
		assert.Empty(t, m.Server().Node().ClusterID(), "cluster ID of %s", m)
		assert.False(t, m.IsLeader(), "%s leads", m)
		status, body := m.get("/readyz")
		assert.Equal(t, 503, status, "/readyz: %s", body)
	}
	// With the same list they form a cluster.
	c.masters[1].Stop()
	c.masters[1].Config.Cluster = c.masters[0].Config.Cluster
	c.masters[1].Start()
	c.masters[2].Start()
	c.leader()
	c.settle()
}

// Run returns nil after a graceful stop, and otherwise the first fatal error.
func TestRunResult(t *testing.T) {
	t.Parallel()
	m := &member{harness.New(t, 1).Masters[0]}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- master.Run(ctx, m.Config, m.Logger, "test") }()
	eventually.True(t, "a leader", func() bool { status, _ := m.get("/leader"); return status == 200 })
	cancel()
	assert.NoError(t, <-done)
	diverged := errors.New("diverged")
	err := master.RunWatched(t.Context(), m.Config, m.Logger, "test", func(_ context.Context, s *master.Server) {
		s.Fail(diverged)
		s.Fail(errors.New("a later error"))
	})
	assert.ErrorIs(t, err, diverged)
}

func TestStartWarnsOfTwoMasters(t *testing.T) {
	t.Parallel()
	for masters, warnings := range map[int]int{1: 0, 2: 1, 3: 0, 5: 0} {
		c := prepare(t, masters)
		c.skipChecks = true
		m := c.masters[0]
		m.Start()
		m.Stop()
		assert.Equal(t, warnings, strings.Count(m.Log(), "both are needed"), "%d masters", masters)
		assert.Equal(t, warnings, strings.Count(m.Log(), "add a third"), "%d masters", masters)
	}
}
