package app

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
)

// The frames were recorded from real executors, from their first request to a thread dump.
func TestRecordedExecutorsAreServed(t *testing.T) {
	t.Parallel()
	for release, app := range map[string]string{"3.5.9": recordedApp, "4.3.0": "app-20261130125928-0000"} {
		t.Run(release, func(t *testing.T) {
			version, _ := sparkmsg.WireVersionForRelease(release)
			m := newMaster(t, version)
			fakemaster.On(m.Master, func(_ *fakemaster.Request, r *sparkmsg.RegisterApplication) {
				m.SendApp(*r.Driver.Address, &sparkmsg.RegisteredApplication{AppID: app, Master: m.Ref()})
			})
			a := startApp(t, func(c *Config) { c.Release = release }, m)
			m.grant(a, 0, "127.0.0.1:7078")
			waitExecutors(t, a, passed(1, StepRunning))
			content := func(name string) []byte { return recordedStream(t, release, name) }
			fetcher := dialExecutor(t, a)
			answer, err := fetcher.askStream("CoarseGrainedScheduler",
				content("executor-to-driver-RetrieveSparkAppConfig"))
			require.NoError(t, err)
			cfg := answer.(*sparkmsg.SparkAppConfig)
			p := cfg.SparkProperties
			assert.Equal(t, sparkmsg.Property{Key: "spark.driver.host", Value: "127.0.0.1"}, p[0])
			assert.Equal(t, sparkmsg.Property{Key: "spark.driver.port", Value: strconv.Itoa(int(a.self.Port))}, p[1])
			fetcher.close()
			x := dialExecutor(t, a)
			x.dump = content("executor-to-driver-ThreadDump")
			for _, step := range []struct{ endpoint, frame, answer string }{
				{"endpoint-verifier", "executor-to-driver-CheckExistence", "Boolean"},
				{"CoarseGrainedScheduler", "executor-to-driver-RegisterExecutor", "Boolean"},
				{"BlockManagerMaster", "executor-to-driver-RegisterBlockManager", "BlockManagerId"},
				{"HeartbeatReceiver", "executor-to-driver-Heartbeat-2", "HeartbeatResponse"},
				{"HeartbeatReceiver", "executor-to-driver-Heartbeat", "HeartbeatResponse"},
			} {
				answer, err := x.askStream(step.endpoint, content(step.frame))
				require.NoError(t, err, step.frame)
				require.Equal(t, step.answer, answer.MessageName(), step.frame)
			}
			x.write(recorded(t, release, "executor-to-driver-LaunchedExecutor"))
			list := waitExecutors(t, a, func(l []Executor) bool {
				return l[0].Next() == StepCount && l[0].Reached(StepLaunched)
			})
			e := list[0]
			for s := range StepCount {
				assert.True(t, e.Reached(s), "step %d has no time", s)
			}
			assert.Len(t, e.LogURLs, 2)
			assert.Equal(t, "127.0.0.1:7078", e.WorkerAddr)
			assert.Zero(t, e.Ended, "end of the executor")
			dump, err := a.ThreadDump(within(t), 0)
			require.NoError(t, err)
			assert.GreaterOrEqual(t, dump.Threads, 16)
			assert.NoError(t, a.DecommissionExecutor(0))
			x.write(recorded(t, release, "executor-to-driver-RemoveExecutor"))
			eventually.True(t, "stop after decommission", func() bool {
				return x.got("DecommissionExecutor") && x.got("StopExecutor")
			})
			x.close()
			m.end(a, 0, sparkmsg.ExecutorExited, 0)
			list = waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
			assert.Nil(t, list[0].Failure)
			require.NotNil(t, list[0].ExitStatus)
			assert.Zero(t, *list[0].ExitStatus)
		})
	}
}

