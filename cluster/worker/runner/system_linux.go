package runner

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"syscall"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// handle is the kernel's side of a child.
type handle struct {
	pid   int
	pidfd *os.File // nil if the kernel does not support it
}

// forkExec starts a child that leads a new process session and receives SIGTERM when the calling thread terminates.
func forkExec(argv []string, attr syscall.ProcAttr) (handle, error) {
	pidfd := -1
	attr.Sys = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM, PidFD: &pidfd}
	pid, err := syscall.ForkExec(argv[0], argv, &attr)
	if err != nil {
		return handle{}, err
	}
	if pidfd < 0 {
		return handle{pid: pid}, nil
	}
	// os.NewFile adds only non-blocking descriptors to the poller. On failure waitExited blocks a thread instead.
	_ = unix.SetNonblock(pidfd, true)
	return handle{pid: pid, pidfd: os.NewFile(uintptr(pidfd), "pidfd")}, nil
}

// waitExited waits until the child is a zombie, without reaping it.
func (h handle) waitExited() (exitStatus, error) {
	var info unix.Siginfo
	var waitErr error
	conn, err := h.pidfd.SyscallConn()
	if err == nil {
		err = conn.Read(func(uintptr) (done bool) {
			info, waitErr = h.waitid(unix.WNOHANG)
			return waitErr != nil || info.Signo != 0
		})
	}
	if err != nil { // There is no pidfd to poll.
		info, waitErr = h.waitid(0)
	}
	return statusOf(&info), waitErr
}

// waitid addresses the child by PID, because Linux before 5.4 has pidfds but not waitid(P_PIDFD).
func (h handle) waitid(options int) (unix.Siginfo, error) {
	for {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, h.pid, &info, unix.WEXITED|unix.WNOWAIT|options, nil)
		if !errors.Is(err, unix.EINTR) {
			return info, err
		}
	}
}

func statusOf(info *unix.Siginfo) exitStatus {
	// Package unix does not expose si_status. It follows si_pid and si_uid in the pointer-aligned union at offset 12.
	const (
		cldExited    = 1
		pointerSize  = unsafe.Sizeof(uintptr(0))
		statusOffset = (12+pointerSize-1)/pointerSize*pointerSize + 8
	)
	status := *(*int32)(unsafe.Add(unsafe.Pointer(info), statusOffset))
	if info.Code == cldExited {
		return exitStatus{code: int(status)}
	}
	return exitStatus{signal: unix.Signal(status)}
}

// reap removes the zombie, which frees its PID.
func (h handle) reap() error {
	_, err := unix.Wait4(h.pid, nil, unix.WNOHANG, nil)
	return err
}

func (h handle) close() { _ = h.pidfd.Close() }

// thisMachine identifies the running kernel and the PID namespace.
func thisMachine() (machine, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return machine{}, err
	}
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return machine{}, err
	}
	return machine{Boot: strings.TrimSpace(string(boot)), Namespace: namespace}, nil
}

// listProcs returns all processes except zombies.
func listProcs() ([]procInfo, error) {
	procs, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var running []procInfo
	for _, p := range procs {
		// An error means that the process has exited since it was listed.
		if s, err := p.Stat(); err == nil && s.State != "Z" && s.State != "X" {
			running = append(running, infoOf(s))
		}
	}
	return running, nil
}

// readProc describes one process, which may be a zombie.
func readProc(pid int) (procInfo, error) {
	s, err := readStat(pid)
	return infoOf(s), err
}

func readStat(pid int) (procfs.ProcStat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

func infoOf(s procfs.ProcStat) procInfo {
	return procInfo{pid: s.PID, sid: s.Session, start: s.Starttime}
}

// workingDir returns the working directory of a process, even if that has been removed.
func workingDir(pid int) (string, error) {
	dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return strings.TrimSuffix(dir, " (deleted)"), err
}

// setCloseOnExec marks all descriptors except the standard streams.
func setCloseOnExec() error {
	if unix.CloseRange(firstExtraDescriptor, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return nil
	}
	return setCloseOnExecListed("/proc/self/fd") // Linux before 5.11 lacks CLOSE_RANGE_CLOEXEC.
}
