package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"raftmaster/transport/wait"
)

// Machine describes the hardware and software that a benchmark ran on.
type Machine struct {
	CPUs     int     `json:"cpus"`
	System   string  `json:"system"`
	Go       string  `json:"go"`
	DiskSync Figures `json:"idle_disk_sync_ms"`
	Loopback Figures `json:"loopback_round_trip_ms"`
}

// describeMachine measures this machine. dir is the directory of the masters' data.
func describeMachine(dir string) (Machine, error) {
	disk, err := diskSync(dir)
	if err != nil {
		return Machine{}, fmt.Errorf("disk sync: %w", err)
	}
	loop, err := loopbackRoundTrip()
	if err != nil {
		return Machine{}, fmt.Errorf("loopback: %w", err)
	}
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return Machine{}, err
	}
	disk.Samples, loop.Samples = nil, nil
	return Machine{
		CPUs:     runtime.NumCPU(),
		System:   "Linux " + unix.ByteSliceToString(u.Release[:]),
		Go:       runtime.Version(),
		DiskSync: disk,
		Loopback: loop,
	}, nil
}

func (m Machine) String() string {
	return fmt.Sprintf("%d CPUs, %s, %s; idle disk sync %.2f ms, loopback round trip %.3f ms (medians)",
		m.CPUs, m.System, m.Go, m.DiskSync.Median, m.Loopback.Median)
}

// commit names the commit of the working tree.
func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short=12", "HEAD").Output()
	if err != nil {
		return "unknown commit"
	}
	return strings.TrimSpace(string(out))
}

// diskSync measures fdatasync after a 4 KiB append to a file in dir.
func diskSync(dir string) (f Figures, err error) {
	file, err := os.CreateTemp(dir, "bench-sync-")
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	block := make([]byte, 4096)
	var samples []time.Duration
	for range 300 {
		if _, err := file.Write(block); err != nil {
			return f, err
		}
		began := time.Now()
		if err := unix.Fdatasync(int(file.Fd())); err != nil {
			return f, err
		}
		samples = append(samples, time.Since(began))
	}
	return summarize(samples), nil
}

// loopbackRoundTrip measures the round-trip time of one byte over loopback TCP.
func loopbackRoundTrip() (f Figures, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return f, err
	}
	echoed := make(chan error, 1)
	go func() {
		conn, err := ln.Accept()
		if err != nil {
			echoed <- err
			return
		}
		_, err = io.Copy(conn, conn)
		echoed <- errors.Join(err, conn.Close())
	}()
	defer func() { err = errors.Join(err, ln.Close()) }()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		return f, err
	}
	var samples []time.Duration
	one := []byte{1}
	for range 2000 {
		began := time.Now()
		if _, err := conn.Write(one); err != nil {
			return f, err
		}
		if _, err := io.ReadFull(conn, one); err != nil {
			return f, err
		}
		samples = append(samples, time.Since(began))
	}
	if err := conn.Close(); err != nil {
		return f, err
	}
	if err := <-echoed; err != nil {
		return f, fmt.Errorf("echo: %w", err)
	}
	return summarize(samples), nil
}

// Usage is the resource usage of a process.
type Usage struct {
	RSSMB  float64 // resident memory in MiB
	AnonMB float64 // anonymous part of RSSMB
	PeakMB float64 // highest RSSMB since the process started
	CPUMS  float64 // user and system time in milliseconds, without children
}

// usageOf reads the usage of a process from /proc.
func usageOf(pid int) (Usage, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return Usage{}, err
	}
	status, statusErr := proc.NewStatus()
	stat, statErr := proc.Stat()
	const mib = 1 << 20
	return Usage{
		RSSMB:  float64(status.VmRSS) / mib,
		AnonMB: float64(status.RssAnon) / mib,
		PeakMB: float64(status.VmHWM) / mib,
		CPUMS:  1000 * stat.CPUTime(),
	}, errors.Join(statusErr, statErr)
}

// usageAfter waits for d and reads the usage of a process.
func usageAfter(ctx context.Context, pid int, d time.Duration) (Usage, error) {
	if !wait.Sleep(ctx, d) {
		return Usage{}, ctx.Err()
	}
	return usageOf(pid)
}

// inMemory reports whether a directory is on tmpfs.
func inMemory(dir string) bool {
	const tmpfs = 0x01021994
	var s syscall.Statfs_t
	return syscall.Statfs(dir, &s) == nil && s.Type == tmpfs
}

// raiseFileLimit raises RLIMIT_NOFILE to at least want for this process and the masters that it starts.
func raiseFileLimit(want int) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	limit.Cur = max(limit.Cur, uint64(want))
	limit.Max = max(limit.Max, uint64(want))
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("raise open file limit to %d: %w; raise the hard limit (ulimit -Hn)", want, err)
	}
	return nil
}

// dirSize returns the total size of the files below dir, in bytes.
func dirSize(dir string) (size int64, err error) {
	err = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if errors.Is(err, os.ErrNotExist) { // The master has just replaced a snapshot.
			return nil
		}
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
