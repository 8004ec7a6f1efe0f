package realspark

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/app"
)

// Each combination of master and worker implementation runs three kinds of job at the same time. Every job registers,
// runs and finishes with readable logs, and leaves nothing running.
func TestMatrix_B013_B101_B121_B134(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		for _, masters := range appClientKinds() {
			for _, worker := range []WorkerKind{WorkerRaft, WorkerSpark} {
				name := fmt.Sprintf("masters-%s_worker-%s", masters, worker)
				t.Run(name, func(t *testing.T) {
					selectTest(t)
					runMatrix(t, spark, masters, worker)
				})
			}
		}
	})
}

// matrixCell is one pair of master and worker with its jobs.
type matrixCell struct {
	c       *Cluster
	w       *Worker
	ports   []string // listening addresses before the jobs started
	python  *App
	driver  *Driver
	run     *ProgramRun // of the driver
	client  *app.App
	dirs    []string // expected in the work directory
	logURLs []string // read again after the jobs finish
}

func runMatrix(t *testing.T, spark Spark, masters MasterKind, worker WorkerKind) {
	m := &matrixCell{c: NewCluster(t, Options{Kind: masters, Workers: worker, Spark: spark, Conf: restConf()})}
	m.c.StartMasters()
	m.w = m.c.StartWorkers(1, WorkerOptions{Cores: 4, Memory: "4g"})[0]
	steps := []struct {
		name string
		run  func(t *testing.T)
	}{
		{"registered", m.registered},
		{"pyspark", m.pyspark},
		{"cluster-mode jar", m.clusterMode},
		{"application client", m.applicationClient},
		{"nothing is left", m.nothingLeft},
		{"worker stops", m.workerStops},
	}
	var err error
	m.ports, err = m.c.Listeners()
	require.NoError(t, err)
	require.NotEmpty(t, m.ports)
	m.startJobs(t, spark)
	for _, s := range steps {
		ok := t.Run(s.name, func(t *testing.T) {
			defer m.c.For(t)()
			s.run(t)
		})
		if !ok {
			t.FailNow() // later steps would fail for the same reason
		}
	}
}

func (m *matrixCell) startJobs(t *testing.T, spark Spark) {
	m.python = m.c.StartApp(AppOptions{Name: "python", Cores: 1, ExecutorCores: 1})
	m.driver = m.c.SubmitDriver(DriverOptions{AppOptions: AppOptions{Name: "jar", Cores: 1, ExecutorCores: 1}})
	m.client = newAppClient(t, m.c, spark, func(cfg *app.Config) { cfg.MaxCores = 1 })
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	require.NoError(t, m.client.Start(ctx))
}

// registered checks that the master and the worker agree on the registration.
func (m *matrixCell) registered(t *testing.T) {
	entry := m.w.WaitAlive()
	assert.Equal(t, 4, entry.Cores, "worker at the master")
	assert.Equal(t, 4096, entry.Memory)
	assert.Equal(t, m.w.Port, entry.Port)
	assert.Equal(t, m.w.WebURL(), entry.WebUIAddress)
	waitLog(t, m.w.Process, registeredPattern)
	assert.Equal(t, 1, m.w.Registrations(), "registrations")
	v, err := m.w.View()
	require.NoError(t, err)
	assert.Equal(t, entry.ID, v.ID, "worker's own view")
	assert.Equal(t, "spark://"+m.c.WaitLeader().Address(), v.MasterURL)
	assert.Equal(t, 4, v.Cores)
}

func (m *matrixCell) pyspark(t *testing.T) {
	a := m.python.WaitStarted()
	waitExecutors(t, a, 1, 0)
	a.Run(4, 0.05)
	history := checkExecutorIDs(t, a)
	m.checkRunning(t, a.ID)
	m.checkExecutorLogs(t, a.ID, history.LogURLs["0"])
	a.Finish()
	waitCompleted(t, m.c, a.ID, "FINISHED")
	checkEachTaskOnce(t, a)
	m.checkEnded(t, a.ID)
}

