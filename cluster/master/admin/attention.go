package admin

import (
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// recentFailure is how long a failed application or driver needs attention.
const recentFailure = time.Hour

// problemKinds gives the order of adminapi.Status.Attention.
var problemKinds = []string{
	adminapi.ProblemNoUsableWorker, adminapi.ProblemDeadWorkers,
	adminapi.ProblemStuckApps, adminapi.ProblemFailingApps, adminapi.ProblemWaitingApps, adminapi.ProblemWaitingDrivers,
	adminapi.ProblemFailedApps, adminapi.ProblemFailedDrivers,
}

// appProblems maps the values of adminapi.Wait.Attention to kinds of problem.
var appProblems = map[string]string{
	adminapi.AttentionStuck:   adminapi.ProblemStuckApps,
	adminapi.AttentionFailing: adminapi.ProblemFailingApps,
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
	found.addWorkers(view, &local)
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

func (ps problems) addWorkers(view fsm.View, local *leader.Status) {
	usable := false
	for w := range view.Workers {
		if w.State == fsm.WorkerAlive && !w.Draining {
			usable = true
		}
		if w.State == fsm.WorkerDead {
			info := workerInfo(w, local)
			ps.add(adminapi.Problem{
				Kind: adminapi.ProblemDeadWorkers, ID: info.ID, EndMillis: info.DiedMillis, Reason: info.Note,
			})
		}
	}
	if !usable {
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
			ps.add(adminapi.Problem{Kind: adminapi.ProblemWaitingDrivers, ID: d.ID, Reason: w.WhyWaiting})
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
		failed := d.State == fsm.DriverStateFailed || d.State == fsm.DriverStateError
		if failed && d.EndedAtMillis > sinceMillis {
			ps.add(adminapi.Problem{
				Kind: adminapi.ProblemFailedDrivers, ID: d.ID, EndMillis: d.EndedAtMillis, Reason: driverException(d),
			})
		}
	}
}
