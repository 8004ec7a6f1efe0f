package realspark

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/tier"
	"raftmaster/transport/adminapi"
)

// changeLeader kills the leader and returns the next one once all peers have re-attached. Spark's single master is
// restarted instead.
func changeLeader(t *testing.T, c *Cluster) *Master {
	t.Helper()
	old := c.WaitLeader()
	old.Kill()
	if MasterKind(*mastersFlag) == KindSpark {
		old.Start()
		return c.WaitLeader()
	}
	next := c.WaitLeader(old)
	waitAttached(t, next)
	old.Start()
	waitFollowing(t, c, old)
	return next
}

// relaunchedState is the state of an old ID while the driver runs under a new one.
func relaunchedState() string {
	if MasterKind(*mastersFlag) == KindRaft {
		return "RUNNING"
	}
	return "RELAUNCHING"
}

// successor waits until the driver has been relaunched and returns its new ID.
func successor(t *testing.T, c *Cluster, d *Driver) string {
	t.Helper()
	next := ""
	c.WaitState(startTimeout, "the successor of "+d.ID, func(s State) error {
		for _, x := range s.ActiveDrivers {
			if x.ID != d.ID && x.State == "RUNNING" {
				next = x.ID
				return nil
			}
		}
		return fmt.Errorf("%+v", s.ActiveDrivers)
	})
	if old := c.WaitDriver(d.ID, relaunchedState()); MasterKind(*mastersFlag) == KindRaft &&
		!strings.Contains(old.Message, next) {
		t.Errorf("the status of %s does not name %s: %+v", d.ID, next, old)
	}
	return next
}

// The worker of two drivers is killed. The supervised driver is relaunched elsewhere under a new ID; the other goes to
// ERROR. Then the new worker is paused beyond its timeout and a third copy starts. When that worker resumes, its stale
// copy is killed without affecting the third.
func TestWorkerOfDriversLost_B060_B138_S10(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		conf := restConf("spark.worker.timeout", "8")
		c, _ := newCluster(t, spark, conf)
		w1 := c.StartWorkers(1, WorkerOptions{Conf: conf})[0]
		supervised := c.SubmitDriver(light(DriverOptions{Supervise: true, AppOptions: AppOptions{Name: "supervised"}}))
		plain := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "plain"}}))
		first, plainRun := supervised.NextRun(""), plain.NextRun("")
		c.WaitDriver(supervised.ID, "RUNNING")
		c.WaitDriver(plain.ID, "RUNNING")
		w2 := c.StartWorkers(1, WorkerOptions{Conf: conf})[0]

		w1.Kill()
		first.WaitGone() // drivers share the fate of their worker
		plainRun.WaitGone()
		s := c.WaitDriver(plain.ID, "ERROR")
		if MasterKind(*mastersFlag) == KindRaft && s.WorkerID == "" {
			t.Errorf("the lost driver has no worker: %+v", s)
		}
		second := successor(t, c, supervised)
		run := supervised.NextRun(second)
		if s := c.WaitDriver(second, "RUNNING"); !strings.HasPrefix(s.WorkerHostPort, w2.Host+":") {
			t.Errorf("the relaunched driver is on %s, want %s", s.WorkerHostPort, w2.Host)
		}
		checkSums(t, c, 1)

		w3 := c.StartWorkers(1, WorkerOptions{Conf: conf})[0]
		w2.Pause()
		w2.WaitState("DEAD")
		third := successor(t, c, &Driver{Control: supervised.Control, ID: second})
		runs := supervised.NextRun(third)
		assert.True(t, run.Connected(), "test setup: the driver on the paused worker has exited")
		w2.Resume()
		w2.WaitAlive()
		run.WaitGone()
		Eventually(t, startTimeout, "the old copy is killed", func() error {
			if len(w2.LogMatches("Asked to kill driver "+second)) == 0 {
				return errors.New("no kill in the worker's log")
			}
			return nil
		})
		checkSums(t, c, 1)
		assert.Regexp(t, "^"+regexp.QuoteMeta(w3.Host)+":", c.WaitDriver(third, "RUNNING").WorkerHostPort)
		assert.True(t, runs.Connected(), "the third copy has exited")
		c.WaitDriver(second, relaunchedState())
		if MasterKind(*mastersFlag) == KindRaft {
			c.KillDriver(supervised.ID) // by the first id of the chain
		} else {
			c.KillDriver(third)
		}
		c.WaitDriver(third, "KILLED")
		runs.WaitGone()
		checkSums(t, c, 0)
		supervised.ExpectNoRun()
		plain.ExpectNoRun()
	})
}

