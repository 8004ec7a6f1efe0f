package canary

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkauth"
)

// check runs a canary and verifies that it leaves nothing in the cluster. No timeout expires unless tune shortens it.
func (c *fakeCluster) check(ctx context.Context, tune func(*Config)) (*Report, error) {
	c.t.Helper()
	const long = eventually.Timeout
	cfg := Config{
		WebURLs: []string{c.web.URL}, Host: "127.0.0.1",
		AskTimeout: long, StepTimeout: long, Settle: long, leftoverWait: long,
	}
	if tune != nil {
		tune(&cfg)
	}
	report, err := Run(ctx, cfg)
	c.Do(func() {
		for _, app := range c.apps {
			assert.True(c.t, app.unregistered, "%s did not unregister", app.id)
			assert.Empty(c.t, app.executors, "remaining executors of %s", app.id)
			assert.Zero(c.t, app.target, "remaining target of %s", app.id)
		}
	})
	return report, err
}

// mustCheck is like check, and expects a clean report with the given outcomes, such as "a=ok b=failed".
func (c *fakeCluster) mustCheck(want string, tune func(*Config)) *Report {
	c.t.Helper()
	report, err := c.check(c.t.Context(), tune)
	require.NoError(c.t, err)
	require.Equal(c.t, want, outcomes(report), "report %+v", report)
	require.True(c.t, report.Clean, "the check left behind: %s", report.Leftovers)
	return report
}

func (c *fakeCluster) launches(w *fakeWorker) (n int) {
	c.Do(func() { n = w.launches })
	return n
}

func outcomes(report *Report) string {
	var list []string
	for _, w := range report.Workers {
		list = append(list, strings.TrimPrefix(w.ID, "worker-")+"="+string(w.Outcome))
	}
	return strings.Join(list, " ")
}

func shortSettle(cfg *Config) { cfg.Settle = 2 * time.Second }

func TestOneAppPerReleaseAndOneExecutorPerWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, newWorker("a", "4.3.0"), newWorker("b", "3.5.9"), newWorker("c", "4.3.1"),
		newWorker("d", "3.5.9"), newWorker("e", "3.5.9-scala2.13"))
	report := c.mustCheck("a=ok b=ok c=ok d=ok e=ok", nil)
	assert.Len(t, report.Apps, 3)
	assert.Equal(t, 5, report.OK)
	for i, w := range report.Workers {
		var names []string
		var sum int64
		for _, step := range w.Steps {
			names = append(names, step.Name)
			sum += step.Millis
		}
		// The request for the configuration names no executor, so it cannot be attributed when several start at once.
		names = slices.DeleteFunc(names, func(name string) bool { return name == StepConfig })
		require.Len(t, names, 7, w.ID)
		assert.Equal(t, StepRegistered, names[0], w.ID)
		assert.Equal(t, StepThreadDump, names[6], w.ID)
		assert.Equal(t, w.TotalMillis, sum, w.ID)
		assert.Equal(t, 1, c.launches(c.workers[i]), w.ID)
	}
}

func TestUnavailableWorkersOfSparkMaster(t *testing.T) {
	t.Parallel()
	full, dead, ignored := newWorker("b", "4.3.0"), newWorker("c", "4.3.0"), newWorker("d", "4.3.0")
	full.CoresUsed, dead.State, ignored.ignored = 4, workerDead, true
	c := newCluster(t, newWorker("a", "4.3.0"), full, dead, ignored)
	c.Do(func() { c.isSpark = true })
	report := c.mustCheck("a=ok b=not_reached c=not_reached d=not_reached", shortSettle)
	for i, want := range []string{"all 4 cores are in use", "DEAD", "granted no executor"} {
		assert.Contains(t, report.Workers[i+1].Reason, want)
	}
}

func TestDrainedWorkerIsSkipped(t *testing.T) {
	t.Parallel()
	drained := newWorker("b", "4.3.0")
	drained.Draining = true
	report := newCluster(t, newWorker("a", "4.3.0"), drained).mustCheck("a=ok b=not_reached", nil)
	assert.Contains(t, report.Workers[1].Reason, "drained")
}

func TestMoreExecutorsAreRequestedUntilSelectedWorkerHasOne(t *testing.T) {
	t.Parallel()
	c := newCluster(t, newWorker("a", "4.3.0"), newWorker("b", "4.3.0"), newWorker("c", "4.3.0"))
	c.Do(func() { c.pack = true })
	c.mustCheck("c=ok", func(cfg *Config) { cfg.Workers = []string{"c:1"} })
}

