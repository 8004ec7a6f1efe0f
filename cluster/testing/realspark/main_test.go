package realspark

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cluster/testing/tier"
)

var (
	mastersFlag = flag.String("masters", string(KindRaft),
		"masters under test: raftmaster, or spark to check the tests against Spark's own master")
	workersFlag = flag.String("workers", string(WorkerSpark),
		"default worker for tests that do not choose one: spark, raftmaster or "+firstReleaseWorkers)
	raceFlag = flag.Bool("race-masters", false, "build the masters under test with the race detector")
)

// defaultReleases are the oldest and the newest supported Spark release lines.
const defaultReleases = "3.5.10 4.3.0"

// releasesEnv chooses the Spark releases of the tests, separated by spaces.
const releasesEnv = "RAFTMASTER_SPARK_RELEASES"

func TestMain(m *testing.M) {
	testenv.Clear()
	// A cluster takes several GiB, so the number of cores is no safe default.
	if err := flag.Set("test.parallel", "2"); err != nil {
		panic(err)
	}
	flag.Parse()
	RaceMasters, QuickJVMs = *raceFlag, true
	code := m.Run()
	if names := namesWithoutTest(); code == 0 && len(names) > 0 {
		fmt.Fprintf(os.Stderr, "smokeTests or ciTests in main_test.go name tests that do not exist: %q\n", names)
		code = 1
	}
	if err := RemoveBinaries(); err != nil {
		fmt.Fprintln(os.Stderr, "binaries under test:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func releases() []string {
	if list := releasesFromEnv(); len(list) > 0 {
		return list
	}
	return strings.Fields(defaultReleases)
}

func newestRelease() string {
	list := releases()
	return list[len(list)-1]
}

func releasesFromEnv() []string { return strings.Fields(os.Getenv(releasesEnv)) }

func install(t *testing.T, release string) Spark {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	spark, err := Install(ctx, release, t.Logf)
	require.NoError(t, err, "Spark %s", release)
	return spark
}

// smokeTests are the tests and subtests that run in tier smoke: a second job beside the first, through a failover.
var smokeTests = []string{"TestVisitLeavesJobAsItWas/" + newestRelease() + "/notebook"}

// ciTests are those that tier ci adds. Together they take each release through a failover.
var ciTests = []string{
	"TestMatrix_B013_B101_B121_B134/3.5.10/masters-raftmaster_worker-spark",
	"TestMatrix_B013_B101_B121_B134/4.3.0/masters-raftmaster_worker-spark",
	"TestMatrix_B013_B101_B121_B134/4.3.0/masters-raftmaster_worker-raftmaster",
	"TestSecuredJobThroughLeaderKill/3.5.10/engine2-gcm",
	"TestDriversThroughFailover_S07_S12_S14_S17/4.3.0",
	"TestAllMastersRestart_R15_S03/4.3.0",
	"TestMixedReleases",
	"TestFailoverOnIPv6/4.3.0",
	"TestVisitLeavesJobAsItWas/4.3.0/task-cpus",
}

// reached holds the names of the tests and subtests that have begun.
var reached sync.Map

// namesWithoutTest returns the entries of smokeTests and ciTests that should have run, but match no test.
func namesWithoutTest() []string {
	for _, filter := range []string{"test.run", "test.skip", "test.list"} {
		if flag.Lookup(filter).Value.String() != "" {
			return nil
		}
	}
	ordinary := *mastersFlag == string(KindRaft) && *workersFlag == string(WorkerSpark)
	var names []string
	if ordinary && tier.Includes(tier.Smoke) {
		names = append(names, smokeTests...)
	}
	if ordinary && tier.Includes(tier.CI) && len(releasesFromEnv()) == 0 {
		names = append(names, ciTests...)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, found := reached.Load(name)
		return found
	})
}

// selectTest skips a test that starts Spark unless its tier runs, and otherwise runs it in parallel.
func selectTest(t *testing.T) {
	t.Helper()
	reached.Store(t.Name(), true)
	within := func(name string) bool { return strings.HasPrefix(name+"/", t.Name()+"/") }
	switch {
	case slices.ContainsFunc(smokeTests, within):
		tier.Need(t, tier.Smoke)
	case slices.ContainsFunc(ciTests, within):
		tier.Need(t, tier.CI)
	default:
		tier.Need(t, tier.Full)
	}
	if *workersFlag != firstReleaseWorkers { // defaultWorkers sets a global variable for those
		t.Parallel()
	}
}

// forReleases runs the test once for each Spark release.
func forReleases(t *testing.T, test func(t *testing.T, spark Spark)) {
	t.Helper()
	selectTest(t)
	for _, release := range releases() {
		t.Run(release, func(t *testing.T) {
			selectTest(t)
			test(t, install(t, release))
		})
	}
}

// forNewest is like forReleases for behaviour that hardly depends on the release. Older releases need tier long.
func forNewest(t *testing.T, test func(t *testing.T, spark Spark)) {
	t.Helper()
	selectTest(t)
	list := releases()
	for i, release := range list {
		t.Run(release, func(t *testing.T) {
			reached.Store(t.Name(), true)
			if i < len(list)-1 {
				tier.Need(t, tier.Long)
			}
			test(t, install(t, release))
		})
	}
}

// needCompiler builds the control jar, or skips the test if javac is missing.
func needCompiler(t *testing.T, spark Spark) string {
	t.Helper()
	jar, err := ControlJar(spark)
	if errors.Is(err, ErrNoCompiler) {
		capability.Missing(t, "%v", err)
	}
	require.NoError(t, err)
	return jar
}

// firstReleaseWorkers is the value of -workers that runs every raftmaster worker from the build of firstRelease.
const firstReleaseWorkers = "raftmaster-0.1.0"

// defaultWorkers returns the kind of worker that -workers selects.
func defaultWorkers(t *testing.T) WorkerKind {
	t.Helper()
	if *workersFlag != firstReleaseWorkers {
		return WorkerKind(*workersFlag)
	}
	workerProgram = buildCommit(t, firstRelease).Raftmaster
	t.Cleanup(func() { workerProgram = "" })
	return WorkerRaft
}

// newCluster starts the masters of the chosen kind and waits for their leader.
func newCluster(t *testing.T, spark Spark, conf map[string]string) (*Cluster, *Master) {
	t.Helper()
	c := NewCluster(t, Options{Kind: MasterKind(*mastersFlag), Workers: defaultWorkers(t), Spark: spark, Conf: conf})
	return c, c.StartMasters()
}

// needSeveralMasters skips the test when it runs against Spark's master.
func needSeveralMasters(t *testing.T) {
	t.Helper()
	if MasterKind(*mastersFlag) != KindRaft {
		t.Skip("LEFT OUT with -masters=spark: Spark's own master has no standby without ZooKeeper")
	}
}

// program is an application or a cluster-mode driver.
type program interface{ programRun() *ProgramRun }

// checkEachTaskOnce fails when a task has begun or ended other than once.
func checkEachTaskOnce(t *testing.T, a program) {
	t.Helper()
	s := a.programRun()
	begun, ended, executors := s.TaskRuns()
	assert.Len(t, begun, s.next, "tasks of %s", s.label)
	for task := range s.next {
		assert.Equal(t, 1, begun[task], "%s: starts of task %d, on %v", s.label, task, executors[task])
		assert.Equal(t, 1, ended[task], "%s: ends of task %d, on %v", s.label, task, executors[task])
	}
}

// checkExecutorIDs fails the test if the application saw an executor ID twice, and returns the application's history.
func checkExecutorIDs(t *testing.T, a program) History {
	t.Helper()
	h, err := a.programRun().History()
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, id := range h.ExecutorsAdded {
		if seen[id] {
			t.Errorf("%s saw executor ID %s twice: %v", a.programRun().label, id, h.ExecutorsAdded)
		}
		seen[id] = true
	}
	return h
}

// checkUndisturbed checks that the application lost no executor and repeated no task, and that no worker exited or
// launched additional executors.
func checkUndisturbed(t *testing.T, a program, wantExecutors int, workers ...*Worker) {
	t.Helper()
	checkEachTaskOnce(t, a)
	h := checkExecutorIDs(t, a)
	label := a.programRun().label
	assert.Len(t, h.ExecutorsAdded, wantExecutors, "%s: executors added", label)
	assert.Empty(t, h.ExecutorsRemoved, "%s: executors removed", label)
	assert.Zero(t, h.Retries, "%s: repeated task attempts", label)
	assert.Empty(t, h.FailedTasks, "%s: failed tasks", label)
	launched := 0
	for _, w := range workers {
		launched += w.Executors()
		assert.True(t, w.Running(), "%s has exited", w.Name)
	}
	if len(workers) > 0 && launched != wantExecutors {
		t.Errorf("the workers were asked to launch %d executors, want %d", launched, wantExecutors)
	}
}

// waitExecutors waits until the application has seen the given numbers of executors added and removed.
func waitExecutors(t *testing.T, a program, added, removed int) {
	t.Helper()
	Eventually(t, startTimeout, fmt.Sprintf("%s: %d executors added, %d removed", a.programRun().label, added, removed),
		func() error {
			h, err := a.programRun().History()
			if err != nil {
				return err
			}
			if len(h.ExecutorsAdded) != added || len(h.ExecutorsRemoved) != removed {
				return fmt.Errorf("added %v, removed %v", h.ExecutorsAdded, h.ExecutorsRemoved)
			}
			return nil
		})
}

// waitLive waits until the application has exactly n executors, regardless of how many it has lost.
func waitLive(t *testing.T, a program, n int) {
	t.Helper()
	waitReplaced(t, a, n, 0)
}

// waitReplaced is like waitLive but also waits for at least lost removals, so that the old executors do not count.
func waitReplaced(t *testing.T, a program, n, lost int) {
	t.Helper()
	Eventually(t, startTimeout, fmt.Sprintf("%s: %d live executors", a.programRun().label, n), func() error {
		h, err := a.programRun().History()
		if err != nil {
			return err
		}
		live := 0
		for _, id := range h.ExecutorsAdded {
			if _, gone := h.ExecutorsRemoved[id]; !gone {
				live++
			}
		}
		if live != n || len(h.ExecutorsRemoved) < lost {
			return fmt.Errorf("added %v, removed %v", h.ExecutorsAdded, h.ExecutorsRemoved)
		}
		return nil
	})
}

// waitCoresUsed waits until the leader reports exactly n cores in use.
func waitCoresUsed(t *testing.T, c *Cluster, n int) {
	t.Helper()
	c.WaitState(startTimeout, fmt.Sprintf("%d cores in use", n), func(s State) error {
		if s.CoresUsed != n {
			return fmt.Errorf("%d cores in use: %+v", s.CoresUsed, s.Workers)
		}
		return nil
	})
}

// waitCompleted waits until the leader lists the application as completed in the
// given state.
func waitCompleted(t *testing.T, c *Cluster, id, state string) {
	t.Helper()
	c.WaitState(startTimeout, id+" "+state, func(s State) error {
		for _, a := range s.CompletedApps {
			if a.ID == id && a.State == state {
				return nil
			}
		}
		return fmt.Errorf("active %+v, completed %+v", s.ActiveApps, s.CompletedApps)
	})
}
