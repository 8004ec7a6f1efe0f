package runner

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// flushTimeout is how long the report of an exit waits for the log copiers, so that the last lines are in the files.
// A descendant that holds a pipe open would otherwise delay it indefinitely.
const flushTimeout = time.Second

// Exit describes how a process exited.
type Exit struct {
	// Code is the exit status, or 128 plus the signal number as in Java's Process.exitValue. It is -1 if Orphaned.
	Code int
	// Orphaned reports that the process survived SIGKILL and may still be running.
	Orphaned bool
	// Hint explains a SIGKILL that the worker did not send, and is empty otherwise.
	Hint string
}

// Process is a child process. It is safe for concurrent use.
type Process struct {
	runner          *Runner
	name            string
	pid             int
	handle          handle
	record          string   // path of the ledger record
	argFile         string   // path of the argument file, or ""
	input           *os.File // never written; keeps the child's stdin open
	copiers         []*copier
	oomKillsAtStart int64

	exitOnce sync.Once
	exit     Exit          // valid once done is closed
	done     chan struct{} // closed when the process exits or is declared orphaned
	reaped   chan struct{} // closed when its descendants are gone too

	mu       sync.Mutex
	sentKill bool // the runner sent SIGKILL
	released bool // the PID may have been reused and must not be signaled
}

// Pid returns the process ID, which is also the ID of its process group and process session.
func (p *Process) Pid() int { return p.pid }

// Wait waits for the process to exit. If ctx is canceled first, it sends SIGTERM, and SIGKILL to the process group
// after grace. A process that survives SIGKILL for DefaultGrace is reported as orphaned.
func (p *Process) Wait(ctx context.Context, grace time.Duration) Exit {
	select {
	case <-p.done:
		return p.exit
	case <-ctx.Done():
		return p.kill(grace)
	}
}

// kill is Spark's Utils.terminateProcess. SIGTERM spares the descendants, because a JVM's shutdown hooks run programs
// such as rm; watch ends those that remain.
func (p *Process) kill(grace time.Duration) Exit {
	if !p.signalAndWait(p.pid, unix.SIGTERM, grace) {
		p.runner.log.Warn("process did not exit after SIGTERM, sending SIGKILL", "name", p.name, "pid", p.pid)
		if !p.signalAndWait(-p.pid, unix.SIGKILL, p.runner.killTimeout) {
			p.finish(Exit{Code: -1, Orphaned: true})
		}
	}
	return p.exit
}

func (p *Process) signalAndWait(target int, sig unix.Signal, timeout time.Duration) (exited bool) {
	p.signal(target, sig)
	select {
	case <-p.done:
		return true
	case <-time.After(timeout):
		return false
	}
}

// signal takes its target as kill(2) does: the process ID, or its negative for the group.
func (p *Process) signal(target int, sig unix.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.released {
		return
	}
	p.sentKill = p.sentKill || sig == unix.SIGKILL
	if err := unix.Kill(target, sig); err != nil && !errors.Is(err, unix.ESRCH) {
		p.runner.log.Warn("failed to signal process", "name", p.name, "pid", p.pid, "error", err)
	}
}

func (p *Process) finish(exit Exit) {
	p.exitOnce.Do(func() {
		p.removeArgFile()
		p.exit = exit
		close(p.done)
	})
}

func (p *Process) removeArgFile() {
	if !exists(p.argFile) {
		return
	}
	if err := os.Remove(p.argFile); err != nil {
		p.runner.log.Warn("failed to remove argument file", "name", p.name, "error", err)
	}
}

// watch waits for the exit and reports it. It then kills the remaining descendants and reaps the child.
func (p *Process) watch() {
	defer close(p.reaped)
	status, err := p.handle.waitExited()
	if err != nil {
		p.runner.log.Error("failed to wait for process", "name", p.name, "pid", p.pid, "error", err)
		p.finish(Exit{Code: -1, Orphaned: true})
		return
	}
	p.mu.Lock()
	sentKill := p.sentKill
	p.mu.Unlock()
	p.flushLogs()
	p.finish(p.exitOf(status, sentKill))

	grace := p.runner.groupGrace
	if sentKill {
		grace = 0
	}
	inProcessSession := func(info procInfo) bool { return info.sid == p.pid }
	err = p.runner.terminate(context.Background(), p.name, grace, inProcessSession)
	if err == nil && exists(p.record) {
		err = os.Remove(p.record)
	}
	if err := errors.Join(err, p.reap()); err != nil {
		p.runner.log.Error("failed to clean up after process", "name", p.name, "pid", p.pid, "error", err)
	}
}

// exitStatus is what the kernel reports about an exited child.
type exitStatus struct {
	code   int         // valid if signal is 0
	signal unix.Signal // the signal that killed it
}

func (p *Process) exitOf(status exitStatus, sentKill bool) Exit {
	if status.signal == 0 {
		return Exit{Code: status.code}
	}
	exit := Exit{Code: 128 + int(status.signal)}
	if status.signal == unix.SIGKILL && !sentKill {
		exit.Hint = "Killed by a SIGKILL that the worker did not send, possibly from the kernel's out-of-memory killer"
		if p.runner.oom.read() > p.oomKillsAtStart {
			exit.Hint = "Killed by the kernel's out-of-memory killer: the worker's cgroup reached its memory limit"
		}
	}
	return exit
}

func (p *Process) flushLogs() {
	timeout := time.After(flushTimeout)
	for _, c := range p.copiers {
		select {
		case <-c.done:
		case <-timeout:
			return
		}
	}
}

// reap releases the PID and all resources of an exited child.
func (p *Process) reap() error {
	p.signal(-p.pid, unix.SIGKILL) // catches a descendant that forked during the last scan
	p.mu.Lock()
	err := p.handle.reap()
	p.released = true
	p.mu.Unlock()
	p.closeFiles()

	p.runner.mu.Lock()
	defer p.runner.mu.Unlock()
	delete(p.runner.children, p)
	return err
}

// closeFiles closes the handle and the pipes, which stops the copiers. None of them buffers data, so errors are
// ignored.
func (p *Process) closeFiles() {
	p.handle.close()
	_ = p.input.Close()
	for _, c := range p.copiers {
		_ = c.pipe.Close()
	}
}
