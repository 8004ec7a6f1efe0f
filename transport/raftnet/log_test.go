package raftnet

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// failureLines receives the log lines that report a failure.
type failureLines chan string

func (f failureLines) Write(p []byte) (int, error) {
	if line := string(p); strings.Contains(line, "failed to") {
		f <- line
	}
	return len(p), nil
}

func TestBrokenConnectionIsLoggedAtDebugLevel(t *testing.T) {
	lines := make(failureLines, 1)
	trans := newEndpoint(t, "a", func(cfg *TransportConfig) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: lines})
	}).trans
	local, remote := net.Pipe()
	trans.Serve(local)
	const appendEntries = 0
	_, err := remote.Write([]byte{appendEntries, 0x81})
	require.NoError(t, err)
	require.NoError(t, local.Close())
	select {
	case line := <-lines:
		assert.Contains(t, line, "[DEBUG]")
	case <-time.After(time.Minute):
		t.Fatal("the failure was not logged")
	}
}
