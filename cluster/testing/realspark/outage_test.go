package realspark

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// Three times, all masters are killed and one application ends during the outage, by SIGKILL or by a clean stop. Every
// leader is thus a restarted master that has never connected to any driver.
func TestApplicationsThatEndDuringOutages(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, map[string]string{"spark.raftmaster.app.timeout": "1h"})
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerSpark, Cores: 3, Memory: "8g"})[0]
		var apps []*App
		for range 3 {
			a := c.StartApp(AppOptions{JVM: true, Cores: 1}).WaitStarted()
			waitLive(t, a, 1)
			apps = append(apps, a)
		}
		for i, a := range apps {
			for _, m := range c.Masters() {
				m.Kill()
			}
			if i == 1 {
				a.Finish()
			} else {
				require.NoError(t, a.Signal(syscall.SIGKILL))
			}
			c.StartMasters()
			waitCompleted(t, c, a.ID, "UNKNOWN")
			waitCoresUsed(t, c, len(apps)-i-1)
			require.Equal(t, len(apps), w.Executors(), "outage %d: executors launched", i+1)
		}
	})
}

// Three times, after a failover each, the worker that runs all of an application's young executors gets SIGTERM beside
// an idle worker.
func TestStoppedWorkerCausesNoBackoff(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		const executors = 4
		c, _ := newCluster(t, spark, map[string]string{"spark.deploy.maxExecutorRetries": "3"})
		opts := WorkerOptions{Kind: WorkerSpark, Cores: executors, Memory: "8g"}
		busy := c.StartWorkers(1, opts)[0]
		a := c.StartApp(AppOptions{JVM: true, Cores: executors, ExecutorCores: 1}).WaitStarted()
		waitRunningOn := func(leader *Master, w *Worker) {
			Eventually(t, startTimeout, "all executors RUNNING on "+w.Host, func() error {
				var why adminapi.WhyResponse
				if err := leader.getJSON("/v1/why-waiting?id="+a.ID, &why); err != nil {
					return err
				}
				require.NotEqual(t, adminapi.LimitBackOff, why.Limit, "the application was charged: %s", why.Text)
				require.Nil(t, why.Exits, "the application was charged: %s", why.Text)
				require.NotEqual(t, adminapi.LimitEnded, why.Limit, "the application was charged: %s", why.Text)
				list, err := leader.Executors()
				if err != nil || len(list) != executors || slices.ContainsFunc(list, func(e adminapi.Executor) bool {
					return e.State != "RUNNING" || !strings.HasPrefix(e.Worker, w.Host+":")
				}) {
					return errors.Join(fmt.Errorf("executors: %+v", list), err)
				}
				return nil
			})
		}
		waitRunningOn(c.WaitLeader(), busy)
		for range 3 {
			idle := c.StartWorkers(1, opts)[0]
			changeLeader(t, c)
			busy.send(syscall.SIGTERM)
			waitRunningOn(c.WaitLeader(), idle)
			busy.WaitState("DEAD")
			busy = idle
		}
	})
}

func TestOversizedRegistrationShowsReasonToUser(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, nil)
		conf := map[string]string{}
		for i := range 12 { // Linux limits each argument to 128 KiB, and all of them to 2 MiB.
			conf[fmt.Sprint("spark.executorEnv.V", i)] = strings.Repeat(string(rune('a'+i)), 100_000)
		}
		a := c.StartApp(AppOptions{JVM: true, Conf: conf})
		a.WaitScript()
		waitLog(t, a.Process, `Master removed our application: registration refused: too large`)
	})
}
