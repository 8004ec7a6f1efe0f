package portmux

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestIdleConnectionsDoNotLockOutClients(t *testing.T) {
	t.Parallel()
	const limit, idle = 8, 24
	m, got, logs := startWith(t, Handlers{MaxUnidentified: limit})
	oldest := dial(t, m)
	for range idle - 1 {
		dial(t, m)
	}
	send(t, dial(t, m), Magic, 1)
	assert.Equal(t, "internal", (<-got).kind)
	_, err := oldest.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF, "read on the oldest connection")
	assert.Equal(t, uint64(idle+1-limit), m.Dropped())
	assert.Equal(t, 1, strings.Count(logs.String(), "too many unidentified connections"), "log lines about the limit")
}

func TestIdentifiedConnectionsAreNotEvicted(t *testing.T) {
	t.Parallel()
	m, got, _ := startWith(t, Handlers{MaxUnidentified: 2})
	early := dial(t, m)
	_, err := early.Write([]byte{0})
	require.NoError(t, err)
	eventually(t, "identification", func() bool { return m.openConns() == 1 && m.unidentified.Len() == 0 })
	for range 5 {
		dial(t, m)
	}
	eventually(t, "three evictions", func() bool { return m.Dropped() == 3 })
	send(t, early, []byte("more")...)
	assert.Equal(t, "\x00more", string((<-got).data))
}

func TestExemptAddressesAreEvictedLast(t *testing.T) {
	t.Parallel()
	m, got, _ := startWith(t, Handlers{MaxUnidentified: 1, Exempt: []string{"127.0.0.1"}})
	member := dial(t, m)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Timeout: time.Minute}
	other, err := dialer.Dial("tcp", m.Addr().String())
	require.NoError(t, err)
	defer other.Close()
	eventually(t, "a rejection", func() bool { return m.Dropped() == 1 })
	send(t, member, Magic)
	assert.Equal(t, "internal", (<-got).kind)
}

// Spark's RPC needs the raw connection to check the leader's lease before each write system call.
func TestConnectionsImplementSyscallConn(t *testing.T) {
	t.Parallel()
	result := make(chan error, 1)
	m := Serve(listen(t), Handlers{Spark: func(nc net.Conn) {
		_, err := nc.(syscall.Conn).SyscallConn()
		result <- errors.Join(err, nc.Close())
	}}, hclog.NewNullLogger())
	defer m.Close()
	send(t, dial(t, m), 0)
	assert.NoError(t, <-result)
}
