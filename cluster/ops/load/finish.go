package load

import (
	"context"
	"sync"
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

// finishPhase runs short applications, Config.AppWindow at a time.
func (g *generator) finishPhase(ctx context.Context) error {
	leader, err := findLeader(ctx, &g.cfg)
	if err != nil {
		return err
	}
	ctx, cancel := g.phaseContext(ctx, g.cfg.Duration)
	defer cancel()
	s := g.newSeries(FinishedApps, 0)
	defer s.showProgress(g.cfg.Duration)()
	defer s.record()

	var running sync.WaitGroup
	slots := make(chan struct{}, g.cfg.AppWindow)
	// Each application has a new address, as a new driver would have a new port.
	for index := len(g.apps); index < MaxPeers && time.Since(s.began) < g.cfg.Duration && ctx.Err() == nil; index++ {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			start := time.Now()
			if err := g.runShortApp(ctx, index, leader); err != nil {
				s.fail(err)
			} else {
				s.succeeded(start)
			}
		})
	}
	running.Wait()
	if ctx.Err() != nil {
		return s.aborted(ctx)
	}
	return nil
}

// runShortApp registers an application, waits until its executors run, and unregisters it. It returns when each of
// their workers has received ApplicationFinished.
func (g *generator) runShortApp(ctx context.Context, index int, leader sparkmsg.Address) error {
	a, err := g.newApp(index, leader, g.cfg.Executors, nil)
	defer g.server.remove(a.Process)
	if err != nil {
		return err
	}
	if err := await(ctx, a.connect); err != nil {
		return err
	}
	if err := await(ctx, func(done func(error)) { a.register(a.model.Register, done) }); err != nil {
		return err
	}
	executors := a.executors()
	started := pollUntil(ctx, func() bool { return executors.count() >= g.cfg.Executors })
	if err := await(ctx, a.unregister); err != nil {
		return err
	}
	if !started || !pollUntil(ctx, executors.allNotified) {
		return context.Cause(ctx)
	}
	return nil
}

// pollUntil waits for cond, and returns false if ctx ends first.
func pollUntil(ctx context.Context, cond func() bool) bool {
	for !cond() {
		if !wait.Sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}
