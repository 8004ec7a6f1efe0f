package drills

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"raftmaster/transport/adminapi"
)

// PauseHelper is the first argument that makes the program run RunPauseHelper.
const PauseHelper = "drill-pause-helper"

// wakeMargin is how much later the second helper resumes the master, in case the first one was killed.
const wakeMargin = time.Second

// findSupervisor returns a description of the process's supervisor, if one is known, and a shell command that starts
// the process again.
func findSupervisor() (supervisor, command string) {
	for _, arg := range os.Args {
		command += " " + adminapi.ShellQuote(arg)
	}
	if dir, err := os.Getwd(); err == nil {
		command = "cd " + adminapi.ShellQuote(dir) + " &&" + command
	}
	if name := os.Getenv("RAFTMASTER_SUPERVISOR"); name != "" {
		return name, command
	}
	switch {
	case os.Getenv("INVOCATION_ID") != "": // set by systemd for every unit
		if unit := systemdUnit(); unit != "" {
			return "systemd unit " + unit, "systemctl start " + adminapi.ShellQuote(unit)
		}
		return "systemd", command
	case os.Getpid() == 1:
		return "the container runtime", command
	}
	return "", command
}

var unitCgroup = regexp.MustCompile(`(?m)/([^/\n]+\.service)$`)

// systemdUnit returns the name of this process's systemd unit, or "" if it is unknown, as on a system without /proc.
func systemdUnit() string {
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return ""
	}
	m := unitCgroup.FindSubmatch(cgroups)
	if m == nil {
		return ""
	}
	return string(m[1])
}

// exit stops the master, either gracefully or like SIGKILL. A master that shares its process only simulates the kill.
func (b *Backend) exit(graceful bool) {
	switch {
	case graceful:
		b.cfg.Stop(fmt.Errorf("restart: %w", ErrStopped))
	case b.cfg.Hooks.inProcess:
		b.cfg.Stop(ErrKilled)
	default:
		if err := syscall.Kill(os.Getpid(), syscall.SIGKILL); err != nil {
			b.cfg.Log.Error("failed to send SIGKILL", "error", err)
		}
		time.Sleep(100 * time.Millisecond) // process 1 of a container ignores the signal
		os.Exit(137)
	}
}

// cannotPause returns the reason why this master cannot be paused, or "". Process 1 ignores a SIGSTOP from within its
// own namespace; see pid_namespaces(7).
func (b *Backend) cannotPause() string {
	if !b.cfg.Hooks.inProcess && os.Getpid() == 1 {
		return "a master that is process 1 of its container cannot pause itself"
	}
	return ""
}

// stopProcess pauses this process with SIGSTOP. A stopped process cannot resume itself, so two helper processes do it:
// one stops and resumes it, the other resumes it in case the first fails.
func (b *Backend) stopProcess(delay, duration time.Duration) (cancel func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cancelWake, err := b.startHelper(self, "wake", delay, duration+wakeMargin)
	if err != nil {
		return nil, err
	}
	cancelStop, err := b.startHelper(self, "stop", delay, duration)
	if err != nil {
		cancelWake()
		return nil, err
	}
	// The order matters: while one helper can still stop this process, the other must be there to resume it.
	return func() {
		cancelStop()
		cancelWake()
	}, nil
}

// startHelper starts one pause helper. The returned function kills it and waits until it has exited.
func (b *Backend) startHelper(program, role string, delay, duration time.Duration) (cancel func(), err error) {
	cmd := exec.Command(program, PauseHelper, role, strconv.Itoa(os.Getpid()), delay.String(), duration.String())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // keep signals to our process group away from it
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	gone := make(chan struct{})
	b.helpers.Go(func() {
		defer close(gone)
		if err := cmd.Wait(); err != nil {
			b.cfg.Log.Debug("pause helper exited", "role", role, "error", err)
		}
	})
	return func() {
		if err := cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
			b.cfg.Log.Warn("failed to kill the pause helper", "error", err)
			return
		}
		<-gone
	}, nil
}

// RunPauseHelper is the main function of a pause helper and returns its exit code. "stop PID DELAY DURATION" stops the
// process after DELAY and resumes it after a further DURATION; "wake" only resumes it. PID must be the helper's parent.
func RunPauseHelper(args []string) int {
	// A helper that has stopped the master must live to resume it.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT)
	if err := runPauseHelper(args); err != nil {
		fmt.Fprintln(os.Stderr, "drill-pause-helper:", err)
		return 1
	}
	return 0
}

func runPauseHelper(args []string) error {
	if len(args) != 4 || (args[0] != "stop" && args[0] != "wake") {
		return errors.New("usage: stop|wake PID DELAY DURATION")
	}
	pid, pidErr := strconv.Atoi(args[1])
	delay, delayErr := time.ParseDuration(args[2])
	duration, durationErr := time.ParseDuration(args[3])
	if err := errors.Join(pidErr, delayErr, durationErr); err != nil {
		return err
	}
	if pid != os.Getppid() {
		return fmt.Errorf("process %d is not the parent", pid)
	}
	time.Sleep(delay)
	if args[0] == "stop" && pid == os.Getppid() {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			return err
		}
	}
	time.Sleep(duration)
	if pid != os.Getppid() {
		return nil // the parent has exited, and its pid may have been reused
	}
	return syscall.Kill(pid, syscall.SIGCONT)
}
