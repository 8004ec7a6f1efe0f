package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestHealthyWorkersAreRarelyScanned(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	scans := map[time.Time]bool{}
	for range 300 {
		w.advance(time.Second)
		scans[w.core.term.workers.nextExpiry] = true
	}
	require.GreaterOrEqual(t, len(scans), 10, "full scans in 300 s")
	assert.LessOrEqual(t, len(scans), 21, "full scans in 300 s")
}

// workerSteps lists the events that affect a worker's timeouts.
var workerSteps = []func(*fakeWorker){
	func(fw *fakeWorker) { fw.online(); fw.register() },
	(*fakeWorker).heartbeat,
	(*fakeWorker).close,
	func(fw *fakeWorker) { fw.online(); fw.schedulerState() },
	func(fw *fakeWorker) { fw.w.failover() },
	func(fw *fakeWorker) { fw.w.core.PushesDropped() },
	func(fw *fakeWorker) { fw.w.operator(fsm.RemoveWorker{Meta: fw.w.meta(), ID: fw.id, Reason: "by hand"}) },
}

// A leader that checks every worker each second must act the same, in the same second.
func TestSkippingScansChangesNothing(t *testing.T) {
	type step struct{ Worker, Action, Seconds int }
	play := func(steps []step, recovery time.Duration, skip bool) (history []string) {
		w := newWorld(t, func(c *Config) { c.RecoveryTimeout, c.DeadWorkerPersistence = recovery, 0 })
		workers := []*fakeWorker{w.worker(1), w.worker(2)}
		for _, s := range steps {
			workerSteps[s.Action](workers[s.Worker])
			for range s.Seconds {
				if !skip {
					w.core.term.workers.deadlinesChanged()
				}
				w.advance(time.Second)
				for _, fw := range workers {
					nudges := len(got[*sparkmsg.ReconnectWorker](w.net, fw.addr))
					history = append(history, fmt.Sprintln(fw.id, workerState(fw.entry()), nudges,
						w.core.term.workers.sessions[fw.id] != nil, w.fastPathHits))
				}
			}
		}
		return history
	}
	rapid.Check(t, func(t *rapid.T) {
		recovery := rapid.SampledFrom([]time.Duration{3 * time.Second, time.Minute}).Draw(t, "recovery")
		steps := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) step {
			return step{rapid.IntRange(0, 1).Draw(t, "worker"), rapid.IntRange(0, len(workerSteps)-1).Draw(t, "action"),
				rapid.IntRange(0, 70).Draw(t, "seconds")}
		}), 10, 30).Draw(t, "steps")
		if diff := cmp.Diff(play(steps, recovery, false), play(steps, recovery, true)); diff != "" {
			t.Fatalf("-scanning every second +skipping:\n%s", diff)
		}
	})
}
