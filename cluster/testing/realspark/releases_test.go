package realspark

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/tier"
)

// allReleases are the newest release of each supported Spark line, and the Scala 2.13 builds of Spark 3.
const allReleases = "3.1.3 3.2.4 3.3.4 3.4.4 3.5.10 4.0.5 4.1.4 4.2.1 4.3.0 3.3.4-scala2.13 3.5.10-scala2.13"

func skipUnlessAll(t *testing.T) {
	t.Helper()
	tier.Need(t, tier.Long)
	selectTest(t)
	needSeveralMasters(t)
}

// everyRelease returns those of allReleases that this machine can run, or those in RAFTMASTER_SPARK_RELEASES.
func everyRelease(t *testing.T) []string {
	t.Helper()
	if list := releasesFromEnv(); len(list) > 0 {
		return list
	}
	all := strings.Fields(allReleases)
	if capability.Required() {
		return all
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		t.Logf("LEFT OUT of the releases: Spark 3 for Scala 2.13 needs Maven: %v", err)
		all = slices.DeleteFunc(all, func(release string) bool { return strings.HasSuffix(release, "-scala2.13") })
	}
	if _, err := java11Home(); err != nil {
		t.Logf("LEFT OUT of the releases: Spark 3.1 and 3.2: %v", err)
		all = slices.DeleteFunc(all, func(release string) bool { return release < "3.3" })
	}
	return all
}

// hasPython reports whether the release's PySpark runs on current Python. Before 3.4, its cloudpickle supports only
// Python 3.10 and older.
func hasPython(spark Spark) bool { return spark.Release >= "3.4" }

// With each release, workers register and send heartbeats, JVM and Python applications run through a failover, and
// drivers are submitted through both gateways.
func TestEachRelease_B013_B101_B134_S06(t *testing.T) {
	skipUnlessAll(t)
	for _, release := range everyRelease(t) {
		t.Run(release, func(t *testing.T) {
			spark := install(t, release)
			needCompiler(t, spark)
			conf := restConf("spark.worker.timeout", "20") // a heartbeat every 5 s
			c, leader := newCluster(t, spark, conf)
			workers := c.StartWorkers(2, WorkerOptions{Cores: 2, Conf: conf})
			for _, w := range workers {
				checkRegistered(t, c, w)
			}
			apps := []*App{c.StartApp(AppOptions{JVM: true, Name: "jvm", Cores: 2, ExecutorCores: 1})}
			if hasPython(spark) {
				apps = append(apps, c.StartApp(AppOptions{Name: "python", Cores: 2, ExecutorCores: 1}))
			}
			for _, a := range apps {
				waitExecutors(t, a.WaitStarted(), 2, 0)
				a.Run(4, 0.05)
			}
			leader = failover(t, c, leader, apps)
			for _, a := range apps {
				a.Finish()
				waitCompleted(t, c, a.ID, "FINISHED")
				checkUndisturbed(t, a, 2)
			}
			launched := 0
			for _, w := range workers {
				launched += w.Executors()
				assert.True(t, w.Running(), "%s has exited", w.Name)
			}
			assert.Equal(t, 2*len(apps), launched, "executors launched")
			// A worker may have registered with the new leader before the leader contacted it.
			c.WaitState(startTimeout, "each worker once, nothing in use", func(s State) error {
				if len(s.Workers) != 2 || s.AliveWorkers != 2 || s.CoresUsed != 0 || s.MemoryUsed != 0 {
					return fmt.Errorf("%+v", s)
				}
				return nil
			})
			checkClusterMode(t, c, spark, leader)
		})
	}
}

// Each release reports a lost executor, which is then replaced. The class path makes the application's description
// hold an array-backed Seq, whose class differs between Scala releases.
func TestEachReleaseReplacesALostExecutor(t *testing.T) {
	skipUnlessAll(t)
	for _, release := range everyRelease(t) {
		t.Run(release, func(t *testing.T) {
			spark := install(t, release)
			needCompiler(t, spark)
			for _, pair := range []Options{{Kind: KindRaft, Workers: WorkerSpark}, {Kind: KindSpark, Workers: WorkerRaft}} {
				c := NewCluster(t, Options{Kind: pair.Kind, Workers: pair.Workers, Masters: 1, Spark: spark})
				c.StartMasters()
				c.StartWorkers(1, WorkerOptions{Cores: 1})
				a := c.StartApp(AppOptions{JVM: true, Conf: map[string]string{"spark.executor.extraClassPath": "/a:/b"}})
				waitExecutors(t, a.WaitStarted(), 1, 0)
				for _, pid := range c.ExecutorPIDs(a.ID) {
					require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
				}
				waitExecutors(t, a, 2, 1)
				a.Run(2, 0.05)
				a.Finish()
				c.Close()
			}
		})
	}
}

// Spark 3.0 registers with the same classes as 3.1, but cannot be served.
func TestAllReleasesExcludeSpark30(t *testing.T) {
	skipUnlessAll(t)
	if _, err := java11Home(); err != nil {
		capability.Missing(t, "%v", err)
	}
	spark, newer := install(t, "3.0.3"), install(t, "3.1.3")
	needCompiler(t, newer)
	spark.Release = newer.Release // selects the application's jar, which does not compile against 3.0
	c, _ := newCluster(t, spark, nil)
	w := c.StartWorker(WorkerOptions{Kind: WorkerSpark})
	waitLog(t, w.Process, `Worker registration failed: unsupported Spark release "3.0.3"`)
	a := c.StartApp(AppOptions{JVM: true})
	a.WaitScript()
	waitLog(t, a.Process, `Master removed our application: unsupported Spark release "3.0.3"`)
}

