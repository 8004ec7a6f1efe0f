package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/cluster/ops/drill"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
)

// runSupervised runs a master process and restarts it whenever it exits, until the end of the test.
func runSupervised(t *testing.T, args ...string) {
	_, log := harness.NewLogger(t, "master")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for t.Context().Err() == nil {
			t.Logf("master exited: %v", command(t, log, args...).Run())
			time.Sleep(200 * time.Millisecond)
		}
	})
}

// Drills work with real SIGKILL and SIGSTOP under a supervisor, and a fault ends even if its drill is gone.
func TestDrillsOfRealProcesses(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	args, urls := clusterArgs(t)
	for i := range args {
		runSupervised(t, append(args[i], "--data-dir", t.TempDir(), "--enable-drills")...)
	}
	cfg := drill.Config{
		Client: testClient, Endpoints: urls, By: "test", Limit: eventually.Timeout, Duration: 5 * time.Second,
		TestApp: drill.SparkTestApp{},
	}
	// A loaded machine can fail the preflight at any moment. No fault has been injected then.
	whenHealthy := func(run func(context.Context, drill.Config) (*drill.Report, error)) (r *drill.Report) {
		eventually.NoError(t, "a healthy cluster", func() (err error) {
			r, err = run(t.Context(), cfg)
			require.NoError(t, err)
			if r.Outcome != drill.Passed && len(r.Rounds) == 0 {
				return fmt.Errorf("%s: %q", r.Outcome, r.Problems)
			}
			return nil
		})
		return r
	}
	for kind, how := range map[string]string{drill.KillLeader: "SIGKILL", drill.PauseLeader: "SIGSTOP",
		drill.RollingRestart: ""} {
		cfg.Kind = kind
		r := whenHealthy(drill.Run)
		report, _ := json.MarshalIndent(r, "", " ")
		require.Equal(t, drill.Passed, r.Outcome, "%s: %s", kind, report)
		require.Contains(t, r.Rounds[0].Fault, how, "%s: %s", kind, report)
		assert.Nil(t, r.Rounds[0].Steps.WorkersAttached, "%s: time of the last worker, without workers", kind)
		assert.Nil(t, r.Rounds[0].Steps.DriversAttached, "%s: time of the last driver, without drivers", kind)
	}
	whenHealthy(drill.Preview)
	abandonedPause(t, testClient, cfg)
}

// abandonedPause pauses a master and never resumes it. The master must resume by itself.
func abandonedPause(t *testing.T, client *adminapi.Client, cfg drill.Config) {
	t.Helper()
	// The lock must outlast the checks that precede the pause, and the pause itself.
	for _, e := range cfg.Endpoints {
		var st adminapi.DrillStatus
		require.NoError(t, client.Post(t.Context(), e, "/v1/drill/lock",
			adminapi.DrillLockRequest{Drill: "gone", By: "test", TTLMillis: 7000}, &st))
	}
	e := cfg.Endpoints[0]
	var before, after adminapi.DrillStatus
	require.NoError(t, client.Post(t.Context(), e, "/v1/drill/pause",
		adminapi.DrillFaultRequest{Drill: "gone", DurationMillis: 3000}, &before))
	stopped := false
	eventually.True(t, "the master to resume", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		err := client.Get(ctx, e, "/v1/drill", &after)
		stopped = stopped || err != nil
		return err == nil && after.Fault == nil && after.Last != nil && after.Last.Kind == adminapi.DrillPause &&
			after.Lock == nil
	})
	require.True(t, stopped, "the master was never stopped")
	assert.Equal(t, before.BootID, after.BootID)
	assert.Equal(t, adminapi.DrillEndedDuration, after.Last.Ended)
}

// dev restarts a master that a drill killed, but not one that failed.
func TestDevRestartsMasterAfterDrill(t *testing.T) {
	t.Parallel()
	starts := 0
	p := &program{run: func(context.Context, config.Config, hclog.Logger, string) error {
		if starts++; starts < 3 {
			return fmt.Errorf("restart: %w", master.ErrDrill)
		}
		return syscall.EIO
	}}
	log, output := harness.NewLogger(t, "master")
	err := p.superviseDev(t.Context(), config.Config{DrillsInProcess: true}, log)
	assert.Equal(t, 3, starts)
	assert.ErrorIs(t, err, syscall.EIO)
	assert.NotRegexp(t, `ERROR.*drill`, output.String())
	assert.Regexp(t, `ERROR.*master failed.*input/output error`, output.String())
}
