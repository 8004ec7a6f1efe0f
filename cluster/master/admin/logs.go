package admin

import (
	"strconv"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/uiproxy"
)

// FindLog implements masterui.Details.
func (b *Backend) FindLog(q adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error) {
	view := b.view()
	find := b.findExecutorLog
	if q.Driver != "" {
		find = findDriverLog
	}
	log, webURL, err := find(view, q)
	if err != nil {
		return log, uiproxy.Peer{}, err
	}
	worker, ok := b.PeerUI(log.WorkerID)
	if !ok {
		// A restarted worker has a new ID, but serves the same work directory.
		for w := range view.Workers {
			if w.Live() && w.WebUIURL == webURL {
				worker, ok = b.PeerUI(w.ID)
			}
		}
	}
	if !ok {
		err = notFound("%s ran on %s, which is gone; start a worker at %s again, or read the log in its work directory",
			log.Name, log.WorkerID, webURL)
	}
	return log, worker, err
}

// findDriverLog describes a driver's log, and returns the web UI of its worker.
func findDriverLog(view fsm.View, q adminapi.LogQuery) (log adminapi.Log, webURL string, err error) {
	d, ok := view.Driver(q.Driver)
	switch {
	case !ok:
		return log, "", notFound("no driver has the ID %q; it may no longer be retained", q.Driver)
	case d.WorkerID == "":
		return log, "", neverRan(d.ID, d.State.Finished())
	}
	return adminapi.Log{
		DriverID: d.ID, WorkerID: d.WorkerID, Name: d.ID, State: d.State.String(), Ended: d.State.Finished(),
	}, d.WorkerWebUIURL, nil
}

// findExecutorLog is like findDriverLog. It returns the web UI only for an executor that has ended.
func (b *Backend) findExecutorLog(view fsm.View, q adminapi.LogQuery) (log adminapi.Log, webURL string, err error) {
	a, ok := view.Application(q.App)
	if !ok {
		return log, "", notFound("no application has the ID %q; it may no longer be retained", q.App)
	}
	// The replacement of a failed executor has not logged the error yet, or was killed before it could.
	exits, _ := repeatedExits(view, a, b.cfg.Now().UnixMilli())
	preferFailed := exits != nil || a.State.Finished()
	if q.Executor == "" && preferFailed {
		view.RemovedExecutors(a.ID, func(e *fsm.RemovedExecutor) bool {
			if e.Failed() {
				q.Executor = strconv.Itoa(e.ID)
			}
			return true
		})
	}
	choose := func(id int, workerID string, state fsm.ExecutorState, ended bool) bool {
		name := strconv.Itoa(id)
		if q.Executor != "" && q.Executor != name {
			return false
		}
		log = adminapi.Log{AppID: a.ID, ExecutorID: name, WorkerID: workerID, Name: "executor " + name + " of " + a.ID,
			State: state.String(), Ended: ended}
		return true
	}
	view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
		chosen := choose(e.ID, e.WorkerID, e.State, false)
		return !chosen || !e.InService() // one that gets no more tasks is only the last resort
	})
	if log.Name != "" {
		return log, "", nil
	}
	view.RemovedExecutors(a.ID, func(e *fsm.RemovedExecutor) bool {
		if choose(e.ID, e.WorkerID, e.State, true) {
			webURL = e.WorkerWebUIURL
		}
		return true
	})
	switch {
	case log.Name != "":
		return log, webURL, nil
	case q.Executor == "" && a.RemovedNext == 0:
		return log, "", neverRan(a.ID, a.State.Finished())
	}
	return log, "", notFound("%s has no executor %q; it may no longer be retained", a.ID, q.Executor)
}

// neverRan returns the error for an application or driver without any process. CodeRefused means that one may follow.
func neverRan(id string, finished bool) error {
	if finished {
		return notFound("%s has no log, because it ended without running on a worker", id)
	}
	return refused("%s has no log yet, because it waits for a worker; see raftctl why-waiting %s",
		id, adminapi.ShellQuote(id))
}
