package app

import (
	"bytes"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
)

func TestStopShutsDownInOrder(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, m)
	fakemaster.On(m.Master, func(r *fakemaster.Request, k *sparkmsg.KillExecutors) {
		if !slices.Equal(k.ExecutorIDs, []string{"1"}) {
			t.Errorf("killed %v, want only executor 1", k.ExecutorIDs)
		}
		m.Default(r)
	})
	if err := a.RequestExecutors(within(t), 2); err != nil {
		t.Fatal(err)
	}
	m.grant(a, 0, "127.0.0.1:1")
	m.grant(a, 1, "127.0.0.1:1") // never registers
	waitExecutors(t, a, passed(2, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error, 1)
	ctx := within(t)
	go func() { stopped <- a.Stop(ctx) }()
	eventually.True(t, "stop", func() bool { return x.got("StopExecutor") })
	if len(m.seen("UnregisterApplication")) > 0 {
		t.Error("unregistered before the executor had ended")
	}
	x.close()
	m.end(a, 0, sparkmsg.ExecutorExited, 0)
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	r := m.seen("RequestExecutors")
	if last := r[len(r)-1].(*sparkmsg.RequestExecutors).ResourceProfileToTotalExecs; len(last) != 1 ||
		last[0].Total != 0 {
		t.Errorf("%+v", last)
	}
	if len(m.seen("UnregisterApplication")) != 1 {
		t.Error("not unregistered")
	}
	list := a.Executors()
	if e := list[0]; e.Failure != nil || *e.ExitStatus != 0 || e.State != sparkmsg.ExecutorExited {
		t.Errorf("%+v", e)
	}
	if e := list[1]; e.Failure != nil || e.ExitStatus != nil || e.State != sparkmsg.ExecutorKilled {
		t.Errorf("%+v", e)
	}
	if a.Err() != nil {
		t.Error(a.Err())
	}
}

// The master does not report the exit of executors that it was asked to kill.
func TestKilledExecutorEndsOnDisconnect(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.ExitWait = timeout }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	if err := a.KillExecutors(within(t), []int32{0, 77}); err != nil {
		t.Fatal(err)
	}
	if e := a.Executors()[0]; !e.Ended.IsZero() || !e.Stopping {
		t.Errorf("before its connection ended: %+v", e)
	}
	x.close()
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	if e := list[0]; e.State != sparkmsg.ExecutorKilled || e.Failure != nil {
		t.Errorf("%+v", e)
	}
}

func TestStopReportsUnconfirmedSteps(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.Stop = 150 * time.Millisecond }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	m.Stop()
	err := a.Stop(within(t))
	if err == nil {
		t.Fatal("Stop succeeded without a master")
	}
	for _, part := range []string{"set executor total to 0", "stop executors [0]", "unregister app-"} {
		if !bytes.Contains([]byte(err.Error()), []byte(part)) {
			t.Errorf("%q is not in: %v", part, err)
		}
	}
	<-x.done // The executor is disconnected.
}

func TestStopUnregistersDespiteStuckExecutor(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, func(c *Config) { c.Timers.Stop = 2 * time.Second }, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	if err := a.Stop(within(t)); err == nil || !strings.HasPrefix(err.Error(), "stop executors [0]") {
		t.Error(err)
	}
	if len(m.seen("UnregisterApplication")) != 1 {
		t.Error("not unregistered")
	}
}

func TestWorkerDecommissionDecommissionsExecutors(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	x := dialExecutor(t, a)
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	m.push(a, &sparkmsg.ExecutorUpdated{ID: 0, State: sparkmsg.ExecutorDecommissioned})
	eventually.True(t, "DecommissionExecutor", func() bool { return x.got("DecommissionExecutor") })
	if answer, err := x.ask("CoarseGrainedScheduler", &sparkmsg.ExecutorDecommissioning{ExecutorID: "0"}); err != nil ||
		!answer.(*sparkmsg.Boolean).Value {
		t.Errorf("%v, %v", answer, err)
	}
	x.close()
	m.end(a, 0, sparkmsg.ExecutorExited, 0)
	list := waitExecutors(t, a, func(l []Executor) bool { return !l[0].Ended.IsZero() })
	if list[0].Failure != nil {
		t.Errorf("%+v", list[0].Failure)
	}
}

