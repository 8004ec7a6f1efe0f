package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// largeWorker is like joined for a worker with room for 16 executors.
func (w *world) largeWorker(n int) *fakeWorker {
	fw := w.worker(n)
	fw.cores, fw.memory = 16, 16384
	fw.register()
	fw.latestState()
	w.heartbeating = append(w.heartbeating, fw)
	return fw
}

func (fw *fakeWorker) reportFailure(app string, exec int, message string) {
	fw.w.askBool(&fw.addr, &sparkmsg.ExecutorStateChanged{
		AppID: app, ExecID: int32(exec), State: sparkmsg.ExecutorFailed, Message: &message,
	})
}

func TestWorkerShutdownIsNotChargedToApplication(t *testing.T) {
	const notice = "Worker shutting down"
	terminated := new(int32(143))
	for name, stop := range map[string]func(fw *fakeWorker, app string, exec int){
		"notice": func(fw *fakeWorker, app string, exec int) { fw.reportFailure(app, exec, notice) },
		"exit, then notice": func(fw *fakeWorker, app string, exec int) {
			fw.report(app, int32(exec), sparkmsg.ExecutorExited, terminated)
			fw.reportFailure(app, exec, notice)
		},
		"exit only": func(fw *fakeWorker, app string, exec int) {
			fw.report(app, int32(exec), sparkmsg.ExecutorExited, terminated)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.largeWorker(1)
			a := w.joinedApp(1, maxCores(12))
			for n := 2; n < 15; n++ { // a rolling restart of workers, across failovers
				fw.runAll()
				next := w.largeWorker(n)
				w.advance(time.Second)
				for _, id := range a.executors() {
					stop(fw, a.id, id)
				}
				require.Len(t, a.executors(), 12, "executors while the worker stops")
				w.net.reach[fw.addr] = sparkrpc.ProbeRefused
				fw.close()
				require.Len(t, next.launches(), 12, "replacements")
				e := a.entry()
				require.Zero(t, e.RetryCount)
				require.Zero(t, e.NotBeforeMillis)
				w.heartbeating, fw = nil, next
				w.failover()
				a.online()
				a.acknowledge()
				var list []sparkmsg.ExecutorDescription
				for _, id := range a.executors() {
					list = append(list, running(a.id, int32(id)))
				}
				fw.online()
				fw.schedulerState(list...)
			}
		})
	}
}

func TestStoppingWorkerGetsNoReplacements(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	fw.reportFailure(a.id, 0, "java.lang.IllegalStateException: Shutdown hooks cannot be modified during shutdown.")
	require.Len(t, fw.launches(), 4, "launches")
	assert.Equal(t, "shutting down", w.core.Status().WorkerNotes[fw.id])
}

func TestSimultaneousFailuresCountOnceButCrashLoopEnds(t *testing.T) {
	for _, status := range []int32{1, 143} {
		w := newWorld(t)
		fw := w.largeWorker(1)
		a := w.joinedApp(1, maxCores(9))
		crashAll := func() {
			fw.runAll()
			w.advance(time.Second)
			for _, id := range a.executors() {
				fw.report(a.id, int32(id), sparkmsg.ExecutorExited, &status)
			}
		}
		crashAll()
		require.Len(t, a.executors(), 9, "replacements")
		for range 300 {
			crashAll()
		}
		a.wantState(fsm.AppFailed)
		assert.LessOrEqual(t, len(fw.launches()), map[int32]int{1: 36, 143: 90}[status],
			"exit status %d: launches", status)
	}
}

func TestOrderlyStopOfWorkerIsNoFailure(t *testing.T) {
	notice := &sparkmsg.RequestDriverStatus{DriverID: sparkmsg.StopNotice}
	for name, c := range map[string]struct {
		announce func(w *world, fw *fakeWorker)
		stopped  bool
	}{
		"crash":                    {func(*world, *fakeWorker) {}, false},
		"notice":                   {func(w *world, fw *fakeWorker) { w.ask(&fw.addr, notice) }, true},
		"notice of another worker": {func(w *world, _ *fakeWorker) { w.ask(&w.joined(2).addr, notice) }, false},
		"Spark's report": {func(w *world, fw *fakeWorker) {
			fw.reportFailure(w.joinedApp(1).id, 0, "Worker shutting down")
		}, true},
	} {
		w := newWorld(t)
		fw := w.joined(1)
		c.announce(w, fw)
		w.net.reach[fw.addr] = sparkrpc.ProbeRefused
		fw.close()
		e := fw.entry()
		assert.False(t, e.Live(), "%s: the worker is %s", name, e.State)
		assert.Equal(t, c.stopped, e.Stopped, "%s: the worker is %s", name, e.State)
	}
}