// checkClusterMode submits an application through REST, with spark-submit, and a
// driver through RPC, with deploy.Client, the leader last in the list.
func checkClusterMode(t *testing.T, c *Cluster, spark Spark, leader *Master) {
	t.Helper()
	list := leaderAt(c, leader, 2)
	for _, g := range []Gateway{GatewayREST, GatewayClient} {
		d := c.SubmitDriver(DriverOptions{AppOptions: AppOptions{
			Spark: spark, Name: string(g), Master: urlFor(g, list...), Cores: 2, ExecutorCores: 1,
		}, Gateway: g})
		assert.Zero(t, d.Exit, "%s: exit code of the client:\n%s", g, lastLines(d.Client.Log(), 20))
		run := d.NextRun("")
		c.WaitDriver(d.ID, "RUNNING")
		if g == GatewayREST {
			checkMasterList(t, c, run)
			run.StartContext()
			run.Run(4, 0.05)
			run.FinishProgram()
			waitCompleted(t, c, run.ID, "FINISHED")
			checkEachTaskOnce(t, run)
			c.WaitDriver(d.ID, "FINISHED")
			continue
		}
		p, code := c.ClientKill(spark, URLOf(list...), d.ID)
		assert.Zero(t, code, lastLines(p.Log(), 20))
		c.WaitDriver(d.ID, "KILLED")
		run.WaitGone()
	}
	checkSums(t, c, 0)
}

// checkRegistered waits for two heartbeats of a worker and checks its entry.
func checkRegistered(t *testing.T, c *Cluster, w *Worker) {
	t.Helper()
	entry := w.WaitAlive()
	assert.Equal(t, w.opts.Cores, entry.Cores)
	assert.Equal(t, 2048, entry.Memory)
	assert.Equal(t, w.Port, entry.Port)
	assert.Equal(t, "http://"+w.Host+":8081", entry.WebUIAddress)
	last := entry.LastHeartbeat
	for beat := range 2 {
		c.WaitState(startTimeout, fmt.Sprintf("heartbeat %d of %s", beat+1, w.Name), func(s State) error {
			now, err := s.Worker(w.Host, "ALIVE")
			if err == nil && now.LastHeartbeat <= last {
				err = fmt.Errorf("last heartbeat is still %d", last)
			}
			if err == nil {
				last = now.LastHeartbeat
			}
			return err
		})
	}
}

// failover kills the leader while every application runs a job. It returns the next leader once all peers have
// re-attached and the jobs have finished.
func failover(t *testing.T, c *Cluster, leader *Master, apps []*App) *Master {
	t.Helper()
	for _, a := range apps {
		a.Begin(8, 0.7)
	}
	time.Sleep(500 * time.Millisecond) // tasks are running
	leader.Kill()
	next := c.WaitLeader(leader)
	waitAttached(t, next)
	leader.Start()
	for _, a := range apps {
		a.End(8)
	}
	waitFollowing(t, c, leader)
	for _, a := range apps {
		a.Run(4, 0.05)
	}
	return next
}

// All Spark lines share one cluster. Each application gets executors only on workers of its own line, before and after
// a failover.
func TestAllReleasesInOneCluster(t *testing.T) {
	skipUnlessAll(t)
	var sparks []Spark
	for _, release := range everyRelease(t) {
		spark := install(t, release)
		needCompiler(t, spark)
		sparks = append(sparks, spark)
	}
	shareCluster(t, sparks, defaultWorkers(t), true)
}

// shareCluster runs one worker and one application of each release, kills the leader, and then replaces each worker.
func shareCluster(t *testing.T, sparks []Spark, kind WorkerKind, jvm bool) {
	t.Helper()
	c, leader := newCluster(t, sparks[0], nil)
	workers := map[string]*Worker{} // by release
	for _, spark := range sparks {
		workers[spark.Release] = c.StartWorkers(1, WorkerOptions{Kind: kind, Spark: spark, Cores: 2})[0]
	}
	var apps []*App
	for _, spark := range sparks {
		a := c.StartApp(AppOptions{
			Spark: spark, JVM: jvm, Name: "app-" + spark.Release, Cores: 2, ExecutorCores: 1,
		}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Run(2, 0.05)
		apps = append(apps, a)
	}
	next := failover(t, c, leader, apps)
	for i, a := range apps {
		own := workers[sparks[i].Release]
		checkOwnRelease(t, a, own)
		assert.Equal(t, 2, own.Executors(), "executors launched by %s", own.Name)
	}
	// The new leader must match releases for new launches too.
	for i, a := range apps {
		own := workers[sparks[i].Release]
		own.Kill()
		own.WaitState("DEAD")
		again := c.StartWorkers(1, WorkerOptions{Kind: kind, Spark: sparks[i], Cores: 2})[0]
		waitExecutors(t, a, 4, 2)
		a.Run(4, 0.05)
		checkOwnRelease(t, a, own, again)
		assert.Equal(t, 2, again.Executors(), "executors launched by %s", again.Name)
	}
	assert.Equal(t, next.Name(), c.WaitLeader().Name(), "the leader")
	for _, a := range apps {
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkEachTaskOnce(t, a)
	}
	waitCoresUsed(t, c, 0)
}

// checkOwnRelease fails the test if the application had an executor on any worker other than the given ones.
func checkOwnRelease(t *testing.T, a *App, own ...*Worker) {
	t.Helper()
	for id, host := range checkExecutorIDs(t, a).AddedHosts {
		known := false
		for _, w := range own {
			known = known || w.Host == host
		}
		assert.True(t, known, "%s has executor %s on %s, a worker of another release", a.Name, id, host)
	}
}
