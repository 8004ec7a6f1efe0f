package realspark

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

var (
	// intolerant makes a job fail at its first failed task or lost stage.
	intolerant = map[string]string{"spark.task.maxFailures": "1", "spark.stage.maxConsecutiveAttempts": "1"}
	// defaultMemory replaces the small executors of the other tests with Spark's default.
	defaultMemory = map[string]string{"spark.executor.memory": "1g"}
)

// merged returns the union of the settings. Later ones take precedence.
func merged(confs ...map[string]string) map[string]string {
	all := map[string]string{}
	for _, conf := range confs {
		maps.Copy(all, conf)
	}
	return all
}

// newSharedCluster starts a cluster with sharing on and one or two workers: raftmaster's, and then Spark's.
func newSharedCluster(t *testing.T, opts Options, workers int, worker WorkerOptions) *Cluster {
	t.Helper()
	needSeveralMasters(t)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte(adminToken), 0o600))
	worker.Conf = opts.Conf
	opts.Kind = KindRaft
	opts.Conf = merged(opts.Conf, map[string]string{"spark.raftmaster.sharing": "true"})
	opts.MasterArgs = []string{"--token-file", token}
	opts.RaftctlEnv = []string{"RAFTCTL_TOKEN_FILE=" + token}
	c := NewCluster(t, opts)
	c.StartMasters()
	for _, kind := range []WorkerKind{WorkerRaft, WorkerSpark}[:workers] {
		worker.Kind = kind
		c.StartWorker(worker)
	}
	for _, w := range c.Workers() {
		w.WaitAlive()
	}
	return c
}

// waitRaftctl runs raftctl until it succeeds.
func waitRaftctl(t *testing.T, c *Cluster, args ...string) {
	t.Helper()
	Eventually(t, startTimeout, "raftctl "+strings.Join(args, " "), func() error {
		code, err := c.Raftctl(nil, args...)
		if err == nil && code != 0 {
			return fmt.Errorf("exit code %d", code)
		}
		return err
	})
}

// holding is what the leader lists for an application: the cores in service, and the number of parked executors.
type holding struct{ Cores, Parked int }

// waitHolding waits until the leader lists want for the application, and returns the application's executors.
func waitHolding(t *testing.T, c *Cluster, a program, want holding) []adminapi.Executor {
	t.Helper()
	run := a.programRun()
	var own []adminapi.Executor
	Eventually(t, startTimeout, fmt.Sprintf("%s: %+v", run.label, want), func() error {
		executors, err := c.WaitLeader().Executors()
		if err != nil {
			return err
		}
		own = slices.DeleteFunc(executors, func(e adminapi.Executor) bool { return e.AppID != run.ID })
		var got holding
		for _, e := range own {
			got.Cores += e.Cores
			if e.State == "PARKED" {
				got.Parked++
			}
		}
		if got != want {
			return fmt.Errorf("the executors are %+v", own)
		}
		return nil
	})
	return own
}

// checkNoWorkLost fails if a task has failed or has run twice. A recomputed block or stage runs its tasks again.
func checkNoWorkLost(t *testing.T, a program) History {
	t.Helper()
	checkEachTaskOnce(t, a)
	h := checkExecutorIDs(t, a)
	checkNoRetries(t, h)
	return h
}

// checkNoRetries fails if Spark has recorded a failed task, or a second attempt of a task or a stage.
func checkNoRetries(t *testing.T, h History) {
	t.Helper()
	assert.Zero(t, h.Retries, "retried tasks")
	assert.Zero(t, h.RetriedStages, "retried stages")
	assert.Empty(t, h.FailedTasks, "failed tasks")
}

// visit is a job that the loss of an executor or of a core would harm, on a cluster with memory for a second job.
type visit struct {
	name           string
	job            string // one of the JOBS of testdata/app.py
	conf           map[string]string
	workers, cores int  // the number of workers, and the cores of each
	executors      int  // of the job; each has all cores of a worker
	failover       bool // the leader is killed during the visit
}

