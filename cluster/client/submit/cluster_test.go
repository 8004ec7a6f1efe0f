package submit

import (
	"strings"
	"testing"
	"time"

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
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(worker.Close)
	ids := map[Gateway]string{}
	eventually.True(t, "the worker", func() bool { return cluster.Leader().Server().State().WorkerCounts().Alive == 1 })
	for g, c := range clients {
		s, err := c.Submit(t.Context(), recorded())
		if err != nil {
			t.Fatalf("%s: %v", g, err)
		}
		ids[g] = s.ID
	}
	old := cluster.Leader()
	old.Kill()
	for g, c := range clients {
		// Each gateway also sees the other's driver.
		for _, id := range ids {
			s, err := c.Status(t.Context(), id)
			if err != nil || !s.Found || s.Master == old.String() {
				t.Errorf("%s: status of %s: %+v, %v", g, id, s, err)
			}
		}
		if k, err := c.Kill(t.Context(), ids[g]); err != nil || !k.Accepted {
			t.Errorf("%s: kill: %+v, %v", g, k, err)
		}
		s, err := Wait(t.Context(), c, ids[g], WaitOptions{Poll: 50 * time.Millisecond})
		if err != nil || s.State != StateKilled {
			t.Errorf("%s: wait: %+v, %v", g, s, err)
		}
	}
	found, err := FindRelease(t.Context(), Sources{RPC: cluster.HostPorts()})
	if err != nil || found.Version != "4.1.0" || !strings.Contains(found.From, "the workers known to http://") {
		t.Errorf("FindRelease from the cluster ports = %+v, %v", found, err)
	}
}

// Only Spark 4 and raftmaster have these requests (B-136, B-142).
func TestKillAllOnRealMaster(t *testing.T) {
	t.Parallel()
	for g, c := range clusterClients(t, harness.Start(t, 1, harness.WithREST)) {
		job := plainJob
		job.Conf = map[string]string{"spark.driver.resource.gpu.amount": "1"}
		s, err := c.Submit(t.Context(), job)
		if err != nil {
			t.Errorf("%s: submit: %v", g, err)
			continue
		}
		if k, err := c.KillAll(t.Context()); err != nil || !k.Accepted {
			t.Errorf("%s: kill all: %+v, %v", g, k, err)
		}
		if st, err := Wait(t.Context(), c, s.ID, WaitOptions{Poll: 50 * time.Millisecond}); err != nil ||
			st.State != StateKilled {
			t.Errorf("%s: %+v, %v", g, st, err)
		}
	}
}
