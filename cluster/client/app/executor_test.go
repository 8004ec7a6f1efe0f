package app

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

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
			if err != nil {
				t.Fatal(err)
			}
			cfg := answer.(*sparkmsg.SparkAppConfig)
			if p := cfg.SparkProperties; p[0] != (sparkmsg.Property{Key: "spark.driver.host", Value: "127.0.0.1"}) ||
				p[1] != (sparkmsg.Property{Key: "spark.driver.port", Value: strconv.Itoa(int(a.self.Port))}) {
				t.Errorf("properties %v", p)
			}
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
				if err != nil || answer.MessageName() != step.answer {
					t.Fatalf("%s: %v, %v", step.frame, answer, err)
				}
			}
			x.write(recorded(t, release, "executor-to-driver-LaunchedExecutor"))
			list := waitExecutors(t, a, func(l []Executor) bool {
				return l[0].Next() == StepCount && l[0].Reached(StepLaunched)
			})
			e := list[0]
			for s := range StepCount {
				if !e.Reached(s) {
					t.Errorf("step %d has no time", s)
				}
			}
			if len(e.LogURLs) != 2 || e.WorkerAddr != "127.0.0.1:7078" || !e.Ended.IsZero() {
				t.Errorf("%+v", e)
			}
			dump, err := a.ThreadDump(within(t), 0)
			if err != nil || dump.Threads < 16 {
				t.Errorf("%v", err)
			}
			if err := a.DecommissionExecutor(0); err != nil {
				t.Error(err)
			}
			x.write(recorded(t, release, "executor-to-driver-RemoveExecutor"))
			eventually.True(t, "stop after decommission", func() bool {
				return x.got("DecommissionExecutor") && x.got("StopExecutor")
			})
			x.close()
			m.end(a, 0, sparkmsg.ExecutorExited, 0)
			list = waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
			if e := list[0]; e.Failure != nil || *e.ExitStatus != 0 {
				t.Errorf("%+v", e)
			}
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
			if profile != version.NamesProfiles() { // Spark 3.4 introduced the placeholder.
				t.Errorf("arguments %q", a.desc.Command.Arguments)
			}
			m.grant(a, 7, "127.0.0.1:1")
			waitExecutors(t, a, passed(1, StepRunning))
			x := dialExecutor(t, a)
			cfg, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{ResourceProfileID: 0})
			if err != nil || cfg.(*sparkmsg.SparkAppConfig).ResourceProfile.ID != 0 {
				t.Fatal(err)
			}
			if err := x.register(a, 7); err != nil {
				t.Fatal(err)
			}
			if err := x.heartbeat(7); err != nil {
				t.Fatal(err)
			}
			waitExecutors(t, a, passed(1, StepHeartbeat))
			if err := a.DecommissionExecutor(7); err != nil {
				t.Fatal(err)
			}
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
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	// The run ID is sufficient before the master has announced the executor.
	if err := register("5", pairs(runAttribute, a.runID), pairs("stdout", "%zz")); err != nil {
		t.Error(err)
	}
	x := dialExecutor(t, a)
	if err := x.register(a, 1); err != nil {
		t.Fatal(err)
	}
	if err := register("1", nil, nil); err == nil || err.Error() != "duplicate executor ID: 1" {
		t.Errorf("duplicate: %v", err)
	}
	for name, err := range map[string]error{
		"twice on a connection": x.register(a, 5),
		"other id":              x.heartbeat(5),
		"unregistered":          dialExecutor(t, a).heartbeat(1),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := x.ask("MapOutputTracker", &sparkmsg.TriggerThreadDump{}); err == nil {
		t.Error("unsupported request succeeded")
	}
	if err := x.heartbeat(1); err != nil {
		t.Errorf("heartbeat of the valid executor: %v", err)
	}
	m.end(a, 1, sparkmsg.ExecutorExited, 1)
	waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	if err := register("1", pairs(runAttribute, a.runID), nil); err == nil {
		t.Error("ended executor registered again")
	}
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
	if _, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{}); err == nil {
		t.Fatal("answered")
	}
	m.end(a, 0, sparkmsg.ExecutorExited, 1)
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	if f := list[0].Failure; f == nil || f.Step != StepConfigAsked ||
		f.Reason != "EXITED: Command exited with code 1 (exit status 1); executor runs Spark 3.1 to 3.5, the "+
			"application Spark 4.3" {
		t.Errorf("%+v", f)
	}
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
	if f := failure(0); f.Step != StepLaunching || f.Reason != "FAILED: Command exited with code 1 (exit status 1)" {
		t.Errorf("%+v", f)
	}
	m.grant(a, 1, "h:1")
	m.end(a, 1, sparkmsg.ExecutorExited, 1)
	if f := failure(1); f.Step != StepConfigAsked {
		t.Errorf("%+v", f)
	}
	m.grant(a, 2, "127.0.0.1:1")
	waitExecutors(t, a, passed(2, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 2); err != nil {
		t.Fatal(err)
	}
	x.send("CoarseGrainedScheduler",
		&sparkmsg.RemoveExecutor{ExecutorID: "2", Reason: "Unable to create executor due to disk"})
	eventually.True(t, "StopExecutor", func() bool { return x.got("StopExecutor") })
	x.close()
	m.end(a, 2, sparkmsg.ExecutorExited, 1)
	if f := failure(2); f.Step != StepHeartbeat ||
		f.Reason != "EXITED: Command exited with code 1 (exit status 1); executor reported: Unable to create "+
			"executor due to disk" {
		t.Errorf("%+v", f)
	}
	if _, err := a.ThreadDump(within(t), 2); !errors.Is(err, ErrNoExecutor) {
		t.Error(err)
	}
	if err := a.DecommissionExecutor(99); !errors.Is(err, ErrNoExecutor) {
		t.Error(err)
	}
}

// Its worker is gone too, so no exit status arrives in time.
func TestLostExecutorWithoutExitStatus(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.ExitWait = 100 * time.Millisecond }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	x.close()
	list := waitExecutors(t, a, func(l []Executor) bool { return l[0].Failure != nil })
	if f := list[0].Failure; f.Reason != "connection lost, no exit status within 100ms" {
		t.Errorf("%+v", f)
	}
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
	if _, err := x.ask("CoarseGrainedScheduler",
		&sparkmsg.RegisterExecutor{ExecutorID: "0", Executor: sparkmsg.EndpointRef{Name: "Executor"}}); err != nil {
		t.Fatal(err)
	}
	<-x.done
	list := waitExecutors(t, a, func(l []Executor) bool { return l[0].Failure != nil })
	if f := list[0].Failure; f.Reason != "connection lost, no exit status within 100ms; no heartbeat for 50ms" {
		t.Errorf("%+v", f)
	}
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
		if _, err := x.ask("CoarseGrainedScheduler", &sparkmsg.RetrieveSparkAppConfig{}); err != nil {
			t.Fatal(err)
		}
		x.close()
	}
	ask()
	if err := dialExecutor(t, a).register(a, 2); err != nil {
		t.Fatal(err)
	}
	list := a.Executors()
	if list[0].Reached(StepConfigAsked) || list[1].Reached(StepConfigAsked) || !list[2].Reached(StepConfigAsked) {
		t.Errorf("%+v", list)
	}
	ask()
	if err := dialExecutor(t, a).register(a, 1); err != nil {
		t.Fatal(err)
	}
	if e, _ := a.Executor(1); !e.Reached(StepConfigAsked) {
		t.Errorf("%+v", e)
	}
}
