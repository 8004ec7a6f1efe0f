package main

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// Shell commands that give a daemon the signals of the foreground, and those that sbin/spark-daemon.sh leaves it with.
const (
	inForeground = ":"
	inBackground = "trap '' HUP INT QUIT"
)

// startAs starts raftmaster under a process name, after a shell command and with further variables.
func startAs(t *testing.T, name, prelude string, env []string, args ...string) *process {
	t.Helper()
	// The test run may ignore SIGINT, which a shell cannot undo. Children get the default for a handled signal.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGINT)
	defer signal.Stop(handled)

	_, log := harness.NewLogger(t, name)
	shell := []string{"-c", prelude + `; exec -a "$0" "$@"`, name, os.Args[0]}
	cmd := exec.CommandContext(t.Context(), "bash", append(shell, args...)...)
	cmd.Env = append(command(t, nil).Env, env...)
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the process was killed or has been waited for
	return &process{cmd: cmd, log: log}
}

// waitLog waits until the output has the text n times.
func (p *process) waitLog(t *testing.T, text string, n int) {
	t.Helper()
	eventually.True(t, text, func() bool { return strings.Count(p.log.String(), text) >= n })
}

// forDaemons runs a test on a master and on a worker, which startAs has started.
func forDaemons(t *testing.T, name, prelude string, test func(*testing.T, *process)) {
	t.Run("master", func(t *testing.T) {
		ports := freePorts(t, 2)
		p := startAs(t, name, prelude, nil, serverArgs(ports, t.TempDir())...)
		waitLeader(t, ports[1])
		test(t, p)
	})
	t.Run("worker", func(t *testing.T) {
		home := fakeSpark(t)
		writeFile(t, filepath.Join(home, "bin", "java"), "#!/bin/sh\necho 'openjdk version \"17\"' >&2\n")
		env := []string{"SPARK_HOME=" + home, "JAVA_HOME=" + home, "SPARK_LOCAL_IP=127.0.0.1"}
		url := "spark://127.0.0.1:" + freePorts(t, 1)[0]
		p := startAs(t, name, prelude, env, workerClass, "--webui-port", "0", "-m", "1g", url)
		p.waitLog(t, "Bound WorkerWebUI", 1)
		test(t, p)
	})
}

func TestShimKeepsInterruptIgnored(t *testing.T) {
	forDaemons(t, daemonName, inBackground, func(t *testing.T, p *process) {
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGINT))
		p.terminate(t, syscall.SIGTERM)
		require.Contains(t, p.log.String(), "RECEIVED SIGNAL TERM")
		require.NotContains(t, p.log.String(), "RECEIVED SIGNAL INT")
	})
}

func TestShimPrintsGoroutinesOnQuit(t *testing.T) {
	for _, prelude := range []string{inForeground, inBackground} {
		forDaemons(t, daemonName, prelude, func(t *testing.T, p *process) {
			for n := 1; n <= 2; n++ {
				require.NoError(t, p.cmd.Process.Signal(syscall.SIGQUIT))
				p.waitLog(t, ".(*program).main(", n)
			}
			p.terminate(t, syscall.SIGTERM)
		})
	}
}

func TestInterruptStopsOtherDaemons(t *testing.T) {
	stops := func(t *testing.T, p *process) {
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGINT))
		p.waitLog(t, "RECEIVED SIGNAL INT", 1)
		require.Equal(t, exitOK, p.exitCode(t))
	}
	forDaemons(t, daemonName, inForeground, stops)
	forDaemons(t, "raftmaster", inBackground, stops)
}

func TestQuitEndsDaemonsWithoutTheShim(t *testing.T) {
	forDaemons(t, "raftmaster", inBackground, func(t *testing.T, p *process) {
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGQUIT))
		p.waitLog(t, "SIGQUIT: quit", 1)
		require.NotEqual(t, exitOK, p.exitCode(t))
	})
}
