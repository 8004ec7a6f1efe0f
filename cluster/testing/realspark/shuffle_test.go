package realspark

import (
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Dynamic allocation removes the executor that wrote shuffle output. The next one reads it from the shuffle service,
// although the service was killed in between. The service does not outlive a killed worker.
func TestShuffleServiceOfGoWorker(t *testing.T) {
	forModes(t, map[string][]string{
		"3.5.10": {"sasl"},
		"4.3.0":  {"jks-engine2-gcm"},
	}, testShuffleService)
}

func TestShuffleServiceWithoutAuthentication(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) { testShuffleService(t, spark, map[string]string{}) })
}

// shuffleServiceConf returns the settings that enable the shuffle service on a free port.
func shuffleServiceConf(t *testing.T) map[string]string {
	return map[string]string{
		"spark.shuffle.service.enabled": "true",
		"spark.shuffle.service.port":    strconv.Itoa(freePort(t)),
	}
}

func testShuffleService(t *testing.T, spark Spark, conf map[string]string) {
	c, _ := newCluster(t, spark, conf)
	conf = maps.Clone(conf)
	maps.Copy(conf, shuffleServiceConf(t))
	w := c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 1, Conf: conf})[0]
	service := func(start int) (pid int) {
		Eventually(t, startTimeout, "the shuffle service", func() (err error) {
			found := w.LogMatches(`started shuffle service.* pid=\d+`)
			if len(found) != start {
				return fmt.Errorf("started %d times", len(found))
			}
			_, text, _ := strings.Cut(found[start-1], "pid=")
			pid, err = strconv.Atoi(text)
			return err
		})
		return pid
	}

	appConf := dynamic(0, 1)
	maps.Copy(appConf, conf)
	appConf["spark.dynamicAllocation.shuffleTracking.enabled"] = "false"
	appConf["spark.shuffle.readHostLocalDisk"] = "false" // otherwise the next executor opens the files itself
	a := c.StartApp(AppOptions{ExecutorCores: 1, Conf: appConf}).WaitStarted()
	shuffle := func() {
		result := a.command(map[string]any{"cmd": "shuffle", "count": 3}, "ran", jobTimeout)
		require.EqualValues(t, 0+1+4, result.Sum)
	}
	shuffle()
	waitReplaced(t, a, 0, 1)
	waitCoresUsed(t, c, 0)
	require.NoError(t, syscall.Kill(service(1), syscall.SIGKILL))
	pid := service(2)
	assert.NotContains(t, commandLine(pid), testSecret)
	assert.Empty(t, w.LogMatches(testSecret))
	shuffle()
	a.Finish()
	begun, _, _ := a.TaskRuns()
	assert.Equal(t, map[int]int{0: 1, 1: 1, 2: 1}, begun, "runs of the map tasks")
	waitNoLocalDirs(t, c)
	w.Kill()
	waitOnlyDaemons(t, c)
}

func waitNoLocalDirs(t *testing.T, c *Cluster) {
	t.Helper()
	Eventually(t, startTimeout, "removal of the local directories and their shuffle files", func() error {
		if left := localDirsOf(t, c); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
}

// Only the workers on an application's hosts are told that it has finished, and that is enough to remove its files.
func TestCleanUpAfterApplication_B113_B214(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		needSeveralMasters(t)
		for _, kind := range []WorkerKind{WorkerSpark, WorkerRaft} {
			t.Run(string(kind), func(t *testing.T) { testCleanUp(t, spark, kind) })
		}
	})
}

func testCleanUp(t *testing.T, spark Spark, kind WorkerKind) {
	c, _ := newCluster(t, spark, nil)
	serviceConf := shuffleServiceConf(t)
	runner := c.StartWorkers(1, WorkerOptions{Kind: kind, Cores: 1})[0]
	// The shuffle service belongs to another worker of the host, which has no room for an executor. It is always
	// Spark's, whose log shows what the service is told.
	service := c.StartWorker(WorkerOptions{
		Kind: WorkerSpark, Host: runner.Host, Port: runner.Port + 1, Memory: "100m", Conf: serviceConf,
	})
	waitServiceLog := func(pattern string) {
		t.Helper()
		Eventually(t, startTimeout, pattern, func() error {
			if len(service.LogMatches(pattern)) == 0 {
				return fmt.Errorf("not in the log of %s", service.Name)
			}
			return nil
		})
	}
	waitServiceLog(registeredPattern)

	withService := dynamic(0, 1)
	maps.Copy(withService, serviceConf)
	withService["spark.dynamicAllocation.shuffleTracking.enabled"] = "false"
	for _, run := range []struct {
		name     string
		conf     map[string]string
		failover bool
	}{
		{"running-executor", nil, false},
		{"removed-executor", withService, false},
		{"failover", withService, true},
	} {
		a := c.StartApp(AppOptions{Name: run.name, ExecutorCores: 1, Conf: run.conf}).WaitStarted()
		a.command(map[string]any{"cmd": "shuffle", "count": 3}, "ran", jobTimeout)
		if run.conf != nil {
			waitReplaced(t, a, 0, 1)
			waitCoresUsed(t, c, 0)
		}
		if run.failover {
			leader := c.WaitLeader()
			leader.Kill()
			c.WaitLeader(leader)
		}
		files, err := filepath.Glob(filepath.Join(c.Dir(), "tmp/spark-*/executor-*/blockmgr-*/*/shuffle_*.data"))
		require.NotEmpty(t, files, "%s: there are no shuffle files before the application ends (%v)", run.name, err)
		a.Finish()
		waitNoLocalDirs(t, c)
		waitServiceLog("Application " + a.ID + " removed, cleanupLocalDirs = true")
	}
}
