package realspark

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
)

// oldAddress is that of Spark's master in the README.
const oldAddress = "spark://a:7077"

// readmeSwitch returns the command lines of the README's switch, with their comments.
func readmeSwitch(t *testing.T) []string {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	block := regexp.MustCompile(`(?s)## Switch from Spark's master\n.*?\n\n    (.*?)\n\n`).FindSubmatch(readme)
	require.NotNil(t, block, "the README has no commands for the switch: %v", err)
	return strings.Split(string(block[1]), "\n    ")
}

// useHosts replaces /etc/hosts for the processes that the calling goroutine starts.
func useHosts(t *testing.T, content string) {
	t.Helper()
	needMountNamespace(t)
	path := filepath.Join(t.TempDir(), "hosts")
	require.NoError(t, os.WriteFile(path, []byte("127.0.0.1 localhost\n"+content), 0o644))

	// Go ends a thread that is still locked when its goroutine ends, and Linux then sends Pdeathsig to every process
	// that the thread has started, including those of other tests. So the thread is unlocked, although it keeps its
	// mount namespace, which by then has the original mounts again.
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	require.NoError(t, syscall.Unshare(syscall.CLONE_NEWNS), "create a mount namespace")
	require.NoError(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""), "make the mounts private")
	require.NoError(t, syscall.Mount(path, "/etc/hosts", "", syscall.MS_BIND, ""), "replace /etc/hosts")
	t.Cleanup(func() {
		assert.NoError(t, syscall.Unmount("/etc/hosts", syscall.MNT_DETACH), "restore /etc/hosts")
	})
}

// needMountNamespace tries to create one, because root in a container usually cannot.
func needMountNamespace(t *testing.T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "true")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if err := cmd.Run(); err != nil {
		capability.Missing(t, "a mount namespace is needed to replace /etc/hosts: %v", err)
	}
}

// The thread that useHosts takes may have started the processes of a parallel test.
func TestSwitchOfHostsLeavesProcessesRunning(t *testing.T) {
	needMountNamespace(t)
	c := NewCluster(t, Options{Kind: KindRaft, JavaHome: t.TempDir()}) // no JVM is started
	var p *Process
	started := t.Run("start", func(t *testing.T) {
		useHosts(t, "")
		var err error
		p, err = c.start("sleep", "127.0.0.1", nil, []string{"sleep", "1"})
		require.NoError(t, err)
	})
	require.True(t, started)
	code, err := p.Wait(startTimeout)
	require.NoError(t, err)
	assert.Zero(t, code, "exit code")
}

// machine is a host with a name, a home directory and a Spark installation of its own.
type machine struct {
	t        *testing.T
	c        *Cluster
	name, ip string
	env      map[string]string
}

func newMachine(t *testing.T, c *Cluster, name, ip string) machine {
	t.Helper()
	bin, err := c.programs()
	require.NoError(t, err)
	spark := scriptCopy(t, c.opts.Spark)
	require.NoError(t, os.CopyFS(filepath.Join(spark.Home, "sbin"), os.DirFS("testdata/sbin")))
	m := machine{t, c, name, ip, map[string]string{
		"HOME": t.TempDir(), "PATH": bin.dir + ":" + os.Getenv("PATH"), "SHELL": "/bin/bash",
		"SPARK_HOME": spark.Home, "SPARK_CONF_DIR": filepath.Join(spark.Home, "conf"),
		"SPARK_IDENT_STRING": name, "SPARK_PID_DIR": filepath.Join(c.dir, "tmp"),
		"SPARK_LOG_DIR": filepath.Join(c.dir, "log"), "SPARK_WORKER_DIR": filepath.Join(c.dir, "work", name),
		"SPARK_WORKER_CORES": "2", "SPARK_WORKER_MEMORY": "2g", "PYSPARK_PYTHON": spark.Python,
	}}
	m.run("mkdir $SPARK_HOME/conf")
	return m
}

// start types a command line at a terminal, and then "y".
func (m machine) start(line string) *Process {
	m.t.Helper()
	const session = `hostname "$1" && echo y | script --quiet --flush --return --command "$2" /dev/null`
	// The terminal closes after the command, perhaps before a daemon has reached nohup.
	line = "trap '' HUP; " + line
	p, err := m.c.start("shell-"+m.name, m.ip, m.env,
		[]string{"unshare", "--uts", "bash", "-c", session, "bash", m.name, line})
	require.NoError(m.t, err)
	return p
}

func (m machine) run(line string) {
	m.t.Helper()
	m.succeeds(m.start(line))
}

func (m machine) succeeds(p *Process) {
	m.t.Helper()
	code, err := p.Wait(startTimeout)
	require.NoError(m.t, err, "%s:\n%s", p.Name, p.Log())
	require.Zero(m.t, code, "exit code of %s:\n%s", p.Name, p.Log())
	m.t.Logf("%s:\n%s", p.Name, p.Log())
}

// masterPID is the shell's expression for the process ID of a machine's master.
const masterPID = "$(cat $SPARK_PID_DIR/spark-$SPARK_IDENT_STRING-*.Master-1.pid)"

// waitMasterGone waits until Spark's scripts no longer find the master's process.
func (m machine) waitMasterGone() {
	m.t.Helper()
	m.run("while kill -0 " + masterPID + " 2> /dev/null; do sleep 0.1; done")
}

