package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/testing/realspark"
)

// sample holds the measurements of one worker process. Times are in milliseconds.
type sample struct {
	registered                     float64 // start of the process to its entry at the master
	running, configAsked, launched float64 // since the executor was granted
	atRegistration, idle, executor Usage
}

var workerMetrics = []struct {
	name, unit string
	value      func(s sample) float64
}{
	{"start to registered", "ms", func(s sample) float64 { return s.registered }},
	{"resident memory after registration", "MiB", func(s sample) float64 { return s.idle.RSSMB }},
	{"anonymous memory after registration", "MiB", func(s sample) float64 { return s.idle.AnonMB }},
	{"resident memory with one idle executor", "MiB", func(s sample) float64 { return s.executor.RSSMB }},
	{"anonymous memory with one idle executor", "MiB", func(s sample) float64 { return s.executor.AnonMB }},
	{"grant to RUNNING", "ms", func(s sample) float64 { return s.running }},
	{"grant to the executor's first request", "ms", func(s sample) float64 { return s.configAsked }},
	{"grant to registered with its driver", "ms", func(s sample) float64 { return s.launched }},
	{"CPU until registered", "ms", func(s sample) float64 { return s.atRegistration.CPUMS }},
	{"CPU in total", "ms", func(s sample) float64 { return s.executor.CPUMS }},
}

// WorkerResult compares both workers on one metric and Spark release.
type WorkerResult struct {
	Release     string    `json:"release"`
	Metric      string    `json:"metric"`
	Unit        string    `json:"unit"`
	Ours        float64   `json:"raftmaster_median"`
	Spark       float64   `json:"spark_median"`
	OursSeries  []float64 `json:"raftmaster"`
	SparkSeries []float64 `json:"spark"`
}

// compareWorkers measures both workers in each round and alternates which goes first.
func compareWorkers(ctx context.Context, o options, r *Report) error {
	for release := range strings.FieldsSeq(o.release) {
		spark, err := realspark.Install(ctx, release, logf)
		if err != nil {
			return err
		}
		results := map[realspark.WorkerKind]series{realspark.WorkerRaft: {}, realspark.WorkerSpark: {}}
		kinds := []realspark.WorkerKind{realspark.WorkerRaft, realspark.WorkerSpark}
		for round := range o.rounds {
			for _, kind := range kinds {
				logf("round %d of %d: %s worker, Spark %s", round+1, o.rounds, kind, release)
				s, err := measureWorker(ctx, o, spark, kind)
				if err != nil {
					return fmt.Errorf("%s worker, Spark %s: %w", kind, release, err)
				}
				for _, m := range workerMetrics {
					results[kind][m.name] = append(results[kind][m.name], m.value(s))
				}
			}
			slices.Reverse(kinds)
		}
		for _, m := range workerMetrics {
			ours, theirs := results[realspark.WorkerRaft][m.name], results[realspark.WorkerSpark][m.name]
			r.Results = append(r.Results, WorkerResult{Release: release, Metric: m.name, Unit: m.unit,
				Ours: median(ours), Spark: median(theirs), OursSeries: ours, SparkSeries: theirs})
		}
	}
	return nil
}

func (r *Report) printWorkers(w io.Writer) {
	fmt.Fprintln(w, "RELEASE\tMETRIC\tRAFTMASTER\tSPARK\tUNIT\tROUNDS (RAFTMASTER; SPARK)")
	for _, x := range r.Results {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s; %s\n",
			x.Release, x.Metric, format(x.Ours), format(x.Spark), x.Unit,
			format(x.OursSeries...), format(x.SparkSeries...))
	}
}

// measureWorker starts a new raftmaster server, one worker and one executor.
func measureWorker(
	ctx context.Context, o options, spark realspark.Spark, kind realspark.WorkerKind,
) (s sample, err error) {
	opts := realspark.Options{Kind: realspark.KindRaft, Masters: 1, Spark: spark}
	err = withCluster(o, opts, func(c *realspark.Cluster) error {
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
		s.atRegistration, err = usageOf(w.PID())
		if err != nil {
			return err
		}
		s.idle, err = usageAfter(ctx, w.PID(), o.settle)
		if err != nil {
			return err
		}
		return s.withExecutor(ctx, c, w, spark, o.settle)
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
		time.Sleep(pollPause)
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
