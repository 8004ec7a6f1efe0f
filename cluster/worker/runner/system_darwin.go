package runner

// macOS is supported for development. It differs from Linux as follows:
//
//   - There is no parent-death signal. The children of a killed worker run until they notice that their connection to
//     it has closed, or until the next worker kills them.
//   - A child is reaped as soon as it exits, and a thread waits for it. The rest of its process session still keeps its
//     ID from being reused.
//   - The working directory of another process is unknown, so KillOrphans spares descendants whose leader has exited.
//   - There are no cgroups, so findOOMCounter finds nothing.

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// handle is the kernel's side of a child.
type handle struct{ pid int }

// forkExec starts a child that leads a new process session.
func forkExec(argv []string, attr syscall.ProcAttr) (handle, error) {
	attr.Sys = &syscall.SysProcAttr{Setsid: true}
	pid, err := syscall.ForkExec(argv[0], argv, &attr)
	return handle{pid: pid}, err
}

// waitExited waits for the child and reaps it. waitid could leave the zombie, but here it also returns for a stopped
// process (https://go.dev/issue/19314).
func (h handle) waitExited() (exitStatus, error) {
	for {
		var status unix.WaitStatus
		_, err := unix.Wait4(h.pid, &status, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return exitStatus{}, err
		case status.Signaled():
			return exitStatus{signal: status.Signal()}, nil
		}
		return exitStatus{code: status.ExitStatus()}, nil
	}
}

// reap has nothing left to do after waitExited.
func (handle) reap() error { return nil }

// close has no descriptor to close.
func (handle) close() {}

// thisMachine identifies the running kernel. There are no PID namespaces.
func thisMachine() (machine, error) {
	boot, err := unix.Sysctl("kern.bootsessionuuid")
	return machine{Boot: boot}, err
}

// listProcs returns all processes except zombies.
func listProcs() ([]procInfo, error) {
	const zombie = 5 // SZOMB in sys/proc.h
	procs, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	if err != nil {
		return nil, err
	}
	var running []procInfo
	for i := range procs {
		p := &procs[i].Proc
		// An error means that the process has exited since it was listed.
		if info, err := infoOf(p); err == nil && p.P_stat != zombie {
			running = append(running, info)
		}
	}
	return running, nil
}

// readProc describes one process. It fails for a zombie.
func readProc(pid int) (procInfo, error) {
	p, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return procInfo{}, err
	}
	return infoOf(&p.Proc)
}

func infoOf(p *unix.ExternProc) (procInfo, error) {
	pid := int(p.P_pid)
	sid, err := unix.Getsid(pid)
	if err != nil {
		return procInfo{}, err
	}
	return procInfo{pid: pid, sid: sid, start: uint64(p.P_starttime.Nano())}, nil
}

// workingDir would need libproc, and thereby cgo.
func workingDir(int) (string, error) { return "", errors.ErrUnsupported }

// setCloseOnExec marks all descriptors except the standard streams.
func setCloseOnExec() error { return setCloseOnExecListed("/dev/fd") }
