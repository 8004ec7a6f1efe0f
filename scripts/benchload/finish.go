package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// onlyFinish is the value of --only that selects finishRates.
	onlyFinish = "finish"
	// baselineWorkers is the size of the cluster with which the large one is compared.
	baselineWorkers = 100
	// shortAppExecutors is the number of executors of each application that finishes.
	shortAppExecutors = 4
)

// finishRates measures the finished applications per second in a small and in a large cluster.
func finishRates(ctx context.Context, o options) ([]ScaleFact, error) {
	var facts []ScaleFact
	for _, workers := range []int{baselineWorkers, o.scaleWorkers} {
		r, err := finishRate(ctx, o, workers)
		if err != nil {
			return facts, err
		}
		name := fmt.Sprintf("%s, %d workers", r.Name, workers)
		note := fmt.Sprintf("%d in %.1f s, of %d executors each", r.Count, r.Seconds, shortAppExecutors)
		if r.Master != nil {
			note += fmt.Sprintf("; leader: %.2f ms of CPU each", r.Master.EachMicros/1000)
		}
		facts = append(facts, ScaleFact{Name: name, Value: r.PerSecond, Unit: "1/s", Note: note})
	}
	facts[1].Floor = facts[0].Value / 2
	return facts, nil
}

// finishRate runs short applications on a new cluster with the given number of workers.
func finishRate(ctx context.Context, o options, workers int) (*load.Result, error) {
	var report *load.Report
	err := realspark.WithTB("bench-finish", benchmachine.Logf, func(tb realspark.TB) (err error) {
		c := startMasters(tb, o, realspark.KindRaft, realspark.Spark{})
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
				return awaitReleases(ctx, c.WaitLeader())
			},
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return report.Find(load.FinishedApps), nil
}

// awaitReleases waits until the leader has read the release of every worker, which is the last cost of their start.
func awaitReleases(ctx context.Context, leader *realspark.Master) error {
	for began := time.Now(); ; {
		workers, err := leader.Workers() // On a busy machine, so long a list can time out.
		if err == nil && !slices.ContainsFunc(workers, func(w adminapi.Worker) bool { return w.SparkVersion == "" }) {
			return nil
		}
		if time.Since(began) > restartTime {
			return errors.Join(errors.New("the releases of some workers stayed unknown"), err)
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
