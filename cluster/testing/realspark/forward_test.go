package realspark

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const airflowVersion, airflowProviderVersion = "3.3.2", "6.3.4"

func forwardConf() map[string]string { return restConf("spark.raftmaster.forward", "true") }

// Workers of both kinds, an application and the RPC client know only a standby. The peers then survive a failover.
func TestForwardWithOneAddress(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, forwardConf())
		url := URLOf(c.Standbys(leader)[0])
		for _, kind := range []WorkerKind{WorkerSpark, WorkerRaft} {
			c.StartWorker(WorkerOptions{Kind: kind, Master: url}).WaitAlive()
		}
		a := c.StartApp(AppOptions{Master: url, Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Run(4, 0.05)

		// With all masters in its list, the client's requests reach the leader three times. The drivers do not fit any
		// worker, so the first copy of a kill ends them.
		for i, list := range []string{url, c.URL()} {
			d := c.SubmitDriver(
				DriverOptions{AppOptions: AppOptions{Master: list}, Gateway: GatewayRPC, DriverCores: 9})
			s, err := c.State()
			require.Zero(t, d.Exit, "exit code of the submission to %s", list)
			require.NoError(t, err, "submission to %s", list)
			require.Len(t, s.ActiveDrivers, 1, "submission to %s", list)
			require.Len(t, s.CompletedDrivers, i, "submission to %s", list)
			p, code := c.ClientKill(spark, list, d.ID)
			assert.Zero(t, code, "kill at %s exited with %d:\n%s", list, code, lastLines(p.Log(), 20))
			c.WaitDriver(d.ID, "KILLED")
		}

		leader.Kill()
		waitAttached(t, c.WaitLeader(leader))
		a.Run(4, 0.05)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		s, err := c.State()
		require.NoError(t, err)
		assert.Len(t, s.CompletedApps, 1)
		assert.Empty(t, s.ActiveApps)
		assert.Len(t, s.Workers, 2)
	})
}

// installAirflow returns the interpreter of a cached virtual environment with Airflow and its Spark provider.
func installAirflow(t *testing.T) string {
	t.Helper()
	cache, err := CacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, "airflow-"+airflowVersion+"-"+airflowProviderVersion)
	lock := flock.New(dir + ".lock")
	_, err = lock.TryLockContext(t.Context(), 200*time.Millisecond)
	require.NoError(t, err)
	defer lock.Close()
	if _, err := os.Stat(dir); isMissing(err) {
		temp := dir + ".tmp"
		err := runQuiet(t.Context(), "python3", "-m", "venv", "--clear", temp)
		if err == nil {
			err = runQuiet(t.Context(), filepath.Join(temp, "bin", "python"), "-m", "pip", "install", "--quiet",
				"apache-airflow=="+airflowVersion, "apache-airflow-providers-apache-spark=="+airflowProviderVersion)
		}
		if err == nil {
			err = os.Rename(temp, dir)
		}
		require.NoError(t, err)
	}
	return filepath.Join(dir, "bin", "python")
}

func runQuiet(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, lastLines(string(out), 20))
	}
	return nil
}

// airflowGuide returns the guide's code block in the given language, with the given pairs of strings replaced.
func airflowGuide(t *testing.T, language string, replacements ...string) string {
	t.Helper()
	guide, err := os.ReadFile("../../../docs/operations/airflow.md")
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(guide)
	require.NotNil(t, block, "the guide has no %s block: %v", language, err)
	return strings.NewReplacer(replacements...).Replace(string(block[1]))
}

// The guide's connection and DAG follow a driver to its end through a leader kill, with the address of one standby.
func TestAirflowFollowsDriverThroughFailover(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		_, err := exec.LookPath("/usr/bin/curl")
		require.NoError(t, err, "Airflow polls with curl")
		python, home := installAirflow(t), t.TempDir()
		c, leader := newCluster(t, spark, forwardConf())
		c.StartWorkers(1, WorkerOptions{})
		standby, control := c.Standbys(leader)[0], c.NewControl("airflow")
		jar, err := ControlJar(spark)
		require.NoError(t, err)
		dag := airflowGuide(t, "python", "/srv/jobs/etl.jar", jar, "com.example.Etl", controlClass,
			`"{{ ds }}"`, fmt.Sprintf("%q, %q", control.Address(), control.TaskLog()))
		require.NoError(t, os.WriteFile(filepath.Join(home, "etl.py"), []byte(dag), 0o644))
		airflow := func(args ...string) *Process {
			p, err := c.start("airflow-"+args[0], c.ClientHost(0), map[string]string{
				"AIRFLOW_HOME": home, "AIRFLOW__CORE__DAGS_FOLDER": home, "AIRFLOW__CORE__LOAD_EXAMPLES": "false",
				"AIRFLOW_CONN_SPARK_DEFAULT": airflowGuide(t, "json", "spark.example.com", standby.Host),
				"SPARK_HOME":                 spark.Home, "PYTHONDONTWRITEBYTECODE": "",
				"PATH": filepath.Join(spark.Home, "bin") + ":" + os.Getenv("PATH"),
			}, append([]string{python, "-m", "airflow"}, args...))
			require.NoError(t, err)
			return p
		}
		succeeds := func(p *Process) {
			t.Helper()
			code, err := p.Wait(5 * time.Minute)
			require.NoError(t, err, "%s:\n%s", p.Name, lastLines(p.Log(), 40))
			require.Zero(t, code, "exit code of %s:\n%s", p.Name, lastLines(p.Log(), 40))
		}
		polls := func() (n int) {
			_, metrics, _ := standby.Get("/metrics")
			_, value, _ := strings.Cut(metrics, `raftmaster_rest_requests_total{call="status",status="200"} `)
			_, _ = fmt.Sscan(value, &n) // 0 before the first poll
			return n
		}
		succeeds(airflow("db", "migrate"))
		task := airflow("dags", "test", "etl")
		awaitPolls := func() {
			t.Helper()
			want := polls() + 3
			Eventually(t, startTimeout, "Airflow to poll", func() error {
				require.True(t, task.Running(), "the task has ended before the driver:\n%s", lastLines(task.Log(), 40))
				if n := polls(); n < want {
					return fmt.Errorf("%d of %d polls", n, want)
				}
				return nil
			})
		}
		awaitPolls()
		run := control.Next(startTimeout)
		leader.Kill()
		waitAttached(t, c.WaitLeader(leader))
		awaitPolls()
		run.FinishProgram()
		succeeds(task)
		control.ExpectNoRun()
		s, err := c.State()
		require.NoError(t, err)
		require.Len(t, s.CompletedDrivers, 1)
		assert.Equal(t, "FINISHED", s.CompletedDrivers[0].State)
	})
}
