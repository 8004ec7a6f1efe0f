package runner

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/wait"
)

// ErrClosed is returned by Start after Shutdown.
var ErrClosed = errors.New("runner is closed")

// DefaultGrace is how long a child has to exit after SIGTERM, and again after SIGKILL (ExecutorRunner.scala).
const DefaultGrace = 10 * time.Second

// Spec describes a process to start.
type Spec struct {
	// Name identifies the process in logs and in the ledger: "app-20240101000000-0000/0" or a driver ID.
	Name string
	// Argv and Env are passed unchanged. Argv[0] is the path of the program.
	Argv, Env []string
	// ArgFile, unless empty, is written to a file with mode 0600 that exists while the process runs. "@" and its path
	// are inserted into Argv at ArgFileIndex.
	ArgFile      []byte
	ArgFileIndex int
	// Dir is the absolute path of the working directory, which must exist. Output is appended to the files stdout and
	// stderr in it.
	Dir string
	// Output, if not nil, receives both streams instead of those files.
	Output *os.File
	// Header is written to stderr before the process starts.
	Header string
	// TruncateStderr empties stderr first. Spark does this for executors but not for drivers (ExecutorRunner.scala,
	// DriverRunner.scala).
	TruncateStderr bool
	// Rolling, if not nil, rolls both log files.
	Rolling *Rolling
}

// Runner starts and kills the children of one worker. It is safe for concurrent use. No other code in the process may
// wait for arbitrary children (wait4 with -1).
type Runner struct {
	log    hclog.Logger
	ledger *ledger
	oom    oomCounter
	procs  processTable
	forks  chan func() // run on the forking thread

	// The following fields are constant except in tests.
	orphanGrace time.Duration // between SIGTERM and SIGKILL for orphans of a previous worker
	groupGrace  time.Duration // the same for the descendants of an exited child
	killTimeout time.Duration // how long to wait after SIGKILL
	now         func() time.Time
	after       func(time.Duration) <-chan time.Time

	closeOnce sync.Once

	mu       sync.Mutex
	closed   bool
	children map[*Process]struct{} // not yet reaped
}

// New creates the work directory if necessary and locks a ledger in it. Children of previous workers keep running until
// KillOrphans is called.
func New(workDir string, log hclog.Logger) (*Runner, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("get host name: %w", err)
	}
	return newForHost(workDir, host, log)
}

func newForHost(workDir, host string, log hclog.Logger) (*Runner, error) {
	ledger, err := openLedger(workDir, host, log)
	if err != nil {
		return nil, err
	}
	// Descriptors opened by Go are already marked, but not those that this process inherited, for example from a shell.
	if err := setCloseOnExec(); err != nil {
		log.Warn("children may inherit file descriptors from the worker's parent", "error", err)
	}
	r := &Runner{
		log: log, ledger: ledger, oom: findOOMCounter(), forks: make(chan func()), children: map[*Process]struct{}{},
		orphanGrace: 3 * time.Second, groupGrace: 2 * time.Second, killTimeout: DefaultGrace,
		now: time.Now, after: time.After,
	}
	go func() {
		// The thread is never unlocked, so it terminates with this goroutine. See the package comment.
		runtime.LockOSThread()
		for fork := range r.forks {
			fork()
		}
	}()
	return r, nil
}

// Start opens the log files and starts the process. If it fails, it removes the files that it created. Errors never
// contain arguments or environment values, which may be secret.
func (r *Runner) Start(s Spec) (_ *Process, err error) {
	var streams stdio
	defer func() { streams.release(err != nil) }()
	if err := streams.open(s, r); err != nil {
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, ErrClosed
	}
	p := &Process{
		runner: r, name: s.Name, input: streams.input, copiers: streams.copiers, oomKillsAtStart: r.oom.read(),
		done: make(chan struct{}), reaped: make(chan struct{}),
	}
	if len(s.ArgFile) > 0 {
		p.argFile, err = r.WriteSecret(rand.Text(), s.ArgFile)
		if err != nil {
			return nil, fmt.Errorf("write argument file: %w", fileError(err))
		}
		s.Argv = slices.Insert(slices.Clone(s.Argv), s.ArgFileIndex, "@"+p.argFile)
	}
	p.handle, err = r.fork(s.Argv, syscall.ProcAttr{Dir: s.Dir, Env: s.Env, Files: streams.descriptors})
	if err != nil {
		p.removeArgFile()
		return nil, execError(s.Argv[0], err)
	}
	p.pid = p.handle.pid
	// If the worker dies before the record is written, the parent-death signal suffices: a program that has just
	// started does not handle SIGTERM yet.
	p.record, err = r.ledger.add(s, p.pid)
	if err != nil {
		r.log.Warn("failed to record process, it will not be found after a worker crash", "name", s.Name, "error", err)
	}
	r.children[p] = struct{}{}
	go p.watch()
	return p, nil
}

// fork starts a program on the forking thread.
func (r *Runner) fork(argv []string, attr syscall.ProcAttr) (h handle, err error) {
	done := make(chan struct{})
	r.forks <- func() {
		defer close(done)
		h, err = forkExec(argv, attr)
		if errors.Is(err, syscall.ENOEXEC) { // like the JVM, assume a script without #!
			h, err = forkExec(append([]string{"/bin/sh"}, argv...), attr)
		}
	}
	<-done
	return h, err
}

// Shutdown kills all children, giving them grace to exit after SIGTERM, and waits for them and their descendants.
// Start fails afterwards. The error names the children that survived SIGKILL; their ledger records are kept. Further
// calls do nothing.
func (r *Runner) Shutdown(grace time.Duration) error {
	r.mu.Lock()
	closed := r.closed
	children := slices.Collect(maps.Keys(r.children))
	r.closed = true
	r.mu.Unlock()
	if closed {
		return nil
	}
	defer close(r.forks)

	return errors.Join(wait.Map(children, func(p *Process) error {
		if p.kill(grace).Orphaned {
			p.closeFiles()
			return fmt.Errorf("kill %s (pid %d): %w", p.name, p.pid, errSurvivedKill)
		}
		<-p.reaped
		return nil
	})...)
}

// Close unlocks the ledger. Call it last, after Shutdown and LocalDirs.Close, because the next worker may take over the
// ledger immediately.
func (r *Runner) Close() (err error) {
	r.closeOnce.Do(func() {
		err = errors.Join(os.RemoveAll(filepath.Join(r.ledger.dir, secretsName)), r.ledger.lock.Close())
	})
	return err
}
