package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/scripts/benchmachine"
	"raftmaster/transport/spark/frame"
)

// Memory is the resident anonymous memory of one master with many workers.
type Memory struct {
	Workers   int     `json:"workers"`
	IdleMB    float64 `json:"rss_anon_without_workers_mb"`
	RssAnonMB float64 `json:"rss_anon_mb"` // the maximum during a minute of heartbeats
}

// memoryWithFleet registers the workers at one master, lets them send heartbeats
// for a minute, and reads RssAnon of the master's process once a second.
func memoryWithFleet(ctx context.Context, opts options) (Memory, error) {
	result := Memory{Workers: opts.fleet}
	if err := benchmachine.RaiseFileLimit(4*opts.fleet + 200); err != nil {
		return result, err
	}
	err := realspark.WithTB("bench-memory", benchmachine.Logf, func(h realspark.TB) (err error) {
		c := realspark.NewCluster(h, realspark.Options{Kind: realspark.KindRaft, Masters: 1})
		leader := c.StartMasters()
		result.IdleMB, err = rssAnonMB(leader.Process().PID())
		if err != nil {
			return err
		}
		fleet, err := testpeer.NewFleet(testpeer.FleetConfig{
			N: opts.fleet,
			Worker: testpeer.WorkerConfig{Common: testpeer.Common{
				Masters: []frame.Address{{Host: leader.Host, Port: 7077}}}},
			Net:  200 + os.Getpid()%50,
			Ramp: 2 * time.Second,
		})
		if err != nil {
			return err
		}
		defer fleet.Close()
		if err := fleet.WaitRegistered(2 * time.Minute); err != nil {
			return err
		}
		state, err := leader.JSON()
		if err != nil {
			return err
		}
		if state.AliveWorkers != opts.fleet {
			return fmt.Errorf("the master lists %d ALIVE workers", state.AliveWorkers)
		}
		for range 60 {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(time.Second):
			}
			now, err := rssAnonMB(leader.Process().PID())
			if err != nil {
				return err
			}
			result.RssAnonMB = max(result.RssAnonMB, now)
		}
		return nil
	})
	return result, err
}

func rssAnonMB(pid int) (float64, error) {
	usage, err := benchmachine.UsageOf(pid)
	return usage.AnonMB, err
}
