package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPacerLimitsRate(t *testing.T) {
	w := newWorld(t)
	started := 0
	item := func() { started++ }
	p := w.core.term.prober.pacer
	for range 3 * paceBurst {
		p.do(item)
	}
	require.Equal(t, paceBurst, started, "tasks started at once")
	w.advance(paceInterval)
	require.Equal(t, paceBurst+paceStep, started, "tasks started after one interval")
	w.advance(time.Minute)
	require.Equal(t, 3*paceBurst, started, "tasks started in total")
	started = 0
	for range paceBurst {
		p.do(item)
	}
	require.Equal(t, paceBurst, started, "tasks started at once after a refill")
}

func TestQueuedReachabilityCheckIsRepeatedAfterStepDown(t *testing.T) {
	w := newWorld(t)
	var last *fakeWorker
	for n := range paceBurst + 1 {
		last = w.worker(n)
		last.register()
	}
	w.core.Deposed(w.term)
	n := w.net.probed[last.addr]
	require.Zero(t, n, "probes of a worker beyond the burst")
	last.register()
	n = w.net.probed[last.addr]
	assert.Equal(t, 1, n, "probes after the step-down")
}

// Tasks resume when the registrations are committed or have failed, and after a while in any case.
func TestPacerYieldsToRegistrations(t *testing.T) {
	for name, end := range map[string]func(*world){
		"committed": func(w *world) { w.held = false; w.settle() },
		"failed":    func(w *world) { w.fail(errors.New("disk full")) },
		"endless":   func(w *world) { w.advance(maxSkippedSteps * paceInterval) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			for round := range 2 {
				w.held = true
				for n := range paceBurst + 1 {
					w.worker(100*round + n + 1).register()
				}
				started := false
				w.core.term.prober.pacer.do(func() { started = true })
				w.advance(2 * paceInterval)
				require.False(t, started, "round %d: task started while registrations were pending", round)
				end(w)
				w.advance(paceInterval)
				require.True(t, started, "round %d: task has not started", round)
				w.held = false
				w.advance(5 * time.Second)
			}
		})
	}
}
