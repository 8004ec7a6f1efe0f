package main

import (
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// behindBalancer returns a shell that reaches the masters only through a balancer. It sends request n, counted from 0,
// to the master pick(n).
func behindBalancer(t *testing.T, pick func(n int) int) (fakeCluster, shell) {
	c, _ := newFakeCluster(t)
	for _, m := range c {
		m.server.Close()
	}
	var requests atomic.Int64
	return c, at(t, serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		c[pick(int(requests.Add(1))-1)].server.Config.Handler.ServeHTTP(w, r)
	}))
}

func TestBalancerOverAllMastersIsNamed(t *testing.T) {
	t.Parallel()
	save := "snapshot save --from leader " + filepath.Join(t.TempDir(), "state")
	for line, code := range map[string]ctl.ExitCode{
		"apps":                    ctl.ExitNoLeader,
		"peers -o json":           ctl.ExitNoLeader,
		save:                      ctl.ExitNoLeader,
		"hash":                    ctl.ExitUnhealthy,
		"log-level debug":         ctl.ExitRefused,
		"drill kill-leader --yes": ctl.ExitRefused,
	} {
		for first := range 3 {
			_, sh := behindBalancer(t, func(n int) int { return (first + n) % 3 })
			sh.run(line).expect(code, "is a load balancer", "a:7077, b:7077, c:7077", "--endpoints", "/leader").
				lacks("no leader", "lost leadership")
		}
	}
}

func TestBalancerDoesNotHideALostQuorum(t *testing.T) {
	t.Parallel()
	c, sh := behindBalancer(t, func(n int) int { return n % 3 })
	c.loseQuorum()
	sh.run("status").expect(ctl.ExitNoLeader, "the cluster has no leader", "is a load balancer")
}

func TestWatchProbesABalancerOnce(t *testing.T) {
	t.Parallel()
	requestsFor := func(refreshes string) int64 {
		var requests atomic.Int64
		c, sh := behindBalancer(t, func(n int) int {
			requests.Add(1)
			return n % 3
		})
		c.loseQuorum()
		sh.run("status --watch=100ms --count "+refreshes).expect(ctl.ExitNoLeader, "is a load balancer")
		return requests.Load()
	}
	require.Equal(t, requestsFor("1")+2, requestsFor("3"))
}

func TestBalancerThatFollowsTheLeaderIsNotBlamed(t *testing.T) {
	t.Parallel()
	const lag = 5 // requests that still go to the old leader
	c, sh := behindBalancer(t, func(n int) int { return min(n/lag, 1) })
	c.elect(1)
	sh.run("apps").expect(ctl.ExitNoLeader).lacks("balancer")
	sh.run("apps").ok("answered by b:7077", adminapi.StateAlive).lacks("balancer")
	sh.run("log-level debug --node b:7077").ok().lacks("balancer")
}
