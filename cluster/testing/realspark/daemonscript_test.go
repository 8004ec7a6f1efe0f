package realspark

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// scriptCopy returns a Spark with scripts of its own, which is reached through a symbolic link.
func scriptCopy(t *testing.T, spark Spark) Spark {
	t.Helper()
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "spark")
	for _, err := range []error{
		os.CopyFS(filepath.Join(dir, "bin"), os.DirFS(filepath.Join(spark.Home, "bin"))),
		os.CopyFS(filepath.Join(dir, "sbin"), os.DirFS(filepath.Join(spark.Home, "sbin"))),
		os.Symlink(filepath.Join(spark.Home, "jars"), filepath.Join(dir, "jars")),
		os.Symlink(filepath.Join(spark.Home, "python"), filepath.Join(dir, "python")),
		os.Symlink(dir, link),
	} {
		require.NoError(t, err)
	}
	spark.Home = link
	return spark
}

// daemonScript runs the commands of an operator on one Spark installation.
type daemonScript struct {
	t    *testing.T
	c    *Cluster
	home string
}

// run runs a command to its end and checks its exit code and output.
func (s daemonScript) run(code int, want string, args ...string) {
	s.t.Helper()
	p, err := s.c.start("script", s.c.host(1), map[string]string{"SPARK_HOME": s.home}, args)
	require.NoError(s.t, err)
	got, err := p.Wait(startTimeout)
	out := p.Log()
	require.NoError(s.t, err, "%q:\n%s", args, out)
	require.Equal(s.t, code, got, "exit code of %q:\n%s", args, out)
	require.Contains(s.t, out, want, "%q", args)
}

func (s daemonScript) daemon(code int, want, action, class string, args ...string) {
	s.t.Helper()
	s.run(code, want, append([]string{filepath.Join(s.home, "sbin", "spark-daemon.sh"), action, class, "1"}, args...)...)
}

// start starts a daemon, checks which program it is, and returns its process ID.
func (s daemonScript) start(program, class string, args ...string) int {
	s.t.Helper()
	s.daemon(0, "starting", "start", class, args...)
	text, err := os.ReadFile(filepath.Join(s.c.dir, "tmp", "spark-test-"+class+"-1.pid"))
	require.NoError(s.t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(s.t, err)
	// On a slow machine, the script gives up waiting while the process is still a shell.
	Eventually(s.t, startTimeout, class+" runs as "+program, func() error {
		exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
		if err == nil && filepath.Base(exe) != program {
			err = fmt.Errorf("it runs as %s", exe)
		}
		return err
	})
	s.daemon(0, "is running", "status", class)
	return pid
}

// recognize checks what outside scripts look for: the class in the command line and in the log, and a line of the log.
func (s daemonScript) recognize(class string, pid int, line string) {
	s.t.Helper()
	s.run(0, class, "ps", "-ww", "-o", "args=", "-p", strconv.Itoa(pid))
	logs, err := filepath.Glob(filepath.Join(s.c.dir, "log", "spark-test-"+class+"-1-*.out"))
	require.NoError(s.t, err, "logs of %s", class)
	require.Len(s.t, logs, 1, "logs of %s", class)
	Eventually(s.t, startTimeout, "the line "+line, func() error {
		log, err := os.ReadFile(logs[0])
		if err != nil {
			return err
		}
		command, rest, _ := strings.Cut(string(log), "\n")
		hasCommand := strings.HasPrefix(command, "Spark Command: ") && strings.Contains(command, " "+class+" ")
		if !hasCommand || !strings.Contains(rest, line) {
			return fmt.Errorf("the log is:\n%s", log)
		}
		return nil
	})
}

func (s daemonScript) stop(class string, pid int) {
	s.t.Helper()
	s.daemon(0, "stopping", "stop", class)
	s.daemon(2, "not running", "status", class)
	Eventually(s.t, startTimeout, class+" exits", func() error {
		if exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); err == nil {
			return fmt.Errorf("%s is running", exe)
		}
		return nil
	})
}

func TestSparkScriptsAfterInstall(t *testing.T) {
	const masterClass, workerClass = "org.apache.spark.deploy.master.Master", "org.apache.spark.deploy.worker.Worker"
	forReleases(t, func(t *testing.T, spark Spark) {
		spark = scriptCopy(t, spark)
		c := NewCluster(t, Options{Kind: KindRaft, Masters: 1, Spark: spark})
		bin, err := c.programs()
		require.NoError(t, err)
		s, m := daemonScript{t, c, spark.Home}, c.Masters()[0]
		env := fmt.Sprintf("SPARK_IDENT_STRING=test SPARK_PID_DIR=%[1]s/tmp SPARK_LOG_DIR=%[1]s/log\n"+
			"SPARK_MASTER_HOST=%[2]s RAFTMASTER_CLUSTER=%[3]s RAFTMASTER_DATA_DIR=%[4]s\n"+
			"SPARK_WORKER_OPTS=-Dspark.decommission.enabled=true\n", c.dir, m.Host, c.URL(), m.DataDir())
		require.NoError(t, os.WriteFile(filepath.Join(c.dir, "conf", "spark-env.sh"), []byte(env), 0o644))
		waitWorker := func(state string) {
			Eventually(t, startTimeout, "a worker that is "+state, func() error {
				now, err := m.JSON()
				if err == nil {
					_, err = now.Worker(m.Host, state)
				}
				return err
			})
		}

		s.run(0, "as its master and worker", bin.Raftmaster, "install", "--spark-home", spark.Home, "--worker")
		master := s.start("raftmaster", masterClass, "--host", m.Host, "--port", "7077", "--webui-port", "8080")
		s.daemon(1, "Stop it first", "start", masterClass)
		worker := s.start("raftmaster", workerClass, "--webui-port", "8081", c.URL(), "-c", "1", "-m", "1g")
		waitWorker("ALIVE")
		s.recognize(masterClass, master, "INFO Master: I have been elected leader! New state: ALIVE\n")
		s.recognize(workerClass, worker, "INFO Worker: Successfully registered with master "+c.URL()+"\n")
		a := c.StartApp(AppOptions{}).WaitStarted()
		a.Run(2, 0.05)
		a.Finish()
		s.daemon(0, "decommissioning", "decommission", workerClass)
		waitWorker("DECOMMISSIONED")
		s.stop(workerClass, worker)

		// Daemons that were started before a change can be stopped after it.
		s.run(0, "Restored", bin.Raftmaster, "install", "--spark-home", spark.Home, "--undo")
		s.stop(masterClass, master)
		master = s.start("java", masterClass)
		s.run(0, "as its master.", bin.Raftmaster, "install", "--spark-home", spark.Home)
		s.stop(masterClass, master)
	})
}
