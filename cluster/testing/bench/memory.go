package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testpeer"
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
func memoryWithFleet(ctx context.Context, o options) (Memory, error) {
	result := Memory{Workers: o.workers}
	if err := raiseFileLimit(4*o.workers + 200); err != nil {
		return result, err
	}
	err := withCluster(o, realspark.Options{Kind: realspark.KindRaft, Masters: 1}, func(c *realspark.Cluster) error {
		leader := c.StartMasters()
		idle, err := usageOf(leader.Process().PID())
		if err != nil {
			return err
		}
		result.IdleMB = idle.AnonMB
		fleet, err := testpeer.NewFleet(testpeer.FleetConfig{
			N: o.workers,
			Worker: testpeer.WorkerConfig{Common: testpeer.Common{
				Masters: []frame.Address{leader.RPCAddress()}}},
			Net:  200 + os.Getpid()%50,
			Ramp: 2 * time.Second,
		})
		if err != nil {
			return err
		}
		defer fleet.Close()
		if err := fleet.WaitRegistered(timeout); err != nil {
			return err
		}
		state, err := leader.JSON()
		if err != nil {
			return err
		}
		if state.AliveWorkers != o.workers {
			return fmt.Errorf("the master lists %d ALIVE workers", state.AliveWorkers)
		}
		seconds := 60
		if o.quick {
			seconds = 1
		}
		for range seconds {
			now, err := usageAfter(ctx, leader.Process().PID(), time.Second)
			if err != nil {
				return err
			}
			result.RssAnonMB = max(result.RssAnonMB, now.AnonMB)
		}
		return nil
	})
	return result, err
}
