package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/wait"
)

// unknownDriver is an ID that no master assigns. Requesting its status is cheap and has no effect.
const unknownDriver = "driver-19700101000000-0000-load"

// unregisterTimeout is how long the teardown waits for the next application to be unregistered.
const unregisterTimeout = time.Minute

// generator is the state of one run.
type generator struct {
	cfg     Config
	version sparkmsg.WireVersion
	report  *Report
	server  *server
	workers []*worker
	apps    []*application // those of PhaseApps, then the one of PhaseBurst

	stopping         atomic.Bool
	holding          atomic.Bool
	heartbeatsPaused atomic.Bool
	stateChanges     atomic.Pointer[series]           // set while executor state changes are measured
	lastLeader       atomic.Pointer[sparkmsg.Address] // the master that has attached a peer most recently

	heartbeats, executorsRunning, executorsKilled, driversLaunched atomic.Int64

	mu        sync.Mutex               // guards report.Errors and executors
	executors map[string]*appExecutors // by application ID
}

// Run executes the phases of cfg. If it fails after the configuration was accepted, it also returns the results so far.
// Failed requests that did not stop the run are counted in Report.Errors. Before Run returns, even if ctx is canceled,
// the applications unregister and all peers disconnect.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	version, err := cfg.prepare()
	if err != nil {
		return nil, err
	}
	// Besides one connection per peer, there are those of masters that dial back, and those of submission clients.
	if err := reserveFiles(cfg.Workers + cfg.Apps + 2*cfg.Window); err != nil {
		return nil, err
	}
	g := &generator{cfg: cfg, version: version, executors: map[string]*appExecutors{}}
	g.report = &Report{
		Started:   time.Now().UTC(),
		Release:   cfg.Release,
		Workers:   cfg.Workers,
		Apps:      cfg.Apps,
		Executors: cfg.Executors,
		Errors:    map[string]int{},
	}
	g.server, err = startServer(&cfg)
	if err != nil {
		return nil, err
	}
	before, beforeErr := ReadUsage(os.Getpid())
	err = g.runPhases(ctx)
	err = errors.Join(err, g.unregisterApps(ctx), g.server.close())
	if after, afterErr := ReadUsage(os.Getpid()); beforeErr == nil && afterErr == nil { // only Linux reports usage
		g.report.Generator = *after.since(&before, 0)
	}
	return g.report, err
}

func (g *generator) runPhases(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	run := map[Phase]func(context.Context) error{
		PhaseWorkers:    g.workerPhase,
		PhaseHeartbeats: g.heartbeatPhase,
		PhaseApps:       g.appPhase,
		PhaseBurst:      g.burstPhase,
		PhaseChurn:      g.churnPhase,
		PhaseDrivers:    g.driverPhase,
		PhaseFinish:     g.finishPhase,
		PhaseHold:       g.holdPhase,
	}
	for _, phase := range Phases {
		if phase != PhaseWorkers && !slices.Contains(g.cfg.Phases, phase) {
			continue
		}
		if err := run[phase](ctx); err != nil {
			return err
		}
		if phase == PhaseWorkers {
			background.Go(func() { g.backgroundHeartbeats(ctx) })
		}
		if g.cfg.After != nil {
			if err := g.cfg.After(phase); err != nil {
				return err
			}
		}
		if err := ctx.Err(); err != nil && phase != PhaseHold {
			return err
		}
	}
	return nil
}

// unregisterApps unregisters the remaining applications, even if ctx is canceled.
func (g *generator) unregisterApps(ctx context.Context) error {
	g.stopping.Store(true)
	// Spark's master notifies every worker of every finished application (B-113), which takes minutes in a large
	// cluster. The timeout therefore starts again with each outcome.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	timeout := min(unregisterTimeout, g.cfg.Timeout)
	stalled := time.AfterFunc(timeout, func() { cancel(ErrTimeout) })
	defer stalled.Stop()
	return g.newSeries("application unregistrations", len(g.apps)).each(ctx, 16, func(i int, done func(error)) {
		g.apps[i].unregister(func(err error) {
			if errors.Is(err, sparkrpc.ErrConnClosed) {
				err = nil // the master is gone
			}
			stalled.Reset(timeout)
			done(err)
		})
	})
}

// countError adds one to a class of Report.Errors.
func (g *generator) countError(class string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.report.Errors[class]++
}

// FindLeader validates cfg and returns the HOST:PORT of the leader. It waits for one for at most cfg.Timeout.
func FindLeader(ctx context.Context, cfg Config) (string, error) {
	if _, err := cfg.prepare(); err != nil {
		return "", err
	}
	leader, err := findLeader(ctx, &cfg)
	return leader.String(), err
}

func findLeader(ctx context.Context, cfg *Config) (sparkmsg.Address, error) {
	masters := slices.Clone(cfg.Masters)
	// Even if no master is reachable, they may still be starting.
	for deadline := time.Now().Add(cfg.Timeout); ; {
		client, err := newSubmitClient(cfg, time.Nanosecond, masters...) // asks each master once
		if err != nil {
			return sparkmsg.Address{}, err
		}
		status, err := client.Status(ctx, unknownDriver)
		client.Close()
		for _, master := range masters {
			if err == nil && master.String() == status.Master {
				return master, nil
			}
		}
		if named, ok := submit.NamedLeader(err); ok && !slices.Contains(masters, named) {
			masters = append(masters, named)
			continue
		}
		if sparkauth.IsMismatch(err) {
			return sparkmsg.Address{}, err
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return sparkmsg.Address{}, ctx.Err()
		}
		if time.Now().After(deadline) {
			return sparkmsg.Address{}, fmt.Errorf("%w after %s: %w", ErrNoLeader, cfg.Timeout, err)
		}
	}
}

func newSubmitClient(cfg *Config, leaderTimeout time.Duration, masters ...sparkmsg.Address) (submit.Client, error) {
	clientCfg := submit.Config{
		SparkVersion:  cfg.Release,
		AskTimeout:    min(cfg.Timeout, 30*time.Second),
		LeaderTimeout: min(cfg.Timeout, leaderTimeout),
		Auth:          cfg.Auth,
		Log:           cfg.Log,
	}
	for _, master := range masters {
		clientCfg.Masters = append(clientCfg.Masters, master.String())
	}
	return submit.NewRPC(clientCfg)
}
