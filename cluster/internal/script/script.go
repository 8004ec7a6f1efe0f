//go:build unix

package script

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Script is a program to run once.
type Script struct {
	// Argv[0] is the path of the program. Env is its complete environment.
	Argv, Env []string
	// Files become descriptors 3 and up.
	Files   []*os.File
	Timeout time.Duration
	// MaxOutput limits standard output, in bytes.
	MaxOutput int

	stderr tailWriter
}

const (
	shell = "/bin/sh"
	// maxStderrBytes is how much of the end of a script's standard error is quoted in an error.
	maxStderrBytes = 2 << 10
	// pipeDelay is how long to wait for the output to close after a script has exited. A background process started by
	// the script may hold it open.
	pipeDelay = 2 * time.Second
)

// Run runs the script in its own process group and returns its standard output. It kills the group on timeout or
// excessive output. An error quotes the end of standard error.
func (s *Script) Run(ctx context.Context) ([]byte, error) {
	output, err := s.execute(ctx, s.Argv)
	if errors.Is(err, syscall.ENOEXEC) { // like the JVM, assume a script without #!
		output, err = s.execute(ctx, append([]string{shell}, s.Argv...))
	}
	if err != nil {
		return nil, s.WithStderr(err)
	}
	return output, nil
}

func (s *Script) execute(ctx context.Context, argv []string) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, stop := context.WithTimeoutCause(ctx, s.Timeout, fmt.Errorf("%w after %v", ErrTimeout, s.Timeout))
	defer stop()
	out := &limitedBuffer{limit: s.MaxOutput, exceeded: func() {
		cancel(fmt.Errorf("output exceeds %d bytes", s.MaxOutput))
	}}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = s.Env
	cmd.ExtraFiles = s.Files
	cmd.Stdout = out
	cmd.Stderr = &s.stderr
	cmd.WaitDelay = pipeDelay
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return nil, err
	}
	return out.buffer.Bytes(), nil
}

// Stderr returns the last 2 KiB that the script has written to standard error.
func (s *Script) Stderr() string { return string(s.stderr) }

// WithStderr adds the end of the script's standard error, if there is any, to err.
func (s *Script) WithStderr(err error) error {
	if text := bytes.TrimSpace(s.stderr); len(text) > 0 {
		return fmt.Errorf("%w; stderr: %s", err, text)
	}
	return err
}

// limitedBuffer stores up to limit bytes and calls exceeded if more are written.
type limitedBuffer struct {
	buffer   bytes.Buffer
	limit    int
	exceeded func()
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.buffer.Len()+len(p) > b.limit {
		b.exceeded()
		return len(p), nil
	}
	return b.buffer.Write(p)
}

// tailWriter stores the last maxStderrBytes bytes written to it.
type tailWriter []byte

func (t *tailWriter) Write(p []byte) (int, error) {
	all := append(*t, p...)
	*t = all[max(0, len(all)-maxStderrBytes):]
	return len(p), nil
}