// The reboot of docs/operations/workers.md keeps one copy of a supervised driver. An orderly stop of Spark's worker
// usually ends the driver for good, which needs attention, unlike a kill on request.
func TestSupervisedDriverThroughRebootOfSparksWorker(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needSeveralMasters(t)
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, restConf())
		failedDrivers := func() (ids []string) {
			st, err := c.WaitLeader().Status()
			require.NoError(t, err)
			for _, p := range st.Attention {
				if p.Kind == adminapi.ProblemFailedDrivers {
					require.Equal(t, 1, p.Count, "failed drivers")
					ids = append(ids, p.ID)
				}
			}
			return ids
		}
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerSpark})[0]
		unwanted := c.SubmitDriver(light(DriverOptions{Supervise: true, AppOptions: AppOptions{Name: "unwanted"}}))
		unwanted.NextRun("")
		c.KillDriver(unwanted.ID)
		c.WaitDriver(unwanted.ID, "KILLED")
		stream := c.SubmitDriver(light(DriverOptions{Supervise: true, AppOptions: AppOptions{Name: "stream"}}))
		first := stream.NextRun("")

		waitRaftctl(t, c, "drain", w.Host)
		w.Kill()
		first.WaitGone()
		w.WaitState("DEAD")
		w.Restart()
		w.WaitAlive()
		waitRaftctl(t, c, "undrain", w.Host)
		next := successor(t, c, stream)
		second := stream.NextRun(next)
		checkSums(t, c, 1)
		require.Empty(t, failedDrivers())

		w.send(syscall.SIGTERM)
		second.WaitGone()
		checkSums(t, c, 0)
		state, err := c.State()
		require.NoError(t, err)
		if len(state.ActiveDrivers) == 0 {
			c.WaitDriver(next, "KILLED")
			eventually.True(t, "attention to "+next, func() bool { return slices.Contains(failedDrivers(), next) })
		} else { // the worker's JVM exited before it had sent its report
			c.WaitDriver(next, "SUBMITTED")
			require.Len(t, state.ActiveDrivers, 1)
			require.Empty(t, failedDrivers())
		}
		stream.ExpectNoRun()
	})
}

// poller continuously requests a driver's status from every master, as Airflow does, and records invalid responses.
type poller struct {
	stop chan struct{}
	done sync.WaitGroup
	mu   sync.Mutex
	bad  []string
	good int
}

func startPoller(c *Cluster, id, state string) *poller {
	p := &poller{stop: make(chan struct{})}
	for _, m := range c.Masters() {
		p.done.Go(func() {
			for {
				select {
				case <-p.stop:
					return
				case <-time.After(20 * time.Millisecond):
				}
				_, s, err := m.REST(http.MethodGet, "/status/"+id, nil)
				p.note(m, s, err, state)
			}
		})
	}
	return p
}

// validStatus reports whether s is a valid response about a driver in the given state: that state, Spark's standby
// refusal, or raftmaster's error while there is no leader.
func validStatus(s Submission, state string) bool {
	if s.Success {
		return s.DriverState == state
	}
	if MasterKind(*mastersFlag) == KindRaft {
		return s.Action == "ErrorResponse" && s.ID == ""
	}
	return s.DriverState == "" && strings.Contains(s.Message, "Current state is not alive: STANDBY")
}

func (p *poller) note(m *Master, s Submission, err error, state string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF):
		// a master that is down, or went down under the request
	case err != nil:
		p.bad = append(p.bad, fmt.Sprintf("%s: %v", m.Name(), err))
	case !validStatus(s, state):
		p.bad = append(p.bad, fmt.Sprintf("%s: %+v", m.Name(), s))
	default:
		p.good++
	}
}

// end stops the poller and fails the test if it saw an invalid response.
func (p *poller) end(t *testing.T) {
	t.Helper()
	close(p.stop)
	p.done.Wait()
	assert.Zero(t, len(p.bad), "invalid responses, first: %.1000q", p.bad[:min(3, len(p.bad))])
	assert.NotZero(t, p.good, "valid responses")
}

