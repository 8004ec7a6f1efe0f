package realspark

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// killExecutor sends SIGKILL to an executor.
func killExecutor(t *testing.T, c *Cluster, appID, executorID string) {
	t.Helper()
	for _, pid := range c.ExecutorPIDs(appID) {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err == nil && bytes.Contains(line, []byte("\x00--executor-id\x00"+executorID+"\x00")) {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
			return
		}
	}
	t.Fatalf("no process of executor %s/%s", appID, executorID)
}

// liveExecutors lists the ids of the executors that the application has now.
func liveExecutors(t *testing.T, p program) []string {
	t.Helper()
	h, err := p.programRun().History()
	require.NoError(t, err)
	var live []string
	for _, id := range h.ExecutorsAdded {
		if _, gone := h.ExecutorsRemoved[id]; !gone {
			live = append(live, id)
		}
	}
	return live
}

// dynamic returns dynamic allocation settings with an idle timeout that is long enough for the test to observe
// executors.
func dynamic(atLeast, atMost int) map[string]string {
	return map[string]string{
		"spark.dynamicAllocation.enabled":                 "true",
		"spark.dynamicAllocation.shuffleTracking.enabled": "true",
		"spark.dynamicAllocation.initialExecutors":        "0",
		"spark.dynamicAllocation.minExecutors":            strconv.Itoa(atLeast),
		"spark.dynamicAllocation.maxExecutors":            strconv.Itoa(atMost),
		"spark.dynamicAllocation.executorIdleTimeout":     "3s",
		"spark.dynamicAllocation.schedulerBacklogTimeout": "1s",
	}
}

// The dynamic allocation targets of two resource profiles survive a failover. A lost executor is replaced although the
// driver does not repeat its request (G-13), and the driver can still release executors.
func TestDynamicAllocationThroughFailover_B114_B115(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, nil)
		c.StartWorkers(2, WorkerOptions{Cores: 3, Memory: "3g"})
		a := c.StartApp(AppOptions{JVM: true, ExecutorCores: 1, Conf: dynamic(2, 3)}).WaitStarted()
		waitLive(t, a, 2)
		changeLeader(t, c)
		waitCoresUsed(t, c, 2)
		lost := liveExecutors(t, a)[0]
		killExecutor(t, c, a.ID, lost)
		waitExecutors(t, a, 3, 1)
		live := liveExecutors(t, a)
		assert.Len(t, live, 2)
		assert.NotContains(t, live, lost)

		// A job with another profile gets additional executors.
		before := liveExecutors(t, a)
		a.BeginWithProfile(6, 2, "600m")
		waitLive(t, a, 2+3)
		changeLeader(t, c)
		waitCoresUsed(t, c, 5)
		a.End(6)
		checkProfile(t, c, a, before, "-Xmx600M")
		// Idle executors are released down to the minimum of each profile.
		waitLive(t, a, 4)
		waitCoresUsed(t, c, 4)
		checkExecutorIDs(t, a)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkEachTaskOnce(t, a)
		waitCoresUsed(t, c, 0)
	})
}

// checkProfile checks that all tasks so far ran on executors that are not in before and have the given heap option.
func checkProfile(t *testing.T, c *Cluster, a *App, before []string, heap string) {
	t.Helper()
	for _, entry := range a.Entries() {
		for _, id := range before {
			assert.NotEqual(t, id, entry.Executor, "task %d ran on executor %s of the other profile", entry.Task, id)
		}
		logs, err := filepath.Glob(filepath.Join(c.Dir(), "work", "*", a.ID, entry.Executor, "stderr"))
		require.NoError(t, err)
		require.Len(t, logs, 1, "logs of executor %s", entry.Executor)
		data, err := os.ReadFile(logs[0])
		require.NoError(t, err)
		assert.Contains(t, string(data), `"`+heap+`"`, "the heap of executor %s", entry.Executor)
	}
}