// keptExecutor is dynamic allocation of one executor for each resource profile, which is not released when idle.
var keptExecutor = merged(dynamic(0, 1), map[string]string{"spark.dynamicAllocation.executorIdleTimeout": "1h"})

var visits = []visit{
	{name: "notebook", job: "notebook", workers: 1, cores: 2, executors: 1, failover: true},
	{
		name: "task-cpus", job: "notebook", workers: 1, cores: 4, executors: 1,
		conf: map[string]string{"spark.task.cpus": "4"},
	},
	{name: "cached-dataframe", job: "dataframe", workers: 2, cores: 2, executors: 2},
	{
		name: "barrier", job: "barrier", workers: 2, cores: 2, executors: 2,
		conf: map[string]string{"spark.scheduler.barrier.maxConcurrentTasksCheck.maxFailures": "1"},
	},
	{name: "dynamic-allocation", job: "notebook", workers: 1, cores: 2, executors: 1, conf: keptExecutor},
	{
		name: "streams", job: "streams", workers: 2, cores: 2, executors: 2,
		conf: map[string]string{"spark.sql.shuffle.partitions": "4"},
	},
	{
		// Spark's master would spread these cores over two executors, of which neither can run a task.
		name: "cores-max-and-task-cpus", job: "notebook", workers: 2, cores: 2, executors: 1,
		conf: map[string]string{"spark.cores.max": "2", "spark.task.cpus": "2"},
	},
	{name: "resource-profile", job: "profile", workers: 1, cores: 2, executors: 1, conf: keptExecutor},
	{
		name: "decommission", job: "notebook", workers: 2, cores: 2, executors: 2,
		conf: map[string]string{"spark.decommission.enabled": "true"},
	},
}

// A default application gets all cores beside the job, which works on with the same executors.
func TestVisitLeavesJobAsItWas(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		for _, v := range visits {
			t.Run(v.name, func(t *testing.T) {
				selectTest(t)
				v.run(t, spark)
			})
		}
	})
}

func (v visit) run(t *testing.T, spark Spark) {
	c := newSharedCluster(t, Options{Spark: spark}, v.workers, WorkerOptions{Cores: v.cores, Memory: "2g"})
	first := c.StartApp(AppOptions{Conf: merged(defaultMemory, intolerant, v.conf)})
	visitor := c.StartApp(AppOptions{Conf: defaultMemory})
	first.WaitStarted()
	if v.conf["spark.dynamicAllocation.enabled"] == "" {
		waitExecutors(t, first, v.executors, 0)
	}
	first.Step(v.job)
	held := holding{Cores: v.executors * v.cores}
	before := waitHolding(t, c, first, held)

	visitor.WaitStarted()
	visitor.Begin(2, 0)
	waitHolding(t, c, visitor, holding{Cores: v.workers * v.cores})
	if v.failover {
		changeLeader(t, c)
	}
	first.Step(v.job)
	visitor.End(2)
	visitor.Finish()
	waitCompleted(t, c, visitor.ID, "FINISHED")

	first.Step(v.job)
	if diff := cmp.Diff(before, waitHolding(t, c, first, held)); diff != "" {
		t.Errorf("executors (-before +after):\n%s", diff)
	}
	first.Finish()
	checkUndisturbed(t, first, v.executors)
	launches, err := filepath.Glob(filepath.Join(c.Dir(), "work", "*", first.ID, "*"))
	require.NoError(t, err)
	assert.Len(t, launches, v.executors)
}

// The visitor finds no memory while the reduce stage runs. An eviction would lose shuffle files and fail that stage.
func TestVisitorWaitsForBatchJobByDefault(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c := newSharedCluster(t, Options{Spark: spark}, 2, WorkerOptions{Cores: 1, Memory: "1g"})
		waitRaftctl(t, c, "sharing", "off")
		waitRaftctl(t, c, "sharing", "on")
		batch := c.StartApp(AppOptions{Conf: merged(defaultMemory, intolerant)})
		visitor := c.StartApp(AppOptions{Conf: defaultMemory})
		waitExecutors(t, batch.WaitStarted(), 2, 0)
		batch.Step("batch")
		batch.BeginStep("batch")

		visitor.WaitStarted()
		visitor.Begin(2, 0)
		waitDiagnosis(t, c, visitor.ID, adminapi.LimitMemory, "raftctl sharing on --grace 15s", "any job with a shuffle")
		batch.EndStep()
		waitHolding(t, c, batch, holding{Cores: 2})
		batch.Finish()
		checkUndisturbed(t, batch, 2)
		checkNoWorkLost(t, batch)

		visitor.End(2)
		visitor.Finish()
	})
}

