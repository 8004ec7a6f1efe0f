package realspark

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// newHosts is the last address byte of the first raftmaster that does not take the address of a Spark master.
	newHosts = 4
	// spareHost is the last address byte of a master that does not belong to the cluster.
	spareHost   = 9
	exitRefused = 5
	adminToken  = "0123456789abcdef0123"
)

// The steps of raftctl migrate, in order. Each starts a progress line.
var (
	forwardSteps = []string{"check", "fence", "stop", "hold", "restore", "cleanup", "verify"}
	backSteps    = []string{"check", "stop", "hold", "write", "start", "verify"}
)

// Two Spark masters with ZooKeeper hand over to empty masters at new addresses. The command is killed at every step.
// One Spark master then returns with its old settings.
func TestMigrationFromZooKeeperToNewAddresses(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		m := newMigration(t, Options{Spark: spark, Masters: 2, ZooKeeper: true, Conf: restConf()}, newHosts)
		m.UseMasters(m.raft)
		m.StartMasters() // raftctl migrate refuses masters that have no leader yet
		m.UseMasters(m.spark)
		m.queueDriver()
		m.refuseUnreachableWorker()
		m.refuseTargetWithState()
		m.forward(forwardSteps...)
		m.spark[0].Start()
		m.checkServing("after the move")
		m.checkFenced(m.spark[0])
		m.back(backSteps...)
		m.checkServing("after the way back")
		m.finish()
	})
}

// A Spark master without recovery hands its address over to one of three masters that await the restore. The command is
// killed at every step.
func TestMigrationWithoutRecoveryAtSameAddress(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		m := newMigration(t, Options{Spark: spark, Conf: restConf("spark.deploy.recoveryMode", "NONE")}, 1)
		for _, r := range m.raft {
			r.Conf = map[string]string{"spark.raftmaster.awaitRestore": "true"}
		}
		m.queueDriver()
		m.refuseWrongSources()
		m.forward(forwardSteps...)
		m.checkServing("after the move")
		m.back(backSteps...)
		m.checkServing("after the way back")
		m.finish()
	})
}

// Two Spark masters with authentication and encryption hand their addresses over. Only the command's hold keeps the
// workers from registering with the empty masters.
func TestMigrationOfSecuredCluster(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		conf := securedConf(t, "engine2-gcm")
		m := newMigration(t, Options{Spark: spark, Masters: 2, ZooKeeper: true, Conf: conf}, 1)
		m.forward()
		m.checkServing("after the move")
		m.back()
		m.checkServing("after the way back")
		m.finish()
	})
}

// migrationTasks is the length of the job that runs during a move, in tasks of one second.
const migrationTasks = 12

// migration is a cluster with both kinds of masters and both kinds of workers. Each worker runs an executor of job and
// a supervised driver, and has no free core.
type migration struct {
	*Cluster
	t           *testing.T
	spark, raft []*Master
	workers     []*Worker
	job         *App
	drivers     map[*Driver]*ProgramRun
	queued      *Driver // nil if there is none
	executors   []int   // process IDs
	lost        int     // executors that the test has killed
}

// newMigration starts Spark's masters and the load. The raftmasters start at the last address byte firstRaft.
func newMigration(t *testing.T, opts Options, firstRaft int) *migration {
	t.Helper()
	needCompiler(t, opts.Spark)
	opts.Kind = KindSpark
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte(adminToken), 0o600))
	opts.MasterArgs = []string{"--token-file", token}
	c := NewCluster(t, opts)
	m := &migration{
		Cluster: c, t: t, spark: c.Masters(), raft: c.NewMasters("raft", KindRaft, firstRaft, 3),
		drivers: map[*Driver]*ProgramRun{},
	}
	c.StartMasters()
	driver := light(DriverOptions{Supervise: true})
	var shared map[string]string
	sparkCores := 2
	if opts.Conf["spark.authenticate"] != "" {
		// Spark's worker cannot run a driver with authentication.
		shared, sparkCores, driver.Gateway, driver.Conf = opts.Conf, 1, GatewayRPC, opts.Conf
	}
	// The workers join one after the other, so that each gets one driver and one executor.
	for i, w := range []WorkerOptions{{Kind: WorkerRaft, Cores: 2}, {Kind: WorkerSpark, Cores: sparkCores}} {
		w.Conf = shared
		m.workers = append(m.workers, c.StartWorkers(1, w)...)
		if w.Cores > 1 {
			d := c.SubmitDriver(driver)
			m.drivers[d] = d.NextRun("")
		}
		if i == 0 {
			m.job = c.StartApp(AppOptions{JVM: true, Cores: 2, ExecutorCores: 1, Conf: shared}).WaitStarted()
			waitCoresUsed(t, c, 2)
		}
	}
	waitExecutors(t, m.job, 2, 0)
	m.executors = c.ExecutorPIDs(m.job.ID)
	return m
}

