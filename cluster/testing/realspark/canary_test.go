package realspark

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/ops/canary"
)

// The canary runs one real executor on each worker with free capacity, explains skipped workers and cleans up.
func TestCanary(t *testing.T) {
	forMasters(t, func(t *testing.T, kind MasterKind, spark Spark) {
		c := NewCluster(t, Options{Kind: kind, Spark: spark})
		c.StartMasters()
		good := c.StartWorkers(2, WorkerOptions{Cores: 2, Memory: "1g"})
		small := c.StartWorkers(1, WorkerOptions{Cores: 2, Memory: "300m"})[0]
		var web []string
		for _, m := range c.Masters() {
			web = append(web, m.WebURL())
		}
		report, err := canary.Run(t.Context(), canary.Config{WebURLs: web, Host: c.host(firstClient),
			Timeout: 2 * startTimeout, StepTimeout: 2 * startTimeout, AskTimeout: startTimeout,
			Progress: func(p canary.Progress) { t.Logf("%d/%d %s %s", p.Done, p.Total, p.WorkerID, p.Text) }})
		require.NoError(t, err)
		t.Logf("report: %+v", report)
		require.Equal(t, 2, report.OK)
		require.Equal(t, 1, report.Skipped)
		require.True(t, report.Clean, "the canary has not cleaned up")
		require.Len(t, report.Apps, 1)
		require.Equal(t, spark.Release, report.Apps[0].Release)
		for _, w := range report.Workers {
			if strings.HasPrefix(w.Address, small.Host+":") {
				assert.Contains(t, w.Reason, "is full: 300 of 300 MiB", "the small worker: %+v", w)
				continue
			}
			seen := map[string]bool{}
			for _, s := range w.Steps {
				seen[s.Name] = true
			}
			for _, step := range []string{canary.StepRegistered, canary.StepGranted, canary.StepRunning,
				canary.StepConfig, canary.StepDriver, canary.StepBlockManager,
				canary.StepLaunched, canary.StepThreadDump} {
				assert.True(t, seen[step], "%s did not show the step %s: %+v", w.Address, step, w.Steps)
			}
		}
		for _, w := range good {
			assert.Equal(t, 1, w.Executors(), "executors launched by %s", w.Name)
		}
		waitCompleted(t, c, report.Apps[0].ID, "FINISHED")
		waitCoresUsed(t, c, 0)
		// Select one worker by address.
		report, err = canary.Run(t.Context(), canary.Config{WebURLs: web, Host: c.host(firstClient),
			Workers: []string{good[1].Host}, Timeout: 2 * startTimeout, StepTimeout: 2 * startTimeout,
			AskTimeout: startTimeout, Settle: time.Second})
		require.NoError(t, err)
		t.Logf("report on one worker: %+v", report)
		assert.Equal(t, 1, report.OK)
		assert.Len(t, report.Workers, 1)
		assert.True(t, report.Clean, "the canary has not cleaned up")
		waitCoresUsed(t, c, 0)
	})
}
