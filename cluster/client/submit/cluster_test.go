package submit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/sparkmsg"
)

// clusterClients returns a client for each gateway of a cluster.
func clusterClients(t *testing.T, cluster *harness.Cluster) map[Gateway]Client {
	config := func(masters []string) Config {
		return Config{Masters: masters, SparkVersion: "4.3.0", LeaderTimeout: time.Minute, AskTimeout: 20 * time.Second}
	}
	return map[Gateway]Client{
		GatewayRPC:  newRPC(t, config(cluster.HostPorts())),
		GatewayREST: newREST(t, config(cluster.RESTHostPorts())),
	}
}

// Both gateways find the next leader, which knows the drivers.
func TestLeaderKilledBetweenSubmitAndStatus(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, 3, harness.WithREST)
	clients := clusterClients(t, cluster)
	worker, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common:   testpeer.Common{Host: harness.NewHost(t), Masters: cluster.Addresses(), WireVersion: sparkmsg.WireE},
		MemoryMB: 8192, Heartbeat: time.Second, RetryShort: 500 * time.Millisecond,
		RetryLong: time.Second, MaxTries: 500,
	})
	require.NoError(t, err)
	t.Cleanup(worker.Close)
	ids := map[Gateway]string{}
	eventually.True(t, "the worker", func() bool { return cluster.Leader().Server().State().WorkerCounts().Alive == 1 })
	for g, c := range clients {
		s, err := c.Submit(t.Context(), recorded())
		require.NoError(t, err, "gateway %s", g)
		ids[g] = s.ID
	}
	old := cluster.Leader()
	old.Kill()
	for g, c := range clients {
		// Each gateway also sees the other's driver.
		for _, id := range ids {
			s, err := c.Status(t.Context(), id)
			require.NoError(t, err, "%s: status of %s", g, id)
			assert.True(t, s.Found, "%s: %s was not found", g, id)
			assert.NotEqual(t, old.String(), s.Master, "%s: status of %s", g, id)
		}
		k, err := c.Kill(t.Context(), ids[g])
		require.NoError(t, err, "%s: kill", g)
		assert.True(t, k.Accepted, "%s: the kill was refused: %s", g, k.Message)
		s, err := Wait(t.Context(), c, ids[g], WaitOptions{Poll: 50 * time.Millisecond})
		require.NoError(t, err, "%s: wait", g)
		assert.Equal(t, StateKilled, s.State, "%s: wait", g)
	}
	found, err := FindRelease(t.Context(), Sources{RPC: cluster.HostPorts()})
	require.NoError(t, err)
	assert.Equal(t, "4.1.0", found.Version, "FindRelease from the cluster ports")
	assert.Contains(t, found.From, "the workers known to http://")
}

// Only Spark 4 and raftmaster have these requests (B-136, B-142).
func TestKillAllOnRealMaster(t *testing.T) {
	t.Parallel()
	for g, c := range clusterClients(t, harness.Start(t, 1, harness.WithREST)) {
		job := plainJob
		job.Conf = map[string]string{"spark.driver.resource.gpu.amount": "1"}
		s, err := c.Submit(t.Context(), job)
		require.NoError(t, err, "%s: submit", g)
		k, err := c.KillAll(t.Context())
		require.NoError(t, err, "%s: kill all", g)
		assert.True(t, k.Accepted, "%s: kill all was refused: %s", g, k.Message)
		st, err := Wait(t.Context(), c, s.ID, WaitOptions{Poll: 50 * time.Millisecond})
		require.NoError(t, err, "gateway %s", g)
		assert.Equal(t, StateKilled, st.State, "gateway %s", g)
	}
}
