package load

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkmsg"
)

// phaseContext limits a phase to Config.Timeout beyond its planned length.
func (g *generator) phaseContext(ctx context.Context, length time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, length+g.cfg.Timeout, ErrTimeout)
}

// workerPhase connects all workers and then registers them.
func (g *generator) workerPhase(ctx context.Context) error {
	leader, err := findLeader(ctx, &g.cfg)
	if err != nil {
		return err
	}
	g.report.Leader = leader.String()
	for i := range g.cfg.Workers {
		g.workers = append(g.workers, g.newWorker(i, leader))
	}
	ctx, cancel := g.phaseContext(ctx, 0)
	defer cancel()
	err = g.newSeries("worker connections", len(g.workers)).measure(ctx, g.cfg.Window, func(i int, done func(error)) {
		g.workers[i].connect(done)
	})
	if err != nil {
		return err
	}
	return g.newSeries("worker registrations", len(g.workers)).measure(ctx, g.cfg.Window,
		func(i int, done func(error)) {
			g.workers[i].register(g.workers[i].model.Register, done)
		})
}

// connectApps adds n applications and connects them to the current leader. This is not measured.
func (g *generator) connectApps(ctx context.Context, n, executors int, initial *int32) ([]*application, error) {
	leader, err := findLeader(ctx, &g.cfg)
	if err != nil {
		return nil, err
	}
	apps := make([]*application, n)
	for i := range apps {
		apps[i], err = g.addApp(leader, executors, initial)
		if err != nil {
			return nil, err
		}
	}
	ctx, cancel := g.phaseContext(ctx, 0)
	defer cancel()
	return apps, g.newSeries("application connections", n).each(ctx, g.cfg.Window, func(i int, done func(error)) {
		apps[i].connect(done)
	})
}

// appPhase registers the applications and waits for their executors.
func (g *generator) appPhase(ctx context.Context) error {
	if g.cfg.Apps == 0 {
		return nil
	}
	apps, err := g.connectApps(ctx, g.cfg.Apps, g.cfg.Executors, nil)
	if err != nil {
		return err
	}
	ctx, cancel := g.phaseContext(ctx, 0)
	defer cancel()
	counted := g.executorsRunning.Load()
	executors := g.newSeries("executors of applications", len(apps)*g.cfg.Executors)
	err = g.newSeries("application registrations", len(apps)).measure(ctx, g.cfg.AppWindow,
		func(i int, done func(error)) {
			g.registerApp(ctx, apps[i], done)
		})
	if err != nil {
		return err
	}
	defer executors.showProgress(0)()
	defer executors.record()
	return executors.waitUntil(ctx, func() bool {
		running := g.executorsRunning.Load()
		executors.add(int(running - counted))
		counted = running
		total, _ := executors.outcomes()
		return total >= executors.wanted
	})
}

// registerApp registers one application. With a window of one, it also waits until the executors are running, so that
// the next registration finds the master idle.
func (g *generator) registerApp(ctx context.Context, a *application, done func(error)) {
	if g.cfg.AppWindow > 1 {
		a.register(a.model.Register, done)
		return
	}
	err := await(ctx, func(registered func(error)) {
		a.register(a.model.Register, func(err error) {
			done(err)
			registered(err)
		})
	})
	for err == nil && ctx.Err() == nil && a.executors().count() < g.cfg.Executors {
		time.Sleep(200 * time.Microsecond)
	}
}