func TestExecutorsOfEveryWireVersion(t *testing.T) {
	t.Parallel()
	for _, version := range sparkmsg.AllWireVersions.Members() {
		t.Run(version.String(), func(t *testing.T) {
			m := newMaster(t, version)
			a := startApp(t, nil, m)
			profile := slices.Contains(a.desc.Command.Arguments, "{{RESOURCE_PROFILE_ID}}")
			// Spark 3.4 introduced the placeholder.
			assert.Equal(t, version.NamesProfiles(), profile, "arguments %q", a.desc.Command.Arguments)
			m.grant(a, 7, "127.0.0.1:1")
			waitExecutors(t, a, passed(1, StepRunning))
			x := dialExecutor(t, a)
			cfg, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{ResourceProfileID: 0})
			require.NoError(t, err)
			require.Zero(t, cfg.(*sparkmsg.SparkAppConfig).ResourceProfile.ID)
			require.NoError(t, x.register(a, 7))
			require.NoError(t, x.heartbeat(7))
			waitExecutors(t, a, passed(1, StepHeartbeat))
			require.NoError(t, a.DecommissionExecutor(7))
			eventually.True(t, "DecommissionExecutor", func() bool { return x.got("DecommissionExecutor") })
		})
	}
}

func TestInvalidExecutorsAreRejected(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.grant(a, 1, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	register := func(id string, attributes, urls []sparkmsg.StringPair) error {
		x := dialExecutor(t, a)
		_, err := x.ask("CoarseGrainedScheduler",
			&sparkmsg.RegisterExecutor{ExecutorID: id, Executor: sparkmsg.EndpointRef{Name: "Executor"},
				Attributes: attributes, LogURLs: urls})
		return err
	}
	pairs := func(k, v string) []sparkmsg.StringPair { return []sparkmsg.StringPair{{Key: k, Value: v}} }
	for name, err := range map[string]error{
		"no number":     register("driver", nil, nil),
		"negative":      register("-1", nil, nil),
		"never granted": register("2", nil, nil),
		"other run":     register("1", pairs(runAttribute, "x"), nil),
		"other app": register("1", nil,
			pairs("stdout", "http://w/logPage/?appId=app-2&executorId=1&logType=stdout")),
		"huge number":     register("4294967297", nil, nil),
		"empty":           register("", nil, nil),
		"not yet granted": register("3", pairs("OTHER", a.runID), nil),
	} {
		assert.Error(t, err, name)
	}
	// The run ID is sufficient before the master has announced the executor.
	assert.NoError(t, register("5", pairs(runAttribute, a.runID), pairs("stdout", "%zz")))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 1))
	assert.EqualError(t, register("1", nil, nil), "duplicate executor ID: 1")
	for name, err := range map[string]error{
		"twice on a connection": x.register(a, 5),
		"other id":              x.heartbeat(5),
		"unregistered":          dialExecutor(t, a).heartbeat(1),
	} {
		assert.Error(t, err, name)
	}
	_, err := x.ask("MapOutputTracker", &sparkmsg.TriggerThreadDump{})
	assert.Error(t, err, "unsupported request succeeded")
	assert.NoError(t, x.heartbeat(1), "heartbeat of the valid executor")
	m.end(a, 1, sparkmsg.ExecutorExited, 1)
	waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	assert.Error(t, register("1", pairs(runAttribute, a.runID), nil), "ended executor registered again")
}

// It could not decode the response and would hang.
func TestExecutorWithOtherWireVersionIsRejected(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	x.version = sparkmsg.WireB
	_, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{})
	require.Error(t, err, "an executor of another wire version was answered")
	m.end(a, 0, sparkmsg.ExecutorExited, 1)
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	f := list[0].Failure
	require.NotNil(t, f)
	assert.Equal(t, StepConfigAsked, f.Step)
	assert.Equal(t, "EXITED: Command exited with code 1 (exit status 1); executor runs Spark 3.1 to 3.5, the "+
		"application Spark 4.3", f.Reason)
}

