package worker

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// Masters and workers go through the normal life of a cluster and log nothing above INFO.
func TestHealthyClusterLogsNoWarning(t *testing.T) {
	capability.NeedTime(t)
	c := harness.New(t, 3)
	java := fakeJava(t, `case "$*" in *Short*) exit 0;; esac; exec sleep 600`)
	jar := filepath.Join(t.TempDir(), "job.jar")
	write(t, jar, "jar", 0o644)
	post := func(path string, request any) error {
		client := adminapi.Client{Timeout: eventually.Timeout}
		return client.Post(t.Context(), c.Leader().WebURL(), path, request, new(map[string]any))
	}

	c.Masters[2].Start()
	eventually.True(t, "the first master to wait", func() bool {
		return strings.Contains(c.Masters[2].Log(), "waiting")
	})
	c.StartAll()
	c.AwaitFormed()
	w := startWorker(t, settings(t, c.Addresses(), 4), java)
	w.waitRegistered()
	for _, m := range c.Standbys() {
		assert.NotContains(t, m.Log(), "Registering worker", "the standby %s says that it registers a worker", m)
	}
	idle := func() { eventually.True(t, "an idle worker", func() bool { return w.View().CoresUsed == 0 }) }
	awaitDriver := func(class string, state sparkmsg.DriverState, then func(id string)) {
		client, id := submitDriver(t, c, class, "file:"+jar)
		then(id)
		eventually.True(t, "the driver's end", func() bool {
			status, err := client.Status(t.Context(), id)
			return err == nil && status.State != nil && *status.State == state
		})
	}

	finished := startApp(t, c, 2)
	eventually.True(t, "executors", func() bool { return running(finished) == 2 })
	finished.Unregister()
	idle()
	killed := startApp(t, c, 2)
	eventually.True(t, "executors", func() bool { return running(killed) == 2 })
	require.NoError(t, post("/v1/kill", adminapi.KillRequest{Kind: "app", ID: killed.ID()}))
	idle()
	assert.Error(t, post("/v1/kill", adminapi.KillRequest{Kind: "app", ID: "mistyped"}),
		"an unknown application was killed")
	awaitDriver("Short", sparkmsg.DriverFinished, func(string) {})
	awaitDriver("Long", sparkmsg.DriverKilled, func(id string) {
		w.waitDriverRunning(id)
		require.NoError(t, post("/v1/kill", adminapi.KillRequest{Kind: "driver", ID: id}))
	})
	require.NoError(t, post("/v1/drain", adminapi.DrainRequest{Worker: w.id, On: true}))
	require.NoError(t, post("/v1/drain", adminapi.DrainRequest{Worker: w.id}))

	stays := startApp(t, c, 2)
	eventually.True(t, "executors", func() bool { return running(stays) == 2 })
	follow := func() {
		c.AwaitFormed()
		eventually.True(t, "the worker to follow", func() bool {
			s, leader := w.View(), c.FindLeader()
			return leader != nil && s.Connected && s.MasterURL == "spark://"+leader.String()
		})
	}
	require.NoError(t, post("/v1/transfer-leadership", adminapi.TransferRequest{}))
	follow()
	for _, m := range append(c.Standbys(), c.Leader()) {
		m.Stop()
		eventually.NoError(t, "a restart", m.TryStart)
		follow()
		eventually.True(t, "all masters to be in sync", func() bool {
			var health adminapi.Health
			client := adminapi.Client{Timeout: time.Minute}
			return client.Get(t.Context(), c.Leader().WebURL(), "/v1/health", &health) == nil && health.Tolerance == 1
		})
	}

	var spare *testWorker
	awaitDriver("Long", sparkmsg.DriverKilled, func(id string) {
		w.waitDriverRunning(id)
		spare = startWorker(t, settings(t, c.Addresses(), 4), java)
		spare.waitRegistered()
		w.stop()
	})
	eventually.True(t, "the executors to move", func() bool { return len(spare.pids()) == 2 })
	eventually.True(t, "the worker's removal", func() bool {
		return strings.Contains(c.Leader().Log(), "Removing worker")
	})
	stays.Unregister()
	eventually.True(t, "the application's removal", func() bool {
		return strings.Contains(c.Leader().Log(), "Removing app "+stays.ID())
	})
	spare.stop()
	logs := spare.log.String() + w.log.String()
	for _, m := range c.Masters {
		m.Stop()
		logs += m.Log()
	}
	assert.Empty(t, harness.Warnings(logs), "warnings of a healthy cluster")
}

// A crashed follower causes one warning on each other master, and none on a worker.
func TestMasterDownIsLoggedOnce(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := harness.Start(t, 3)
	leader, down := c.Leader(), c.Standbys()[0]
	down.Kill()
	w := startWorker(t, settings(t, c.Addresses(), 4), "")
	w.waitRegistered()
	eventually.True(t, "the worker to give up on "+down.String(), func() bool {
		return strings.Contains(w.log.String(), "Failed to connect to master "+down.String())
	})
	others := c.Running()
	for _, m := range others {
		eventually.True(t, "the warning", func() bool { return strings.Contains(m.Log(), "master is down") })
	}
	eventually.NoError(t, "a restart", down.TryStart)
	for _, m := range others {
		eventually.True(t, "the return", func() bool { return strings.Contains(m.Log(), "master is back") })
		lines := harness.Warnings(m.Log())
		require.Len(t, lines, 1, "warnings of %s (the leader is %s)", m, leader)
		assert.Contains(t, lines[0], down.String(), "warnings of %s (the leader is %s)", m, leader)
		assert.Contains(t, lines[0], "one more failure stops scheduling",
			"warnings of %s (the leader is %s)", m, leader)
	}
	assert.Empty(t, harness.Warnings(w.log.String()+down.Log()), "warnings of the worker and the restarted master")
}
