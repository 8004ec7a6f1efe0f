package raftnet

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// connect returns both sides of a Raft connection without buffers.
func connect(t *testing.T, onProgress func()) (*dialedConn, *servedConn) {
	a, b := net.Pipe()
	dialed, served := newDialedConn(a, simTimeout), &servedConn{Conn: b, timeout: simTimeout}
	if onProgress != nil {
		dialed.onProgress.Store(&onProgress)
	}
	t.Cleanup(func() {
		dialed.Close()
		served.Close()
	})
	return dialed, served
}

func TestOnlyReplicationWaitsForBusyReceiver(t *testing.T) {
	for _, replication := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			progress := make(chan struct{}, 100)
			onProgress := func() { progress <- struct{}{} }
			if !replication {
				onProgress = nil
			}
			dialed, served := connect(t, onProgress)
			go func() { _, _ = served.Read(make([]byte, 1)) }()
			_, err := dialed.Write([]byte("q"))
			require.NoError(t, err)
			const want = "\xa0\x00\x01" // keepalive bytes within a response are data
			defer time.AfterFunc(10*simTimeout, func() { _, _ = served.Write([]byte(want)) }).Stop()
			got := make([]byte, len(want))
			_, err = io.ReadFull(dialed, got)
			if !replication {
				assert.True(t, os.IsTimeout(err), "heartbeat: got %q, %v; want a timeout", got, err)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, want, string(got))
			assert.Len(t, progress, 1, "reports of progress")
		})
	}
}

func TestReceiverClosesStalledRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed, served := connect(t, func() {})
		const idle = 10 * simTimeout // between requests, there is no limit
		start := time.Now()
		time.AfterFunc(idle, func() { _, _ = dialed.Write([]byte("part")) })
		got, err := io.ReadAll(served)
		assert.Equal(t, "part", string(got))
		assert.True(t, os.IsTimeout(err), "got %v, want a timeout", err)
		assert.Equal(t, idle+simTimeout, time.Since(start))
		_, err = dialed.Read(make([]byte, 1))
		assert.ErrorIs(t, err, io.EOF, "the sender")
	})
}
