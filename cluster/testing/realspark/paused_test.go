package realspark

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Executors exit while the leader is paused: it accepts connections but does not respond. The next leader learns of the
// exits from the workers' executor lists. No worker exits, no stale executor remains, and the old leader changes
// nothing when it resumes.
func TestExecutorsEndUnderPausedLeader_S23(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		c, leader := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{Cores: 2})
		a := c.StartApp(AppOptions{Cores: 3, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 3, 0)
		a.Run(6, 0.05)
		leader.Pause()
		for _, id := range liveExecutors(t, a)[:2] {
			killExecutor(t, c, a.ID, id)
		}
		next := c.WaitLeader(leader)
		waitAttached(t, next)
		waitReplaced(t, a, 3, 2)
		waitCoresUsed(t, c, 3)
		a.Run(6, 0.05)
		leader.Resume()
		waitFollowing(t, c, leader)
		a.Run(6, 0.05)
		waitCoresUsed(t, c, 3)
		list, err := next.Executors()
		require.NoError(t, err)
		assert.Len(t, list, 3, "executors at the leader")
		h := checkExecutorIDs(t, a)
		assert.Len(t, h.ExecutorsAdded, 5, "executors added")
		for _, w := range workers {
			assert.True(t, w.Running(), "%s has exited", w.Name)
		}
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		c.WaitState(startTimeout, "both workers once, nothing in use", func(s State) error {
			if len(s.Workers) != 2 || s.AliveWorkers != 2 || s.CoresUsed != 0 {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
		checkDigests(t, c)
	})
}
