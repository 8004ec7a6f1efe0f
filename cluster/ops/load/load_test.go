package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

// testConfig returns a small run. Concurrent runs can share a subnet because each has its own port.
func testConfig(m *fakemaster.Master, phases ...Phase) Config {
	return Config{
		Masters: []sparkmsg.Address{m.Addr}, Phases: phases, PID: os.Getpid(),
		Workers: 30, Apps: 4, Executors: 5, Burst: 40, Drivers: 6,
		Duration: 300 * time.Millisecond, HeartbeatEvery: 100 * time.Millisecond, Timeout: eventually.Timeout,
	}
}

func mustRun(t *testing.T, cfg Config) *Report {
	t.Helper()
	report, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Empty(t, report.Errors, "Report.Errors")
	return report
}

func count(t *testing.T, report *Report, name string) int {
	t.Helper()
	result := report.Find(name)
	require.NotNil(t, result, "the report has no result %q", name)
	if result.Count > 0 && result.PerSecond <= 0 {
		t.Errorf("%s has no rate: %+v", name, result)
	}
	return result.Count
}

// runUntilTimeout runs cfg, which must time out in PhaseApps. If the machine is so slow that an earlier step times
// out, it retries with a longer timeout.
func runUntilTimeout(t *testing.T, config func() Config) *Report {
	t.Helper()
	for timeout := 500 * time.Millisecond; timeout < eventually.Timeout; timeout *= 2 {
		cfg := config()
		cfg.Timeout, cfg.AppWindow = timeout, cfg.Apps
		report, err := Run(t.Context(), cfg)
		if !errors.Is(err, ErrTimeout) && !errors.Is(err, ErrNoLeader) {
			t.Fatalf("Run() = %v, want ErrTimeout", err)
		}
		if result := report.Find("executors of applications"); result != nil && result.Seconds > timeout.Seconds()/2 {
			return report
		}
	}
	t.Fatal("no run reached PhaseApps")
	return nil
}

func TestRunMeasuresEveryPhase(t *testing.T) {
	for _, release := range []string{"3.5.9", "3.5.9-scala2.13", "4.3.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			version, _ := sparkmsg.WireVersionForRelease(release)
			m := startScheduler(t, version).Master
			cfg := testConfig(m, Phases...)
			cfg.Release, cfg.Warmup = release, 20*time.Millisecond
			var finished []Phase
			cfg.After = func(p Phase) error {
				finished = append(finished, p)
				return nil
			}
			progress := map[string]Progress{}
			cfg.Progress = func(p Progress) { progress[p.Phase] = p }
			report := mustRun(t, cfg)

			for name, want := range map[string]int{
				"worker connections": 30, "worker registrations": 30, "application registrations": 4,
				"executors of applications": 20, "executor launches, at once": 40,
				"driver submissions": 6, "driver kills": 6,
			} {
				assert.Equal(t, want, count(t, report, name), "count of %s", name)
				assert.EqualValues(t, 1, progress[name].Part, "last progress of %s", name)
			}
			for _, name := range []string{
				"heartbeats", "executor launches, replacing", "executor state changes", "steady heartbeats", FinishedApps,
			} {
				assert.NotZero(t, count(t, report, name), "count of %s", name)
			}
			usage := report.Find("heartbeats").Master
			require.NotNil(t, usage, "usage of the master")
			assert.Positive(t, usage.RSSMB)
			assert.Positive(t, usage.CPUSeconds)
			assert.Equal(t, Phases, finished)
			eventually.True(t, "the short applications and 5 more to unregister, including that of the burst", func() bool {
				return len(fakemaster.Received[*sparkmsg.UnregisterApplication](m)) == 5+count(t, report, FinishedApps)
			})
			hosts := map[string]bool{}
			for _, heartbeat := range fakemaster.Received[*sparkmsg.Heartbeat](m) {
				hosts[heartbeat.Worker.Address.Host] = true
			}
			assert.Len(t, hosts, 30)
		})
	}
}

func TestHeartbeatRateIsNotExceeded(t *testing.T) {
	t.Parallel()
	cfg := testConfig(fakemaster.Start(t, fakemaster.Config{}), PhaseHeartbeats)
	cfg.HeartbeatRate, cfg.Duration = 400, time.Second
	result := mustRun(t, cfg).Find("heartbeats")
	assert.NotZero(t, result.Count)
	assert.LessOrEqual(t, result.PerSecond, cfg.HeartbeatRate)
}

func TestLeaderIsFoundAmongStandbys(t *testing.T) {
	t.Parallel()
	standby, leader := fakemaster.Start(t, fakemaster.Config{Standby: true}), fakemaster.Start(t, fakemaster.Config{})
	cfg := testConfig(leader, PhaseWorkers)
	cfg.Masters = []sparkmsg.Address{standby.Addr, leader.Addr}
	want := leader.Addr.String()
	got, err := FindLeader(t.Context(), cfg)
	require.NoError(t, err)
	require.Equal(t, want, got)
	assert.Equal(t, want, mustRun(t, cfg).Leader, "Report.Leader")
}

func TestRunWithoutLeader(t *testing.T) {
	t.Parallel()
	cfg := testConfig(fakemaster.Start(t, fakemaster.Config{Standby: true}), PhaseWorkers)
	cfg.Timeout = 300 * time.Millisecond
	_, err := Run(t.Context(), cfg)
	require.ErrorIs(t, err, ErrNoLeader)
}

func TestTimeoutKeepsEarlierResults(t *testing.T) {
	t.Parallel()
	report := runUntilTimeout(t, func() Config {
		return testConfig(fakemaster.Start(t, fakemaster.Config{}), PhaseApps) // launches nothing
	})
	assert.Equal(t, 30, count(t, report, "worker registrations"), "worker registrations")
}

