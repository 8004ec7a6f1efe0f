package admin

import (
	"strings"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// recentFailure is how long a failed application or driver needs attention.
const recentFailure = time.Hour

// problemKinds gives the order of adminapi.Status.Attention.
var problemKinds = []string{
	adminapi.ProblemNoUsableWorker, adminapi.ProblemDeadWorkers, adminapi.ProblemFaultyWorkers,
	adminapi.ProblemUndialableWorkers,
	adminapi.ProblemStuckApps, adminapi.ProblemFailingApps, adminapi.ProblemSilentApps,
	adminapi.ProblemWaitingApps, adminapi.ProblemWaitingDrivers,
	adminapi.ProblemFailedApps, adminapi.ProblemFailedDrivers,
}

// appProblems maps the values of adminapi.Wait.Attention to kinds of problem.
var appProblems = map[string]string{
	adminapi.AttentionStuck:   adminapi.ProblemStuckApps,
	adminapi.AttentionFailing: adminapi.ProblemFailingApps,
	adminapi.AttentionSilent:  adminapi.ProblemSilentApps,
	adminapi.AttentionWaiting: adminapi.ProblemWaitingApps,
}

// problems holds one problem of each kind that has been found.
type problems map[string]adminapi.Problem

// add counts one object. Of those with the same kind, the first with the latest EndMillis is described.
func (ps problems) add(p adminapi.Problem) {
	described, found := ps[p.Kind]
	count := described.Count + 1
	if !found || p.EndMillis > described.EndMillis {
		described = p
	}
	described.Count = count
	ps[p.Kind] = described
}

// attention returns the value of adminapi.Status.Attention.
func (b *Backend) attention(local leader.Status, waits map[string]adminapi.Wait) []adminapi.Problem {
	view := b.view()
	found := problems{}
	describe := func(w *fsm.Worker) adminapi.Worker { return b.workerInfo(w, &local) }
	found.addWorkers(view, local.UndialableWorkers, describe)
	found.addWaiting(view, waits)
	found.addFailed(view, b.cfg.Now().Add(-recentFailure).UnixMilli())

	var out []adminapi.Problem
	for _, kind := range problemKinds {
		if p, ok := found[kind]; ok {
			p.Name = b.cfg.Redact(p.Name)
			p.Reason = b.cfg.Redact(p.Reason)
			out = append(out, p)
		}
	}
	return out
}

func (ps problems) addWorkers(view fsm.View, undialable map[string]bool, describe func(*fsm.Worker) adminapi.Worker) {
	anyUsable := false
	for w := range view.Workers {
		if usable(w) {
			anyUsable = true
		}
		if w.State == fsm.WorkerAlive && w.Fault != nil {
			ps.add(adminapi.Problem{Kind: adminapi.ProblemFaultyWorkers, ID: w.ID, Reason: w.Fault.Reason})
		}
		if w.Live() && undialable[w.ID] {
			ps.add(adminapi.Problem{Kind: adminapi.ProblemUndialableWorkers, ID: w.ID, Reason: undialableNote(w)})
		}
		if missing(view, w) {
			info := describe(w)
			ps.add(adminapi.Problem{
				Kind: adminapi.ProblemDeadWorkers, ID: info.ID, Name: info.HostName,
				EndMillis: info.DiedMillis, Reason: info.Note,
			})
		}
	}
	if !anyUsable {
		ps[adminapi.ProblemNoUsableWorker] = adminapi.Problem{Kind: adminapi.ProblemNoUsableWorker}
	}
}

func (ps problems) addWaiting(view fsm.View, waits map[string]adminapi.Wait) {
	for a := range view.ActiveApplications {
		if kind, ok := appProblems[waits[a.ID].Attention]; ok {
			ps.add(adminapi.Problem{Kind: kind, ID: a.ID, Name: a.Name, Reason: waits[a.ID].WhyWaiting})
		}
	}
	for d := range view.WaitingDrivers {
		if w := waits[d.ID]; w.Attention != "" {
			ps.add(adminapi.Problem{Kind: adminapi.ProblemWaitingDrivers, ID: d.ID, Name: d.Name, Reason: w.WhyWaiting})
		}
	}
}

func (ps problems) addFailed(view fsm.View, sinceMillis int64) {
	for a := range view.CompletedApplications {
		if a.State == fsm.AppFailed && a.EndMillis > sinceMillis {
			ps.add(adminapi.Problem{
				Kind: adminapi.ProblemFailedApps, ID: a.ID, Name: a.Name, EndMillis: a.EndMillis, Reason: a.EndReason,
			})
		}
	}
	for d := range view.CompletedDrivers {
		failed := d.State == fsm.DriverStateFailed || d.State == fsm.DriverStateError || killedWithoutRequest(d)
		if failed && d.EndedAtMillis > sinceMillis {
			reason, _, _ := strings.Cut(driverException(d), "\n")
			ps.add(adminapi.Problem{
				Kind: adminapi.ProblemFailedDrivers, ID: d.ID, Name: d.Name, EndMillis: d.EndedAtMillis, Reason: reason,
			})
		}
	}
}

// usable reports whether a worker accepts work.
func usable(w *fsm.Worker) bool { return w.State == fsm.WorkerAlive && !w.Draining }

// workerOutage returns the value of adminapi.Status.WorkerOutage. Every probe calls it, so it does not visit all the
// workers of a cluster that is well.
func workerOutage(view fsm.View) *adminapi.WorkerOutage {
	n := view.WorkerCounts()
	live := n.Alive + n.Decommissioned
	out := &adminapi.WorkerOutage{Total: live}
	for w := range view.Workers {
		sound := usable(w) && w.Fault == nil
		switch {
		case sound && n.Dead <= live:
			return nil
		case sound:
			out.Usable++
		case missing(view, w):
			out.Dead++
			out.Total++
		}
	}
	if out.Usable > 0 && out.Dead <= live {
		return nil
	}
	return out
}

// missing reports whether a worker has died and no other has taken its place.
func missing(view fsm.View, w *fsm.Worker) bool {
	return w.State == fsm.WorkerDead && !w.Stopped && successorOf(view, w) == ""
}