func TestGrantsAreLimitedWithoutSpreadOut(t *testing.T) {
	t.Parallel()
	big := newWorker("a", "4.3.0")
	big.Cores = 1000
	c := newCluster(t, big, newWorker("b", "4.3.0"))
	c.Do(func() { c.pack = true })
	assert.Contains(t, c.mustCheck("a=ok b=not_reached", nil).Workers[1].Reason, "spreadOut")
	assert.LessOrEqual(t, c.launches(big), 4*2+16, "executors launched")
}

func TestCrashedExecutorIsReportedWithStderr(t *testing.T) {
	t.Parallel()
	broken := newWorker("b", "4.3.0")
	broken.crashes, broken.stderr = true, "java: command not found\n"
	c := newCluster(t, newWorker("a", "4.3.0"), broken)
	got := c.mustCheck("a=ok b=failed", nil).Workers[1]
	assert.Contains(t, got.Reason, "code 1")
	assert.Equal(t, StepConfig, got.Failed)
	assert.Equal(t, "java: command not found", got.Stderr)
	assert.Less(t, c.launches(broken), c.maxCrashes, "executors launched on the broken worker")
}

func TestStepTimeout(t *testing.T) {
	t.Parallel()
	hanging := newWorker("a", "4.3.0")
	hanging.hangs = true
	got := newCluster(t, hanging).mustCheck("a=failed", func(cfg *Config) { cfg.StepTimeout = time.Second }).Workers[0]
	assert.Contains(t, got.Reason, "timed out after 1s")
	assert.Equal(t, StepConfig, got.Failed, "failed step")
}

// A worker on which executors crash has free cores again at once, so a packing master keeps choosing it.
func TestCrashingWorkerIsBlamedForStarvingOthers(t *testing.T) {
	t.Parallel()
	for name, maxCrashes := range map[string]int{"grant limit is reached": 50, "master backs off": 5} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broken := newWorker("a", "4.3.0")
			broken.crashes, broken.Cores = true, maxCrashes // so that it is never full
			c := newCluster(t, broken, newWorker("b", "4.3.0"))
			c.Do(func() { c.pack, c.maxCrashes = true, maxCrashes })
			report := c.mustCheck("a=failed b=not_reached", shortSettle)
			assert.Contains(t, report.Workers[1].Reason, "keeps placing executors on a:1")
		})
	}
}

func TestCanceledRunCleansUp(t *testing.T) {
	t.Parallel()
	hanging := newWorker("a", "4.3.0")
	hanging.hangs = true
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	report, err := newCluster(t, hanging).check(ctx, func(cfg *Config) {
		cfg.Progress = func(p Progress) {
			if p.WorkerID != "" {
				cancel()
			}
		}
	})
	require.ErrorIs(t, err, context.Canceled)
	require.NotNil(t, report)
	require.Equal(t, "a=not_reached", outcomes(report))
	require.True(t, report.Clean, "the check left behind: %s", report.Leftovers)
	assert.Contains(t, report.Workers[0].Reason, "interrupted after step")
}

func TestTimeLimit(t *testing.T) {
	t.Parallel()
	hanging := newWorker("a", "4.3.0")
	hanging.hangs = true
	report := newCluster(t, hanging).mustCheck("a=failed", func(cfg *Config) { cfg.Timeout = 2 * time.Second })
	assert.Contains(t, report.Workers[0].Reason, "time limit")
}

func TestLeftoverExecutorIsReported(t *testing.T) {
	t.Parallel()
	leaking := newWorker("a", "4.3.0")
	leaking.leaks = true
	c := newCluster(t, leaking)
	report, err := Run(t.Context(), Config{
		WebURLs: []string{c.web.URL}, Host: "127.0.0.1", AskTimeout: eventually.Timeout, leftoverWait: time.Millisecond,
	})
	const want = "executor 99 of app-0 on worker-a"
	require.NoError(t, err)
	assert.False(t, report.Clean, "the report is clean despite a leftover")
	assert.Contains(t, report.Leftovers, want)
}

