package main

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

// signalNames are the names that Spark's daemons log.
var signalNames = map[os.Signal]string{syscall.SIGTERM: "TERM", syscall.SIGINT: "INT", syscall.SIGHUP: "HUP"}

// signalDebounce is the period in which further signals count as duplicates of the first. For example, timeout(1)
// signals its child and then its whole process group.
const signalDebounce = time.Second

// stopper handles termination signals. The first starts a graceful shutdown. A later one exits immediately, which is
// safe because the Raft log tolerates crashes.
type stopper struct {
	log        hclog.Logger
	cancel     context.CancelFunc
	beforeExit func()
	now        func() time.Time
	exit       func(code int)
	first      time.Time
}

func (s *stopper) signal(sig os.Signal) {
	now := s.now()
	if !s.first.IsZero() && now.Sub(s.first) < signalDebounce {
		return
	}
	s.log.Info("RECEIVED SIGNAL " + signalNames[sig])
	if !s.first.IsZero() {
		s.beforeExit()
		n, _ := sig.(syscall.Signal)
		s.exit(128 + int(n))
		return
	}
	s.first = now
	s.cancel()
}

// signalContext returns a context that is canceled by SIGTERM, SIGINT or SIGHUP. beforeExit is called before a second
// signal forces an exit. Under nohup(1), SIGHUP stays ignored (B-008). Under the shim, so does SIGINT, because
// sbin/spark-daemon.sh leaves the daemon in its caller's process group, where Ctrl-C reaches it.
func (p *program) signalContext(log hclog.Logger, beforeExit func()) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	exit := func(code int) {
		p.flushLog()
		os.Exit(code)
	}
	s := &stopper{log: log, cancel: cancel, beforeExit: beforeExit, now: time.Now, exit: exit}
	signals := []os.Signal{syscall.SIGTERM}
	if !underShim() || !signal.Ignored(syscall.SIGINT) {
		signals = append(signals, syscall.SIGINT)
	}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	stop := handleSignals(s.signal, signals...)
	return ctx, func() {
		stop()
		cancel()
	}
}

// handleSignals calls handle for each of the signals until stop is called.
func handleSignals(handle func(os.Signal), signals ...os.Signal) (stop func()) {
	received := make(chan os.Signal, 2)
	signal.Notify(received, signals...)
	var wg sync.WaitGroup
	wg.Go(func() {
		for sig := range received {
			handle(sig)
		}
	})
	return func() {
		signal.Stop(received)
		close(received)
		wg.Wait()
	}
}