// queueDriver submits a driver that does not fit into the core of a killed executor. It is supervised, because Spark's
// recovery ends any other queued driver.
func (m *migration) queueDriver() {
	m.queued = m.SubmitDriver(light(DriverOptions{Supervise: true, DriverCores: 2}))
}

// startStopped starts those of the masters that are not running.
func startStopped(masters []*Master) {
	for _, m := range masters {
		if !m.Running() {
			m.Start()
		}
	}
}

func (m *migration) stateFile() string { return filepath.Join(m.Dir(), "migrate.state") }

// start starts raftctl migrate with the masters' settings and the given raftmasters as its endpoints.
func (m *migration) start(target []*Master, args ...string) *Process {
	m.t.Helper()
	bin, err := m.programs()
	require.NoError(m.t, err)
	conf := filepath.Join(m.Dir(), "conf", "raftctl.conf")
	require.NoError(m.t, os.WriteFile(conf, []byte(properties(m.opts.Conf)), 0o600))
	var endpoints []string
	for _, r := range target {
		endpoints = append(endpoints, r.WebURL())
	}
	if m.opts.ZooKeeper {
		args = append(args, "--zookeeper", m.ZooKeeperAddress())
	}
	p, err := m.Cluster.start("migrate", m.ClientHost(0), map[string]string{"RAFTCTL_TOKEN": adminToken},
		append([]string{bin.Raftctl, "--endpoints", strings.Join(endpoints, ","), "--properties-file", conf,
			"migrate", "--yes", "--state-file", m.stateFile()}, args...))
	require.NoError(m.t, err)
	return p
}

// waitLine waits until the command has printed a line that starts with the pattern. It polls much faster than
// Eventually, so that a kill hits the step that has just begun.
func (m *migration) waitLine(p *Process, pattern string) {
	m.t.Helper()
	line := regexp.MustCompile(`(?m)^(` + pattern + `)`)
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(500 * time.Microsecond) {
		running := p.Running()
		if line.MatchString(p.Log()) {
			return
		}
		require.True(m.t, running, "raftctl migrate has exited without printing %q:\n%s", pattern, p.Log())
		if time.Now().After(deadline) {
			m.t.Fatalf("raftctl migrate has not printed %q in time:\n%s", pattern, p.Log())
		}
	}
}

func (m *migration) waitExit(p *Process, want int) {
	m.t.Helper()
	code, err := p.Wait(2 * startTimeout)
	require.NoError(m.t, err, "raftctl migrate:\n%s", p.Log())
	require.Equal(m.t, want, code, "raftctl migrate:\n%s", p.Log())
	m.t.Logf("raftctl migrate:\n%s", p.Log())
}

// move runs the command while a job is running. Before the last run, which completes, it kills one run at each of the
// given steps. startMasters is called once, when a run has printed ready; if that is a step, no command holds the
// workers at that time.
func (m *migration) move(args, killAt []string, ready string, startMasters func()) {
	m.t.Helper()
	m.job.Begin(migrationTasks, 1)
	started := false
	for i, step := range killAt {
		p := m.start(m.raft, args...)
		// A resumed run skips the steps that its predecessor has completed before the signal arrived.
		m.waitLine(p, strings.Join(killAt[i:], ":|")+":")
		p.kill()
		m.t.Logf("killed at %s, after: %s", step, lastLines(p.Log(), 1))
		if step == ready {
			startMasters()
			started = true
		}
		if _, err := os.Stat(m.stateFile()); isMissing(err) && started {
			return // The command was faster than the signal.
		}
	}
	p := m.start(m.raft, args...)
	if !started {
		m.waitLine(p, ready+":")
		startMasters()
	}
	m.waitExit(p, 0)
	m.checkNoStateFile()
}

