package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

// settle lets the cluster become idle between rounds.
const settle = 500 * time.Millisecond

// FailoverReport is the result of the command failover.
type FailoverReport struct {
	Warmups    int              `json:"warmups"`
	Failovers  []FailoverResult `json:"failovers"`
	FreshAlive *Figures         `json:"fresh_single_master_alive_ms"`
	Memory     *Memory          `json:"memory"`
	LeftOut    []string         `json:"left_out"`
}

// FailoverResult holds the times for one kind of leader failure.
type FailoverResult struct {
	Kind     string  `json:"kind"`
	Leader   Figures `json:"new_leader_ms"`
	Attached Figures `json:"all_attached_ms"`
}

// client reuses connections, because dialling for each poll would load the machine being measured.
var client = &http.Client{Timeout: 500 * time.Millisecond}

// measureFailovers takes the measurements that --kinds names, at default settings. Times run from the signal or network
// cut to the first response that shows the new state.
func measureFailovers(ctx context.Context, o options, report *Report) error {
	report.FailoverReport = &FailoverReport{Warmups: o.warmups}
	spark, err := realspark.Install(ctx, o.release, logf)
	if err != nil {
		return err
	}
	for kind := range strings.SplitSeq(o.kinds, ",") {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		logf("%s", kind)
		if err := measureKind(ctx, report, kind, spark, o); err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

func measureKind(ctx context.Context, report *Report, kind string, spark realspark.Spark, o options) error {
	switch kind {
	case "fresh":
		f, err := freshMaster(ctx, o)
		report.FreshAlive = &f
		return err
	case "memory":
		m, err := memoryWithFleet(ctx, o)
		report.Memory = &m
		return err
	case "cut-off":
		if err := netns.Check(func(n *netns.Network) error { return n.Cut(0) }); err != nil {
			reason := "network namespaces need root and iproute2: " + err.Error()
			logf("LEFT OUT cut-off: %s", reason)
			report.LeftOut = append(report.LeftOut, "cut-off: "+reason)
			return nil
		}
	case "SIGKILL", "SIGSTOP", "SIGTERM":
	default:
		return errors.New("unknown kind")
	}
	r, err := failovers(ctx, kind, spark, o)
	if err == nil {
		report.Failovers = append(report.Failovers, r)
	}
	return err
}

func (r *Report) printFailovers(w io.Writer) {
	fmt.Fprintf(w, "Spark %s, %d rounds after %d warm-ups; times in ms\n\n", r.Spark, r.Rounds, r.Warmups)
	fmt.Fprintln(w, "FAILURE\tNEW LEADER, MEDIAN\tWORST\tALL RE-ATTACHED, MEDIAN\tWORST")
	for _, f := range r.Failovers {
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%.0f\t%.0f\n",
			f.Kind, f.Leader.Median, f.Leader.Worst, f.Attached.Median, f.Attached.Worst)
	}
	fmt.Fprintln(w)
	if f := r.FreshAlive; f != nil {
		fmt.Fprintf(w, "fresh single master ALIVE after\t%.0f ms (worst %.0f)\n", f.Median, f.Worst)
	}
	if r.Memory != nil {
		fmt.Fprintf(w, "RssAnon with %d workers\t%.1f MB\n", r.Memory.Workers, r.Memory.RssAnonMB)
	}
	for _, reason := range r.LeftOut {
		fmt.Fprintln(w, "!!!", reason)
	}
}

// failovers runs all rounds of one kind on one cluster.
func failovers(ctx context.Context, kind string, spark realspark.Spark, o options) (FailoverResult, error) {
	result := FailoverResult{Kind: kind}
	err := realspark.WithTB("bench-"+kind, logf, func(h realspark.TB) error {
		cluster := realspark.Options{Kind: realspark.KindRaft, Spark: spark, ParentDir: o.dir}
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
		for round := range o.warmups + o.rounds {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			time.Sleep(settle)
			next, toLeader, toAttached, err := failover(ctx, c, net, kind, leader)
			if err != nil {
				return fmt.Errorf("round %d: %w", round+1, err)
			}
			restoreLeader(h, net, kind, leader, next)
			leader = next
			if round >= o.warmups {
				leaders = append(leaders, toLeader)
				attached = append(attached, toAttached)
			}
		}
		app.Run(4, 0.05) // the application survived all failovers
		app.Finish()
		result.Leader = summarize(leaders)
		result.Attached = summarize(attached)
		return nil
	})
	return result, err
}

// failover fails the leader. It returns the new leader, the time until its election and the time until all peers
// re-attached.
func failover(
	ctx context.Context, c *realspark.Cluster, net *netns.Network, kind string, leader *realspark.Master,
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
	err = poll(ctx, pollPause, "all peers to re-attach", func() error { return allAttached(next) })
	return next, toLeader, time.Since(began), err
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
			for found.Load() == nil && time.Since(began) < timeout {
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
	return nil, fmt.Errorf("no new leader within %v", timeout)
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
		realspark.Eventually(h, timeout, "exit of "+old.Name(), func() error {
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
	realspark.Eventually(h, timeout, old.Name()+" follows "+next.Name(), func() error {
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
func freshMaster(ctx context.Context, o options) (Figures, error) {
	var samples []time.Duration
	for round := range o.warmups + o.rounds {
		if ctx.Err() != nil {
			return Figures{}, ctx.Err()
		}
		err := withCluster(o, realspark.Options{Kind: realspark.KindRaft, Masters: 1}, func(c *realspark.Cluster) error {
			if _, err := realspark.Binaries(); err != nil {
				return err
			}
			began := time.Now()
			c.Masters()[0].Start()
			if _, err := firstLeader(c.Masters(), began); err != nil {
				return err
			}
			if round >= o.warmups {
				samples = append(samples, time.Since(began))
			}
			return nil
		})
		if err != nil {
			return Figures{}, err
		}
	}
	return summarize(samples), nil
}
