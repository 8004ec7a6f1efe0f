package leader

import (
	"errors"
	"testing"
	"time"
)

func TestPacerLimitsRate(t *testing.T) {
	w := newWorld(t)
	started := 0
	item := func() { started++ }
	p := w.core.term.prober.pacer
	for range 3 * paceBurst {
		p.do(item)
	}
	if started != paceBurst {
		t.Fatalf("%d tasks started at once, want %d", started, paceBurst)
	}
	w.advance(paceInterval)
	if want := paceBurst + paceStep; started != want {
		t.Fatalf("%d tasks started after one interval, want %d", started, want)
	}
	w.advance(time.Minute)
	if started != 3*paceBurst {
		t.Fatalf("%d tasks started in total, want %d", started, 3*paceBurst)
	}
	started = 0
	for range paceBurst {
		p.do(item)
	}
	if started != paceBurst {
		t.Fatalf("%d tasks started at once after a refill, want %d", started, paceBurst)
	}
}

func TestQueuedReachabilityCheckIsRepeatedAfterStepDown(t *testing.T) {
	w := newWorld(t)
	var last *fakeWorker
	for n := range paceBurst + 1 {
		last = w.worker(n)
		last.register()
	}
	w.core.Deposed(w.term)
	if n := w.net.probed[last.addr]; n != 0 {
		t.Fatalf("worker beyond the burst was probed %d times", n)
	}
	last.register()
	if n := w.net.probed[last.addr]; n != 1 {
		t.Errorf("worker was probed %d times after the step-down, want 1", n)
	}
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
				if w.advance(2 * paceInterval); started {
					t.Fatalf("round %d: task started while registrations were pending", round)
				}
				end(w)
				if w.advance(paceInterval); !started {
					t.Fatalf("round %d: task has not started", round)
				}
				w.held = false
				w.advance(5 * time.Second)
			}
		})
	}
}
