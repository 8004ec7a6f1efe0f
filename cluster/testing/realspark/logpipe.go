package realspark

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// LogPipe is a cat(1) between the output of a process and its log file, as a log collector would be.
type LogPipe struct{ reader *os.Process }

// startLogPipe starts the reader, which exits when input and all its copies are closed.
func startLogPipe(log *os.File, env []string) (pipe *LogPipe, input *os.File, err error) {
	output, input, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer output.Close()
	cat := exec.Command("cat")
	cat.Env = env
	cat.Stdin = output
	cat.Stdout = log
	if err := cat.Start(); err != nil {
		return nil, nil, errors.Join(err, input.Close())
	}
	go func() { _ = cat.Wait() }() // it fails if Close kills it
	return &LogPipe{reader: cat.Process}, input, nil
}

// Block stops the reader and fills the pipe, so that the next write blocks.
func (p *LogPipe) Block() error {
	if err := p.reader.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	// An os.File would wait for room.
	path := fmt.Sprintf("/proc/%d/fd/0", p.reader.Pid)
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer syscall.Close(fd)
	page := append(bytes.Repeat([]byte(" "), os.Getpagesize()-1), '\n')
	for {
		_, err := syscall.Write(fd, page)
		if errors.Is(err, syscall.EAGAIN) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("fill %s: %w", path, err)
		}
	}
}

// Unblock resumes the reader, unless it has exited.
func (p *LogPipe) Unblock() error {
	if err := p.reader.Signal(syscall.SIGCONT); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Close kills the reader, so that the next write raises SIGPIPE.
func (p *LogPipe) Close() error { return p.reader.Kill() }