func (m *matrixCell) clusterMode(t *testing.T) {
	m.run = m.driver.NextRun("")
	m.c.WaitDriver(m.driver.ID, "RUNNING")
	m.run.StartContext()
	waitExecutors(t, m.run, 1, 0)
	m.run.Run(4, 0.05)
	history := checkExecutorIDs(t, m.run)
	m.checkRunning(t, m.run.ID)
	m.checkExecutorLogs(t, m.run.ID, history.LogURLs["0"])
	m.checkDriverLogs(t)
	m.run.FinishProgram()
	m.run.WaitGone()
	waitCompleted(t, m.c, m.run.ID, "FINISHED")
	m.c.WaitDriver(m.driver.ID, "FINISHED")
	checkEachTaskOnce(t, m.run)
	m.checkEnded(t, m.run.ID)
	m.driver.ExpectNoRun()
	m.dirs = append(m.dirs, m.driver.ID)
}

func (m *matrixCell) applicationClient(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	a := m.client
	list, err := a.Wait(ctx, allReached(1, app.StepHeartbeat))
	require.NoError(t, err, "%+v", list)
	checkSteps(t, list[0])
	dump, err := a.ThreadDump(ctx, list[0].ID)
	require.NoError(t, err)
	assert.NotZero(t, dump.Threads)
	m.checkRunning(t, a.ID())
	m.checkExecutorLogs(t, a.ID(), list[0].LogURLs)
	require.NoError(t, a.Stop(ctx))
	checkCleanExit(t, a.Executors()[0])
	a.Close()
	waitCompleted(t, m.c, a.ID(), "FINISHED")
	m.checkEnded(t, a.ID())
}

// checkRunning checks that the master and the worker agree that the application has one executor.
func (m *matrixCell) checkRunning(t *testing.T, id string) {
	t.Helper()
	Eventually(t, startTimeout, id+" RUNNING with one core", func() error {
		s, err := m.c.State()
		if err != nil {
			return err
		}
		if a, err := s.App(id); err != nil || a.State != "RUNNING" || a.Cores != 1 {
			return errors.Join(fmt.Errorf("at the master: %+v", a), err)
		}
		v, err := m.w.View()
		if err != nil || !slices.Contains(v.Executors, WorkerExecutor{ID: 0, AppID: id}) {
			return errors.Join(fmt.Errorf("at the worker: %+v", v), err)
		}
		return nil
	})
}

// checkEnded checks that the worker has stopped the application's executor and that its processes are gone.
func (m *matrixCell) checkEnded(t *testing.T, id string) {
	t.Helper()
	Eventually(t, startTimeout, "end of "+id+" at the worker", func() error {
		v, err := m.w.View()
		if err != nil || !slices.Contains(v.FinishedExecutors, WorkerExecutor{ID: 0, AppID: id}) {
			return errors.Join(fmt.Errorf("at the worker: %+v", v), err)
		}
		if n := len(m.c.ExecutorPIDs(id)); n != 0 {
			return fmt.Errorf("%d processes", n)
		}
		return nil
	})
	assert.Len(t, m.w.LogMatches(`Executor `+id+`/0 finished with state (EXITED|KILLED)`), 1, "exits of %s/0", id)
	m.dirs = append(m.dirs, filepath.Join(id, "0"))
}

// checkExecutorLogs reads both logs of executor 0 through every route. urls are those that the executor sent to its
// driver.
func (m *matrixCell) checkExecutorLogs(t *testing.T, id string, urls map[string]string) {
	t.Helper()
	query, dir := "appId="+id+"&executorId=0", filepath.Join(id, "0")
	m.checkLogs(t, query, dir, `Spark Executor Command: "`, urls)
}

func (m *matrixCell) checkDriverLogs(t *testing.T) {
	t.Helper()
	urls := map[string]string{}
	for _, logType := range []string{"stdout", "stderr"} {
		url, err := environmentOf(m.run.PID, "SPARK_DRIVER_LOG_URL_"+strings.ToUpper(logType))
		require.NoError(t, err)
		urls[logType] = url
	}
	m.checkLogs(t, "driverId="+m.driver.ID, m.driver.ID, `Launch Command: "`, urls)
}

func (m *matrixCell) checkLogs(t *testing.T, query, dir, header string, urls map[string]string) {
	t.Helper()
	assert.Len(t, urls, 2, "URLs of the logs of %s", query)
	for _, logType := range []string{"stdout", "stderr"} {
		text, err := m.w.ReadLog(query, dir, logType)
		assert.NoError(t, err)
		if logType == "stderr" {
			assert.Regexp(t, "^"+regexp.QuoteMeta(header), text, "stderr of %s", query)
			assert.GreaterOrEqual(t, strings.Count(text, "\n"), 3, "lines in stderr of %s: %.500q", query, text)
		}
		page := m.w.WebURL() + "/logPage/?" + query + "&logType=" + logType
		m.logURLs = append(m.logURLs, page)
		if u := urls[logType]; u != page && u != strings.Replace(page, "/logPage/?", "/logPage?", 1) {
			t.Errorf("URL of %s of %s is %q, want %q", logType, query, u, page)
		}
		for _, u := range []string{page, urls[logType]} {
			body, err := fetch(u)
			assert.NoError(t, err)
			if logType == "stderr" {
				beginningOrEnd := regexp.QuoteMeta(header) + "|" + regexp.QuoteMeta(lastLines(text, 1))
				assert.Regexp(t, beginningOrEnd, html.UnescapeString(body), u)
			}
		}
	}
}

