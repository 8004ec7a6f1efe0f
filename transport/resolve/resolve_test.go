package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/sockerr"
)

var (
	here      = netip.MustParseAddr("127.0.0.1")
	elsewhere = netip.MustParseAddr("127.0.0.2")
)

// server is a name server that gives the same answer for every name.
type server struct {
	delay time.Duration
	addrs []netip.Addr // nil means that the name does not exist
}

var dead = server{delay: time.Hour}

func answers(addrs ...netip.Addr) server { return server{addrs: addrs} }

// servers behaves like the system's resolver.
type servers struct{ list atomic.Pointer[[]server] }

func (s *servers) set(list ...server) { s.list.Store(&list) }

func (s *servers) query(ctx context.Context, host string, skip int) ([]netip.Addr, error) {
	list := *s.list.Load()
	for _, next := range list[min(skip, len(list)):] {
		select {
		case <-time.After(min(next.delay, 5*time.Second)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if next.addrs != nil {
			return next.addrs, nil
		}
		if next.delay != dead.delay {
			return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
		}
	}
	return nil, &net.DNSError{Name: host, Err: "i/o timeout", IsTimeout: true}
}

func newResolver(list ...server) (*Resolver, *servers) {
	s := new(servers)
	s.set(list...)
	return &Resolver{Query: s.query}, s
}

func TestLookup(t *testing.T) {
	moved := answers(elsewhere)
	slow := server{3 * time.Second, moved.addrs}
	for name, c := range map[string]struct {
		servers    []server
		want, next netip.Addr // next is the result a minute later
		takes      time.Duration
		healthy    bool
	}{
		"moved":      {[]server{moved}, elsewhere, elsewhere, 0, true},
		"first dead": {[]server{dead, moved}, elsewhere, elsewhere, nextServerDelay, false},
		"two dead":   {[]server{dead, dead, moved}, elsewhere, elsewhere, 2 * nextServerDelay, false},
		"all dead":   {[]server{dead, dead}, here, here, patience, false},
		"not found":  {[]server{answers()}, here, here, 0, false},
		"slow":       {[]server{slow}, here, elsewhere, patience, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, s := newResolver(answers(here))
			expect := func(want netip.Addr) {
				t.Helper()
				if got, err := r.Lookup(t.Context(), "a"); !slices.Equal(got, []netip.Addr{want}) {
					t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
				}
			}
			expect(here)
			s.set(c.servers...)
			began := time.Now()
			expect(c.want)
			assert.Equal(t, c.takes, time.Since(began), name)
			time.Sleep(time.Minute)
			expect(c.next)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := r.Check(ctx, "a")
			assert.Equal(t, c.healthy, err == nil, "%s: Check: %v", name, err)
			time.Sleep(time.Minute)
		})
	}
}

func TestLookupOutlivesImpatientCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newResolver(server{3 * time.Second, []netip.Addr{here}})
		for _, succeeds := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err := r.Lookup(ctx, "a")
			cancel()
			assert.Equal(t, succeeds, err == nil, "error %v", err)
		}
	})
}

func TestSuggestionsAreLimitedAndReplaceNothing(t *testing.T) {
	r, _ := newResolver(answers())
	r.Suggest("a", here.String())
	r.Suggest("a", elsewhere.String())
	got, err := r.Lookup(t.Context(), "a")
	require.NoError(t, err)
	assert.Equal(t, []netip.Addr{here}, got)
	for i := range maxNames + 10 {
		r.Suggest(fmt.Sprint("h", i), here.String())
	}
	assert.Len(t, r.known, maxNames, "names remembered")
}

func TestDial(t *testing.T) {
	r, s := newResolver(answers(netip.IPv6Loopback(), here))
	ln, err := r.Listen(t.Context(), "a:0")
	require.NoError(t, err)
	defer ln.Close()
	address := fmt.Sprint("a:", ln.Addr().(*net.TCPAddr).Port)
	dial := func() error {
		c, err := Dialer{Resolver: r}.DialContext(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	}
	assert.NoError(t, dial(), "second address")
	s.set(answers(here))
	assert.NoError(t, dial(), "only address")
	s.set(answers())
	assert.NoError(t, dial(), "last known address")

	ln.Close()
	err = dial()
	require.Error(t, err, "a refusal at the last known address proves nothing")
	assert.NotErrorIs(t, err, sockerr.Refused)
	_, current, err := Dialer{Resolver: r}.DialOnce(t.Context(), "tcp", address)
	require.False(t, current, "DialOnce")
	assert.ErrorIs(t, err, sockerr.Refused)
	s.set(answers(here))
	assert.ErrorIs(t, dial(), sockerr.Refused, "closed port at the current address")
}

// Kubernetes removes the name of a deleted pod, and gives its address to another that listens on the same port.
func TestMustExistAvoidsAddressOfDeletedName(t *testing.T) {
	var failure atomic.Pointer[net.DNSError]
	r := &Resolver{Query: func(context.Context, string, int) ([]netip.Addr, error) { return nil, failure.Load() }}
	ln, err := r.Listen(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	r.Suggest("a", here.String())
	for _, deleted := range []bool{false, true} {
		failure.Store(&net.DNSError{IsNotFound: deleted, IsTemporary: !deleted})
		dialer := Dialer{Resolver: r, MustExist: true}
		c, err := dialer.DialContext(t.Context(), "tcp", fmt.Sprint("a:", ln.Addr().(*net.TCPAddr).Port))
		if err == nil {
			c.Close()
		}
		assert.Equal(t, deleted, err != nil, "name deleted: %t, error: %v", deleted, err)
	}
}

// The first dial cannot wait for a slow answer, but the later ones know it.
func TestMustExistRemembersSlowAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newResolver(server{delay: 3 * time.Second})
		r.Suggest("a", here.String())
		errDialed := errors.New("dialed")
		var dials int
		base := net.Dialer{Control: func(string, string, syscall.RawConn) error {
			dials++
			return errDialed
		}}
		dial := func() error {
			_, err := Dialer{Resolver: r, Base: base, MustExist: true}.DialContext(t.Context(), "tcp", "a:1")
			return err
		}
		for range 2 {
			err := dial()
			assert.Equal(t, 1, dials, "the old address was dialed %d times: %v", dials, err)
		}
		s.set(answers(here))
		assert.ErrorIs(t, dial(), errDialed, "after the name has returned")
		time.Sleep(time.Minute)
	})
}

func TestSkipServers(t *testing.T) {
	dial := skipServers(1, func(context.Context, string, string) (net.Conn, error) { return nil, nil })
	for _, server := range []string{"first", "first", "second", "first", "second"} {
		_, err := dial(t.Context(), "udp", server)
		assert.Equal(t, server == "first", err != nil, "%s: %v", server, err)
	}
}

// An IPv6 host has brackets in Spark's RPC addresses.
func TestAddressInBracketsIsNotLookedUp(t *testing.T) {
	r := &Resolver{Query: func(_ context.Context, host string, _ int) ([]netip.Addr, error) {
		return nil, &net.DNSError{Name: host, IsNotFound: true}
	}}
	assert.NoError(t, r.Confirm(t.Context(), "[fd00::1]", "fd00::1"))
	assert.NoError(t, r.Check(t.Context(), "[fd00::1]"))
	addrs, err := r.Lookup(t.Context(), "[fd00::1]")
	require.NoError(t, err)
	assert.Equal(t, []netip.Addr{netip.MustParseAddr("fd00::1")}, addrs)
}
