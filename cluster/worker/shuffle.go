package worker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/magiconair/properties"

	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/wait"
)

const (
	shuffleStartTimeout = 2 * time.Minute
	// The delay before a restart doubles up to maxShuffleDelay. A run that lasts as long resets it.
	minShuffleDelay = time.Second
	maxShuffleDelay = 30 * time.Second
)

// shufflePortTimeout is how long the first start is retried while the port is in use. stop-worker.sh does not wait, and
// the previous worker stops its service last. It is constant except in tests.
var shufflePortTimeout = time.Minute

// shuffleService runs Spark's external shuffle service as a child process.
type shuffleService struct {
	log    hclog.Logger
	runner *runner.Runner
	spec   runner.Spec
	port   int
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// startShuffleService returns when the service accepts connections. The service then runs until Close.
func (w *Worker) startShuffleService(ctx context.Context, localDir string) error {
	spec, err := w.shuffleSpec(localDir)
	if err != nil {
		return err
	}
	output, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	spec.Output = writer
	s := &shuffleService{log: w.log.Named("shuffle"), runner: w.runner, spec: spec, port: w.cfg.Settings.Shuffle.Port}
	runCtx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	w.shuffle = s
	s.wg.Go(func() { s.logOutput(output) })
	started := make(chan error, 1)
	s.wg.Go(func() {
		s.supervise(runCtx, started)
		_ = writer.Close()
		_ = output.SetReadDeadline(time.Now().Add(time.Second)) // an escaped descendant may hold the pipe
	})
	select {
	case err := <-started:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// shuffleSpec passes the worker's properties to the service in a file, because they may hold secrets.
func (w *Worker) shuffleSpec(localDir string) (runner.Spec, error) {
	settings := properties.NewProperties()
	settings.DisableExpansion = true
	for key, value := range w.cfg.Settings.Properties {
		settings.MustSet(key, value) // only expansion can fail
	}
	// The service keeps its database of executors here. It needs one to survive a restart, because executors register
	// only once. The database is removed together with the shuffle files that it describes.
	settings.MustSet("spark.local.dir", localDir)
	var text bytes.Buffer
	if _, err := settings.Write(&text, properties.UTF8); err != nil {
		return runner.Spec{}, err
	}
	path, err := w.runner.WriteSecret("spark-defaults.conf", text.Bytes())
	if err != nil {
		return runner.Spec{}, err
	}
	if err := os.MkdirAll(localDir, 0o700); err != nil {
		return runner.Spec{}, err
	}
	cmd, err := w.procs.builder.ShuffleService(w.cfg.Settings.Shuffle.JavaOptions, filepath.Dir(path))
	if err != nil {
		return runner.Spec{}, err
	}
	cmd.Dir, err = os.Getwd() // options may have relative paths
	if err != nil {
		return runner.Spec{}, err
	}
	return specOf("shuffle service", cmd), nil
}

// supervise runs the service until ctx is canceled. It sends the outcome of the first start to first, and gives up if
// that start fails, unless the port may still become free.
func (s *shuffleService) supervise(ctx context.Context, first chan<- error) {
	deadline := time.Now().Add(shufflePortTimeout)
	for delay := minShuffleDelay; ; delay = min(2*delay, maxShuffleDelay) {
		began := time.Now()
		err := s.run(ctx, func() {
			if first != nil {
				first <- nil
				first = nil
			}
		})
		portMayBecomeFree := errors.Is(err, syscall.EADDRINUSE) && !began.After(deadline)
		if first != nil && !portMayBecomeFree {
			first <- err
			return
		}
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > maxShuffleDelay {
			delay = minShuffleDelay
		}
		s.log.Error("shuffle service failed, restarting", "error", err, "delay", delay)
		if !wait.Sleep(ctx, delay) {
			return
		}
	}
}

// run runs the service once and returns why it ended. It calls ready when the port accepts connections.
func (s *shuffleService) run(ctx context.Context, ready func()) error {
	port := ":" + strconv.Itoa(s.port) // the service listens on all addresses
	ln, err := net.Listen("tcp", port)
	if err != nil {
		return fmt.Errorf("%w; stop the other service, or change spark.shuffle.service.port for workers and "+
			"applications", err)
	}
	_ = ln.Close()
	process, err := s.runner.Start(s.spec)
	if err != nil {
		return err
	}
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	exited := make(chan error, 1)
	go func() {
		exit := process.Wait(ctx, runner.DefaultGrace)
		exited <- fmt.Errorf("exited with code %d; its output is in this log", exit.Code)
	}()
	for deadline := time.Now().Add(shuffleStartTimeout); time.Now().Before(deadline); {
		select {
		case err := <-exited:
			return err
		case <-time.After(100 * time.Millisecond):
		}
		if conn, err := net.DialTimeout("tcp", port, time.Second); err == nil {
			_ = conn.Close()
			s.log.Info("started shuffle service", "port", s.port, "pid", process.Pid())
			ready()
			return <-exited
		}
	}
	kill()
	return fmt.Errorf("killed because port %d was still closed after %v: %w", s.port, shuffleStartTimeout, <-exited)
}

// log4jLevel finds the level in a line of Spark's log, as text or JSON.
var log4jLevel = regexp.MustCompile(`\b(INFO|WARN|ERROR)\b`)

// logOutput copies the service's output to the log. Lines without a level, such as stack traces, are warnings.
func (s *shuffleService) logOutput(output *os.File) {
	defer output.Close()
	lines := bufio.NewReader(output)
	for {
		line, _, err := lines.ReadLine() // splits long lines
		if err != nil {
			return
		}
		level := hclog.Warn
		if name := log4jLevel.Find(line); name != nil {
			level = hclog.LevelFromString(string(name))
		}
		s.log.Log(level, oneLine(string(line)))
	}
}

// stop kills the service and waits for the rest of its output.
func (s *shuffleService) stop() {
	s.cancel()
	s.wg.Wait()
}