// forward moves the cluster to the raftmasters, and starts them unless they are running.
func (m *migration) forward(killAt ...string) {
	m.t.Helper()
	plan := m.start(m.raft, "--from", URLOf(m.spark...), "--dry-run", "-o", "json")
	m.waitExit(plan, 0)
	log := plan.Log()
	assert.Contains(m.t, log, `"restart"`, "the plan has the wrong risks")
	assert.NotContains(m.t, log, `"web_ui"`)
	assert.NotContains(m.t, log, `"store"`)
	m.move([]string{"--from", URLOf(m.spark...), "--watch", "2s"}, killAt, "restore", func() {
		for _, s := range m.spark {
			_, err := s.Process().Wait(startTimeout)
			require.NoError(m.t, err)
		}
		startStopped(m.raft)
	})
	m.UseMasters(m.raft)
}

// back moves the cluster to Spark's first master, and starts it unless it is running.
func (m *migration) back(killAt ...string) {
	m.t.Helper()
	master := m.spark[0]
	args := []string{"--back", "--to", URLOf(master)}
	if !m.opts.ZooKeeper {
		dir := filepath.Join(m.Dir(), "data", "written-back")
		args = append(args, "--recovery-dir", dir)
		master.Conf = map[string]string{
			"spark.deploy.recoveryMode": "FILESYSTEM", "spark.deploy.recoveryDirectory": dir,
		}
	}
	const released = `raftctl-migrate\S* Disassociated.*\n.*Connection to master failed`
	before := len(m.workers[1].LogMatches(released))
	m.move(args, killAt, "start", func() {
		if master.Host == m.raft[0].Host {
			for _, r := range m.raft {
				r.Stop()
			}
		}
		startStopped([]*Master{master})
	})
	assert.LessOrEqual(m.t, len(m.workers[1].LogMatches(released)), before,
		"Spark's worker began to register, which races with the recovery of Spark's master")
	m.UseMasters(m.spark)
}

// checkFenced checks that a Spark master stays a STANDBY, although no other master is left in the election.
func (m *migration) checkFenced(master *Master) {
	m.t.Helper()
	conn, _, err := zk.Connect([]string{m.ZooKeeperAddress()}, startTimeout, zk.WithLogInfo(false))
	require.NoError(m.t, err)
	defer conn.Close()
	// The ZooKeeper sessions of the stopped masters expire first.
	Eventually(m.t, startTimeout, "only the fence and "+master.Name()+" in the election", func() error {
		nodes, _, err := conn.Children("/spark/leader_election")
		// ZooKeeper numbers the nodes, so the first two belong to the stopped masters.
		old := func(node string) bool {
			return strings.HasSuffix(node, "-0000000000") || strings.HasSuffix(node, "-0000000001")
		}
		if err == nil && (len(nodes) != 2 || slices.ContainsFunc(nodes, old)) {
			err = fmt.Errorf("nodes %v", nodes)
		}
		return err
	})
	m.job.Run(4, 0.5)
	s, err := master.JSON()
	require.NoError(m.t, err, master.Name())
	require.Equal(m.t, "STANDBY", s.Status, master.Name())
	keys, _, err := conn.Children("/spark/master_status")
	require.NoError(m.t, err)
	assert.Empty(m.t, keys, "the state in ZooKeeper")
	m.checkUnchanged("with " + master.Name() + " back")
}

func (m *migration) checkNoStateFile() {
	m.t.Helper()
	_, err := os.Stat(m.stateFile())
	require.ErrorIs(m.t, err, os.ErrNotExist, "the state file")
}

// refused checks that the command is refused for the reason, and that it has changed nothing.
func (m *migration) refused(p *Process, reason string) {
	m.t.Helper()
	m.waitExit(p, exitRefused)
	assert.Contains(m.t, p.Log(), reason)
	for _, s := range m.spark {
		require.True(m.t, s.Running(), "%s has exited", s.Name())
	}
	m.checkNoStateFile()
	m.checkUnchanged("after a refusal")
}

func (m *migration) refuseUnreachableWorker() {
	m.t.Helper()
	w := m.workers[1]
	w.Pause()
	p := m.start(m.raft, "--from", URLOf(m.spark...))
	_, _ = p.Wait(startTimeout) // refused reports a timeout
	w.Resume()
	m.refused(p, w.Host)
}