func TestRecordsAreBounded(t *testing.T) {
	t.Parallel()
	ended := 0
	a := newApp(t, func(c *Config) { c.OnExecutorEnded = func() { ended++ } }, newMaster(t, sparkmsg.WireB))
	a.update(func() {
		for id := range int32(maxLiveExecutors + 5) {
			a.executorAddedLocked(&sparkmsg.ExecutorAdded{ID: id})
		}
	})
	if n := len(a.Executors()); n != maxLiveExecutors {
		t.Errorf("%d executors are tracked, want %d", n, maxLiveExecutors)
	}
	a.update(func() {
		for id := range int32(maxLiveExecutors) {
			a.executorUpdatedLocked(&sparkmsg.ExecutorUpdated{ID: id, State: sparkmsg.ExecutorExited})
		}
	})
	list := a.Executors()
	if len(list) != maxEndedExecutors || list[0].ID != maxLiveExecutors-maxEndedExecutors || ended != maxLiveExecutors {
		t.Errorf("%d executors from ID %d are kept after %d callbacks", len(list), list[0].ID, ended)
	}
}

// Intact and corrupted messages, in any order, must not affect a valid executor.
func TestGarbageFromExecutors(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.grant(a, 0, "127.0.0.1:1")
	waitExecutors(t, a, passed(1, StepRunning))
	good := dialExecutor(t, a)
	if err := good.register(a, 0); err != nil {
		t.Fatal(err)
	}
	var frames [][]byte
	for _, release := range []string{"3.5.9", "4.3.0"} {
		files, err := filepath.Glob(filepath.Join("..", "..", "..", "transport", "spark", "sparkmsg", "testdata",
			"executor-"+release, "*.bin"))
		if err != nil || len(files) == 0 {
			t.Fatal(err)
		}
		for _, f := range files {
			raw, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			frames = append(frames, raw)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		nc, err := net.Dial("tcp", a.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			raw := bytes.Clone(frames[rng.IntN(len(frames))])
			if rng.IntN(3) > 0 {
				for range 1 + rng.IntN(4) {
					raw[13+rng.IntN(len(raw)-13)] ^= byte(1 << rng.IntN(8))
				}
			}
			if _, err := nc.Write(raw); err != nil {
				break // The driver has closed the connection.
			}
		}
		_ = nc.Close()
	}
	if err := good.heartbeat(0); err != nil {
		t.Errorf("the good executor: %v", err)
	}
	if e := a.Executors()[0]; !e.Ended.IsZero() {
		t.Errorf("%+v", e)
	}
}

func TestOnlyLeaderCanEndExecutorsOrApplication(t *testing.T) {
	t.Parallel()
	old, leader := newMaster(t, sparkmsg.WireE), newMaster(t, sparkmsg.WireE)
	a := startApp(t, nil, old)
	leader.push(a, &sparkmsg.MasterChanged{Master: leader.Ref()})
	eventually.True(t, "the leader is followed", func() bool { m, _ := a.Master(); return m == leader.Addr.String() })
	leader.grant(a, 0, "127.0.0.1:1")
	x := dialExecutor(t, a)
	waitExecutors(t, a, passed(1, StepGranted))
	if err := x.register(a, 0); err != nil {
		t.Fatal(err)
	}
	x.send("AppClient", &sparkmsg.ApplicationRemoved{Message: "executor"})
	old.end(a, 0, sparkmsg.ExecutorFailed, 1)
	old.push(a, &sparkmsg.ApplicationRemoved{Message: "deposed"})
	leader.grant(a, 1, "127.0.0.1:1")
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 2 })
	if err := x.heartbeat(0); err != nil { // This is handled after its earlier message.
		t.Error(err)
	}
	// Once this message has taken effect, the old master's earlier ones have been handled too.
	old.push(a, &sparkmsg.MasterChanged{Master: old.Ref()})
	eventually.True(t, "the old master to lead again", func() bool {
		m, _ := a.Master()
		return m != leader.Addr.String()
	})
	if l := a.Executors(); len(l) != 2 || !l[0].Ended.IsZero() || a.Err() != nil {
		t.Errorf("%+v, %v", l, a.Err())
	}
	old.end(a, 1, sparkmsg.ExecutorFailed, 1)
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 2 && !l[1].Ended.IsZero() })
}
