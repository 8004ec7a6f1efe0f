package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A request waits out an election, but not for ever, and not while the master stops.
func TestAwaitLeader(t *testing.T) {
	for name, c := range map[string]struct {
		cancelled, stopping bool
		failures            int
		waits               time.Duration
	}{
		"leader":      {},
		"election":    {failures: 2, waits: 2 * leaderPoll},
		"no leader":   {failures: 1000, waits: leaderWait},
		"client gone": {cancelled: true, failures: 1},
		"stopping":    {stopping: true, failures: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.cancelled {
				cancel()
			}
			l := Leader{Stopping: func() bool { return c.stopping }}
			calls, began := 0, time.Now()
			l.Await(ctx, func() bool { calls++; return calls > c.failures })
			assert.Equal(t, c.waits, time.Since(began), "%s: %d calls", name, calls)
		})
	}
}

var echo = Method[string, string]{Name: "echo", Timeout: time.Minute, MaxBytes: 200}

func serveEcho(ctx context.Context, from Origin, req string) (string, error) {
	switch req {
	case "deposed":
		return "", fmt.Errorf("commit: %w", ErrNotLeader)
	case "fail":
		return "", errors.New("the disk is full")
	case "slow":
		<-ctx.Done()
		return "", ctx.Err()
	case "large":
		return strings.Repeat("x", 200), nil
	}
	return req + " from " + from.Client.String(), nil
}

// dialEcho connects to a leader that serves echo.
func dialEcho(ctx context.Context, client string) net.Conn {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		// The caller sees a failure as the end of the connection.
		_ = Serve(ctx, far, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(client)), echo.Handler(serveEcho))
	}()
	return near
}

// dialSilent connects to a leader that never responds.
func dialSilent(context.Context, string) net.Conn {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }()
	return near
}

// Only a request that certainly had no effect fails with ErrNotLeader.
func TestCall(t *testing.T) {
	noLeader := func(context.Context, string) net.Conn { return nil }
	for name, c := range map[string]struct {
		method, request string
		dial            Dialer
		want            string
		notLeader       bool
	}{
		"success":         {"echo", "<a>", dialEcho, "<a> from 192.0.2.1:7", false},
		"no leader":       {"echo", "a", noLeader, "no leader", true},
		"deposed leader":  {"echo", "deposed", dialEcho, "no leader", true},
		"handler's error": {"echo", "fail", dialEcho, "the disk is full", false},
		"slow handler":    {"echo", "slow", dialEcho, "context deadline exceeded", false},
		"silent leader":   {"echo", "a", dialSilent, "i/o timeout", false},
		"unknown method":  {"other", "a", dialEcho, "forward the request", false},
		"large request":   {"echo", strings.Repeat("x", 200), dialEcho, "forward the request", false},
		"large response":  {"echo", "large", dialEcho, "forward the request", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			method := echo
			method.Name = c.method
			got, err := method.Call(t.Context(), c.dial, "192.0.2.1:7", c.request)
			if err != nil {
				got = err.Error()
			}
			assert.Contains(t, got, c.want, name)
			assert.Equal(t, c.notLeader, errors.Is(err, ErrNotLeader), "%s: whether %v is ErrNotLeader", name, err)
		})
	}
}

func TestCallEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := echo.Call(ctx, dialSilent, "192.0.2.1:7", "a")
		require.Error(t, err)
		require.NotErrorIs(t, err, ErrNotLeader)
		assert.Equal(t, time.Second, time.Since(began))
	})
}
