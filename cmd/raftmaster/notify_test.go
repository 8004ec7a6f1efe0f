package main

import (
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

// Under systemd, a master sends READY once its web UI is up, then its role and watchdog pings, and finally STOPPING.
func TestProcessNotifiesTheServiceManager(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(eventually.Timeout)))
	var received string
	await := func(want string, count int) {
		t.Helper()
		for buf := make([]byte, 4096); strings.Count(received, want) < count; {
			n, err := conn.Read(buf)
			require.NoError(t, err, "waiting for %q; received %q", want, received)
			received += string(buf[:n]) + "\n"
		}
	}
	t.Setenv("NOTIFY_SOCKET", socket)
	t.Setenv("WATCHDOG_USEC", "300000")
	ports := freePorts(t, 2)
	p := startProcess(t, serverArgs(ports, t.TempDir())...)
	await("READY=1", 1)
	require.NoError(t, testClient.Get(t.Context(), "http://127.0.0.1:"+ports[1], "/healthz", new([]byte)))
	await(", term ", 1)
	await("WATCHDOG=1", 3)
	assert.NotContains(t, received, "STOPPING", "STOPPING before the signal")
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	await("STOPPING=1", 1)
	assert.Equal(t, exitOK, p.exitCode(t), "exit code")
}

func TestProcessRefusesABadNotifySocket(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "nonsense")
	p := startProcess(t, "version")
	assert.Equal(t, exitConfig, p.exitCode(t), "exit code")
	assert.Contains(t, p.log.String(), "NOTIFY_SOCKET")
}