// Each worker has room for one default executor, so the visitor needs an eviction. The leader is killed before that.
func TestSharingWithLittleMemory(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) { visitWithLittleMemory(t, spark, nil) })
}

func TestSharingOnSecuredCluster(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) { visitWithLittleMemory(t, spark, securedConf(t, "engine2-gcm")) })
}

func visitWithLittleMemory(t *testing.T, spark Spark, conf map[string]string) {
	c := newSharedCluster(t, Options{Spark: spark, Conf: conf}, 2, WorkerOptions{Cores: 1, Memory: "1g"})
	const grace = 15 * time.Second
	waitRaftctl(t, c, "sharing", "on", "--grace", grace.String())
	first := c.StartApp(AppOptions{Conf: merged(defaultMemory, intolerant, conf)})
	visitor := c.StartApp(AppOptions{Conf: merged(defaultMemory, conf)})
	waitExecutors(t, first.WaitStarted(), 2, 0)
	const tasks = 30 // of one second, so that the job outlasts the grace period
	first.Begin(tasks, 1)
	first.WaitTasksBegun(2)

	visitor.WaitStarted()
	var parkedMillis int64
	for _, e := range waitHolding(t, c, first, holding{Cores: 1, Parked: 1}) {
		parkedMillis = max(parkedMillis, e.ParkedMillis)
	}
	changeLeader(t, c)
	visitor.Run(2, 0)
	waited := waitHolding(t, c, visitor, holding{Cores: 1})[0].StartMillis - parkedMillis
	assert.GreaterOrEqual(t, waited, grace.Milliseconds(), "the visitor's executor started within the grace period")
	first.End(tasks)
	first.Run(2, 0)
	visitor.Finish()

	waitHolding(t, c, first, holding{Cores: 2})
	waitExecutors(t, first, 3, 1) // so one executor has served throughout
	first.Run(4, 0)
	first.Finish()
	checkNoWorkLost(t, first)
}

// The evicted executor is in the middle of its tasks, which must run again without counting as failures.
func TestEvictionIsNoTaskFailure(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c := newSharedCluster(t, Options{Spark: spark}, 2, WorkerOptions{Memory: "512m"})
		waitRaftctl(t, c, "sharing", "on", "--grace", "0s")
		first := c.StartApp(AppOptions{Conf: intolerant}).WaitStarted()
		waitExecutors(t, first, 2, 0)
		second := c.StartApp(AppOptions{})
		second.ProgramRun = second.control.Next(startTimeout)
		first.Begin(4, 30)
		first.WaitTasksBegun(4)
		second.StartContext()
		second.Run(2, 0)
		first.End(4)
		first.Finish()
		h := checkExecutorIDs(t, first)
		assert.Len(t, h.ExecutorsRemoved, 1)
		assert.Equal(t, 2, h.Retries)
	})
}

// The first application has all memory. A cluster-mode driver needs some itself, and then its application does.
func TestSharingWithClusterModeAndDynamicAllocation(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c := newSharedCluster(t, Options{Spark: spark, Conf: restConf()}, 2, WorkerOptions{Memory: "1g"})
		waitRaftctl(t, c, "sharing", "on", "--grace", "1s")
		first := c.StartApp(AppOptions{ExecutorCores: 1, Conf: merged(dynamic(4, 4), intolerant)}).WaitStarted()
		waitExecutors(t, first, 4, 0)

		driver := c.SubmitDriver(DriverOptions{AppOptions: AppOptions{Cores: 1}}).NextRun("")
		waitHolding(t, c, first, holding{Cores: 3})
		driver.StartContext()
		driver.Run(2, 0)
		waitHolding(t, c, first, holding{Cores: 2})
		first.Run(4, 0)
		driver.FinishProgram()
		waitExecutors(t, first, 6, 2)
		first.Run(4, 0)
		first.Finish()
		checkNoWorkLost(t, first)
	})
}

