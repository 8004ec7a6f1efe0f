package canary

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/hosts"
)

const (
	pollInterval = 50 * time.Millisecond
	stopTimeout  = 30 * time.Second
)

// group checks the workers of one release line with one application. It belongs to the goroutine that runs check.
type group struct {
	*run
	release string
	trials  map[string]*trial // by worker ID

	app              *app.App
	start            time.Time // of the registration request
	registeredMillis int64

	target     int // the executor total that was last requested
	granted    int // executors granted so far
	grantLimit int
	lastGrant  time.Time
	// surplus holds the executors that serve no trial. The value is false once the executor has exited or been killed.
	surplus map[int32]bool

	executorExited chan struct{}
	slots          chan struct{} // limits background requests
	pending        int           // background requests whose result has not been applied
	results        chan func()
}

func newGroup(r *run, release string) *group {
	return &group{
		run:            r,
		release:        release,
		trials:         map[string]*trial{},
		grantLimit:     4*len(r.view.workers) + 16,
		surplus:        map[int32]bool{},
		executorExited: make(chan struct{}, 1),
		slots:          make(chan struct{}, maxConcurrentRequests),
		results:        make(chan func()),
	}
}

// check registers the application, runs the trials, and stops the application.
func (g *group) check(ctx context.Context) {
	host, listener, err := g.listen()
	if err != nil {
		g.registrationFailed(err)
		return
	}
	defer synthetic.ServeRelease(listener, g.release, g.cfg.Log)()
	if err := g.register(ctx, host, "http://"+listener.Addr().String()); err != nil {
		g.registrationFailed(err)
		return
	}
	g.watch(ctx)
	for ; g.pending > 0; g.pending-- {
		(<-g.results)()
	}

	g.progress("", "stopping %s", g.app.ID())
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if err := g.app.Stop(stopCtx); err != nil {
		g.locked(func() { g.stopErrors = append(g.stopErrors, err.Error()) })
	}
}

// registrationFailed fails the trials of an application that could not be registered.
func (g *group) registrationFailed(err error) {
	err = fmt.Errorf("register application for Spark %s: %w", g.release, err)
	g.locked(func() { g.registerErr = errors.Join(g.registerErr, err) })
	for _, t := range g.trials {
		t.result.Failed = StepRegistered
		g.finish(t, Failed, err.Error())
	}
}

// listen chooses the driver's host and opens the port of its web UI.
func (g *group) listen() (host string, listener net.Listener, err error) {
	host = g.cfg.Host
	if host == "" {
		host, err = submit.LocalIP(g.cfg.Masters[0])
		if err != nil {
			return "", nil, fmt.Errorf("find route to %s: %w", g.cfg.Masters[0], err)
		}
	}
	listener, err = net.Listen("tcp", net.JoinHostPort(hosts.Bare(host), "0"))
	if err != nil {
		return "", nil, fmt.Errorf("%w; set --host to an address of this machine that workers can reach", err)
	}
	return host, listener, nil
}

func (g *group) register(ctx context.Context, host, uiURL string) (err error) {
	g.target = len(g.trials)
	g.app, err = app.New(app.Config{
		Masters:          g.cfg.Masters,
		Release:          g.release,
		Host:             host,
		Name:             "raftctl canary",
		User:             "canary",
		UIURL:            uiURL,
		MemoryMB:         int32(g.cfg.MemoryMB),
		MaxCores:         int32(g.grantLimit),
		InitialExecutors: new(int32(g.target)),
		Timers:           app.Timers{Ask: 10 * time.Second, Stop: stopTimeout},
		Auth:             g.cfg.Auth,
		JavaOpts:         g.cfg.JavaOpts,
		OnExecutorEnded:  g.onExecutorEnded,
		Log:              g.cfg.Log.Named("app"),
	})
	if err != nil {
		return err
	}
	g.start = time.Now()
	if err := g.app.Start(ctx); err != nil {
		g.app.Close()
		return err
	}
	g.lastGrant = time.Now()
	g.registeredMillis = g.lastGrant.Sub(g.start).Milliseconds()
	g.locked(func() {
		g.apps = append(g.apps, App{ID: g.app.ID(), Release: g.release, RegisteredMillis: g.registeredMillis})
	})
	g.progress("", "registered %s for Spark %s, requesting %d executors", g.app.ID(), g.release, g.target)
	return nil
}

// onExecutorEnded wakes watch when an executor exits, because the master keeps replacing it until the target is
// lowered.
func (g *group) onExecutorEnded() {
	select {
	case g.executorExited <- struct{}{}:
	default:
	}
}

// watch updates the trials until all have an outcome.
func (g *group) watch(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for !g.update(ctx) {
		select {
		case <-ticker.C:
		case <-g.executorExited:
		case apply := <-g.results:
			g.pending--
			apply()
		case <-g.app.Done():
			g.abort(Failed, fmt.Sprintf("the master removed the application: %v", g.app.Err()))
			return
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				g.abort(Failed, fmt.Sprintf("time limit of %s exceeded", g.cfg.Timeout))
			} else {
				g.abort(Skipped, "interrupted") // not the worker's fault
			}
			return
		}
	}
}

// background runs request on its own goroutine. The function that it returns is run on the group's goroutine.
func (g *group) background(request func() (apply func())) {
	g.pending++
	go func() {
		g.slots <- struct{}{}
		apply := request()
		<-g.slots
		g.results <- apply
	}()
}

// update advances the trials and adjusts the executors. It reports whether all trials have an outcome.
func (g *group) update(ctx context.Context) bool {
	executors := g.app.Executors()
	if len(executors) > g.granted {
		g.granted = len(executors)
		g.lastGrant = time.Now()
	}
	for i := range executors {
		if t := g.assign(&executors[i]); t != nil && !t.done() {
			g.advance(ctx, t, &executors[i])
		}
	}
	if g.count((*trial).waiting) > 0 {
		g.skipUnreachable(ctx, executors)
	}
	if g.count((*trial).done) == len(g.trials) {
		return true
	}
	g.rebalance(ctx, executors)
	return false
}

// skipUnreachable skips the waiting trials once it is clear that their workers will not get an executor.
func (g *group) skipUnreachable(ctx context.Context, executors []app.Executor) {
	switch {
	case time.Since(g.lastGrant) > g.cfg.Settle:
		g.skipUngranted(ctx, g.blameFailingWorker(executors))
	case g.granted >= g.grantLimit:
		reason := g.blameFailingWorker(executors)
		if reason == "" {
			reason = fmt.Sprintf("the master placed %d executors on other workers; check whether "+
				"spark.deploy.spreadOut is false", g.granted)
		}
		g.skipWaiting(reason)
	}
}

func (g *group) count(match func(*trial) bool) (n int) {
	for _, t := range g.trials {
		if match(t) {
			n++
		}
	}
	return n
}

// abort finishes all open trials. Those without an executor are always Skipped.
func (g *group) abort(outcome Outcome, reason string) {
	g.skipWaiting(reason + " before an executor was granted")
	for _, t := range g.trials {
		if t.done() {
			continue
		}
		if e, ok := g.app.Executor(t.execID); ok && outcome == Failed {
			g.recordSteps(t, &e, time.Time{})
			t.result.Failed = stepName(e.Next())
		}
		g.finish(t, outcome, reason+" after step "+t.lastStep())
	}
}
