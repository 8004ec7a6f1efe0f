package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// realCluster is a cluster of in-process masters with a shell for their endpoints.
type realCluster struct {
	*harness.Cluster
	shell
}

func startCluster(t *testing.T, n int, options ...harness.Option) *realCluster {
	t.Helper()
	return wrapCluster(t, harness.Start(t, n, options...))
}

func wrapCluster(t *testing.T, c *harness.Cluster) *realCluster {
	return &realCluster{c, at(t, c.WebURLs()...)}
}

// await repeats a command until it has the exit code and prints all texts.
func (s shell) await(line string, code ctl.ExitCode, texts ...string) {
	s.t.Helper()
	eventually.NoError(s.t, line, func() error { return s.run(line).check(code, texts...) })
}

// awaitVoters waits until the cluster has n voters, all in contact.
func (c *realCluster) awaitVoters(n int) {
	c.t.Helper()
	eventually.NoError(c.t, "voters", func() error {
		if r := c.run("peers list"); !r.contains(fmt.Sprintf("%d of %[1]d voters", n)) || r.contains("no leader") {
			return errors.New(r.String())
		}
		return nil
	})
}

// expectConsistent waits for n voters with equal states.
func (c *realCluster) expectConsistent(n int) {
	c.t.Helper()
	c.awaitVoters(n)
	c.run("hash").ok(fmt.Sprint(n, " masters, equal states"))
}

// peerName returns NODE_ID@HOST:PORT of a running master.
func peerName(m *harness.Master) string { return m.Server().Node().NodeID() + "@" + m.String() }

// wipe kills a master and gives it an empty data directory.
func (c *realCluster) wipe(m *harness.Master) {
	m.Kill()
	m.Config.DataDir = filepath.Join(c.t.TempDir(), "data")
}

func (c *realCluster) peerConfig() testpeer.Common {
	return testpeer.Common{
		Host: harness.NewHost(c.t), Masters: c.Addresses(), WireVersion: sparkmsg.WireE, Resolve: 5 * time.Second,
		Auth: c.Auth(),
	}
}

func (c *realCluster) startWorker() *testpeer.Worker {
	c.t.Helper()
	return c.startWorkerWith(c.peerConfig())
}

func (c *realCluster) startWorkerWith(common testpeer.Common) *testpeer.Worker {
	c.t.Helper()
	w, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common: common, Heartbeat: time.Second, RetryShort: time.Second, MaxTries: 500,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(w.Close)
	eventually.True(c.t, "worker registration", w.Registered)
	return w
}

// workload is a worker that runs two executors of an application, and a driver.
type workload struct {
	worker    *testpeer.Worker
	app       *testpeer.App
	executors []int
}

func (c *realCluster) startWorkload() *workload {
	c.t.Helper()
	w := &workload{worker: c.startWorker()}
	var err error
	w.app, err = testpeer.NewApp(testpeer.AppConfig{
		Common: c.peerConfig(), Name: "job", CoresPerExecutor: new(int32(1)), MaxCores: new(int32(2)), MemoryMB: 64,
		RegisterEvery: 5 * time.Second, RegisterTries: 500,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(w.app.Close)
	c.run("submit --class a.Main --driver-memory 64m http://h/j.jar").ok()
	w.executors = c.awaitRunning()
	return w
}

// awaitRunning waits until the leader has two running executors and a confirmed driver, and returns the executor IDs.
func (c *realCluster) awaitRunning() (ids []int) {
	c.t.Helper()
	eventually.NoError(c.t, "the workload", func() error {
		executors, drivers := c.run("-o json executors"), c.run("drivers")
		ids = nil
		for _, e := range decode[adminapi.ExecutorsResponse](executors).Executors {
			if e.State == "RUNNING" {
				ids = append(ids, e.ID)
			}
		}
		if len(ids) != 2 || !drivers.contains("RUNNING") || drivers.contains("not confirmed") ||
			drivers.contains("no leader") {
			return fmt.Errorf("%v\n%v", executors, drivers)
		}
		return nil
	})
	return ids
}

// expectIntact checks that the workload still runs with the same executors.
func (c *realCluster) expectIntact(w *workload) {
	c.t.Helper()
	assert.Equal(c.t, w.executors, c.awaitRunning())
	assert.Empty(c.t, w.app.Removed())
}