func (m *migration) refuseTargetWithState() {
	m.t.Helper()
	target := m.NewMasters("used", KindRaft, spareHost, 1)
	m.UseMasters(target)
	m.StartMasters()
	w := m.StartWorkers(1, WorkerOptions{Kind: WorkerRaft})[0]
	m.UseMasters(m.spark)
	m.refused(m.start(target, "--from", URLOf(m.spark...)), "empty")
	w.Kill()
	target[0].Kill()
}

// refuseWrongSources names an address without a master, a worker, and a second ALIVE master.
func (m *migration) refuseWrongSources() {
	m.t.Helper()
	other := m.NewMasters("other", KindSpark, spareHost, 1)[0]
	for _, wrong := range []string{other.Address(), fmt.Sprint(m.workers[1].Host, ":", workerPort)} {
		m.refused(m.start(m.raft, "--from", "spark://"+wrong), wrong)
	}
	other.Start()
	Eventually(m.t, startTimeout, "a second ALIVE master", other.leads)
	m.refused(m.start(m.raft, "--from", URLOf(m.spark[0], other)), "ALIVE")
	other.Kill()
}

// checkUnchanged waits until the leader lists all work, and checks that it runs in the same processes as before.
func (m *migration) checkUnchanged(when string) {
	m.t.Helper()
	m.WaitState(startTimeout, "the same work "+when, m.listed)
	require.Equal(m.t, m.executors, m.ExecutorPIDs(m.job.ID), "executor processes %s", when)
	for d, run := range m.drivers {
		d.ExpectNoRun()
		require.True(m.t, run.Connected(), "%s: %s (pid %d) has exited", when, d.ID, run.PID)
	}
	if m.queued != nil {
		m.queued.ExpectNoRun()
	}
	for _, w := range m.workers {
		require.True(m.t, w.Running(), "%s: %s has exited", when, w.Name)
	}
}

// listed returns an error unless s has exactly the workers, the application and the drivers of the test.
func (m *migration) listed(s State) error {
	for _, w := range m.workers {
		if entry, err := s.Worker(w.Host, "ALIVE"); err != nil || entry.CoresUsed != entry.Cores {
			return fmt.Errorf("%s is not ALIVE and full: %+v", w.Name, s.Workers)
		}
	}
	if len(s.ActiveApps) != 1 || s.ActiveApps[0].ID != m.job.ID || s.ActiveApps[0].Cores != 2 {
		return fmt.Errorf("applications %+v", s.ActiveApps)
	}
	got, want := map[string]int{}, map[string]int{}
	for d := range m.drivers {
		want[d.ID+" RUNNING"]++
	}
	if m.queued != nil {
		want["SUBMITTED"]++ // Spark's recovery gives a queued driver a new ID.
	}
	for _, d := range s.ActiveDrivers {
		if d.State == "SUBMITTED" {
			got[d.State]++
		} else {
			got[d.ID+" "+d.State]++
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("drivers %v, want %v", got, want)
	}
	return nil
}

// checkServing ends the job that has run during a move, and checks that the new master replaces the executors on both
// kinds of workers.
func (m *migration) checkServing(when string) {
	m.t.Helper()
	m.job.End(migrationTasks)
	m.checkUnchanged(when)
	checkEachTaskOnce(m.t, m.job)
	waitExecutors(m.t, m.job, 2+m.lost, m.lost)
	for _, pid := range m.executors {
		require.NoError(m.t, syscall.Kill(pid, syscall.SIGKILL))
		m.lost++
	}
	waitExecutors(m.t, m.job, 2+m.lost, m.lost)
	checkExecutorIDs(m.t, m.job)
	m.executors = m.ExecutorPIDs(m.job.ID)
	m.checkUnchanged("with new executors " + when)
}

// finish ends the work, which lets the queued driver run. Its description has been through both directions.
func (m *migration) finish() {
	m.t.Helper()
	m.job.Finish()
	waitCompleted(m.t, m.Cluster, m.job.ID, "FINISHED")
	for _, run := range m.drivers {
		run.Exit(0)
	}
	if m.queued != nil {
		m.queued.Next(startTimeout).Exit(0)
	}
	waitCoresUsed(m.t, m.Cluster, 0)
}
