package main

import (
	"context"
	"fmt"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

const (
	// baselineWorkers is the size of the cluster with which the large one is compared.
	baselineWorkers = 100
	// shortAppExecutors is the number of executors of each application that finishes.
	shortAppExecutors = 4
)

// finishRates measures the finished applications per second in a small and in a large cluster.
func finishRates(ctx context.Context, o options, report *Report) error {
	out := &report.Scale
	out.Workers = o.workers
	for _, workers := range []int{baselineWorkers, o.workers} {
		r, err := finishRate(ctx, o, workers)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s, %d workers", r.Name, workers)
		note := fmt.Sprintf("%d in %.1f s, of %d executors each", r.Count, r.Seconds, shortAppExecutors)
		if r.Master != nil {
			note += fmt.Sprintf("; leader: %.2f ms of CPU each", r.Master.EachMicros/1000)
		}
		out.Figures = append(out.Figures, ScaleFact{Name: name, Value: r.PerSecond, Unit: "1/s", Note: note})
	}
	out.Figures[1].Floor = out.Figures[0].Value / 2
	return nil
}

// finishRate runs short applications on a new cluster with the given number of workers.
func finishRate(ctx context.Context, o options, workers int) (*load.Result, error) {
	var report *load.Report
	err := withCluster(o, realspark.Options{Kind: realspark.KindRaft}, func(c *realspark.Cluster) (err error) {
		c.StartMasters()
		report, err = runLoad(ctx, c, load.Config{
			Workers:   workers,
			Executors: shortAppExecutors,
			Phases:    []load.Phase{load.PhaseWorkers, load.PhaseFinish},
			Window:    512,
			AppWindow: 16,
			Duration:  o.duration,
			Timeout:   10 * time.Minute,
			After: func(p load.Phase) error {
				if p != load.PhaseWorkers {
					return nil
				}
				// Reading their releases is the last cost of the workers' start.
				hasRelease := func(w adminapi.Worker) bool { return w.SparkVersion != "" }
				return awaitWorkers(ctx, c.WaitLeader(), time.Second, hasRelease)
			},
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return report.Find(load.FinishedApps), nil
}
