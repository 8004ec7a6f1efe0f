package limit

import (
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type fakeConn struct {
	net.Conn
	ip     string
	closed atomic.Bool
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 4000} }

func (c *fakeConn) Close() error {
	c.closed.Store(true)
	return nil
}

func isClosed(c *Conn) bool { return c.NetConn().(*fakeConn).closed.Load() }

func TestEviction(t *testing.T) {
	const a, b, c, member = "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.9.0.1"
	exempt := []string{member}
	for _, tc := range []struct {
		name   string
		cfg    Config
		from   []string
		active []int // indexes into from
		closed []int
	}{
		{"below the caps", Config{Max: 3, MaxPerKey: 2}, []string{a, a, b}, nil, nil},
		{"total cap evicts the oldest", Config{Max: 2}, []string{a, b, c, a}, nil, []int{0, 1}},
		{"active is spared", Config{Max: 2}, []string{a, b, c}, []int{0}, []int{1}},
		{"all active rejects", Config{Max: 2}, []string{a, b, c}, []int{0, 1}, []int{2}},
		{"key cap evicts within the key", Config{Max: 9, MaxPerKey: 2}, []string{b, a, a, a}, nil, []int{1}},
		{"key cap rejects", Config{Max: 9, MaxPerKey: 1}, []string{b, a, a}, []int{1}, []int{2}},
		{"mapped IPv4 is one key", Config{Max: 9, MaxPerKey: 1}, []string{a, "::ffff:" + a}, nil, []int{0}},
		{"one address may use what is free", Config{Max: 9}, []string{a, a, a}, nil, nil},
		{"largest holder goes first", Config{Max: 3}, []string{a, b, b, c}, nil, []int{1}},
		{"a flood evicts itself", Config{Max: 3}, []string{a, b, b, b, b}, nil, []int{1, 2}},
		{"active gives way to a smaller holder", Config{Max: 3}, []string{a, a, b, c}, []int{0, 1, 2}, []int{0}},
		{"active holder cannot evict others", Config{Max: 3}, []string{a, a, b, a}, []int{0, 1}, []int{3}},
		{"exempt is spared", Config{Max: 2, Exempt: exempt}, []string{member, a, b}, nil, []int{1}},
		{"exempt is not displaced", Config{Max: 1, Exempt: exempt}, []string{member, a}, nil, []int{1}},
		{"exempt evicts exempt", Config{Max: 1, Exempt: exempt}, []string{member, member}, nil, []int{0}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			drops := 0
			tc.cfg.OnDrop = func(net.Conn) { drops++ }
			l := New(tc.cfg)
			var conns []*Conn
			for i, ip := range tc.from {
				conn, ok := l.Admit(&fakeConn{ip: ip})
				assert.Equal(t, !ok, isClosed(conn), "connection %d should be closed exactly if it is refused", i)
				conn.SetIdle(!slices.Contains(tc.active, i))
				conns = append(conns, conn)
			}
			for i, conn := range conns {
				want := slices.Contains(tc.closed, i)
				assert.Equal(t, want, isClosed(conn), "whether connection %d is closed", i)
			}
			assert.Equal(t, len(tc.closed), drops)
			assert.Equal(t, len(conns)-drops, l.Len())
		})
	}
}

func TestSetIdleMakesConnectionLastCandidate(t *testing.T) {
	l := New(Config{Max: 2})
	first, _ := l.Admit(&fakeConn{ip: "10.0.0.1"})
	second, _ := l.Admit(&fakeConn{ip: "10.0.0.2"})
	first.SetIdle(false)
	first.SetIdle(true)
	l.Admit(&fakeConn{ip: "10.0.0.3"})
	assert.False(t, isClosed(first), "the first connection was closed")
	assert.True(t, isClosed(second), "the second connection is still open")
}

