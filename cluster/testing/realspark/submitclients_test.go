package realspark

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	require.NoError(t, err)
	assert.Equal(t, spark.Release, found.Version)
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
		require.NoError(t, err)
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
					k, err := client.Kill(t.Context(), id)
					require.NoError(t, err, "%s: kill", g)
					assert.True(t, k.Accepted, "%s: the kill was refused: %+v", g, k)
				}},
			}
			for _, e := range ends {
				control := c.NewControl(string(g) + "-" + e.state)
				s, err := client.Submit(t.Context(), submit.Job{Resource: "file://" + jar, MainClass: controlClass,
					Args: []string{control.Address(), control.TaskLog()},
					Name: e.state, MemoryMB: 256, Environment: map[string]string{}})
				require.NoError(t, err, "%s: submit", g)
				run := control.Next(startTimeout)
				assert.Equal(t, s.ID, run.Dir, "gateway %s", g)
				for other, asked := range clients {
					st, err := asked.Status(t.Context(), s.ID)
					require.NoError(t, err, "submitted through %s, status through %s", g, other)
					assert.True(t, st.Found, "submitted through %s, status through %s: not found", g, other)
					assert.Equal(t, submit.StateRunning, st.State, "submitted through %s, status through %s", g, other)
					assert.NotEmpty(t, st.WorkerID, "submitted through %s, status through %s", g, other)
				}
				e.end(s.ID, run)
				st, err := submit.Wait(t.Context(), client, s.ID,
					submit.WaitOptions{Poll: 100 * time.Millisecond, NotFoundTimeout: startTimeout})
				require.NoError(t, err, "gateway %s", g)
				assert.Equal(t, e.state, st.State, "gateway %s", g)
				run.WaitGone()
			}
			st, err := client.Status(t.Context(), "driver-20000101000000-0000")
			require.NoError(t, err, "%s: a driver that does not exist", g)
			assert.False(t, st.Found, "%s: a driver that does not exist was found", g)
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
			require.NoError(t, err, "gateway %s", g)
			run := control.Next(startTimeout)
			run.StartContext()
			assert.Regexp(t, `^app-`, run.ID, "%s: application ID %s was not assigned by a master", g, run.ID)
			run.Run(2, 0)
			run.FinishProgram()
			run.WaitGone()
		}
		checkSums(t, c, 0)
	})
}
