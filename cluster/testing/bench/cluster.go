package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// timeout limits each wait for a cluster.
	timeout = 2 * time.Minute
	// pollPause is the resolution of the times that are measured by polling a small cluster.
	pollPause = 2 * time.Millisecond
)

// withCluster calls f with a cluster that is not started yet, and then stops and removes the cluster.
func withCluster(o options, opts realspark.Options, f func(*realspark.Cluster) error) error {
	opts.ParentDir = o.dir
	return realspark.WithTB("bench", logf, func(tb realspark.TB) error { return f(realspark.NewCluster(tb, opts)) })
}

// poll calls check until it returns nil. After timeout, or when ctx is done, it returns the last error.
func poll(ctx context.Context, interval time.Duration, what string, check func() error) error {
	var err error
	done := func() bool {
		err = check()
		return err == nil
	}
	if wait.Until(ctx, timeout, interval, done) {
		return nil
	}
	return fmt.Errorf("wait for %s: %w", what, errors.Join(err, ctx.Err()))
}

// awaitWorkers waits until ready is true of every worker that the leader lists.
func awaitWorkers(
	ctx context.Context, leader *realspark.Master, interval time.Duration, ready func(adminapi.Worker) bool,
) error {
	return poll(ctx, interval, "the workers", func() error {
		workers, err := leader.Workers() // On a busy machine, so long a list can time out.
		for _, w := range workers {
			if !ready(w) {
				return fmt.Errorf("%s has the release %q and the note %q", w.ID, w.SparkVersion, w.Note)
			}
		}
		return err
	})
}

// runLoad runs cfg against the cluster and logs the errors that did not stop the run, except the expected ones.
func runLoad(ctx context.Context, c *realspark.Cluster, cfg load.Config, expected ...string) (*load.Report, error) {
	leader := c.WaitLeader()
	cfg.PID = leader.Process().PID()
	cfg.Progress = progressLine()
	for _, m := range c.Masters() {
		cfg.Masters = append(cfg.Masters, m.RPCAddress())
	}
	for _, m := range c.Standbys(leader) {
		cfg.Others = append(cfg.Others, m.Process().PID())
	}
	report, err := load.Run(ctx, cfg)
	if report != nil {
		for kind, n := range report.Errors {
			if !slices.Contains(expected, kind) {
				logf("!!! %s: %d times", kind, n)
			}
		}
	}
	return report, err
}