func TestRunFailsToStart(t *testing.T) {
	t.Parallel()
	second := newWorker("a", "4.3.0")
	second.ID, second.Port = "second", 2
	c := newCluster(t, newWorker("a", "4.3.0"), second)
	for name, tune := range map[string]func(*Config){
		"unknown worker":      func(cfg *Config) { cfg.Workers = []string{"z"} },
		"ambiguous worker":    func(cfg *Config) { cfg.Workers = []string{"a"} },
		"all workers skipped": func(cfg *Config) { cfg.Skip = []string{"a"} },
		"too little memory":   func(cfg *Config) { cfg.MemoryMB = 100 },
		"unsupported release": func(cfg *Config) { cfg.SparkVersion = "2.4.8" },
		"no web UI":           func(cfg *Config) { cfg.WebURLs = nil },
	} {
		var invalid *InvalidError
		report, err := c.check(t.Context(), tune)
		assert.Nil(t, report, name)
		assert.ErrorAs(t, err, &invalid, name)
	}
	_, err := c.check(t.Context(), func(cfg *Config) { cfg.WebURLs = []string{"http://127.0.0.1:1"} })
	assert.ErrorIs(t, err, adminapi.ErrNoLeader, "unreachable master")
	report, err := c.check(t.Context(), func(cfg *Config) { cfg.Host = "192.0.2.1" })
	require.Error(t, err, "foreign host address")
	require.NotNil(t, report)
	require.Equal(t, 2, report.Failed)
	assert.Contains(t, report.Workers[0].Reason, "--host")
}

// After an upgrade, masters still list the old workers as DEAD for a while. Those that were restarted are not checked.
func TestSelectWorkers(t *testing.T) {
	const before, after = "20261130110000", "20261130120000"
	worker := func(started, host string, port int, state string) adminapi.Worker {
		return adminapi.Worker{ID: "worker-" + started + "-" + host, Host: host, Port: port, State: state}
	}
	view := &clusterView{workers: []adminapi.Worker{
		worker(before, "same-port", 1, workerDead), worker(after, "same-port", 1, workerAlive),
		worker(before, "other-port", 1, workerDead), worker(before, "other-port", 2, workerDead),
		worker(after, "other-port", 3, workerAlive),
		worker(before, "gone", 1, workerDead), worker(after, "gone", 2, workerDead),
		worker(before, "shared", 1, workerAlive), worker(before, "shared", 2, workerDead),
		worker(before, "newer-died", 1, workerAlive), worker(after, "newer-died", 2, workerDead),
		worker("one", "pattern", 1, workerDead), worker("two", "pattern", 2, workerAlive),
	}}
	for name, test := range map[string]struct {
		names, skip []string
		want        string
	}{
		"all": {
			want: "same-port:1=ALIVE other-port:3=ALIVE gone:1=DEAD gone:2=DEAD shared:1=ALIVE shared:2=DEAD " +
				"newer-died:1=ALIVE newer-died:2=DEAD pattern:2=ALIVE",
		},
		"skip": {
			skip: []string{"gone", "shared:2", "worker-" + after + "-newer-died", "unknown"},
			want: "same-port:1=ALIVE other-port:3=ALIVE shared:1=ALIVE newer-died:1=ALIVE pattern:2=ALIVE",
		},
		"by name": {names: []string{"other-port", "shared:2"}, want: "other-port:3=ALIVE shared:2=DEAD"},
	} {
		workers, err := view.selectWorkers(test.names, test.skip)
		var got []string
		for _, w := range workers {
			got = append(got, address(w)+"="+w.State)
		}
		require.NoError(t, err, name)
		assert.Equal(t, test.want, strings.Join(got, " "), name)
	}
}

func TestReasonForDeadWorkerSuggestsSkip(t *testing.T) {
	got := whyUnavailable(&adminapi.Worker{ID: "worker-1", State: workerDead, Note: "got disassociated"}, 512)
	assert.Contains(t, got, "DEAD: got disassociated", "reason")
	assert.Contains(t, got, "--skip worker-1")
}

func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	auth := sparkauth.Config{Secret: "right", Engine: true}
	c := newSecuredCluster(t, auth, newWorker("a", "4.3.0"))
	const option = "-Dspark.authenticate=true"
	c.mustCheck("a=ok", func(cfg *Config) { cfg.Auth, cfg.JavaOpts = auth, []string{option} })
	c.Do(func() {
		assert.Contains(t, c.apps["app-0"].javaOpts, option)
	})
	auth.Secret = "wrong"
	_, err := c.check(t.Context(), func(cfg *Config) { cfg.Auth = auth })
	assert.ErrorIs(t, err, sparkauth.ErrWrongSecret, "with a wrong secret")
}