// Six applications want more than the limit allows, so the last two get executors that are taken from the others.
func TestSixApplicationsComputeThroughLeaderKill(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c := newSharedCluster(t, Options{Spark: spark}, 2, WorkerOptions{Memory: "4g"})
		waitRaftctl(t, c, "sharing", "on", "--grace", "15s")
		var apps []*App
		for range 6 {
			apps = append(apps, c.StartApp(AppOptions{Conf: intolerant}))
		}
		for _, a := range apps {
			a.WaitStarted().BeginStep("compute")
		}
		for _, a := range apps {
			a.EndStep()
		}

		// Now each has an executor.
		for _, a := range apps {
			a.BeginStep("compute")
		}
		leader := changeLeader(t, c)
		for _, a := range apps {
			a.EndStep()
		}
		workers, err := leader.Workers()
		require.NoError(t, err)
		var got [][2]int
		for _, w := range workers {
			got = append(got, [2]int{w.CoresUsed, w.CoresOvercommitted})
		}
		if diff := cmp.Diff([][2]int{{2, 6}, {2, 6}}, got); diff != "" {
			t.Errorf("used and overcommitted cores of the workers (-want +got):\n%s", diff)
		}
		for _, a := range apps {
			a.Finish()
			checkExecutorIDs(t, a)
		}
		waitCoresUsed(t, c, 0)
	})
}

// migrateBack moves a cluster of newSharedCluster to a master of Spark while a runs a job.
func migrateBack(t *testing.T, c *Cluster, a *App) {
	t.Helper()
	m := &migration{
		Cluster: c, t: t, raft: c.Masters(), spark: c.NewMasters("spark", KindSpark, newHosts, 1),
		workers: c.Workers(), job: a,
	}
	m.back()
	a.End(migrationTasks)
}

// Spark's master takes over workers that run more cores than they have.
func TestMigrationBackKeepsOvercommittedExecutors(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c := newSharedCluster(t, Options{Spark: spark}, 2, WorkerOptions{})
		apps := []*App{c.StartApp(AppOptions{Conf: intolerant}), c.StartApp(AppOptions{Conf: intolerant})}
		for _, a := range apps {
			waitExecutors(t, a.WaitStarted(), 2, 0)
		}
		migrateBack(t, c, apps[0])
		waitCoresUsed(t, c, 8)
		for _, a := range apps {
			a.Run(4, 0)
			a.Finish()
			checkUndisturbed(t, a, 2)
		}
		waitCoresUsed(t, c, 0)
	})
}

// Spark's master would count the cores of a parked executor again, and never end it.
func TestMigrationBackEvictsParkedExecutors(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		c := newSharedCluster(t, Options{Spark: spark}, 2, WorkerOptions{Memory: "512m"})
		waitRaftctl(t, c, "sharing", "on", "--grace", "1h")
		first, second := c.StartApp(AppOptions{Conf: intolerant}), c.StartApp(AppOptions{})
		waitExecutors(t, first.WaitStarted(), 2, 0)
		second.WaitStarted()
		waitHolding(t, c, first, holding{Cores: 2, Parked: 1})

		migrateBack(t, c, first)
		waitCoresUsed(t, c, 4)
		second.Finish() // Spark's recovery has no fixed order, so either application may have got the free worker.
		waitExecutors(t, first, 3, 1)
		first.Run(4, 0) // Spark's master has given the new executor the ID of the evicted one (G-15).
		first.Finish()
		checkEachTaskOnce(t, first)
		h, err := first.History()
		require.NoError(t, err)
		checkNoRetries(t, h)
		reasons := slices.Collect(maps.Values(h.ExecutorsRemoved))
		if diff := cmp.Diff([]string{"Executor decommission: " + fsm.MessageParked}, reasons); diff != "" {
			t.Errorf("reasons for the removal of executors (-want +got):\n%s", diff)
		}
	})
}