func TestFailureNamesStep(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	failure := func(id int32) Failure {
		var out Failure
		waitExecutors(t, a, func(l []Executor) bool {
			for _, e := range l {
				if e.ID == id && e.Failure != nil {
					out = *e.Failure
				}
			}
			return out.Reason != ""
		})
		return out
	}
	m.push(a, &sparkmsg.ExecutorAdded{ID: 0, HostPort: "h:1"})
	m.end(a, 0, sparkmsg.ExecutorFailed, 1)
	f := failure(0)
	assert.Equal(t, StepLaunching, f.Step)
	assert.Equal(t, "FAILED: Command exited with code 1 (exit status 1)", f.Reason)
	m.grant(a, 1, "h:1")
	m.end(a, 1, sparkmsg.ExecutorExited, 1)
	assert.Equal(t, StepConfigAsked, failure(1).Step)
	m.grant(a, 2, "127.0.0.1:1")
	waitExecutors(t, a, passed(2, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 2))
	x.send("CoarseGrainedScheduler",
		&sparkmsg.RemoveExecutor{ExecutorID: "2", Reason: "Unable to create executor due to disk"})
	eventually.True(t, "StopExecutor", func() bool { return x.got("StopExecutor") })
	x.close()
	m.end(a, 2, sparkmsg.ExecutorExited, 1)
	f = failure(2)
	assert.Equal(t, StepHeartbeat, f.Step)
	assert.Equal(t, "EXITED: Command exited with code 1 (exit status 1); executor reported: Unable to create "+
		"executor due to disk", f.Reason)
	_, err := a.ThreadDump(within(t), 2)
	assert.ErrorIs(t, err, ErrNoExecutor)
	assert.ErrorIs(t, a.DecommissionExecutor(99), ErrNoExecutor)
}

// Its worker is gone too, so no exit status arrives in time.
func TestLostExecutorWithoutExitStatus(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.ExitWait = 100 * time.Millisecond }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	require.NoError(t, x.register(a, 0))
	x.close()
	list := waitExecutors(t, a, func(l []Executor) bool { return l[0].Failure != nil })
	assert.Equal(t, "connection lost, no exit status within 100ms", list[0].Failure.Reason)
	host := "h"
	m.push(a, &sparkmsg.ExecutorUpdated{ID: 0, State: sparkmsg.ExecutorLost, WorkerHost: &host})
	waitExecutors(t, a, func(l []Executor) bool { return l[0].Failure.Reason == "LOST" })
}

func TestSilentExecutorIsDisconnected(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) {
		c.Timers.Heartbeat, c.Timers.ExitWait = 50*time.Millisecond, 100*time.Millisecond
	}, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	_, err := x.ask("CoarseGrainedScheduler",
		&sparkmsg.RegisterExecutor{ExecutorID: "0", Executor: sparkmsg.EndpointRef{Name: "Executor"}})
	require.NoError(t, err)
	<-x.done
	list := waitExecutors(t, a, func(l []Executor) bool { return l[0].Failure != nil })
	assert.Equal(t, "connection lost, no exit status within 100ms; no heartbeat for 50ms", list[0].Failure.Reason)
}

// Two executors start on one host, and each must be credited with one request.
func TestConfigRequestsAreAttributedToExecutors(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.grant(a, 0, "elsewhere:1")
	m.grant(a, 1, "127.0.0.1:1")
	m.grant(a, 2, "127.0.0.1:2")
	waitExecutors(t, a, passed(3, StepRunning))
	ask := func() {
		x := dialExecutor(t, a)
		_, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{})
		require.NoError(t, err)
		x.close()
	}
	ask()
	require.NoError(t, dialExecutor(t, a).register(a, 2))
	list := a.Executors()
	for i, want := range []bool{false, false, true} {
		assert.Equal(t, want, list[i].Reached(StepConfigAsked), "whether the request is attributed to executor %d", i)
	}
	ask()
	require.NoError(t, dialExecutor(t, a).register(a, 1))
	e, _ := a.Executor(1)
	assert.True(t, e.Reached(StepConfigAsked), "the second request is not attributed to %+v", e)
}

// A master reads the release from the application's web UI only if the application is no master.
func TestAppHasNoMasterEndpoint(t *testing.T) {
	t.Parallel()
	a := startApp(t, nil, newMaster(t, sparkmsg.WireB))
	answer, err := dialExecutor(t, a).ask("endpoint-verifier", &sparkmsg.CheckExistence{Name: masterEndpoint})
	require.NoError(t, err)
	assert.Equal(t, &sparkmsg.Boolean{Value: false}, answer)
}
