package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
)

// runMainEnv makes the test binary run main, so that tests can observe signals and exit codes without another build.
const runMainEnv = "RAFTMASTER_TEST_RUN_MAIN"

var testClient = &adminapi.Client{Timeout: 20 * time.Second}

// command returns a raftmaster command that is killed at the end of the test.
func command(t *testing.T, output io.Writer, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), runMainEnv+"=1")
	cmd.Stdout, cmd.Stderr = output, output
	return cmd
}

// process is a running raftmaster.
type process struct {
	cmd *exec.Cmd
	log *harness.Log
}

func startProcess(t *testing.T, args ...string) *process {
	t.Helper()
	_, log := harness.NewLogger(t, strings.Join(args, " "))
	p := &process{cmd: command(t, log, args...), log: log}
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() { _ = p.cmd.Wait() }) // the process was killed or has been waited for
	return p
}

// exitCode waits for the process. The result is -1 if a signal killed it.
func (p *process) exitCode(t *testing.T) int {
	t.Helper()
	err := p.cmd.Wait()
	require.NotNil(t, p.cmd.ProcessState, "%v", err)
	return p.cmd.ProcessState.ExitCode()
}

// terminate sends a signal and expects a clean exit.
func (p *process) terminate(t *testing.T, sig os.Signal) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(sig))
	assert.Equal(t, exitOK, p.exitCode(t), "exit code after %v", sig)
}

// serverArgs returns the arguments of a master with cluster port ports[0] and web UI port ports[1].
func serverArgs(ports []string, dataDir string) []string {
	return []string{
		"server", "--host", "127.0.0.1", "--port", ports[0], "--webui-port", ports[1], "--rest-port", "0",
		"--data-dir", dataDir,
	}
}

// clusterArgs returns the arguments and web UI URLs of three masters. The caller must append --data-dir.
func clusterArgs(t *testing.T) (args [][]string, urls []string) {
	ports := freePorts(t, 6)
	list := fmt.Sprintf("spark://127.0.0.1:%s,127.0.0.1:%s,127.0.0.1:%s", ports[0], ports[2], ports[4])
	for pair := range slices.Chunk(ports, 2) {
		args = append(args, append(serverArgs(pair, ""), "--cluster", list, "--failover-timeout", "3s"))
		urls = append(urls, "http://127.0.0.1:"+pair[1])
	}
	return args, urls
}

// startLeader starts a cluster of one and waits until it is ALIVE.
func startLeader(t *testing.T, ports []string, dataDir string) *process {
	t.Helper()
	p := startProcess(t, serverArgs(ports, dataDir)...)
	waitLeader(t, ports[1])
	return p
}

// freePorts returns unused ports below the ephemeral range, so that outgoing connections cannot take them meanwhile.
// They are also below the ports of package harness, which a wildcard listener would take from the tests of other
// packages. The search starts at a port that depends on the PID.
func freePorts(t *testing.T, n int) []string {
	t.Helper()
	var out []string
	for range 1000 {
		port := 12000 + int(nextPort.Add(1)+int64(os.Getpid())*97)%14000
		ln, err := net.Listen("tcp", "0.0.0.0:"+strconv.Itoa(port))
		if err != nil {
			continue
		}
		require.NoError(t, ln.Close())
		if out = append(out, strconv.Itoa(port)); len(out) == n {
			return out
		}
	}
	t.Fatal("no free ports below 32768")
	return nil
}

var nextPort atomic.Int64

func waitLeader(t *testing.T, webPort string) {
	t.Helper()
	eventually.NoError(t, "a leader", func() error {
		return testClient.Get(t.Context(), "http://127.0.0.1:"+webPort, "/leader", new([]byte))
	})
}

// A single master becomes ALIVE, keeps its port to itself, shuts down on SIGTERM and restarts from its data.
func TestProcess(t *testing.T) {
	t.Parallel()
	ports, dir := freePorts(t, 3), t.TempDir()
	first := startLeader(t, ports, dir)

	// Unlike the web UI, the cluster port never moves to the next free one.
	second := startProcess(t, serverArgs([]string{ports[0], ports[2]}, t.TempDir())...)
	assert.Equal(t, exitFailed, second.exitCode(t), "second master: exit code")
	mustContain(t, second.log.String(), "cluster port", syscall.EADDRINUSE.Error())
	waitLeader(t, ports[1])

	first.terminate(t, syscall.SIGTERM)
	mustContain(t, first.log.String(),
		"Started daemon with process name: "+strconv.Itoa(first.cmd.Process.Pid)+"@",
		"Starting Spark master at spark://127.0.0.1:"+ports[0],
		"Successfully started service 'MasterUI' on port "+ports[1]+".",
		"Bound MasterWebUI to 0.0.0.0, and started at http://127.0.0.1:"+ports[1],
		"I have been elected leader! New state: ALIVE",
		"RECEIVED SIGNAL TERM")

	again := startLeader(t, ports, dir)
	again.terminate(t, syscall.SIGINT)
	mustContain(t, again.log.String(), "RECEIVED SIGNAL INT")
	// The web UI is open to all, and the open file limit is whatever this machine has.
	assert.Empty(t, harness.Warnings(first.log.String()+again.log.String()), "warnings of a normal start and stop")
}

// If the web UI port is in use, the master takes the next one and logs it.
func TestProcessSkipsWebPortInUse(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "0.0.0.0:0")
	require.NoError(t, err)
	defer busy.Close()
	taken := strconv.Itoa(busy.Addr().(*net.TCPAddr).Port)
	p := startProcess(t, serverArgs(append(freePorts(t, 1), taken), t.TempDir())...)
	const started = "Successfully started service 'MasterUI' on port "
	eventually.True(t, "the web UI", func() bool { return strings.Contains(p.log.String(), started) })
	assert.NotContains(t, p.log.String(), started+taken+".", "the master logged the port that is in use")
	p.terminate(t, syscall.SIGTERM)
}

// An invalid configuration results in exit code 78 and a single line of output.
func TestProcessRejectsInvalidConfiguration(t *testing.T) {
	t.Parallel()
	p := startProcess(t, "server", "--host", "0.0.0.0", "--cluster", "192.0.2.1:7078", "--data-dir", t.TempDir())
	assert.Equal(t, exitConfig, p.exitCode(t), "exit code")
	assert.Contains(t, p.log.String(), "--advertise-host")
	assert.Equal(t, 1, strings.Count(p.log.String(), "\n"), "lines: %s", p.log.String())
}

// The systemd unit must not restart after a configuration error, but must after the watchdog's SIGABRT or a panic.
func TestTheUnitRestartsAMasterThatHangs(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../scripts/packaging/systemd/raftmaster.service")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(unit), "\nRestartPreventExitStatus=")
	prevented, _, _ := strings.Cut(rest, "\n")
	require.True(t, found, "the unit has no RestartPreventExitStatus")
	assert.Equal(t, strconv.Itoa(exitConfig), prevented, "RestartPreventExitStatus")
	p := startLeader(t, freePorts(t, 2), t.TempDir())
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGABRT))
	code := p.exitCode(t)
	assert.NotEqual(t, exitOK, code, "exit code after SIGABRT")
	assert.NotEqual(t, prevented, strconv.Itoa(code), "systemd would not restart the master after SIGABRT")
}