// nothingLeft checks that no resources, processes or ports remain in use, and checks the work directory.
func (m *matrixCell) nothingLeft(t *testing.T) {
	checkSums(t, m.c, 0)
	v, err := m.w.View()
	launched := m.launched()
	require.NoError(t, err)
	assert.Zero(t, v.CoresUsed)
	assert.Zero(t, v.MemoryUsed)
	assert.Empty(t, v.Executors)
	assert.Len(t, v.FinishedExecutors, len(launched))
	assert.GreaterOrEqual(t, len(launched), 3)
	Eventually(t, startTimeout, "no process and no port left", func() error {
		if strays := m.c.OtherProcesses(m.c.Daemons()...); len(strays) > 0 {
			return fmt.Errorf("processes:\n%s", strings.Join(strays, "\n"))
		}
		now, err := m.c.Listeners()
		if err != nil {
			return err
		}
		if open := added(m.ports, now); len(open) > 0 {
			return fmt.Errorf("ports %v are open", open)
		}
		return nil
	})
	for _, u := range m.logURLs {
		_, err := fetch(u)
		assert.NoError(t, err, "after the end")
	}
	checkWorkDir(t, m.w, m.dirs, launched)
	assert.Empty(t, m.localDirs(t, "executor-*"), "local directories of ended applications")
}

// launched returns the executors that the worker was asked to launch. A stopping application stops its executors before
// it unregisters, so the master may briefly launch a replacement.
func (m *matrixCell) launched() []string {
	var out []string
	for _, line := range m.w.LogMatches(`Asked to launch executor \S+`) {
		out = append(out, line[strings.LastIndexByte(line, ' ')+1:])
	}
	return out
}

// checkWorkDir checks that the work directory has the want directories with their logs, and no others except may.
func checkWorkDir(t *testing.T, w *Worker, want, may []string) {
	t.Helper()
	var have []string
	for _, pattern := range []string{"app-*/*", "driver-*"} {
		found, err := filepath.Glob(filepath.Join(w.WorkDir(), pattern))
		require.NoError(t, err)
		for _, dir := range found {
			name, err := filepath.Rel(w.WorkDir(), dir)
			require.NoError(t, err)
			if !slices.Contains(want, name) {
				assert.Contains(t, may, name, "%s is in the work directory", dir)
				continue // it may have been killed before it started
			}
			have = append(have, name)
			for _, log := range []string{"stdout", "stderr"} {
				_, err := os.Stat(filepath.Join(dir, log))
				assert.NoError(t, err)
			}
		}
	}
	slices.Sort(have)
	want = slices.Sorted(slices.Values(want))
	assert.Equal(t, want, have)
}

// localDirs returns the matches of pattern in the workers' local directories.
func (m *matrixCell) localDirs(t *testing.T, pattern string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(m.c.Dir(), "tmp", "spark-*", pattern))
	require.NoError(t, err)
	return found
}

// workerStops checks that SIGTERM stops the worker, that the master notices, and that ports and local directories are
// released.
func (m *matrixCell) workerStops(t *testing.T) {
	m.w.send(syscall.SIGTERM)
	want := 0
	if m.w.opts.Kind == WorkerSpark {
		want = 128 + int(syscall.SIGTERM) // the JVM's exit code
	}
	code, err := m.w.Wait(startTimeout)
	require.NoError(t, err)
	assert.Equal(t, want, code, "exit code of the worker")
	m.w.WaitState("DEAD")
	Eventually(t, startTimeout, "the worker's ports are closed", func() error {
		now, err := m.c.Listeners()
		if err == nil && slices.ContainsFunc(now, func(a string) bool { return strings.HasPrefix(a, m.w.Host+":") }) {
			err = errors.New(strings.Join(now, " "))
		}
		return err
	})
	assert.Empty(t, m.localDirs(t, ""), "local directories of the worker")
}