// GPU addresses from a resources file and from a discovery script are assigned exclusively to executors and drivers.
// Assignments survive a failover, and a replacement executor gets the freed address.
func TestGPUAddresses_B061_B062(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, restConf())
		byFile := c.StartWorker(WorkerOptions{Cores: 4, Conf: resourcesFile(t, c, "gpu", "f0", "f1")})
		byScript := c.StartWorker(WorkerOptions{Cores: 4, Conf: discoveryScript(t, c, "gpu", "s0", "s1")})
		byFile.WaitAlive()
		byScript.WaitAlive()
		conf := map[string]string{"spark.executor.resource.gpu.amount": "1", "spark.task.resource.gpu.amount": "1"}
		d := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "gpudriver",
			Conf: map[string]string{"spark.driver.resource.gpu.amount": "1"}}}))
		driver := d.NextRun("")
		held := c.WorkerOf(c.WaitDriver(d.ID, "RUNNING").WorkerHostPort)
		a := c.StartApp(AppOptions{JVM: true, ExecutorCores: 1, Cores: 4, Conf: conf}).WaitStarted()
		waitExecutors(t, a, 3, 0) // the driver has the fourth
		a.Run(12, 0.3)
		want := []string{"f0", "f1", "s1"}
		if held == byFile {
			want = []string{"f1", "s0", "s1"}
		}
		checkAddresses(t, a, 0, want)

		changeLeader(t, c)
		seen := len(a.Entries())
		killExecutor(t, c, a.ID, liveExecutors(t, a)[0])
		waitExecutors(t, a, 4, 1)
		a.Run(12, 0.3)
		checkAddresses(t, a, seen, want)
		driver.FinishProgram()
		c.WaitDriver(d.ID, "FINISHED")
		waitExecutors(t, a, 5, 1) // the address of the driver is free
		seen = len(a.Entries())
		a.Run(16, 0.3)
		checkAddresses(t, a, seen, []string{"f0", "f1", "s0", "s1"})
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		waitCoresUsed(t, c, 0)
	})
}

// checkAddresses checks that the tasks from task log entry from onwards used exactly the wanted addresses, each on one
// executor.
func checkAddresses(t *testing.T, a *App, from int, want []string) {
	t.Helper()
	holders := map[string]string{}
	for _, entry := range a.Entries()[from:] {
		require.Len(t, entry.GPU, 1, "addresses of task %d", entry.Task)
		address := entry.GPU[0]
		if other, held := holders[address]; held && other != entry.Executor {
			t.Errorf("%s is given to executors %s and %s", address, other, entry.Executor)
		}
		holders[address] = entry.Executor
	}
	var got []string
	for address := range holders {
		got = append(got, address)
	}
	sort.Strings(got)
	assert.Equal(t, want, got, "addresses of the executors")
}

// resourcesFile configures a worker by spark.worker.resourcesFile.
func resourcesFile(t *testing.T, c *Cluster, name string, addresses ...string) map[string]string {
	t.Helper()
	path := filepath.Join(c.Dir(), "conf", "resources.json")
	text := fmt.Sprintf(`[{"id": {"componentName": "spark.worker", "resourceName": %q}, "addresses": ["%s"]}]`, name,
		strings.Join(addresses, `", "`))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return map[string]string{"spark.worker.resource." + name + ".amount": strconv.Itoa(len(addresses)),
		"spark.worker.resourcesFile": path}
}

// discoveryScript configures a worker by a script that prints its addresses.
func discoveryScript(t *testing.T, c *Cluster, name string, addresses ...string) map[string]string {
	t.Helper()
	path := filepath.Join(c.Dir(), "conf", "discover")
	text := fmt.Sprintf("#!/bin/sh\necho '{\"name\": \"%s\", \"addresses\": [\"%s\"]}'\n",
		name, strings.Join(addresses, `", "`))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
	return map[string]string{"spark.worker.resource." + name + ".amount": strconv.Itoa(len(addresses)),
		"spark.worker.resource." + name + ".discoveryScript": path}
}

// An application whose executors crash on start is backed off and fails at the retry limit, even across a failover.
// Spark's master relaunches such executors forever (G-44).
func TestCrashLoopEnds_B124_B125(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		const limit = 5
		c, _ := newCluster(t, spark, map[string]string{"spark.deploy.maxExecutorRetries": strconv.Itoa(limit)})
		w := c.StartWorkers(1, WorkerOptions{Cores: 1})[0]
		// The JVM starts and exits with code 1.
		a := c.StartApp(AppOptions{
			JVM: true, Cores: 1, Conf: map[string]string{"spark.executor.extraJavaOptions": "-agentlib:nosuchagent"},
		}).WaitStarted()
		launched := func(n int) {
			Eventually(t, startTimeout, fmt.Sprintf("%d launches", n), func() error {
				if got := w.Executors(); got < n {
					return fmt.Errorf("%d so far", got)
				}
				return nil
			})
		}
		if MasterKind(*mastersFlag) == KindSpark {
			launched(4 * limit)
			return
		}
		launched(3)
		changeLeader(t, c)
		waitCompleted(t, c, a.ID, "FAILED")
		waitLog(t, a.Process, `Application has been killed|Master removed our application`)
		time.Sleep(time.Second) // allow time for an unwanted launch
		assert.Equal(t, limit, w.Executors(), "executors launched")
		checkSums(t, c, 0)
		assert.True(t, w.Running(), "the worker has exited")
	})
}
