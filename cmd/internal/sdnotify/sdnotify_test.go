package sdnotify

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestNew(t *testing.T) {
	self := strconv.Itoa(os.Getpid())
	for _, c := range []struct {
		socket, usec, pid string
		disabled, invalid bool
		watchdog          time.Duration
	}{
		{disabled: true},
		{usec: "1000", disabled: true},
		{socket: "/run/x"},
		{socket: "@x", usec: "3000000", watchdog: 3 * time.Second},
		{socket: "/x", usec: "3000000", pid: self, watchdog: 3 * time.Second},
		{socket: "/x", usec: "3000000", pid: self + "0"},
		{socket: "vsock:2:1", invalid: true},
		{socket: "/x", usec: "soon", invalid: true},
		{socket: "/x", usec: "-1", invalid: true},
	} {
		t.Setenv("NOTIFY_SOCKET", c.socket)
		t.Setenv("WATCHDOG_USEC", c.usec)
		t.Setenv("WATCHDOG_PID", c.pid)
		n, err := New()
		assert.Equal(t, c.invalid, err != nil, "%+v: error %v", c, err)
		if c.disabled || c.invalid {
			assert.Nil(t, n, "%+v", c)
			continue
		}
		require.NotNil(t, n, "%+v", c)
		assert.Equal(t, c.watchdog, n.watchdog, "%+v", c)
		for _, entry := range ChildEnviron() {
			assert.NotRegexp(t, `^(NOTIFY|WATCHDOG)_`, entry, "%+v: inherited by children", c)
		}
	}
}

func TestNotifyUsesTheSocket(t *testing.T) {
	for _, socket := range []string{filepath.Join(t.TempDir(), "s"), "@raftmaster-test-" + strconv.Itoa(os.Getpid())} {
		t.Setenv("NOTIFY_SOCKET", socket)
		n, err := New()
		require.NoError(t, err)
		assert.Error(t, n.notify("READY=1"), "%s: no error without a listener", socket)
		conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, n.notify("READY=1"))
		buf := make([]byte, 64)
		size, err := conn.Read(buf)
		require.NoError(t, err, socket)
		assert.Equal(t, "READY=1", string(buf[:size]), socket)
	}
}

type fakeService struct {
	hung   atomic.Bool
	status atomic.Value
}

func (s *fakeService) StatusLine() string { return s.status.Load().(string) }

func (s *fakeService) CheckLoop(ctx context.Context) error {
	if s.hung.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ping = "WATCHDOG=1"
		sent := make(chan string, 100)
		n := &Notifier{watchdog: 3 * time.Second, notify: func(state string) error { sent <- state; return nil }}
		expect := func(after time.Duration, want ...string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			var got []string
			for len(sent) > 0 {
				got = append(got, <-sent)
			}
			assert.Equal(t, want, got)
		}
		var s fakeService
		s.status.Store("standby\nMAINPID=1")
		ctx, cancel := context.WithCancel(t.Context())
		go n.Run(ctx, &s, hclog.NewNullLogger())
		expect(0, "READY=1\nSTATUS=standby MAINPID=1\nMAINPID="+strconv.Itoa(os.Getpid()), ping)
		expect(3*time.Second, ping, ping, ping)
		s.status.Store("leading")
		expect(time.Second, "STATUS=leading", ping)
		s.hung.Store(true)
		expect(3500 * time.Millisecond)
		s.hung.Store(false)
		time.Sleep(time.Second)
		synctest.Wait()
		assert.NotEmpty(t, sent, "no ping after the service recovered")
		for len(sent) > 0 {
			<-sent
		}
		cancel()
		expect(0, "STOPPING=1\nSTATUS=stopping")
	})
}
