package leader

import (
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// reconciler compares worker reports with the replicated state and commits the differences.
//
// The state machine runs slightly ahead of the Core. A placement that it has applied but the Core has not yet launched
// would look as if the worker had lost it, so a report waits until the Core has caught up with the state at its
// arrival.
type reconciler struct {
	*term
	appliedIndex uint64          // of the last command that the Core has handled
	waiting      []*workerReport // in order of arrival
}

// workerReport is a worker's list of its executors and drivers.
type workerReport struct {
	worker    *workerSession
	conn      Conn
	executors []fsm.ReportedExecutor
	drivers   []string
	// afterRegistration is set for WorkerLatestState, which a worker may send before it has seen MasterChanged. It is
	// ignored while the response to MasterChanged is awaited.
	afterRegistration bool

	view stateView // the state when the report arrived; later placements cannot be in the report
	seq  uint64    // outbox sequence number of the message that the report responds to
}

// schedulerState handles WorkerSchedulerStateResponse, a worker's response to MasterChanged (B-157, B-168).
func (r *reconciler) schedulerState(src source, m *sparkmsg.WorkerSchedulerStateResponse) {
	entry := r.view().Worker(m.ID)
	replaced := r.workers.identified(src, m.ID)
	if entry == nil || replaced {
		r.log.WarnThrottled("Scheduler state from unknown worker: " + m.ID + ". Asking it to re-register.")
		r.workers.requestReconnect(src)
		return
	}
	if !r.claims.authorize(src, entry.Address, m) {
		return
	}
	w := r.workers.open(m.ID, newPeer(entry.Address, endpointWorker, fsm.WireVersionSet(src.versions)))
	w.lastSeen = r.now()
	src.conn.SetTrusted()
	if entry.Decommissioned {
		// The previous leader may have died before it sent this; workers ignore a repetition. It goes on this
		// connection, because only the report shows which process is at the address.
		r.sendIfLeader(src, endpointWorker, &sparkmsg.DecommissionWorker{})
	}
	report := &workerReport{worker: w, conn: src.conn}
	for _, e := range m.ExecResponses {
		report.executors = append(report.executors, toReportedExecutor(e.Desc, e.Resources))
	}
	for _, d := range m.DriverResponses {
		report.drivers = append(report.drivers, d.DriverID)
	}
	r.submit(report)
}

// latestState handles WorkerLatestState, a worker's response to RegisteredWorker (B-042).
func (r *reconciler) latestState(src source, m *sparkmsg.WorkerLatestState) {
	w, entry := r.workers.sessions[m.ID], r.view().Worker(m.ID)
	if w == nil || entry == nil {
		r.log.WarnThrottled("Worker state from unknown worker: " + m.ID + ". Asking it to re-register.")
		r.workers.requestReconnect(src)
		return
	}
	if !r.claims.authorize(src, entry.Address, m) {
		return
	}
	w.lastSeen = r.now()
	if w.await != nil {
		return
	}
	report := &workerReport{worker: w, conn: src.conn, drivers: m.DriverIDs, afterRegistration: true}
	for _, e := range m.Executors {
		report.executors = append(report.executors, toReportedExecutor(e, nil))
	}
	r.submit(report)
}

// submit reconciles a report now, or when the Core has caught up. It supersedes the worker's waiting report, if any.
func (r *reconciler) submit(report *workerReport) {
	w := report.worker
	report.view, report.seq, w.report = r.view(), w.reportSeq, report
	if report.view.Index() <= r.appliedIndex {
		r.reconcile(report)
	} else {
		r.waiting = append(r.waiting, report)
	}
}

// advance records that the Core has handled the command at index, and reconciles the reports that waited for it.
func (r *reconciler) advance(index uint64) {
	r.appliedIndex = max(r.appliedIndex, index)
	for len(r.waiting) > 0 && r.waiting[0].view.Index() <= r.appliedIndex {
		report, w := r.waiting[0], r.waiting[0].worker
		r.waiting = r.waiting[1:]
		if !r.workers.current(w) || w.report != report {
			continue
		}
		r.reconcile(report)
		if !r.connected(w.addr) {
			r.liveness.probeWorker(w) // The connection closed after the report was sent.
		}
	}
}

func (r *reconciler) reconcile(report *workerReport) {
	w := report.worker
	w.report = nil
	entry := r.view().Worker(w.id)
	if entry == nil || report.afterRegistration && w.await != nil {
		return
	}
	missing, executorsDiffer := r.compareExecutors(report)
	unsent, driversDiffer := r.compareDrivers(report)
	if !executorsDiffer && !driversDiffer && entry.Live() {
		r.reconciled(w)
		return
	}
	r.commit(w, fsm.ReconcileWorker{
		Reported: report.executors, Missing: missing, ReportedDrivers: report.drivers, UnstartedDrivers: unsent,
	})
}

// compareExecutors returns the executors that the worker should have listed and did not, and whether the state must
// change.
func (r *reconciler) compareExecutors(report *workerReport) (missing []fsm.ExecutorKey, differ bool) {
	w := report.worker
	listed := map[fsm.ExecutorKey]bool{}
	for _, e := range report.executors {
		listed[fsm.ExecutorKey{AppID: e.AppID, ExecID: e.ExecID}] = true
	}
	firstOnConn, _ := report.conn.Outbox()
	report.view.ExecutorsOfWorker(w.id, func(e *fsm.Executor) bool {
		key, launching := e.Key(), e.State == fsm.ExecutorLaunching
		switch l := w.executorLaunches[key]; {
		case listed[key]:
			delete(listed, key)
			differ = differ || launching
			if l != nil {
				l.timeout.Stop()
				if l.overdue && launching { // It is just slow to start.
					r.launcher.trackExecutor(w, key, l.seq)
				}
			}
		case l != nil && l.seq >= report.seq: // It was launched after the report was requested.
		case l != nil && l.seq < firstOnConn && !e.Delivered: // It may be in flight on another connection.
		case l != nil && l.overdue && launching:
			r.launcher.excludeWorker(w.id, key)
		default:
			missing = append(missing, key)
		}
		return true
	})
	return missing, differ || len(missing) > 0 || len(listed) > 0
}

// compareDrivers starts to resolve the drivers that the worker should have listed and did not. It returns those whose
// launch was never sent, and whether the state must change.
func (r *reconciler) compareDrivers(report *workerReport) (unsent []string, differ bool) {
	w := report.worker
	listed := map[string]bool{}
	for _, id := range report.drivers {
		listed[id] = true
	}
	firstOnConn, _ := report.conn.Outbox()
	var missing []*fsm.Driver
	report.view.DriversOnWorker(w.id, func(d *fsm.Driver) bool {
		switch l := w.driverLaunches[d.ID]; {
		case listed[d.ID]:
			delete(listed, d.ID)
			differ = differ || !d.Delivered || d.KillRequested
			if l != nil && l.unlisted {
				untrack(w.driverLaunches, d.ID)
			} else if l != nil {
				l.timeout.Stop()
			}
		case r.drivers.exiting[d.ID]:
		case l != nil && l.unsent:
			unsent = append(unsent, d.ID)
		case l != nil && !l.unlisted && l.seq >= report.seq: // It was launched after the report was requested.
		case l != nil && !l.unlisted && l.seq >= firstOnConn: // The worker read the launch before that request.
			if l.overdue && !d.KillRequested { // A killed driver may have exited before any report listed it.
				r.launcher.excludeForDrivers(w, d)
			}
			delivered := *d
			delivered.Delivered = true // The receipt may not be committed.
			missing = append(missing, &delivered)
		case d.Delivered || l != nil && l.unlisted && l.overdue:
			missing = append(missing, d)
		case l == nil || !l.unlisted:
			// The launch may arrive for as long as its sender's kernel retransmits it. The wait starts now, because
			// a worker that was paused until this report may not have read its other connections yet.
			untrack(w.driverLaunches, d.ID)
			r.launcher.trackDriver(w, &launch{driverID: d.ID, unlisted: true}, r.cfg.MaxMessageDelay)
		}
		return true
	})
	r.drivers.resolveMissing(w, missing)
	return unsent, differ || len(unsent) > 0 || len(listed) > 0
}

// commit completes and proposes a ReconcileWorker command.
func (r *reconciler) commit(w *workerSession, cmd fsm.ReconcileWorker) {
	cmd.Meta, cmd.WorkerID = r.meta(), w.id
	r.propose(cmd, func(result fsm.Result) {
		res := result.Value.(fsm.ReconcileResult)
		for _, key := range res.Ended {
			untrack(w.executorLaunches, key)
		}
		for _, id := range res.EndedDrivers {
			untrack(w.driverLaunches, id)
		}
		r.drivers.logLost(res.EndedDrivers)
		killed, missing := len(res.Killed)+len(res.KilledDrivers), len(res.Ended)+len(res.EndedDrivers)
		if killed+missing > 0 {
			r.event(fsm.EventWorker, w.id, "reconciled",
				fmt.Sprintf("%d unknown executors or drivers killed, %d missing", killed, missing))
		}
		if res.Known && !cmd.NoReport {
			r.reconciled(w)
		}
		r.planner.request()
	}, r.requestReportOnFailure(w))
}

// requestReportOnFailure returns a failure callback for commands derived from a report. A worker sends a report only on
// request.
func (r *reconciler) requestReportOnFailure(w *workerSession) func(error) {
	return r.retryOnFailure(func() {
		if r.workers.current(w) {
			r.takeover.awaitWorker(w)
		}
	})
}

// reconciled records that the state matches the worker's report, so the worker may get new work.
func (r *reconciler) reconciled(w *workerSession) {
	if !w.attached {
		r.log.Info("Worker has been re-registered: " + w.id)
	}
	r.workers.attach(w)
	w.reconciled = true
	r.liveness.probeReachability(w.peer)
	r.releases.findWorker(w)
	r.planner.request()
}
