package realspark

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Three leaders in a row return without their data. With --auto-replace, the operator only waits for "raftctl health".
func TestLeadersReturnEmpty(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		conf := restConf()
		conf["spark.raftmaster.autoReplace"] = "true"
		c, _ := newCluster(t, spark, conf)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		processes := c.ExecutorPIDs(a.ID)
		var drivers []string
		for range 3 {
			a.Begin(8, 1)
			tooLarge := light(DriverOptions{DriverCores: 64}) // it stays queued, so no worker could report it
			drivers = append(drivers, c.SubmitDriver(tooLarge).ID)
			lost := c.WaitLeader()
			lost.Kill()
			require.NoError(t, os.RemoveAll(lost.DataDir()))
			lost.Start()
			waitRaftctl(t, c, "health")
			for _, m := range c.Masters() {
				status, err := m.Status()
				require.NoError(t, err)
				require.Equal(t, 3, status.Quorum.Voters, "voters according to %s", m.Name())
				require.Len(t, status.Quorum.Peers, 3, "masters according to %s", m.Name())
			}
			a.End(8)
		}
		waitAttached(t, c.WaitLeader())
		for _, id := range drivers {
			c.WaitDriver(id, "SUBMITTED")
		}
		require.Equal(t, processes, c.ExecutorPIDs(a.ID), "processes of the executors")
		checkDigests(t, c)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
	})
}
