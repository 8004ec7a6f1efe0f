package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
	"raftmaster/transport/adminapi"
)

const (
	pollPause    = 2 * time.Millisecond
	roundTimeout = 60 * time.Second
	// settle lets the cluster become idle between rounds.
	settle = 500 * time.Millisecond
)

// client reuses connections, because dialling for each poll would load the machine being measured.
var client = &http.Client{Timeout: 500 * time.Millisecond}

// failovers runs all rounds of one kind on one cluster.
func failovers(ctx context.Context, kind string, spark realspark.Spark, opts options) (Result, error) {
	result := Result{Kind: kind}
	err := realspark.WithTB("bench-"+kind, benchmachine.Logf, func(h realspark.TB) error {
		cluster := realspark.Options{Kind: realspark.KindRaft, Spark: spark}
		var net *netns.Network
		if kind == "cut-off" {
			var err error
			net, err = netns.New(3)
			if err != nil {
				return err
			}
			h.Cleanup(func() {
				if err := net.Remove(); err != nil {
					h.Logf("network clean-up: %v", err)
				}
			})
			cluster.Subnet = net.Subnet
			cluster.MasterPrefix = net.Prefix
		}
		c := realspark.NewCluster(h, cluster)
		leader := c.StartMasters()
		c.StartWorkers(2, realspark.WorkerOptions{})
		app := c.StartApp(realspark.AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		app.Run(4, 0.05) // both executors are up
		var leaders, attached []time.Duration
		for round := range opts.warmups + opts.rounds {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			time.Sleep(settle)
			next, toLeader, toAttached, err := failover(c, net, kind, leader)
			if err != nil {
				return fmt.Errorf("round %d: %w", round+1, err)
			}
			restoreLeader(h, net, kind, leader, next)
			leader = next
			if round >= opts.warmups {
				leaders = append(leaders, toLeader)
				attached = append(attached, toAttached)
			}
		}
		app.Run(4, 0.05) // the application survived all failovers
		app.Finish()
		result.Leader = figures(leaders)
		result.Attached = figures(attached)
		return nil
	})
	return result, err
}

// failover fails the leader. It returns the new leader, the time until its election and the time until all peers
// re-attached.
func failover(
	c *realspark.Cluster, net *netns.Network, kind string, leader *realspark.Master,
) (next *realspark.Master, toLeader, toAttached time.Duration, err error) {
	others := c.Standbys(leader)
	for _, m := range others { // open the connections before the clock starts
		if _, err := status(m); err != nil {
			return nil, 0, 0, err
		}
	}
	began := time.Now()
	if err := failLeader(net, kind, leader); err != nil {
		return nil, 0, 0, err
	}
	next, err = firstLeader(others, began)
	if err != nil {
		return nil, 0, 0, err
	}
	toLeader = time.Since(began)
	for {
		err = allAttached(next)
		if err == nil {
			return next, toLeader, time.Since(began), nil
		}
		if time.Since(began) > roundTimeout {
			return nil, 0, 0, fmt.Errorf("not all attached within %v: %w", roundTimeout, err)
		}
		time.Sleep(pollPause)
	}
}

func failLeader(net *netns.Network, kind string, leader *realspark.Master) error {
	switch kind {
	case "SIGKILL":
		return leader.Process().Signal(syscall.SIGKILL)
	case "SIGTERM":
		return leader.Process().Signal(syscall.SIGTERM)
	case "SIGSTOP":
		return leader.Process().Signal(syscall.SIGSTOP)
	case "cut-off":
		return net.Cut(leader.Index())
	}
	return fmt.Errorf("unknown failure kind %q", kind)
}

// firstLeader polls the masters concurrently and returns the first that reports itself as leader.
func firstLeader(masters []*realspark.Master, began time.Time) (*realspark.Master, error) {
	var found atomic.Pointer[realspark.Master]
	var polls sync.WaitGroup
	for _, m := range masters {
		polls.Go(func() {
			for found.Load() == nil && time.Since(began) < roundTimeout {
				response, err := client.Get(m.WebURL() + "/leader")
				if err == nil {
					_, _ = io.Copy(io.Discard, response.Body) // drain the body to reuse the connection
					_ = response.Body.Close()
					if response.StatusCode == http.StatusOK {
						found.CompareAndSwap(nil, m)
						return
					}
				}
				time.Sleep(pollPause)
			}
		})
	}
	polls.Wait()
	if m := found.Load(); m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("no new leader within %v", roundTimeout)
}

// allAttached returns nil once the leader has finished its takeover and has all workers and executors.
func allAttached(m *realspark.Master) error {
	s, err := status(m)
	if err != nil {
		return err
	}
	if s.State != adminapi.StateAlive {
		return fmt.Errorf("%s is %s", m.Name(), s.State)
	}
	if s.Takeover != nil && len(s.Takeover.Awaited) > 0 {
		return fmt.Errorf("awaited: %+v", s.Takeover.Awaited)
	}
	if s.Counts.WorkersByState["ALIVE"] != 2 || s.Counts.AppsByState["RUNNING"] != 1 || s.Counts.Executors != 2 {
		return fmt.Errorf("counts %+v", s.Counts)
	}
	return nil
}

func status(m *realspark.Master) (s adminapi.Status, err error) {
	api := adminapi.Client{HTTP: client, Timeout: client.Timeout}
	err = api.Get(context.Background(), m.WebURL(), "/v1/status", &s)
	return s, err
}

// restoreLeader restores the old leader and waits until it has caught up as a follower.
func restoreLeader(h realspark.TB, net *netns.Network, kind string, old, next *realspark.Master) {
	switch kind {
	case "SIGKILL", "SIGTERM":
		realspark.Eventually(h, roundTimeout, "exit of "+old.Name(), func() error {
			if old.Running() {
				return errors.New("still running")
			}
			return nil
		})
		old.Start()
	case "SIGSTOP":
		old.Resume()
	case "cut-off":
		if err := net.Restore(old.Index()); err != nil {
			h.Fatalf("restore the network of %s: %v", old.Name(), err)
		}
	}
	realspark.Eventually(h, roundTimeout, old.Name()+" follows "+next.Name(), func() error {
		have, err := old.Status()
		if err != nil {
			return err
		}
		want, err := next.Status()
		if err != nil {
			return err
		}
		if have.State != adminapi.StateStandby || have.Term != want.Term || have.AppliedIndex < want.CommitIndex {
			return fmt.Errorf("%s at term %d, index %d; the leader at %d, %d", have.State, have.Term, have.AppliedIndex,
				want.Term, want.CommitIndex)
		}
		return nil
	})
}

// freshMaster measures the time from starting a new single master until it is ALIVE.
func freshMaster(ctx context.Context, opts options) (Figures, error) {
	var samples []time.Duration
	for round := range opts.warmups + opts.rounds {
		if ctx.Err() != nil {
			return Figures{}, ctx.Err()
		}
		err := realspark.WithTB("bench-fresh", benchmachine.Logf, func(h realspark.TB) error {
			c := realspark.NewCluster(h, realspark.Options{Kind: realspark.KindRaft, Masters: 1})
			if _, err := realspark.Binaries(); err != nil {
				return err
			}
			began := time.Now()
			c.Masters()[0].Start()
			if _, err := firstLeader(c.Masters(), began); err != nil {
				return err
			}
			if round >= opts.warmups {
				samples = append(samples, time.Since(began))
			}
			return nil
		})
		if err != nil {
			return Figures{}, err
		}
	}
	return figures(samples), nil
}