// runSwitch runs each line where its comment says. raftctl runs on the first machine.
func runSwitch(t *testing.T, lines []string, masters []machine) {
	t.Helper()
	first := masters[0]
	var migrate *Process
	for _, line := range lines {
		switch {
		case strings.HasSuffix(line, "--dry-run"):
			first.run(line)
		case strings.HasPrefix(line, "raftctl migrate"):
			migrate = first.start(line)
			Eventually(t, startTimeout, "raftctl to ask for the new masters", func() error {
				if migrate.Running() && !strings.Contains(migrate.Log(), "waiting for the new masters") {
					return fmt.Errorf("it has printed:\n%s", migrate.Log())
				}
				return nil
			})
			first.waitMasterGone() // A JVM exits faster than an operator types, but not faster than this test.
		case strings.Contains(line, "# once; copy it"):
			first.run(line)
			for _, m := range masters[1:] {
				m.run("cp -p " + first.env["HOME"] + "/token ~")
			}
		default:
			for _, m := range masters {
				m.run(line)
			}
		}
	}
	first.succeeds(migrate)
}

// waitLeading waits until one of the masters leads, and returns its index. Spark's scripts have started them.
func waitLeading(t *testing.T, masters []*Master) (leader int) {
	t.Helper()
	Eventually(t, startTimeout, "a leader", func() error {
		for i, m := range masters {
			if state, _ := m.JSON(); state.Status == "ALIVE" { // A master that is down has no status.
				leader = i
				return nil
			}
		}
		return fmt.Errorf("none of %d masters is ALIVE", len(masters))
	})
	return leader
}

func waitWorkerAt(t *testing.T, leader *Master, m machine) {
	t.Helper()
	Eventually(t, startTimeout, "the worker on "+m.name, func() error {
		state, err := leader.JSON()
		if err != nil {
			return err
		}
		_, err = state.Worker(m.ip, "ALIVE")
		return err
	})
}

// After the README's switch and a failover, jobs and workers that know only the old address reach the leader.
func TestReadmeSwitchKeepsTheOldAddress(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		lines := readmeSwitch(t)
		needCompiler(t, spark)
		capability.NeedProgram(t, "script")
		c := NewCluster(t, Options{Kind: KindRaft, Spark: spark})
		names := []string{"a", "b", "c", "w1", "w2", "w3"}
		var hosts strings.Builder
		for i, name := range names {
			fmt.Fprintln(&hosts, c.host(i+1), name)
		}
		useHosts(t, hosts.String())
		var machines []machine
		for i, name := range names {
			machines = append(machines, newMachine(t, c, name, c.host(i+1)))
		}
		a, workers := machines[0], machines[3:]
		const startMaster = "$SPARK_HOME/sbin/start-master.sh"
		const startWorker = "$SPARK_HOME/sbin/start-worker.sh " + oldAddress

		a.run(startMaster)
		waitLeading(t, c.Masters())
		workers[0].run(startWorker)
		waitWorkerAt(t, c.Masters()[0], workers[0])
		before := c.StartApp(AppOptions{Master: oldAddress, Cores: 1}).WaitStarted()
		before.Run(2, 0.05)

		runSwitch(t, lines, machines[:3])

		// Kill leaders until the master at the old address is a standby.
		var leader int
		for leader == 0 {
			killed := machines[waitLeading(t, c.Masters())]
			killed.run("kill -9 " + masterPID)
			killed.waitMasterGone()
			leader = waitLeading(t, c.Masters())
			killed.run(startMaster)
		}
		before.Run(2, 0.05)
		before.Finish()
		checkUndisturbed(t, before, 1)

		workers[1].run(startWorker)
		waitWorkerAt(t, c.Masters()[leader], workers[1])
		workers[2].run("raftmaster install --worker && " + startWorker)
		waitWorkerAt(t, c.Masters()[leader], workers[2])
		after := c.StartApp(AppOptions{Master: oldAddress, Cores: 1}).WaitStarted()
		after.Run(2, 0.05)
		after.Finish()
		runDriverAtOldAddress(t, c)
		assert.NotZero(t, waitLeading(t, c.Masters()),
			"the master at the old address has become the leader, so the test proves nothing")
	})
}

// runDriverAtOldAddress runs a job in cluster mode, whose driver also knows only the old address.
func runDriverAtOldAddress(t *testing.T, c *Cluster) {
	t.Helper()
	opts := c.driverDefaults(DriverOptions{AppOptions: AppOptions{Master: oldAddress, Cores: 1}, Gateway: GatewayRPC})
	control := c.NewControl(opts.Name)
	args := c.submitArguments(opts, "file://"+needCompiler(t, opts.Spark), control)
	p, code, err := c.Tool("submit", opts.Spark, opts.SubmissionHost, args...)
	require.NoError(t, err, "spark-submit:\n%s", p.Log())
	require.Zero(t, code, "exit code of spark-submit:\n%s", p.Log())
	run := control.Next(startTimeout)
	run.StartContext()
	run.Run(2, 0.05)
	run.FinishProgram()
}

// Debian maps a machine's own name to 127.0.1.1, where the other masters cannot reach it.
func TestInstallRefusesANameOnLoopback(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		capability.NeedProgram(t, "script")
		c := NewCluster(t, Options{Kind: KindRaft, Spark: spark})
		useHosts(t, "127.0.1.1 a\n203.0.113.2 b\n203.0.113.3 c\n")
		p := newMachine(t, c, "a", c.host(1)).start("raftmaster install --cluster spark://a:7077,b:7077,c:7077")
		code, err := p.Wait(startTimeout)
		require.NoError(t, err, p.Log())
		assert.NotZero(t, code, p.Log())
		assert.Contains(t, p.Log(), "a resolves to 127.0.1.1")
	})
}
