package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// resendWindow is how far back a new leader looks for notifications that may have been lost. The state knows the
// hosts of a finished application for twice as long.
const resendWindow = 60 * time.Second

// resendNotifications repeats recent notifications, because a leader can die or lose its lease between committing a
// command and sending its effects. Worker reports repair lost launches and kills; this covers the rest. All of these
// messages are harmless when they arrive twice.
func (k *takeover) resendNotifications(view stateView) {
	since := k.clock.millisAgo(resendWindow)
	retainedSince := k.clock.millisAgo(k.cfg.deadRetention())
	for app := range view.CompletedApplications {
		if app.EndMillis >= retainedSince {
			k.removals.ensureNotified(app)
		}
		if app.EndMillis < since {
			continue
		}
		msg := &sparkmsg.ApplicationFinished{ID: app.ID}
		for _, worker := range view.WorkersToNotify(app) {
			k.workers.notify(worker, msg)
		}
	}
	removed := removedWorkers(view, since)
	for app := range view.ActiveApplications {
		resendUpdates(k.apps, k.parked, view, app, since, removed)
	}
}

// resendUpdates repeats to a driver which of its executors have finished since the given Unix time in milliseconds,
// which are DECOMMISSIONED or parked, and which of the removed workers have run any.
func resendUpdates(
	apps *appTable, parked *parkReminder, view stateView, app *fsm.Application, since int64,
	removed []*sparkmsg.WorkerRemoved,
) {
	view.RemovedExecutors(app.ID, func(e *fsm.RemovedExecutor) bool {
		if e.EndedAtMillis >= since {
			if e.Evicted() {
				apps.notify(app.Ref(), parkedUpdate(e.ID))
			}
			status := convertOptional[int32](e.ExitStatus)
			if e.Message == messageOffline {
				status = new(int32(fsm.BlamelessStatus))
			}
			apps.notify(app.Ref(), &sparkmsg.ExecutorUpdated{
				ID:         int32(e.ID),
				State:      sparkmsg.ExecutorState(e.State),
				ExitStatus: status,
				Message:    orNil(&e.Message, e.Message != ""),
				WorkerHost: orNil(&e.WorkerHost, e.State == fsm.ExecutorLost),
			})
		}
		return true
	})
	if app.DecommissionedCount+app.ParkedCount > 0 {
		view.ExecutorsOfApp(app.ID, func(e *fsm.Executor) bool {
			parked.remind(e.Key())
			if w := view.Worker(e.WorkerID); w != nil && e.State == fsm.ExecutorDecommissioned {
				apps.notify(app.Ref(), &sparkmsg.ExecutorUpdated{
					ID: int32(e.ID), State: sparkmsg.ExecutorDecommissioned,
					Message: new(fsm.MessageDecommissioned), WorkerHost: new(w.Host),
				})
			}
			return true
		})
	}
	if len(removed) == 0 {
		return
	}
	ranOn := ranOnWorker(view, app)
	for _, msg := range removed {
		if ranOn(msg.ID) {
			apps.notify(app.Ref(), msg)
		}
	}
}

// ranOnWorker returns a function that reports whether a finished executor of app may have run on a worker. Without this
// filter a takeover could send millions of irrelevant messages.
func ranOnWorker(view stateView, app *fsm.Application) func(workerID string) bool {
	workers := map[string]bool{}
	view.RemovedExecutors(app.ID, func(e *fsm.RemovedExecutor) bool {
		workers[e.WorkerID] = true
		return true
	})
	historyTruncated := app.RemovedFirst > 0
	return func(workerID string) bool { return historyTruncated || workers[workerID] }
}

// removedWorkers returns WorkerRemoved for each worker that was lost since the given Unix time in milliseconds. It
// skips hosts that have a live worker, because a driver drops all shuffle output on the host
// (DAGScheduler.handleWorkerRemoved).
func removedWorkers(view stateView, since int64) (removed []*sparkmsg.WorkerRemoved) {
	for w := range view.Workers {
		if w.Live() || w.RemovedAtMillis < since {
			continue
		}
		hostInUse := false
		view.WorkersByHost(w.Address.Host, func(*fsm.Worker) bool {
			hostInUse = true
			return false
		})
		if !hostInUse {
			removed = append(removed, &sparkmsg.WorkerRemoved{ID: w.ID, Host: w.Host, Message: w.RemovalReason})
		}
	}
	return removed
}
