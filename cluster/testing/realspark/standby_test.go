package realspark

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A standby reports its state on every route and does not register a worker. The worker keeps retrying and is accepted
// once that master leads.
func TestStandbyAnswers_B011_B021_S31(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		standby := c.Standbys(leader)[0]
		checkRoutes(t, leader, "ALIVE", http.StatusOK)
		checkRoutes(t, standby, "STANDBY", http.StatusServiceUnavailable)

		w := c.StartWorker(WorkerOptions{Master: URLOf(standby)})
		Eventually(t, startTimeout, "a second try of the worker", func() error {
			if len(w.LogMatches(`Retrying connection to master \(attempt # 1\)`)) == 0 {
				return fmt.Errorf("not in its log; running: %v", w.Running())
			}
			return nil
		})
		require.Zero(t, w.Registrations(), "registrations with a standby")
		for _, m := range c.Masters() {
			s, err := m.JSON()
			require.NoError(t, err, m.Name())
			assert.Empty(t, s.Workers, m.Name())
		}
		code, err := c.Raftctl(nil, "transfer-leadership", "--to", standby.Address(), "--yes")
		require.NoError(t, err)
		require.Zero(t, code, "transfer-leadership")
		require.Equal(t, standby.Name(), c.WaitLeader().Name(), "the leader")
		w.WaitAlive()
		assert.True(t, w.Running(), "the worker has exited")
	})
}

func checkRoutes(t *testing.T, m *Master, state string, leaderCode int) {
	t.Helper()
	Eventually(t, startTimeout, m.Name()+" as "+state, func() error {
		s, err := m.JSON()
		if err != nil {
			return err
		}
		if s.Status != state || s.URL != "spark://"+m.Address() {
			return fmt.Errorf("/json/ has status %q and URL %q", s.Status, s.URL)
		}
		for path, want := range map[string]int{
			"/leader": leaderCode, "/healthz": http.StatusOK, "/readyz": http.StatusOK,
		} {
			if code, body, err := m.Get(path); err != nil || code != want {
				return errors.Join(fmt.Errorf("%s: %d %.100q, want %d", path, code, body, want), err)
			}
		}
		return nil
	})
}

// A master list with two standbys before the leader causes no retries.
func TestTwoStandbysFirst_B018_B106_R23(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		url := URLOf(append(c.Standbys(leader), leader)...)
		w := c.StartWorker(WorkerOptions{Master: url})
		w.WaitAlive()
		assert.Empty(t, w.LogMatches(`Retrying connection to master`))
		a := c.StartApp(AppOptions{Master: url, Cores: 2}).WaitStarted()
		a.Run(4, 0.05)
		checkExecutorIDs(t, a)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkEachTaskOnce(t, a)
	})
}

// The leader dies while workers, and then an application, are registering. They
// end up registered, once.
func TestLeaderKilledDuringRegistration_B102_B107_S08(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		var workers []*Worker
		for range 2 {
			workers = append(workers, c.StartWorker(WorkerOptions{}))
		}
		waitLog(t, workers[0].Process, `Connecting to master `+leader.Host)
		leader.Kill()
		next := c.WaitLeader(leader)
		for _, w := range workers {
			w.WaitAlive()
		}
		leader.Start()
		waitFollowing(t, c, leader)

		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1})
		a.WaitScript()
		waitLog(t, a.Process, `Connecting to master spark://`+next.Host)
		next.Kill()
		c.WaitLeader(next)
		a.WaitRegistered()
		next.Start()
		a.Run(8, 0.05)
		c.WaitState(startTimeout, "one application, each worker once", func(s State) error {
			if len(s.ActiveApps) != 1 || s.ActiveApps[0].ID != a.ID || len(s.CompletedApps) != 0 ||
				len(s.Workers) != 2 {
				return fmt.Errorf("the application knows itself as %s; %+v", a.ID, s)
			}
			return nil
		})
		waitExecutors(t, a, 2, 0)
		waitCoresUsed(t, c, 2)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkEachTaskOnce(t, a)
		for _, w := range workers {
			assert.True(t, w.Running(), "%s has exited", w.Name)
		}
	})
}

func waitLog(t *testing.T, p *Process, pattern string) {
	t.Helper()
	deadline := time.Now().Add(startTimeout)
	for len(p.LogMatches(pattern)) == 0 { // poll quickly: the caller injects a fault right after the line appears
		require.False(t, time.Now().After(deadline), "%s did not log %q within %v", p.Name, pattern, startTimeout)
		time.Sleep(2 * time.Millisecond)
	}
}
