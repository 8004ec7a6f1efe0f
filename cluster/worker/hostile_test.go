package worker

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// A shutdown during resource discovery is a clean shutdown.
func TestStopDuringStart(t *testing.T) {
	t.Parallel()
	s := settings(t, nil, 1)
	mark := filepath.Join(t.TempDir(), "runs")
	script := filepath.Join(t.TempDir(), "discover")
	write(t, script, "#!/bin/sh\n: > "+mark+"\nexec sleep 60\n", 0o755)
	s.Resources = []config.WorkerResource{{Name: "gpu", Amount: 1, Script: script}}
	w := startWorker(t, s, fakeJava(t, "exit 0"))
	eventually.True(t, "discovery to start", func() bool { _, err := os.Stat(mark); return err == nil })
	w.stop() // fails the test on an error
}

// existenceRequest returns an encoded CheckExistence("Worker").
func existenceRequest(t *testing.T, w *testWorker) []byte {
	t.Helper()
	to := w.Address()
	head := frame.BeginRequest(nil, frame.RPCRequest, 1, frame.Request{Receiver: &to, Endpoint: endpointVerifier})
	request, err := sparkmsg.Append(head, &sparkmsg.CheckExistence{Name: endpointWorker}, sparkmsg.WireB)
	require.NoError(t, err)
	frame.EndRequest(request, 0)
	return request
}

// Every executor and driver holds a connection from the worker's own address, and exits if it is closed.
func TestWorkerKeepsTheConnectionsOfAllItsChildren(t *testing.T) {
	t.Parallel()
	_, w := startWithFakeMaster(t, "")
	request := existenceRequest(t, w)
	child := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(w.Address().Host)}, Timeout: eventually.Timeout}
	for i := range 2 * maxConns / hostShare {
		nc, err := child.DialContext(t.Context(), "tcp", w.Address().String())
		require.NoError(t, err)
		defer nc.Close()
		require.NoError(t, nc.SetDeadline(time.Now().Add(eventually.Timeout)))
		if _, err = nc.Write(request); err == nil {
			_, err = nc.Read(make([]byte, 1))
		}
		require.NoError(t, err, "local connection %d", i+1)
	}
}

// IDs that would escape the work directory start nothing.
func TestIDsThatArePaths(t *testing.T) {
	t.Parallel()
	m, w := startWithFakeMaster(t, fakeJava(t, "exit 0"))
	s := w.cfg.Settings
	for _, id := range []string{"", ".", "..", "../..", "/tmp", "a/b", "a\x00b", ".raftmaster-worker", ".removing-1",
		strings.Repeat("x", 256)} {
		m.SendWorker(w.Address(), testExecutor(t, m, id, 0))
		m.SendWorker(w.Address(), testDriver(t, id))
	}
	m.SendWorker(w.Address(), testExecutor(t, m, strings.Repeat("é", 127), 0)) // the longest name
	eventually.True(t, "the last executor to finish", func() bool { return len(w.View().FinishedExecutors) == 1 })
	v := w.View()
	assert.Len(t, v.FinishedExecutors, 1)
	assert.Empty(t, v.Executors)
	assert.Empty(t, v.Drivers)
	assert.Empty(t, v.FinishedDrivers)
	entries, err := os.ReadDir(s.WorkDir)
	require.NoError(t, err)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".raftmaster-worker-") && e.Name() != strings.Repeat("é", 127) {
			t.Errorf("%s was created", e.Name())
		}
	}
}

func TestFailedStartsLeaveNoDirectories(t *testing.T) {
	t.Parallel()
	java := fakeJava(t, "exit 0")
	m, w := startWithFakeMaster(t, java)
	s := w.cfg.Settings
	require.NoError(t, os.Remove(filepath.Join(java, "bin", "java")))
	const launches = 50
	for i := range int32(launches) {
		l := testExecutor(t, m, "app", i)
		l.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"0"}}}
		m.SendWorker(w.Address(), l)
	}
	eventually.True(t, "all launches to fail", func() bool { return len(w.View().FinishedExecutors) == launches })
	entries, err := os.ReadDir(filepath.Join(s.WorkDir, "app"))
	require.NoError(t, err)
	assert.Empty(t, entries)
}
