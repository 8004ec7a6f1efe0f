package master

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/drills"
	"raftmaster/transport/wait"
	"raftmaster/transport/web/httpserver"
)

const (
	// transferTimeout bounds how long a stopping leader waits for its successor.
	transferTimeout = 5 * time.Second
	// httpShutdownTimeout bounds how long open HTTP requests may delay a stop.
	httpShutdownTimeout = 2 * time.Second
	// shutdownTimeout bounds the wait for background goroutines, which a hung disk can block.
	shutdownTimeout = 5 * time.Second
)

// ErrDrill is returned by Run when a drill has stopped the master. The caller or supervisor must restart it.
var ErrDrill = drills.ErrStopped

// Run runs a master until ctx is done and then stops it gracefully. It returns an error if the master cannot start or
// meets a fatal condition.
func Run(ctx context.Context, cfg config.Config, log hclog.Logger, version string) error {
	return RunWatched(ctx, cfg, log, version, func(context.Context, *Server) {})
}

// RunWatched is like Run but also calls watch on a new goroutine once the master is up, for example to notify a service
// manager. The context of watch is cancelled when the master begins to stop, and the stop waits for watch to return.
func RunWatched(
	ctx context.Context, cfg config.Config, log hclog.Logger, version string, watch func(context.Context, *Server),
) error {
	s, err := Start(cfg, log, version)
	if err != nil {
		return err
	}
	watchCtx, stopWatching := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { watch(watchCtx, s) })
	select {
	case <-ctx.Done():
	case err = <-s.fatal:
	}
	stopWatching()
	wg.Wait()
	if errors.Is(err, drills.ErrKilled) {
		s.Kill()
		return err
	}
	return errors.Join(err, s.Stop())
}

// fail asks Run to stop the master. It may be called from any goroutine; only the first error is kept.
func (s *Server) fail(err error) {
	select {
	case s.fatal <- err:
	default:
	}
}

// Stop shuts the master down gracefully. A leader first transfers its leadership.
func (s *Server) Stop() error {
	s.closeDrills()
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
	defer cancel()
	s.log.Info("stopping")
	if err := s.node.Leave(ctx); err != nil {
		// This is expected when the whole cluster is being stopped, so it does not fail the stop.
		s.log.Info("stopping without a leadership transfer", "error", err)
	}
	s.stopping.Store(true)
	s.closeHTTP(s.rest, "REST server") // first, because its open requests need the leader service
	s.stopGoroutines()
	s.closeMux()
	s.rpc.Close()
	err := s.node.Shutdown(ctx)
	s.closeWeb()
	return err
}

// Kill stops the master abruptly, simulating a crash. As when a process dies, the listener and the connections close
// first, so that peers get no further response and reconnects are refused.
func (s *Server) Kill() {
	s.closeDrills()
	s.stopping.Store(true)
	_ = s.mux.CloseListener() // closeMux logs a failure
	s.rpc.Close()             // before closeMux, so that the leader does not react to the disconnects
	s.closeMux()
	s.node.Kill()
	s.stopGoroutines()
	s.closeHTTP(s.rest, "REST server")
	s.closeWeb()
}

// stopGoroutines stops the leader service, which answers outstanding requests, and the other background goroutines.
func (s *Server) stopGoroutines() {
	s.cancel()
	if !wait.FinishesWithin(shutdownTimeout, s.wg.Wait) {
		s.log.Warn("shutdown timed out, possibly on a hung disk", "component", "background tasks",
			"timeout", shutdownTimeout)
	}
}

func (s *Server) closeDrills() {
	if s.drills != nil {
		s.drills.Close()
	}
}

func (s *Server) closeMux() {
	if err := s.mux.Close(); err != nil {
		s.log.Warn("failed to close the cluster port", "error", err)
	}
}

func (s *Server) closeWeb() {
	s.closeHTTP(s.web, "web UI")
	s.levels.Close()
	s.logRing.Close()
}

// closeHTTP shuts an HTTP server down after its open requests have finished.
func (s *Server) closeHTTP(server *httpserver.Server, name string) {
	if server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), httpShutdownTimeout)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		s.log.Warn("shutdown timed out", "component", name, "timeout", httpShutdownTimeout, "error", err)
	}
}

// CheckLoop returns nil once the leader service's event loop has responded. The loop runs on standbys too and never
// waits for a disk or a peer. A hung disk therefore does not fail the check: it costs the leadership, and may recover.
func (s *Server) CheckLoop(ctx context.Context) error {
	responded := make(chan struct{})
	s.svc.Post(func() { close(responded) })
	select {
	case <-responded:
		return nil
	case <-s.svc.Done():
		return errors.New("the leader service has stopped")
	case <-ctx.Done():
		return fmt.Errorf("the leader service is not responding: %w", ctx.Err())
	}
}

// StatusLine describes the master's role in a few words, for systemd's status.
func (s *Server) StatusLine() string { return s.leadership.StatusLine() }