// A worker ignores a launch that names another master (B-047).
func TestLaunchFromWrongMasterIsCounted(t *testing.T) {
	t.Parallel()
	report := runUntilTimeout(t, func() Config {
		s := startScheduler(t, sparkmsg.WireE)
		s.Do(func() { s.masterURL = "spark://other:1" })
		return testConfig(s.Master, PhaseApps)
	})
	assert.NotZero(t, report.Errors["LaunchExecutor: "+synthetic.ErrWrongMaster.Error()],
		"ignored launches in %v", report.Errors)
}

func TestCanceledRunUnregistersApplications(t *testing.T) {
	t.Parallel()
	m := startScheduler(t, sparkmsg.WireE).Master
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg := testConfig(m, PhaseApps, PhaseChurn)
	cfg.Duration = time.Hour
	cfg.Progress = func(p Progress) {
		if p.Phase == "executor launches, replacing" {
			cancel()
		}
	}
	_, err := Run(ctx, cfg)
	require.ErrorIs(t, err, context.Canceled)
	assert.Len(t, fakemaster.Received[*sparkmsg.UnregisterApplication](m), 4, "applications unregistered")
}

// Closing a peer must not deadlock with the handling of inbound messages.
func TestRunStopsWhileMasterFloodsPeers(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{Version: sparkmsg.WireE})
	var flood sync.WaitGroup
	t.Cleanup(flood.Wait)
	cfg := testConfig(m, PhaseWorkers)
	cfg.After = func(Phase) error {
		flooding := make(chan struct{})
		flood.Go(func() {
			for round := 0; wait.Sleep(t.Context(), time.Millisecond); round++ {
				for _, w := range fakemaster.Received[*sparkmsg.RegisterWorker](m) {
					m.SendWorker(*w.Worker.Address, &sparkmsg.MasterChanged{Master: m.Ref()})
				}
				if round == 10 {
					close(flooding)
				}
			}
		})
		<-flooding
		fakemaster.Next[*sparkmsg.WorkerSchedulerStateResponse](m)
		return nil
	}
	report, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	assert.NotZero(t, report.Errors["leader changed"], "leader changes in %v", report.Errors)
}

func TestPeersServeTheirRelease(t *testing.T) {
	t.Parallel()
	m := startScheduler(t, sparkmsg.WireE).Master
	cfg := testConfig(m, PhaseApps)
	cfg.After = func(p Phase) error {
		if p != PhaseApps {
			return nil
		}
		workerURL := fakemaster.Received[*sparkmsg.RegisterWorker](m)[0].WorkerWebUIURL
		appURL := fakemaster.Received[*sparkmsg.RegisterApplication](m)[0].AppDescription.AppUIURL
		return errors.Join(
			pageContains(workerURL, `<span class="version">4.3.0</span>`),
			pageContains(appURL+"/api/v1/version", `{"spark":"4.3.0"}`))
	}
	mustRun(t, cfg)
}

func pageContains(url, want string) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(body), want) {
		err = fmt.Errorf("GET %s = %q, want it to contain %q", url, body, want)
	}
	return err
}

func TestInvalidConfig(t *testing.T) {
	m := []sparkmsg.Address{{Host: "127.0.0.1", Port: 1}}
	for want, cfg := range map[string]Config{
		"no masters":                {},
		"unsupported Spark release": {Masters: m, Release: "2.4.0"},
		"workers must be":           {Masters: m, Workers: MaxPeers + 1},
		"applications must be":      {Masters: m, Apps: -1},
		"net must be":               {Masters: m, Net: 254},
		"unknown phase":             {Masters: m, Phases: []Phase{"dance"}},
		"phase churn needs":         {Masters: m, Phases: []Phase{PhaseWorkers, PhaseChurn}},
		"must not be negative":      {Masters: m, HeartbeatRate: -1},
		"rates and times":           {Masters: m, HeartbeatRate: math.NaN()},
	} {
		_, findErr := FindLeader(t.Context(), cfg)
		_, runErr := Run(t.Context(), cfg)
		for _, err := range []error{findErr, runErr} {
			assert.ErrorIs(t, err, ErrConfig)
			assert.ErrorContains(t, err, want)
		}
	}
}

func TestPercentiles(t *testing.T) {
	assert.Nil(t, percentiles(nil), "percentiles(nil)")
	var samples []time.Duration
	for ms := 200; ms > 0; ms-- {
		samples = append(samples, time.Duration(ms)*time.Millisecond)
	}
	assert.Equal(t, Percentiles{P50: 100, P90: 180, P99: 198, Max: 200}, *percentiles(samples),
		"percentiles(1..200 ms)")
	assert.Equal(t, Percentiles{P50: 1, P90: 1, P99: 1, Max: 1}, *percentiles(samples[:1]), "percentiles(1 ms)")
}

func TestReadUsageOfUnknownProcess(t *testing.T) {
	_, err := ReadUsage(math.MaxInt32)
	assert.Error(t, err)
}

// CPU time must be finer than the 10 ms ticks of /proc. getrusage(2) counts the same time in microseconds.
func TestReadUsageMatchesGetrusage(t *testing.T) {
	rusage := func() float64 {
		var r syscall.Rusage
		require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &r))
		return time.Duration(r.Utime.Nano() + r.Stime.Nano()).Seconds()
	}
	const tolerance = 1e-3
	for range 20 {
		before := rusage()
		usage, err := ReadUsage(os.Getpid())
		after := rusage()
		require.NoError(t, err)
		require.GreaterOrEqual(t, usage.CPUSeconds, before-tolerance)
		require.LessOrEqual(t, usage.CPUSeconds, after+tolerance)
	}
}