func TestPinnedConnectionsAreNeitherEvictedNorHeldAgainstTheirAddress(t *testing.T) {
	l := New(Config{Max: 6})
	admit := func(ip string) *Conn { c, _ := l.Admit(&fakeConn{ip: ip}); return c }
	for range 4 {
		c := admit("10.0.0.1")
		c.Pin()
		c.SetIdle(true)
	}
	first, second, late := admit("10.0.0.2"), admit("10.0.0.2"), admit("10.0.0.1")
	assert.True(t, isClosed(first), "the first connection is still open")
	assert.False(t, isClosed(second), "the second connection was closed")
	assert.False(t, isClosed(late), "the late connection was closed")
	assert.Equal(t, 6, l.Len())
}

func TestPoolEvictsUntilAReservationFits(t *testing.T) {
	p, evicted := NewPool(100, 0), 0
	for range 10 {
		p.Reserve("flood", Idle, func() { evicted++ }).Grow(10)
	}
	c := p.Reserve("other", Idle, func() { t.Error("the smaller holder was evicted") })
	require.True(t, c.Grow(25), "the smaller holder could not grow")
	require.Equal(t, 3, evicted)
	require.Equal(t, 95, p.Used())
	c.Shrink(5)
	assert.Equal(t, 90, p.Used(), "used after Shrink")
	assert.False(t, c.Grow(60), "the largest holder displaced another")
	assert.False(t, c.Grow(1), "the largest holder displaced another")
	assert.Equal(t, 3, evicted)
	assert.Equal(t, 70, p.Used())
}

func TestMoveAndRelease(t *testing.T) {
	from, to := New(Config{Max: 1}), New(Config{Max: 1})
	c, _ := from.Admit(&fakeConn{ip: "10.0.0.1"})
	require.True(t, to.AdmitAs(c, "node1", false), "the move was refused")
	require.Zero(t, from.Len())
	require.Equal(t, 1, to.Len())
	c.Release()
	c.SetIdle(true)
	to.Admit(&fakeConn{ip: "10.0.0.2"})
	assert.False(t, isClosed(c), "a released connection was evicted")
	_ = c.Close()
	assert.False(t, from.AdmitAs(c, "node1", false), "a closed connection was admitted")
	assert.Zero(t, from.Len())
	assert.Equal(t, 1, to.Len())
}

func TestConcurrentUseLeaksNoSlot(t *testing.T) {
	from, to := New(Config{Max: 3, MaxPerKey: 2}), New(Config{Max: 2})
	var wg sync.WaitGroup
	for range 200 {
		wg.Go(func() {
			c, _ := from.Admit(&fakeConn{ip: "10.0.0.1"})
			wg.Go(func() { _ = c.Close() })
			to.AdmitAs(c, "node1", false)
			c.SetIdle(true)
		})
	}
	wg.Wait()
	for _, l := range []*Limiter{from, to} {
		assert.Zero(t, l.Len(), "left over")
		assert.Empty(t, l.pool.holders)
	}
}

func TestListenerSkipsRejectedConnections(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ln := New(Config{Max: 1}).Listener(inner)
	dial := func() net.Conn {
		c, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	dial()
	first, err := ln.Accept()
	require.NoError(t, err)
	defer first.Close()
	first.(*Conn).SetIdle(false)

	accepted := make(chan error, 1)
	go func() {
		_, err := ln.Accept()
		accepted <- err
	}()
	second := dial()
	_ = second.SetReadDeadline(time.Now().Add(time.Minute))
	_, err = second.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF, "read on the rejected connection")
	_ = ln.Close()
	assert.ErrorIs(t, <-accepted, net.ErrClosed, "Accept")
}

func TestResolve(t *testing.T) {
	got := Resolve(t.Context(), []string{"127.5.5.1", "::1", "::ffff:10.0.0.1", "localhost", "invalid..name"})
	for _, want := range []string{"127.5.5.1", "::1", "10.0.0.1", "127.0.0.1"} {
		assert.Contains(t, got, want, "Resolve")
	}
}

func TestOpenFiles(t *testing.T) {
	var out strings.Builder
	log := hclog.New(&hclog.LoggerOptions{Output: &out})
	assert.Equal(t, 8, OpenFiles(log, 8))
	assert.Empty(t, out.String())
	assert.NotEqual(t, math.MaxInt, OpenFiles(log, math.MaxInt), "OpenFiles(MaxInt)")
	assert.Contains(t, out.String(), "LimitNOFILE")
}