// Waiting, running and finished drivers survive failovers with their IDs and resource totals. Status requests never get
// a wrong response, and the waiting driver runs once cores are free.
func TestDriversThroughFailover_S07_S12_S14_S17(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		workers := c.StartWorkers(2, WorkerOptions{Cores: 4})
		finished := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "finished"}}))
		finished.NextRun("").FinishProgram()
		c.WaitDriver(finished.ID, "FINISHED")
		// The submitter knows one master only; the driver must know all of them.
		busy := c.SubmitDriver(DriverOptions{AppOptions: AppOptions{
			Name: "busy", Cores: 4, ExecutorCores: 2, Master: RESTURLOf(leader),
		}})
		app := busy.NextRun("")
		checkMasterList(t, c, app)
		app.StartContext()
		waitExecutors(t, app, 2, 0)
		app.Run(4, 0.1)
		idle := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "idle"}}))
		idleRun := idle.NextRun("")
		waiting := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "waiting"}, DriverCores: 4}))
		last := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: "last"}, DriverCores: 4}))
		checkSums(t, c, 6)

		poll := startPoller(c, busy.ID, "RUNNING")
		for range 2 {
			app.Begin(8, 0.5)
			changeLeader(t, c)
			for id, state := range map[string]string{finished.ID: "FINISHED", busy.ID: "RUNNING", idle.ID: "RUNNING",
				waiting.ID: "SUBMITTED", last.ID: "SUBMITTED"} {
				c.WaitDriver(id, state)
			}
			checkSums(t, c, 6)
			app.End(8)
		}
		poll.end(t)
		s, err := c.DriverStatus(finished.ID)
		require.NoError(t, err)
		assert.NotEmpty(t, s.WorkerID, "the finished driver has lost its worker")
		app.FinishProgram()
		waitCompleted(t, c, app.ID, "FINISHED")
		checkUndisturbed(t, app, 2, workers...)
		c.WaitDriver(busy.ID, "FINISHED")

		run := waiting.NextRun("") // the first in the queue
		c.WaitDriver(last.ID, "SUBMITTED")
		c.KillDriver(last.ID)
		c.WaitDriver(last.ID, "KILLED")
		changeLeader(t, c)
		c.KillDriver(waiting.ID)
		c.WaitDriver(waiting.ID, "KILLED")
		run.WaitGone()
		assert.True(t, idleRun.Connected(), "the idle driver has exited")
		idleRun.FinishProgram()
		c.WaitDriver(idle.ID, "FINISHED")
		checkSums(t, c, 0)
		for _, d := range []*Driver{finished, busy, idle, waiting, last} {
			d.ExpectNoRun()
		}
		checkDigests(t, c)
	})
}

// The leader fails immediately after accepting a driver. The driver runs once, under the returned ID.
func TestLeaderKilledAfterSubmit_S19(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, restConf())
		workers := c.StartWorkers(2, WorkerOptions{Cores: 4})
		for i := range 5 {
			leader := c.WaitLeader()
			d := c.SubmitDriver(light(DriverOptions{}))
			if i%2 == 0 {
				leader.Kill()
			} else {
				leader.Pause()
			}
			next := c.WaitLeader(leader)
			run := d.NextRun("")
			waitAttached(t, next)
			c.WaitDriver(d.ID, "RUNNING")
			if i%2 == 0 {
				leader.Start()
			} else {
				leader.Resume()
			}
			waitFollowing(t, c, leader)
			checkSums(t, c, 1)
			run.FinishProgram()
			c.WaitDriver(d.ID, "FINISHED")
			d.ExpectNoRun()
			launches := 0
			for _, w := range workers {
				launches += len(w.LogMatches("Asked to launch driver " + d.ID))
			}
			assert.Equal(t, 1, launches, "launches of %s", d.ID)
		}
		checkSums(t, c, 0)
	})
}

// Executors and a driver exit while there is no leader. The next leader reconciles with the workers, notifies the
// application and replaces the executors.
func TestExitsDuringOutage_S37(t *testing.T) {
	tier.Need(t, tier.Long)
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		c.StartWorkers(2, WorkerOptions{Cores: 3})
		a := c.StartApp(AppOptions{JVM: true, Cores: 4, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 4, 0)
		a.Run(8, 0.05)
		d := c.SubmitDriver(light(DriverOptions{}))
		run := d.NextRun("")
		c.WaitDriver(d.ID, "RUNNING")
		other := c.Standbys(leader)[0]
		leader.Kill()
		other.Kill()
		for _, id := range liveExecutors(t, a)[:2] {
			killExecutor(t, c, a.ID, id)
		}
		run.Exit(0)
		time.Sleep(2 * time.Second) // let the workers notice the exits before a leader is available
		leader.Start()
		other.Start()
		waitAttached(t, c.WaitLeader())
		waitReplaced(t, a, 4, 2)
		checkSums(t, c, 4)
		Eventually(t, startTimeout, "the end of the driver", func() error {
			s, err := c.DriverStatus(d.ID)
			// Spark's worker reports the exit only once; raftmaster reads the outcome from the worker's page.
			if err == nil && s.DriverState != "FINISHED" &&
				(MasterKind(*mastersFlag) == KindRaft || s.DriverState != "ERROR") {
				err = fmt.Errorf("%+v", s)
			}
			return err
		})
		a.Run(8, 0.05)
		checkExecutorIDs(t, a)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkEachTaskOnce(t, a)
		checkSums(t, c, 0)
		d.ExpectNoRun()
	})
}
