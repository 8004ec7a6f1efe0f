package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/wait"
)

const (
	submitClients = 32
	// rampUp is how long the clients submit before the first measurement.
	rampUp = time.Second

	createRequest = `{"action": "CreateSubmissionRequest", "clientSparkVersion": "4.3.0", "mainClass": "Main",
		"appResource": "file:/job.jar", "appArgs": [], "environmentVariables": {},
		"sparkProperties": {"spark.app.name": "queued"}}`
)

// queueRun is the state of the command queue.
type queueRun struct {
	leader    *realspark.Master
	common    testpeer.Common
	submitted atomic.Int64
}

// measureQueue times registrations behind a queue of drivers, first alone and then while clients go on submitting.
func measureQueue(ctx context.Context, o options, r *Report) error {
	// With the default budget, the clients would soon be refused.
	opts := realspark.Options{Kind: realspark.KindRaft, Conf: map[string]string{fsm.BudgetSetting: "2g"}}
	return withCluster(o, opts, func(c *realspark.Cluster) error {
		q := &queueRun{leader: c.StartMasters()}
		for _, m := range c.Masters() {
			q.common.Masters = append(q.common.Masters, m.RPCAddress())
		}
		if err := q.submitWhile(ctx, func() bool { return q.submitted.Load() < int64(o.drivers) }); err != nil {
			return err
		}
		alone, err := q.timeRegistrations(ctx, o.rounds)
		if err != nil {
			return err
		}

		var measured atomic.Bool
		var clients errgroup.Group
		before := q.submitted.Load()
		began := time.Now()
		clients.Go(func() error { return q.submitWhile(ctx, func() bool { return !measured.Load() }) })
		wait.Sleep(ctx, rampUp)
		busy, registerErr := q.timeRegistrations(ctx, o.rounds)
		measured.Store(true)
		if err := clients.Wait(); err != nil {
			return err
		}
		if registerErr != nil {
			return registerErr
		}
		rate := float64(q.submitted.Load()-before) / time.Since(began).Seconds()

		const name = "a worker and an application register, median"
		r.Scale.Figures = []ScaleFact{
			{Name: name, Value: alone.Median, Unit: "ms", Note: fmt.Sprintf("%d queued drivers; worst %.0f ms",
				before, alone.Worst)},
			{Name: name, Value: busy.Median, Unit: "ms", Note: fmt.Sprintf("%d clients submit too; worst %.0f ms",
				submitClients, busy.Worst)},
			{Name: "submissions meanwhile", Value: rate, Unit: "1/s"},
		}
		return nil
	})
}

// submitWhile has all clients submit drivers through REST for as long as more returns true.
func (q *queueRun) submitWhile(ctx context.Context, more func() bool) error {
	clients, ctx := errgroup.WithContext(ctx)
	for range submitClients {
		clients.Go(func() error {
			client := &http.Client{Transport: new(http.Transport), Timeout: timeout} // keeps its connection
			defer client.CloseIdleConnections()
			for more() && ctx.Err() == nil {
				if err := q.submit(client); err != nil {
					return fmt.Errorf("submit a driver: %w", err)
				}
			}
			return ctx.Err()
		})
	}
	return clients.Wait()
}

func (q *queueRun) submit(client *http.Client) error {
	url := "http://" + q.leader.RESTAddress() + "/v1/submissions/create"
	response, err := client.Post(url, "application/json", strings.NewReader(createRequest))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var result realspark.Submission
	if err := json.Unmarshal(body, &result); err != nil {
		return err
	}
	if !result.Success {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	q.submitted.Add(1)
	return nil
}

func (q *queueRun) timeRegistrations(ctx context.Context, rounds int) (Figures, error) {
	var samples []time.Duration
	for range rounds {
		took, err := q.register(ctx)
		if err != nil {
			return Figures{}, err
		}
		samples = append(samples, took)
	}
	return summarize(samples), nil
}

// register returns how long a new worker and then a new application take to register.
func (q *queueRun) register(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	worker, err := testpeer.NewWorker(testpeer.WorkerConfig{Common: q.common})
	if err != nil {
		return 0, err
	}
	defer worker.Close()
	if !wait.Until(ctx, timeout, pollPause, worker.Registered) {
		return 0, fmt.Errorf("worker %s has not registered", worker.ID())
	}
	app, err := testpeer.NewApp(testpeer.AppConfig{Common: q.common})
	if err != nil {
		return 0, err
	}
	defer app.Close()
	if _, err := app.WaitRegistered(timeout); err != nil {
		return 0, err
	}
	return time.Since(began), nil
}
