package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// SIGHUP shuts a master down gracefully, like SIGTERM, except under nohup(1) (B-008).
func TestHangUp(t *testing.T) {
	// Children inherit an ignored signal, but get the default for a handled one.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	t.Cleanup(func() { signal.Reset(syscall.SIGHUP) })
	p := startLeader(t, freePorts(t, 2), t.TempDir())
	p.terminate(t, syscall.SIGHUP)
	mustContain(t, p.log.String(), "RECEIVED SIGNAL HUP")

	signal.Ignore(syscall.SIGHUP)
	ports := freePorts(t, 2)
	p = startLeader(t, ports, t.TempDir())
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGHUP))
	waitLeader(t, ports[1])
	p.terminate(t, syscall.SIGTERM)
	assert.NotContains(t, p.log.String(), "SIGNAL HUP", "SIGHUP was not ignored")
}
