package fsmtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftmaster/fsm"
)

// loop is an application whose executor repeatedly starts and exits. With witness set, a second executor keeps running.
type loop struct {
	t       *rapid.T
	m       *fsm.Machine
	now     int64
	limit   int
	witness bool
	app     string

	// The model's state: failures towards the limit, consecutive quick failures, the time of the last one, and the end
	// of the back-off.
	retries, quick int
	last, pause    int64
}

func (l *loop) meta() fsm.Meta { return fsm.Meta{NowMillis: l.now, Stamp: "20260102030405"} }

func (l *loop) apply(cmd fsm.Command) any {
	r := l.m.Apply(l.m.View().Index()+1, 1, cmd)
	require.NoError(l.t, r.Err)
	return r.Value
}

// place plans and returns the id of the new executor, or -1.
func (l *loop) place() int {
	plan := fsm.Plan(l.m.View(), fsm.PlanParams{NowMillis: l.now})
	if l.pause > l.now {
		require.Empty(l.t, plan.Placements, "at %d, with a pause until %d", l.now, l.pause)
		require.Equal(l.t, l.pause, plan.WakeAtMillis, "time of the next pass")
	} else {
		require.NotEmpty(l.t, plan.Placements, "at %d, after a pause until %d", l.now, l.pause)
	}
	placed := l.apply(fsm.PlaceExecutors{Meta: l.meta(), Placements: plan.Placements}).(fsm.PlaceResult).Placed
	if len(placed) == 0 {
		return -1
	}
	return placed[0].Key.ExecID
}

func (l *loop) report(id int, state fsm.ExecutorState, status int) fsm.ExecutorChangedResult {
	return l.apply(fsm.ExecutorChanged{
		Meta: l.meta(), AppID: l.app, ExecID: id, WorkerID: "w", State: state, ExitStatus: &status,
	}).(fsm.ExecutorChangedResult)
}

// end updates the model for an executor's exit. A negative ran means that it never reached RUNNING.
func (l *loop) end(ran int64, status int) (failed bool) {
	if ran >= 30_000 {
		l.retries, l.quick, l.pause = 0, 0, 0
	}
	if status == 0 {
		return false
	}
	if l.quick > 0 && l.now > max(l.last, l.pause)+60_000 { // the loop was over
		l.quick, l.pause = 0, 0
		if ran >= 0 {
			l.retries = 0
		}
	}
	l.retries++
	if ran >= 0 || l.limit < 0 || l.retries >= l.limit {
		l.quick++
		l.last = l.now
		if seconds := []int64{0, 0, 0, 1, 2, 4, 8, 16, 32, 60}[min(l.quick, 9)]; seconds > 0 {
			l.pause = l.now + 1000*seconds
		}
	}
	return l.limit >= 0 && l.retries >= l.limit && !l.witness
}

// TestCrashLoopG44 compares the machine with an independent model of the crash loop rules, for random exit times and
// codes.
func TestCrashLoopG44(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := &loop{
			t: t, m: fsm.NewMachine(), limit: rapid.SampledFrom([]int{-1, 0, 3, 10}).Draw(t, "limit"),
			witness: rapid.Bool().Draw(t, "witness"),
		}
		cores, limit := 1, 1
		if l.witness {
			limit = 2
		}
		l.apply(fsm.LeaderElected{NodeID: "n", Settings: fsm.Settings{MaxExecutorRetries: l.limit}})
		l.apply(fsm.RegisterWorker{
			ID: "w", Host: "h", Port: 1, Address: fsm.Address{Host: "h", Port: 1}, Cores: limit, MemoryMB: 4096,
		})
		l.app = l.apply(fsm.RegisterApplication{
			Meta: l.meta(), Driver: fsm.Address{Host: "d", Port: 1},
			DefaultProfile: fsm.Profile{Cores: &cores, MemoryMB: 1},
		}).(fsm.RegisterApplicationResult).AppID
		id := l.place()
		if l.witness {
			l.report(1, fsm.ExecutorRunning, 0)
		}
		for range rapid.IntRange(1, 25).Draw(t, "executors") {
			l.now += rapid.SampledFrom([]int64{0, 10, 1500, 29_000}).Draw(t, "launch")
			started, ran := l.now, int64(-1)
			if rapid.IntRange(0, 3).Draw(t, "runs") > 0 {
				l.report(id, fsm.ExecutorRunning, 0)
				l.now += rapid.SampledFrom([]int64{0, 5, 5, 2000, 29_999, 30_000, 200_000}).Draw(t, "run")
				ran = l.now - started
			}
			status := min(rapid.IntRange(0, 5).Draw(t, "status"), 1)
			failed := l.end(ran, status)
			require.Equal(t, failed, l.report(id, fsm.ExecutorExited, status).AppFailed,
				"whether the application fails after %d failures with limit %d", l.retries, l.limit)
			if failed {
				return
			}
			a, _ := l.m.View().Application(l.app)
			require.Equal(t, l.retries, a.RetryCount)
			require.Equal(t, l.quick, a.LoopFailures)
			require.Equal(t, l.pause, a.NotBeforeMillis)
			for id = l.place(); id < 0; id = l.place() {
				l.now += rapid.SampledFrom([]int64{500, 1000, 10_000, 100_000}).Draw(t, "wait")
			}
		}
	})
}
