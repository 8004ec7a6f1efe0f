package resolve

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNamesNeverWaitForANameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer atomic.Value
		var queries atomic.Int32
		n := &Names{Query: func(ctx context.Context, _ netip.Addr) ([]string, error) {
			queries.Add(1)
			switch name := answer.Load().(string); name {
			case "dead":
				<-ctx.Done()
				return nil, ctx.Err()
			case "":
				return nil, &net.DNSError{IsNotFound: true}
			default:
				return []string{name}, nil
			}
		}}
		for _, step := range []struct{ answer, want string }{
			{"dead", ""}, {"w1.example.com.", "w1.example.com"}, {"dead", "w1.example.com"}, {"w2", "w2"}, {"", ""},
		} {
			answer.Store(step.answer)
			queries.Store(0)
			began := time.Now()
			for range 3 {
				n.Update(t.Context(), map[string]int64{"[2001:db8::1]": 1, "named": 1})
				synctest.Wait()
			}
			assert.Equal(t, step.want, n.Of("[2001:db8::1]", 1), "%+v", step)
			assert.EqualValues(t, 1, queries.Load(), "%+v", step)
			assert.Zero(t, time.Since(began), "%+v", step)
			time.Sleep(nameLifetime)
		}
		n.Update(t.Context(), nil)
		assert.Empty(t, n.known, "still remembered")
	})
}

func TestNameOfAnEarlierVersionIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const host = "192.0.2.1"
		answers := make(chan string)
		n := &Names{Query: func(ctx context.Context, _ netip.Addr) ([]string, error) {
			select {
			case name := <-answers:
				return []string{name}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}}
		update := func(version int64) {
			n.Update(t.Context(), map[string]int64{host: version})
			synctest.Wait()
		}
		answer := func(name string) {
			answers <- name
			synctest.Wait()
		}
		update(1)
		update(2)
		answer("first")
		assert.Empty(t, n.Of(host, 2), "after a lookup that began before version 2")
		update(2)
		answer("second")
		assert.Equal(t, "second", n.Of(host, 2))
		update(3)
		time.Sleep(lookupTimeout)
		synctest.Wait()
		assert.Empty(t, n.Of(host, 3), "after a lookup without an answer")
	})
}

// Debian maps the machine's name to 127.0.1.1, so without reverse DNS its real address has no name.
func TestOwnAddressHasTheMachinesName(t *testing.T) {
	machine, err := os.Hostname()
	require.NoError(t, err)
	own, err := net.InterfaceAddrs()
	require.NoError(t, err)
	want := map[string]string{"203.0.113.9": ""}
	for _, a := range own {
		ip := a.(*net.IPNet).IP
		if ip.IsLoopback() {
			want[ip.String()] = ""
		} else {
			want[ip.String()] = machine
		}
	}
	synctest.Test(t, func(t *testing.T) {
		n := &Names{Query: func(context.Context, netip.Addr) ([]string, error) {
			return nil, &net.DNSError{IsNotFound: true}
		}}
		all := map[string]int64{}
		for host := range want {
			all[host] = 1
		}
		n.Update(t.Context(), all)
		synctest.Wait()
		for host, name := range want {
			assert.Equal(t, name, n.Of(host, 1), "the name of %s", host)
		}
	})
}
