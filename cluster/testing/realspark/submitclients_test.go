package realspark

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"raftmaster/cluster/client/submit"
)

// forMasters runs the test against both master implementations regardless of -masters, because it tests the Go clients.
func forMasters(t *testing.T, test func(t *testing.T, kind MasterKind, spark Spark)) {
	t.Helper()
	forReleases(t, func(t *testing.T, spark Spark) {
		for _, kind := range []MasterKind{KindRaft, KindSpark} {
			t.Run(string(kind), func(t *testing.T) { test(t, kind, spark) })
		}
	})
}

// gatewayClients returns a submission client for each gateway. Their master lists start with a dead address.
func gatewayClients(t *testing.T, c *Cluster, spark Spark) map[submit.Gateway]submit.Client {
	t.Helper()
	dead := c.host(firstClient + 60)
	rpc, rest := []string{net.JoinHostPort(dead, strconv.Itoa(masterPort))},
		[]string{net.JoinHostPort(dead, strconv.Itoa(masterREST))}
	for _, m := range c.Masters() {
		rpc, rest = append(rpc, m.Address()), append(rest, m.RESTAddress())
	}
	found, err := submit.FindRelease(t.Context(), submit.Sources{
		Web: []string{c.WaitLeader().WebURL()}, RPC: rpc, Timeout: startTimeout,
	})
	if err != nil || found.Version != spark.Release {
		t.Errorf("FindRelease() = %+v, %v", found, err)
	}
	clients := map[submit.Gateway]submit.Client{}
	for g, open := range map[submit.Gateway]func() (submit.Client, error){
		submit.GatewayRPC: func() (submit.Client, error) {
			return submit.NewRPC(submit.Config{
				Masters: rpc, SparkVersion: spark.Release, AskTimeout: startTimeout, LeaderTimeout: startTimeout,
			})
		},
		submit.GatewayREST: func() (submit.Client, error) {
			return submit.NewREST(submit.Config{Masters: rest, AskTimeout: startTimeout, LeaderTimeout: startTimeout})
		},
	} {
		client, err := open()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		clients[g] = client
	}
	return clients
}

// A driver submitted through either gateway runs on a real worker, is visible through both, and can finish, fail or be
// killed.
func TestSubmissionClients_B134_B135_B141(t *testing.T) {
	forMasters(t, func(t *testing.T, kind MasterKind, spark Spark) {
		jar := needCompiler(t, spark)
		c := NewCluster(t, Options{Kind: kind, Spark: spark, Conf: restConf()})
		c.StartMasters()
		c.StartWorkers(1, WorkerOptions{Cores: 4})
		clients := gatewayClients(t, c, spark)
		for g, client := range clients {
			ends := []struct {
				state string
				end   func(id string, run *ProgramRun)
			}{
				{submit.StateFinished, func(_ string, run *ProgramRun) { run.Exit(0) }},
				{submit.StateFailed, func(_ string, run *ProgramRun) { run.Exit(3) }},
				{submit.StateKilled, func(id string, _ *ProgramRun) {
					if k, err := client.Kill(t.Context(), id); err != nil || !k.Accepted {
						t.Errorf("%s: kill: %+v, %v", g, k, err)
					}
				}},
			}
			for _, e := range ends {
				control := c.NewControl(string(g) + "-" + e.state)
				s, err := client.Submit(t.Context(), submit.Job{Resource: "file://" + jar, MainClass: controlClass,
					Args: []string{control.Address(), control.TaskLog()},
					Name: e.state, MemoryMB: 256, Environment: map[string]string{}})
				if err != nil {
					t.Fatalf("%s: submit: %v", g, err)
				}
				run := control.Next(startTimeout)
				if run.Dir != s.ID {
					t.Errorf("%s: %s runs as %s", g, s.ID, run.Dir)
				}
				for other, asked := range clients {
					st, err := asked.Status(t.Context(), s.ID)
					if err != nil || !st.Found || st.State != submit.StateRunning || st.WorkerID == "" {
						t.Errorf("submitted through %s, status through %s: %+v, %v", g, other, st, err)
					}
				}
				e.end(s.ID, run)
				st, err := submit.Wait(t.Context(), client, s.ID,
					submit.WaitOptions{Poll: 100 * time.Millisecond, NotFoundTimeout: startTimeout})
				if err != nil || st.State != e.state {
					t.Errorf("%s: ended as %+v, %v, want %s", g, st, err, e.state)
				}
				run.WaitGone()
			}
			if st, err := client.Status(t.Context(), "driver-20000101000000-0000"); err != nil || st.Found {
				t.Errorf("%s: a driver that does not exist: %+v, %v", g, st, err)
			}
		}
		checkSums(t, c, 0)
	})
}

// A Python program that is submitted runs on the cluster, not in local mode on the worker of its driver.
func TestPythonDriversRunOnTheCluster_S12(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c := NewCluster(t, Options{Kind: KindRaft, Spark: spark, Conf: restConf()})
		c.StartMasters()
		c.StartWorkers(1, WorkerOptions{Cores: 4})
		for g, client := range gatewayClients(t, c, spark) {
			control := c.NewControl(string(g))
			_, err := client.Submit(t.Context(),
				submit.Job{Resource: c.script(), Args: []string{control.Address(), control.TaskLog()}, Name: string(g),
					Conf:        c.appConf(AppOptions{Name: string(g), Cores: 1}),
					Environment: map[string]string{"PYSPARK_PYTHON": spark.Python},
					JavaOptions: strings.Fields(moduleOptions)})
			if err != nil {
				t.Fatalf("%s: %v", g, err)
			}
			run := control.Next(startTimeout)
			run.StartContext()
			if !strings.HasPrefix(run.ID, "app-") {
				t.Errorf("%s: application ID %s was not assigned by a master", g, run.ID)
			}
			run.Run(2, 0)
			run.FinishProgram()
			run.WaitGone()
		}
		checkSums(t, c, 0)
	})
}
