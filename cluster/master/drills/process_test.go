package drills

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

// A pause helper signals no process other than its parent.
func TestPauseHelperSignalsOnlyItsParent(t *testing.T) {
	parent := strconv.Itoa(os.Getppid())
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no arguments":  {nil, "usage"},
		"unknown role":  {[]string{"kill", parent, "0", "0"}, "usage"},
		"other process": {[]string{"stop", strconv.Itoa(os.Getpid()), "0", "0"}, "is not the parent"},
		"invalid pid":   {[]string{"stop", "x", "0", "0"}, "invalid syntax"},
		"invalid delay": {[]string{"stop", parent, "x", "0"}, "invalid duration"},
	} {
		assert.ErrorContains(t, runPauseHelper(c.args), c.want, name)
	}
}

// Cancelling a helper waits for its exit, so that it cannot stop the master after the waking helper is gone.
func TestCancelledPauseHelperHasExited(t *testing.T) {
	dir := t.TempDir()
	program, pidFile := filepath.Join(dir, "helper"), filepath.Join(dir, "pid")
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho $$ > "+pidFile+"\nexec sleep 300\n"), 0o700))
	d := NewBackend(Config{Log: hclog.NewNullLogger()})
	end, err := d.startHelper(program, "stop", 0, time.Minute)
	require.NoError(t, err)
	var pid int
	eventually.NoError(t, "the helper to start", func() error {
		b, err := os.ReadFile(pidFile)
		if err == nil {
			_, err = fmt.Sscanf(string(b), "%d\n", &pid)
		}
		return err
	})
	end()
	assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "process %d still exists", pid)
	end() // safe to repeat
	d.helpers.Wait()
}

// A pause that is cancelled while its timer is firing must not begin afterwards.
func TestCancelledPauseDoesNotBegin(t *testing.T) {
	hooks := NewHooks(true)
	d := NewBackend(Config{Hooks: hooks})
	for range 300 {
		d.mu.Lock()
		undo, err := d.pauseLocked(time.Microsecond, time.Minute)
		require.NoError(t, err)
		undo()
		d.mu.Unlock()
	}
	time.Sleep(10 * time.Millisecond) // let fired timers take the lock
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	assert.NoError(t, hooks.peerTraffic.WaitDial(ctx, "127.0.0.1:1"), "peers are blocked after the cancellation")
	assert.NoError(t, hooks.allTraffic.WaitDial(ctx, "127.0.0.1:1"), "traffic is blocked after the cancellation")
}
