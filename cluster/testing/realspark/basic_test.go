package realspark

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/harness"
)

// A worker registers once with the resources from its command line, and its heartbeats arrive.
func TestRegistrationAndHeartbeats_B013_B019_B030_B033(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		conf := map[string]string{"spark.worker.timeout": "8"} // a heartbeat every 2 s
		c, leader := newCluster(t, spark, conf)
		w := c.StartWorker(WorkerOptions{Cores: 3, Memory: "1500m", Conf: conf})
		entry := w.WaitAlive()
		assert.Regexp(t, `^worker-[0-9]{14}-`+regexp.QuoteMeta(w.Host)+`-7078$`, entry.ID, "worker id")
		assert.Equal(t, 3, entry.Cores)
		assert.Equal(t, 1500, entry.Memory)
		assert.Zero(t, entry.CoresUsed)
		assert.Zero(t, entry.MemoryUsed)
		assert.Equal(t, w.Port, entry.Port)
		assert.Equal(t, "http://"+w.Host+":8081", entry.WebUIAddress)
		Eventually(t, startTimeout, "registration in the worker's log", func() error {
			if n := w.Registrations(); n != 1 {
				return fmt.Errorf("%d registrations in its log", n)
			}
			return nil
		})
		if got := w.LogMatches(registeredPattern)[0]; !strings.HasSuffix(got, "spark://"+leader.Address()) {
			t.Errorf("worker logged %q, want leader %s", got, leader.Address())
		}
		last := entry.LastHeartbeat
		for beat := range 3 {
			c.WaitState(startTimeout, fmt.Sprintf("heartbeat %d", beat+1), func(s State) error {
				now, err := s.Worker(w.Host, "ALIVE")
				if err != nil {
					return err
				}
				if now.LastHeartbeat <= last {
					return fmt.Errorf("last heartbeat is still %d", last)
				}
				last = now.LastHeartbeat
				return nil
			})
		}
		assert.Equal(t, 1, w.Registrations())
	})
}

// Capacity is added to a running cluster by starting a worker: an application
// that wants more gets it at once, and runs to completion with the right sum.
func TestWorkerJoinsRunningCluster_B010_B101_B113(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		first := c.StartWorkers(1, WorkerOptions{Cores: 1})[0]
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		a.Run(4, 0.05)
		waitCoresUsed(t, c, 1)
		second := c.StartWorkers(1, WorkerOptions{Cores: 1})[0]
		waitExecutors(t, a, 2, 0)
		waitCoresUsed(t, c, 2)
		a.Run(20, 0.2)
		h := checkExecutorIDs(t, a)
		for _, w := range []*Worker{first, second} {
			assert.Equal(t, 1, w.Executors(), "executors launched by %s; all hosts: %v", w.Name, h.AddedHosts)
		}
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		waitCoresUsed(t, c, 0)
		checkEachTaskOnce(t, a)
		checkNoWarnings(t, c)
	})
}

// checkNoWarnings fails if a raftmaster process has logged above INFO. Spark's own lines have another format.
func checkNoWarnings(t *testing.T, c *Cluster) {
	t.Helper()
	for _, p := range c.Daemons() {
		assert.Empty(t, harness.Warnings(p.Log()), "warnings of %s", p.Name)
	}
}

// An application without Python and without an event log, submitted as a jar.
func TestJVMApplication_B101_B113(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, nil)
		c.StartWorkers(1, WorkerOptions{})
		a := c.StartApp(AppOptions{JVM: true, Conf: map[string]string{"spark.eventLog.enabled": "false"}}).WaitStarted()
		a.Run(50, 0)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		waitCoresUsed(t, c, 0)
		checkEachTaskOnce(t, a)
	})
}

// When a worker is killed, the application is notified of the lost executors and worker, and gets replacements
// elsewhere.
func TestWorkerKilled_B040_B060_S24(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Run(4, 0.05)
		id := workers[0].WaitAlive().ID

		workers[0].Kill()
		workers[0].WaitState("DEAD")
		for desc, pattern := range map[string]string{
			"LOST":          `Executor updated: \S+ is now LOST`,
			"WorkerRemoved": `Worker ` + regexp.QuoteMeta(id) + ` removed`,
		} {
			Eventually(t, startTimeout, desc+" at the driver", func() error {
				if len(a.LogMatches(pattern)) == 0 {
					return fmt.Errorf("its log has no %q", pattern)
				}
				return nil
			})
		}
		waitExecutors(t, a, 3, 1)
		waitCoresUsed(t, c, 2)
		assert.Equal(t, 2, workers[1].Executors(), "executors launched by the surviving worker")
		a.Run(8, 0.05)
		h := checkExecutorIDs(t, a)
		assert.Len(t, h.ExecutorsAdded, 3)
		assert.Len(t, h.ExecutorsRemoved, 1)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
	})
}

