package load

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/transport/wait"
)

const (
	// heartbeatSenders is the number of goroutines that send heartbeats in PhaseHeartbeats.
	heartbeatSenders = 4
	// heartbeatBatch is the most heartbeats that a sender sends before it waits for the master.
	heartbeatBatch = 256
	// holdInterval is how often PhaseHold counts heartbeats and peers.
	holdInterval = 50 * time.Millisecond
)

// backgroundHeartbeats sends the heartbeats of all workers, evenly spread over the interval, until ctx is done.
func (g *generator) backgroundHeartbeats(ctx context.Context) {
	rate := float64(len(g.workers)) / g.cfg.HeartbeatEvery.Seconds()
	next := 0  // the worker whose turn it is
	due := 0.0 // heartbeats that have not been sent yet
	last := time.Now()
	for wait.Sleep(ctx, 20*time.Millisecond) {
		now := time.Now()
		if !g.heartbeatsPaused.Load() {
			due += now.Sub(last).Seconds() * rate
		}
		last = now
		for ; due >= 1 && ctx.Err() == nil; due-- {
			g.workers[next%len(g.workers)].sendHeartbeat()
			next++
		}
	}
}

func (g *generator) heartbeatPhase(ctx context.Context) error {
	g.heartbeatsPaused.Store(true)
	defer g.heartbeatsPaused.Store(false)
	if g.cfg.Warmup > 0 {
		if err := g.floodHeartbeats(ctx, g.newSeries("heartbeat warm-up", 0), g.cfg.Warmup); err != nil {
			return err
		}
	}
	s := g.newSeries("heartbeats", 0)
	defer s.record()
	return g.floodHeartbeats(ctx, s, g.cfg.Duration)
}

// floodHeartbeats divides the workers among the senders and runs those for length.
func (g *generator) floodHeartbeats(ctx context.Context, s *series, length time.Duration) error {
	defer s.showProgress(length)()
	ctx, cancel := g.phaseContext(ctx, length)
	defer cancel()
	var senders errgroup.Group
	n := min(heartbeatSenders, len(g.workers))
	for i := range n {
		workers := g.workers[i*len(g.workers)/n : (i+1)*len(g.workers)/n]
		senders.Go(func() error { return sendHeartbeats(ctx, s, workers, length, g.cfg.HeartbeatRate/float64(n)) })
	}
	return senders.Wait()
}

// sendHeartbeats sends heartbeats from workers in turn. Without a rate, it waits for the master on the last connection
// of each batch. It ends with a barrier on every connection, so that all counted heartbeats have been processed.
func sendHeartbeats(ctx context.Context, s *series, workers []*worker, length time.Duration, rate float64) error {
	for sent := 0; time.Since(s.began) < length; {
		batch := min(heartbeatBatch, len(workers))
		if rate > 0 {
			batch = int(min(float64(batch), time.Since(s.began).Seconds()*rate-float64(sent)))
		}
		for range batch {
			workers[sent%len(workers)].sendHeartbeat()
			sent++
		}
		s.add(batch)
		if rate == 0 {
			if err := waitForMaster(ctx, s, workers[(sent-1)%len(workers)]); err != nil {
				return err
			}
		} else if ctx.Err() != nil {
			return s.aborted(ctx)
		} else if batch == 0 {
			time.Sleep(2 * time.Millisecond)
		}
	}
	return waitForMaster(ctx, s, workers...)
}

// waitForMaster waits for a barrier on the connection of each worker. A failed barrier is counted in s.
func waitForMaster(ctx context.Context, s *series, workers ...*worker) error {
	outcomes := make(chan error, len(workers))
	for _, w := range workers {
		w.Do(func() { barrier(w.model.Master, func(err error) { outcomes <- err }) })
	}
	for range workers {
		select {
		case err := <-outcomes:
			if err != nil {
				s.fail(err)
			}
		case <-ctx.Done():
			return s.aborted(ctx)
		}
	}
	return nil
}

// holdPhase counts the background heartbeats, and then the peers that a failover has left behind.
func (g *generator) holdPhase(ctx context.Context) error {
	g.holding.Store(true)
	defer g.holding.Store(false)
	g.countHeartbeats(ctx)

	// A failover may be in progress.
	wait.Until(ctx, g.cfg.Timeout, holdInterval, func() bool { return g.detachedPeers() == 0 })
	for range g.detachedPeers() {
		g.countError("not re-attached")
	}
	return nil
}

// detachedPeers returns the number of registered workers and applications that are not attached to the leader.
func (g *generator) detachedPeers() (n int) {
	for _, w := range g.workers {
		w.Do(func() {
			if w.detached(w.model.Master) {
				n++
			}
		})
	}
	for _, a := range g.apps {
		a.Do(func() {
			if !a.model.Unregistered && a.detached(a.model.Master) {
				n++
			}
		})
	}
	return n
}

func (g *generator) countHeartbeats(ctx context.Context) {
	s := g.newSeries("steady heartbeats", 0)
	defer s.showProgress(g.cfg.Duration)()
	defer s.record()
	counted := g.heartbeats.Load()
	for time.Since(s.began) < g.cfg.Duration && wait.Sleep(ctx, holdInterval) {
		sent := g.heartbeats.Load()
		s.add(int(sent - counted))
		counted = sent
	}
}