// await starts an asynchronous operation and waits for its outcome.
func await(ctx context.Context, start func(done func(error))) error {
	outcome := make(chan error, 1)
	start(func(err error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// burstPhase registers an application without executors, requests many at once, and removes the application again.
func (g *generator) burstPhase(ctx context.Context) error {
	apps, err := g.connectApps(ctx, 1, g.cfg.Burst, new(int32))
	if err != nil {
		return err
	}
	a := apps[0]
	ctx, cancel := g.phaseContext(ctx, 0)
	defer cancel()
	if err := await(ctx, func(done func(error)) { a.register(a.model.Register, done) }); err != nil {
		return err
	}
	executors := a.executors()
	s := g.newSeries("executor launches, at once", g.cfg.Burst)
	defer s.showProgress(0)()
	for range g.cfg.Burst {
		executors.expectLaunch(func() { s.succeeded(s.began) })
	}
	target := []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: int32(g.cfg.Burst)}}
	a.Do(func() {
		a.model.RequestExecutors(target, func(ok bool, err error) {
			if err := accepted(ok, err); err != nil {
				s.fail(err)
			}
		})
	})
	err = s.waitForOutcomes(ctx, g.cfg.Burst)
	s.record()
	if err != nil {
		return err
	}
	if err := s.waitUntil(ctx, func() bool { return executors.count() >= g.cfg.Burst }); err != nil {
		return err
	}
	allKilled := g.executorsKilled.Load() + int64(g.cfg.Burst)
	if err := await(ctx, a.unregister); err != nil {
		return err
	}
	return s.waitUntil(ctx, func() bool { return g.executorsKilled.Load() >= allKilled })
}

func (g *generator) churnPhase(ctx context.Context) error {
	if g.cfg.Warmup > 0 {
		if err := g.churn(ctx, g.newSeries("launch warm-up", 0), g.cfg.Warmup); err != nil {
			return err
		}
	}
	launches := g.newSeries("executor launches, replacing", 0)
	changes := g.newSeries("executor state changes", 0)
	g.stateChanges.Store(changes)
	err := g.churn(ctx, launches, g.cfg.Duration)
	g.stateChanges.Store(nil)
	launches.record()
	changes.record()
	return err
}

// churn ends executors of each application in turn, and measures the time from an exit to the next launch for the same
// application.
func (g *generator) churn(ctx context.Context, s *series, length time.Duration) error {
	defer s.showProgress(length)()
	ctx, cancel := g.phaseContext(ctx, length)
	defer cancel()
	slots := make(chan struct{}, g.cfg.ChurnWindow)
	exits, idle := 0, 0
	for i := 0; time.Since(s.began) < length; i++ {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return s.aborted(ctx)
		}
		executors := g.apps[i%g.cfg.Apps].executors()
		e, ok := executors.takeOldest()
		if !ok { // all executors of this application are being replaced
			<-slots
			idle++
			if idle%g.cfg.Apps == 0 {
				time.Sleep(pollInterval)
			}
			continue
		}
		exits++
		start := time.Now()
		executors.expectLaunch(func() {
			s.succeeded(start)
			<-slots
		})
		e.worker.Do(func() { e.worker.model.EndExecutor(e.Executor, sparkmsg.ExecutorExited, 0) })
	}
	return s.waitForOutcomes(ctx, exits)
}

// driverPhase submits drivers, waits until they are launched, and kills them. As with spark-submit, the latency of a
// submission includes connecting and confirming the leader.
func (g *generator) driverPhase(ctx context.Context) error {
	leader, err := findLeader(ctx, &g.cfg)
	if err != nil {
		return err
	}
	client, err := newSubmitClient(&g.cfg, 3*time.Second, leader)
	if err != nil {
		return err
	}
	defer client.Close()
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := g.phaseContext(ctx, 0)
	defer cancel()

	launchedBefore := g.driversLaunched.Load()
	ids := make([]string, g.cfg.Drivers)
	submissions := g.newSeries("driver submissions", len(ids))
	err = submissions.measure(ctx, g.cfg.Window, func(i int, done func(error)) {
		requests.Go(func() {
			// The argument makes each job distinct, so that a master cannot take it for a retry.
			submission, err := client.Submit(ctx, submit.Job{
				Resource:  "file:/load.jar",
				MainClass: "Load",
				Args:      []string{strconv.Itoa(i)},
				MemoryMB:  int(g.cfg.ExecutorMB),
			})
			ids[i] = submission.ID
			done(err)
		})
	})
	requests.Wait()
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })
	if err == nil {
		err = submissions.waitUntil(ctx, func() bool {
			return g.driversLaunched.Load()-launchedBefore >= int64(len(ids))
		})
	}

	// Kill the drivers even if the phase has failed, so that none stays queued in the master.
	killCtx, cancelKills := g.phaseContext(context.WithoutCancel(ctx), 0)
	defer cancelKills()
	killErr := g.newSeries("driver kills", len(ids)).measure(killCtx, g.cfg.Window, func(i int, done func(error)) {
		requests.Go(func() {
			kill, err := client.Kill(killCtx, ids[i])
			done(accepted(kill.Accepted, err))
		})
	})
	if err != nil {
		return err
	}
	return killErr
}
