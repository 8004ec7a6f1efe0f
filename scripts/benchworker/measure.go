package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/scripts/benchmachine"
)

const (
	timeout = 2 * time.Minute
	pollGap = 2 * time.Millisecond
)

// sample holds the measurements of one worker process. Times are in milliseconds.
type sample struct {
	registered                     float64 // start of the process to its entry at the master
	running, configAsked, launched float64 // since the executor was granted
	atRegistration, idle, executor benchmachine.Usage
}

// measure starts a new raftmaster server, one worker and one executor.
func measure(
	ctx context.Context, spark realspark.Spark, kind realspark.WorkerKind, settle time.Duration,
) (s sample, err error) {
	err = realspark.WithTB("bench-worker", benchmachine.Logf, func(tb realspark.TB) error {
		c := realspark.NewCluster(tb, realspark.Options{Kind: realspark.KindRaft, Masters: 1, Spark: spark})
		master := c.StartMasters()
		began := time.Now()
		// Restore Spark's default heap size, which realspark reduces.
		w := c.StartWorker(realspark.WorkerOptions{
			Kind:   kind,
			Cores:  1,
			Memory: "1g",
			Env:    map[string]string{"SPARK_DAEMON_MEMORY": "1g"},
		})
		if err := waitRegistered(ctx, master, w); err != nil {
			return err
		}
		s.registered = ms(time.Since(began))
		s.atRegistration, err = benchmachine.UsageOf(w.PID())
		if err != nil {
			return err
		}
		s.idle, err = usageAfter(ctx, w.PID(), settle)
		if err != nil {
			return err
		}
		return s.withExecutor(ctx, c, w, spark, settle)
	})
	return s, err
}

func waitRegistered(ctx context.Context, master *realspark.Master, w *realspark.Worker) error {
	deadline := time.Now().Add(timeout)
	for {
		state, err := master.JSON()
		if err == nil {
			_, err = state.Worker(w.Host, "ALIVE")
			if err == nil {
				return nil
			}
		}
		if time.Now().After(deadline) || ctx.Err() != nil || !w.Running() {
			return fmt.Errorf("%s is not registered: %w", w.Name, errors.Join(err, ctx.Err()))
		}
		time.Sleep(pollGap)
	}
}

// withExecutor measures the start of one executor that runs no tasks.
func (s *sample) withExecutor(
	ctx context.Context, c *realspark.Cluster, w *realspark.Worker, spark realspark.Spark, settle time.Duration,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+settle)
	defer cancel()
	host := c.ClientHost(0)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	a, err := app.New(app.Config{Masters: []string{c.URL()}, Release: spark.Release, Host: host, Name: "bench-worker",
		MaxCores: 1, MemoryMB: 512,
		Dial: dialer.DialContext})
	if err != nil {
		return err
	}
	defer a.Close()
	if err := a.Start(ctx); err != nil {
		return err
	}
	list, err := a.Wait(ctx, func(list []app.Executor) bool {
		return len(list) == 1 && (list[0].Reached(app.StepHeartbeat) || list[0].Failure != nil)
	})
	if err != nil {
		return err
	}
	e := list[0]
	if e.Failure != nil {
		return fmt.Errorf("the executor failed: %+v", *e.Failure)
	}
	since := func(step app.Step) float64 { return ms(e.Times[step].Sub(e.Times[app.StepGranted])) }
	s.running = since(app.StepRunning)
	s.configAsked = since(app.StepConfigAsked)
	s.launched = since(app.StepLaunched)
	s.executor, err = usageAfter(ctx, w.PID(), settle)
	if err != nil {
		return err
	}
	return a.Stop(ctx)
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// usageAfter waits for settle and reads the resource usage of a process.
func usageAfter(ctx context.Context, pid int, settle time.Duration) (benchmachine.Usage, error) {
	select {
	case <-ctx.Done():
		return benchmachine.Usage{}, ctx.Err()
	case <-time.After(settle):
		return benchmachine.UsageOf(pid)
	}
}
