package app

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/limit"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Errors returned by App.
var (
	// ErrNoMaster is returned by Start if no master has accepted the application after all attempts.
	ErrNoMaster = errors.New("all masters are unresponsive")
	// ErrEnded is wrapped by all errors after the application has ended.
	ErrEnded = errors.New("application has ended")
	// ErrNotRegistered is returned by requests before the application is registered.
	ErrNotRegistered = errors.New("application is not registered")
	// ErrRefused is returned if the master does not know the application.
	ErrRefused = errors.New("master refused the request")
	// ErrNoExecutor is returned for an executor that is unknown or not connected.
	ErrNoExecutor = errors.New("no such executor")

	errClosed = fmt.Errorf("%w: closed", ErrEnded)
)

const maxConnections = 32_768

// App is one application. Its methods are safe for concurrent use. The caller must call Stop or Close.
type App struct {
	cfg      Config
	log      hclog.Logger
	throttle limit.Throttle
	version  sparkmsg.WireVersion
	self     frame.Address
	masters  []frame.Address
	runID    string // random; see runAttribute
	desc     *sparkmsg.ApplicationDescription
	listener net.Listener
	rpc      *sparkrpc.Endpoint
	wg       sync.WaitGroup
	done     chan struct{}

	mu         sync.Mutex
	changed    chan struct{} // closed and replaced whenever the state below changes
	attempt    int           // number of the current registration attempt; 0 before Start
	id         string
	mismatches map[frame.Address]error // masters with other security settings
	stopping   bool                    // Stop has been called, so no executor may register
	ended      error                   // why the application has ended

	leader leaderLink

	executors map[int32]*executor
	byConn    map[uint64]*executor // registered executors by connection ID
	finished  []int32              // IDs of ended executors, oldest first
}

// linkState is the application's relation to the masters.
type linkState int

const (
	linkNone      linkState = iota // no leader has announced itself yet
	linkConnected                  // after RegisteredApplication or MasterChanged
	linkLost                       // the leader's connection has closed; the application waits for MasterChanged
)

// leaderLink describes the leader, or the last one. In linkNone, all fields are zero.
type leaderLink struct {
	state linkState
	addr  frame.Address
	route frame.Address // the address that its connection is attached to; may be an alias
	conn  uint64        // the connection on which it last announced itself
	epoch int           // incremented whenever the leader changes or reconnects
}

// New validates the configuration and starts to listen. It contacts no master before Start.
func New(cfg Config) (*App, error) {
	masters, err := parseMasters(cfg.Masters)
	if err != nil {
		return nil, err
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	version, ok := sparkmsg.WireVersionForRelease(cfg.Release)
	if !ok {
		return nil, fmt.Errorf("unsupported Spark release %q", cfg.Release)
	}
	cfg.setDefaults()
	listener, err := net.Listen("tcp", cfg.Host+":0")
	if err != nil {
		return nil, err
	}
	a := &App{
		cfg: cfg, log: cfg.Log, version: version, masters: masters, runID: rand.Text(), listener: listener,
		self: frame.Address{Host: cfg.Host, Port: int32(listener.Addr().(*net.TCPAddr).Port)},
		done: make(chan struct{}), changed: make(chan struct{}),
		mismatches: map[frame.Address]error{},
		executors:  map[int32]*executor{}, byConn: map[uint64]*executor{},
	}
	a.desc = a.description()
	if err := a.desc.Bind(version); err != nil {
		return nil, errors.Join(fmt.Errorf("encode application description: %w", err), listener.Close())
	}
	a.rpc = sparkrpc.New(sparkrpc.Config{
		Self: a.self,
		// Executors look up a set of endpoints that grows with each release, and exit if one is missing.
		// But a master does not read the web UI of a process that claims to be a master.
		Exists: func(name string) bool { return name != masterEndpoint },
		Log:    cfg.Log.Named("rpc"),
		Limits: sparkrpc.Limits{GiveUp: cfg.Timers.RegisterEvery, MaxConns: maxConnections},
		Dial:   cfg.Dial,
		Auth:   cfg.Auth,
	}, handler{a})
	a.wg.Go(func() { limit.Serve(listener, a.log, a.rpc.ServeConn) })
	a.wg.Go(a.checkHeartbeats)
	return a, nil
}

// ID returns the application ID, or "" before the registration. Once set, it never changes.
func (a *App) ID() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.id
}

// Master returns the leader's host:port, or "" if none is known, and whether it is connected.
func (a *App) Master() (addr string, connected bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.leader.state == linkNone {
		return "", false
	}
	return a.leader.addr.String(), a.leader.state == linkConnected
}

// Done returns a channel that is closed when the application is removed by the master, stopped or closed.
func (a *App) Done() <-chan struct{} { return a.done }

// Err returns why the application has ended. It is nil before that, and after Stop or Close.
func (a *App) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if errors.Is(a.ended, errClosed) {
		return nil
	}
	return a.ended
}

// Close closes all connections without notice, as a crash would, and waits for all goroutines. It is idempotent.
func (a *App) Close() {
	a.update(func() { a.endLocked(errClosed) })
	_ = a.listener.Close() // It fails only if it is closed already.
	a.rpc.Close()
	a.wg.Wait()
}

func (a *App) endLocked(err error) {
	if a.ended == nil {
		a.ended = err
		close(a.done)
	}
}

// update runs fn under the lock and wakes all callers of await.
func (a *App) update(fn func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fn()
	close(a.changed)
	a.changed = make(chan struct{})
}

// await blocks until cond, which runs under the lock, returns true. It fails if ctx or the application ends first.
func (a *App) await(ctx context.Context, cond func() bool) error {
	for {
		a.mu.Lock()
		ok := cond()
		ended := a.ended
		changed := a.changed
		a.mu.Unlock()
		if ok {
			return nil
		}
		if ended != nil {
			return ended
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
