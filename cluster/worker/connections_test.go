package worker

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/cluster/testing/harness"
)

// withFileLimit runs do with RLIMIT_NOFILE lowered. Tests that use it must not be parallel.
func withFileLimit(t *testing.T, files uint64, do func()) {
	t.Helper()
	var old syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old))
	set := func(limit syscall.Rlimit) {
		require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	}
	set(syscall.Rlimit{Cur: files, Max: old.Max})
	defer set(old)
	do()
}

// connect opens n connections from a new address, sends a request on each, and waits for a response or a close.
func connect(t *testing.T, to string, request []byte, n int) (conns []net.Conn) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(harness.NewHost(t))}, Timeout: eventually.Timeout}
	for range n {
		nc, err := dialer.DialContext(t.Context(), "tcp", to)
		require.NoError(t, err)
		t.Cleanup(func() { nc.Close() })
		require.NoError(t, nc.SetDeadline(time.Now().Add(eventually.Timeout)))
		_, _ = nc.Write(request) // fails if the connection was rejected
		_, err = nc.Read(make([]byte, 1))
		require.False(t, os.IsTimeout(err), "connection to %s got no response and was not closed", to)
		conns = append(conns, nc)
	}
	return conns
}

// expectOpen waits until the number of open connections is one of allowed.
func expectOpen(t *testing.T, conns []net.Conn, allowed ...int) {
	t.Helper()
	eventually.NoError(t, "excess connections to be closed", func() error {
		open := 0
		for _, nc := range conns {
			require.NoError(t, nc.SetDeadline(time.Now().Add(time.Millisecond)))
			if _, err := io.Copy(io.Discard, nc); os.IsTimeout(err) {
				open++
			}
		}
		if !slices.Contains(allowed, open) {
			return fmt.Errorf("%d of %d connections are open, want %v", open, len(conns), allowed)
		}
		return nil
	})
}

// This test needs a hard RLIMIT_NOFILE of at least 8192.
func TestConnectionsPerAddressAreCapped(t *testing.T) {
	t.Parallel()
	_, w := startWithFakeMaster(t, "")
	expectOpen(t, connect(t, w.Address().String(), existenceRequest(t, w), 256), 128)
}

// With a low file limit, remote peers get only a share of it, and the master's messages are still handled.
func TestConnectionLimitsFollowFileLimit(t *testing.T) {
	var m *fakemaster.Master
	var w *testWorker
	withFileLimit(t, 512, func() { m, w = startWithFakeMaster(t, fakeJava(t, "exit 0")) })

	// Each port allows 64 connections. One address gets 16 of them on the web UI and 8 on the RPC port.
	expectOpen(t, connect(t, w.ui.Addr().String(), []byte("GET /json HTTP/1.1\r\nHost: w\r\n\r\n"), 20), 16)
	request := existenceRequest(t, w)
	conns := connect(t, w.Address().String(), request, 20)
	expectOpen(t, conns, 8)
	m.SendWorker(w.Address(), testExecutor(t, m, "app", 0))
	eventually.True(t, "the executor to finish", func() bool { return len(w.View().FinishedExecutors) == 1 })

	for range 10 {
		conns = append(conns, connect(t, w.Address().String(), request, 8)...)
	}
	expectOpen(t, conns, 63, 64) // one may be the master's
}
