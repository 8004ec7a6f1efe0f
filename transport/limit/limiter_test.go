package limit

import (
	"errors"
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
				if ok == isClosed(conn) {
					t.Errorf("connection %d: admitted = %v, closed = %v", i, ok, isClosed(conn))
				}
				conn.SetIdle(!slices.Contains(tc.active, i))
				conns = append(conns, conn)
			}
			for i, conn := range conns {
				if want := slices.Contains(tc.closed, i); isClosed(conn) != want {
					t.Errorf("connection %d: closed = %v, want %v", i, !want, want)
				}
			}
			if drops != len(tc.closed) || l.Len() != len(conns)-drops {
				t.Errorf("%d dropped and %d open, want %d dropped", drops, l.Len(), len(tc.closed))
			}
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
	if isClosed(first) || !isClosed(second) {
		t.Errorf("closed: first %v, second %v; want only the second", isClosed(first), isClosed(second))
	}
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
	if !isClosed(first) || isClosed(second) || isClosed(late) || l.Len() != 6 {
		t.Errorf("closed: %t, %t, %t; want only the first", isClosed(first), isClosed(second), isClosed(late))
	}
}

func TestPoolEvictsUntilAReservationFits(t *testing.T) {
	p, evicted := NewPool(100, 0), 0
	for range 10 {
		p.Reserve("flood", Idle, func() { evicted++ }).Grow(10)
	}
	c := p.Reserve("other", Idle, func() { t.Error("the smaller holder was evicted") })
	if !c.Grow(25) || evicted != 3 || p.Used() != 95 {
		t.Fatalf("%d evicted and %d used, want 3 and 95", evicted, p.Used())
	}
	if c.Shrink(5); p.Used() != 90 {
		t.Errorf("%d used after Shrink, want 90", p.Used())
	}
	if c.Grow(60) || c.Grow(1) || evicted != 3 || p.Used() != 70 {
		t.Errorf("the largest holder displaced another: %d evicted, %d used", evicted, p.Used())
	}
}

func TestMoveAndRelease(t *testing.T) {
	from, to := New(Config{Max: 1}), New(Config{Max: 1})
	c, _ := from.Admit(&fakeConn{ip: "10.0.0.1"})
	if !to.AdmitAs(c, "node1", false) || from.Len() != 0 || to.Len() != 1 {
		t.Fatalf("after the move: %d and %d open, want 0 and 1", from.Len(), to.Len())
	}
	c.Release()
	c.SetIdle(true)
	to.Admit(&fakeConn{ip: "10.0.0.2"})
	if isClosed(c) {
		t.Error("a released connection was evicted")
	}
	_ = c.Close()
	if from.AdmitAs(c, "node1", false) || from.Len() != 0 || to.Len() != 1 {
		t.Errorf("after Close: %d and %d open, want 0 and 1", from.Len(), to.Len())
	}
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
		if l.Len() != 0 || len(l.pool.holders) != 0 {
			t.Errorf("left over: %d open, %d keys", l.Len(), len(l.pool.holders))
		}
	}
}

func TestListenerSkipsRejectedConnections(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := New(Config{Max: 1}).Listener(inner)
	dial := func() net.Conn {
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	dial()
	first, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	first.(*Conn).SetIdle(false)

	accepted := make(chan error, 1)
	go func() {
		_, err := ln.Accept()
		accepted <- err
	}()
	second := dial()
	_ = second.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := second.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read on the rejected connection: %v, want EOF", err)
	}
	_ = ln.Close()
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept: %v, want net.ErrClosed", err)
	}
}

func TestResolve(t *testing.T) {
	got := Resolve(t.Context(), []string{"127.5.5.1", "::1", "::ffff:10.0.0.1", "localhost", "invalid..name"})
	for _, want := range []string{"127.5.5.1", "::1", "10.0.0.1", "127.0.0.1"} {
		if !slices.Contains(got, want) {
			t.Errorf("Resolve = %v, want it to contain %s", got, want)
		}
	}
}

func TestOpenFiles(t *testing.T) {
	var out strings.Builder
	log := hclog.New(&hclog.LoggerOptions{Output: &out})
	if got := OpenFiles(log, 8); got != 8 || out.Len() != 0 {
		t.Errorf("OpenFiles(8) = %d, logged %q", got, out.String())
	}
	if got := OpenFiles(log, math.MaxInt); got == math.MaxInt || !strings.Contains(out.String(), "LimitNOFILE") {
		t.Errorf("OpenFiles(MaxInt) = %d, logged %q", got, out.String())
	}
}