// A paused worker becomes DEAD after its timeout, and its executors are replaced. When it resumes, it registers again
// and its stale executors are killed.
func TestWorkerPausedThenBack_B031_B034_B042(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		conf := map[string]string{"spark.worker.timeout": "6"}
		c, _ := newCluster(t, spark, conf)
		workers := c.StartWorkers(2, WorkerOptions{Conf: conf})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		id := workers[0].WaitAlive().ID

		workers[0].Pause()
		workers[0].WaitState("DEAD")
		Eventually(t, startTimeout, "the replacement", func() error {
			if n := workers[1].Executors(); n != 2 {
				return fmt.Errorf("the other worker was asked to launch %d executors", n)
			}
			return nil
		})
		a.Run(4, 0.05)
		workers[0].Resume()
		assert.Equal(t, id, workers[0].WaitAlive().ID)
		Eventually(t, startTimeout, "the old executor is killed", func() error {
			if len(workers[0].LogMatches(`Asked to kill executor \S+`)) == 0 &&
				len(workers[0].LogMatches(`Executor \S+ finished with state`)) == 0 {
				return errors.New("no kill in the worker's log")
			}
			return nil
		})
		waitCoresUsed(t, c, 2)
		c.WaitState(startTimeout, "one entry for each worker", func(s State) error {
			if len(s.Workers) != 2 || s.AliveWorkers != 2 {
				return fmt.Errorf("%+v", s.Workers)
			}
			return nil
		})
		a.Run(8, 0.05)
		checkExecutorIDs(t, a)
		a.Finish()
		waitCoresUsed(t, c, 0)
	})
}

// A worker restarted at the address of a killed one is accepted immediately under its new ID.
func TestWorkerReplacedAtSameAddress_B014_B015(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		old := c.StartWorkers(1, WorkerOptions{})[0]
		oldID := old.WaitAlive().ID
		old.Kill()
		time.Sleep(1100 * time.Millisecond) // ids have a resolution of one second
		fresh := c.StartWorker(WorkerOptions{Host: old.Host})
		c.WaitState(startTimeout, "the new worker in place of the old one", func(s State) error {
			// A master that had not noticed the death replaces the old worker (B-015) and lists it as DEAD, as Spark's
			// does; one that had drops the DEAD entry (B-014).
			alive := 0
			for _, w := range s.Workers {
				if (w.ID == oldID) != (w.State == "DEAD") {
					return fmt.Errorf("%+v", s.Workers)
				}
				if w.State == "ALIVE" {
					alive++
				}
			}
			if alive != 1 {
				return fmt.Errorf("%+v", s.Workers)
			}
			return nil
		})
		assert.True(t, fresh.Running(), "the new worker has exited")
	})
}

// A second worker that advertises the address of a live worker is rejected and exits, without affecting the first. It
// is accepted once the first is dead.
//
// Two processes cannot listen on one address, so the second worker gets a hosts file that maps localhost elsewhere.
// Only a JVM supports that, so this test always uses Spark's worker.
func TestSameAddressRefusedWhileFirstLives_B016_B020(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		at := WorkerOptions{Kind: WorkerSpark, Host: "localhost", Port: freePort(t), IP: "127.0.0.1"}
		first := c.StartWorkers(1, at)[0]
		id := first.WaitAlive().ID

		hosts := filepath.Join(c.Dir(), "hosts")
		at.IP = c.host(firstWorker + 50)
		require.NoError(t, os.WriteFile(hosts, []byte(at.IP+" localhost\n"), 0o644))
		at.Conf = map[string]string{"jdk.net.hosts.file": hosts}
		time.Sleep(1100 * time.Millisecond) // ids have a resolution of one second
		second := c.StartWorker(at)
		code, err := second.Wait(startTimeout)
		require.NoError(t, err)
		require.Equal(t, 1, code, "exit code of the second worker")
		refusal := fmt.Sprintf("Attempted to re-register worker at same address: localhost:%d", at.Port)
		assert.NotEmpty(t, second.LogMatches("Worker registration failed: "+refusal),
			"worker log does not contain %q", refusal)
		c.WaitState(startTimeout, "only the first worker", func(s State) error {
			if len(s.Workers) != 1 || s.Workers[0].ID != id || s.Workers[0].State != "ALIVE" {
				return fmt.Errorf("%+v", s.Workers)
			}
			return nil
		})
		// Spark's master attributes the rejected worker's disconnect to the first worker, because both advertise the
		// same address (B-040), and drops its executors. raftmaster does not.
		n := first.Registrations()
		assert.True(t, first.Running(), "the first worker has exited")
		if MasterKind(*mastersFlag) == KindRaft {
			assert.Equal(t, 1, n, "registrations of the first worker")
		}

		first.Kill()
		first.WaitState("DEAD")
		third := c.StartWorker(at)
		c.WaitState(startTimeout, "the new worker", func(s State) error {
			if len(s.Workers) != 1 || s.Workers[0].ID == id || s.Workers[0].State != "ALIVE" {
				return fmt.Errorf("%+v", s.Workers)
			}
			return nil
		})
		assert.True(t, third.Running(), "the new worker has exited")
	})
}

// freePort returns a port below the ephemeral range that is free on all addresses.
func freePort(t *testing.T) int {
	t.Helper()
	for range 10_000 {
		port := 12_000 + rand.IntN(8_000)
		ln, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
		if err != nil {
			continue
		}
		require.NoError(t, ln.Close())
		return port
	}
	t.Fatal("no free port between 12000 and 20000")
	return 0
}
