package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/wait"
)

// pollInterval is how often a phase checks a condition. It does not affect latencies, which are timed by callbacks.
const pollInterval = time.Millisecond

// series collects the outcomes of one kind of request. It is safe for concurrent use.
type series struct {
	g      *generator
	name   string
	wanted int // 0 if the series runs for a fixed time
	began  time.Time
	before usages

	mu        sync.Mutex
	latencies []time.Duration
	count     int       // successes
	failed    int       // failures
	last      time.Time // of the last success
}

// newSeries starts the clock of a series.
func (g *generator) newSeries(name string, wanted int) *series {
	s := &series{g: g, name: name, wanted: wanted}
	if !g.stopping.Load() { // teardown is not measured, and Config.After may have restarted a master
		s.before = g.usage()
	}
	s.began = time.Now()
	return s
}

// succeeded counts one request that was sent at start.
func (s *series) succeeded(start time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	s.last = time.Now()
	s.latencies = append(s.latencies, s.last.Sub(start))
}

// add counts n successes that have no latency.
func (s *series) add(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count += n
}

func (s *series) fail(err error) {
	s.g.countError(s.name + ": " + errorClass(err))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed++
}

func (s *series) outcomes() (succeeded, total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count, s.count + s.failed
}

// waitUntil polls cond.
func (s *series) waitUntil(ctx context.Context, cond func() bool) error {
	if !pollUntil(ctx, cond) {
		return s.aborted(ctx)
	}
	return nil
}

// waitForOutcomes waits until n requests have succeeded or failed.
func (s *series) waitForOutcomes(ctx context.Context, n int) error {
	return s.waitUntil(ctx, func() bool {
		_, total := s.outcomes()
		return total >= n
	})
}

// aborted returns the error of a series whose context is done.
func (s *series) aborted(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), ErrTimeout) {
		succeeded, _ := s.outcomes()
		return fmt.Errorf("%w: %s: %d of %d", ErrTimeout, s.name, succeeded, s.wanted)
	}
	return ctx.Err()
}

// each starts all requests of the series, with at most window outstanding, and waits for their outcomes. send must
// call done once, from any goroutine.
func (s *series) each(ctx context.Context, window int, send func(i int, done func(error))) error {
	slots := make(chan struct{}, window)
	for i := range s.wanted {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return s.aborted(ctx)
		}
		start := time.Now()
		send(i, func(err error) {
			if err != nil {
				s.fail(err)
			} else {
				s.succeeded(start)
			}
			<-slots
		})
	}
	return s.waitForOutcomes(ctx, s.wanted)
}

// measure is like each, but shows progress and adds the result to the report.
func (s *series) measure(ctx context.Context, window int, send func(i int, done func(error))) error {
	defer s.showProgress(0)()
	defer s.record()
	return s.each(ctx, window, send)
}

// record adds the series to the report. A series with latencies is timed up to its last success.
func (s *series) record() {
	end := time.Now()
	after := s.g.usage()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.last.IsZero() {
		end = s.last
	}
	seconds := max(end.Sub(s.began), time.Nanosecond).Seconds()
	s.g.report.Results = append(s.g.report.Results, Result{
		Name:      s.name,
		Count:     s.count,
		Wanted:    s.wanted,
		Seconds:   seconds,
		PerSecond: float64(s.count) / seconds,
		LatencyMS: percentiles(s.latencies),
		Master:    after.leader.since(s.before.leader, s.count),
		Others:    after.others.since(s.before.others, s.count),
		Generator: after.generator.since(s.before.generator, s.count),
	})
}

// showProgress calls Config.Progress until stop is called. length is the duration of a series that runs for a fixed
// time.
func (s *series) showProgress(length time.Duration) (stop func()) {
	if s.g.cfg.Progress == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for running := true; running; {
			running = wait.Sleep(ctx, 200*time.Millisecond)
			done, _ := s.outcomes()
			part := float64(time.Since(s.began)) / float64(max(length, 1))
			if s.wanted > 0 {
				part = float64(done) / float64(s.wanted)
			}
			s.g.cfg.Progress(Progress{Phase: s.name, Done: done, Total: s.wanted, Part: min(part, 1)})
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// errorClass returns the key under which an error is counted. Common errors are stripped of their addresses.
func errorClass(err error) string {
	switch {
	case errors.Is(err, sockerr.Refused):
		return "connection refused"
	case errors.Is(err, syscall.EMFILE):
		return "too many open files"
	case sparkauth.IsMismatch(err):
		return "authentication failed"
	case errors.Is(err, sparkrpc.ErrConnClosed):
		return "connection lost"
	case errors.Is(err, sparkrpc.ErrDropped):
		return "master unreachable"
	case errors.Is(err, sparkrpc.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	}
	return err.Error()
}
