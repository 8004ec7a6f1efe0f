package runner

import (
	"context"
	"fmt"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

const (
	minRestartDelay = time.Second
	// maxRestartDelay caps the backoff. Spark's doubles without limit, so a driver that has failed for an hour would
	// wait another hour.
	maxRestartDelay = time.Minute
	// A run longer than successfulRun resets the backoff (DriverRunner.scala).
	successfulRun = 5 * time.Second
)

// DriverPlan describes how to run a driver.
type DriverPlan struct {
	// Prepare creates the directory, fetches the jar and builds the command.
	Prepare func(context.Context) (Spec, error)
	// Supervise restarts the driver after a non-zero exit status.
	Supervise bool
	// Grace is the time between SIGTERM and SIGKILL (spark.worker.driverTerminateTimeout).
	Grace time.Duration
	// Started is called after every start.
	Started func(pid int)
}

// RunDriver runs a driver and returns its final state, following Spark's DriverRunner (B-144): FINISHED for exit status
// 0, even during a kill; KILLED if ctx was canceled; ERROR, with the cause, if it could not be started; else FAILED.
func (r *Runner) RunDriver(ctx context.Context, plan DriverPlan) (sparkmsg.DriverState, error) {
	spec, err := plan.Prepare(ctx)
	if err != nil && ctx.Err() == nil {
		return sparkmsg.DriverError, err
	}
	for delay := minRestartDelay; ctx.Err() == nil; delay = min(2*delay, maxRestartDelay) {
		process, err := r.Start(spec)
		if err != nil {
			return sparkmsg.DriverError, err
		}
		started := r.now()
		plan.Started(process.pid)
		exit := process.Wait(ctx, plan.Grace)
		if exit.Orphaned {
			r.log.Warn("driver process will likely be orphaned", "driver_id", spec.Name, "pid", process.pid)
		}
		switch {
		case exit.Code == 0:
			return sparkmsg.DriverFinished, nil
		case ctx.Err() != nil:
			return sparkmsg.DriverKilled, nil
		case !plan.Supervise || exit.Orphaned:
			return sparkmsg.DriverFailed, nil
		case r.now().Sub(started) > successfulRun:
			delay = minRestartDelay
		}
		r.log.Info(fmt.Sprintf("Command exited with status %d, re-launching after %d s.", exit.Code, delay/time.Second),
			"driver_id", spec.Name)
		select {
		case <-r.after(delay):
		case <-ctx.Done():
		}
	}
	return sparkmsg.DriverKilled, nil
}
