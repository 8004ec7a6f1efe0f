package leader

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// unrunnableMonitor fails the jobs that Spark's master would let fail, and that would wait here for ever because the
// scheduler avoids all workers: those of another release, and those that cannot start processes. A driver
// whose release is only a hint runs on another release instead.
type unrunnableMonitor struct {
	cfg        *Config
	log        *logger
	clock      *termClock
	raft       *proposer
	apps       *appTable
	replan     func()
	appMonitor *appMonitor

	// waited holds, by application or driver ID, how long no worker has had the job's release. It adds up the intervals
	// of consecutive scans, so time in which this master was paused or had no lease does not count.
	waited map[string]time.Duration
}

func (m *unrunnableMonitor) scan(view stateView, interval time.Duration) {
	workers := sync.OnceValue(func() []*fsm.Worker { return distinctWorkers(view) })
	before := m.waited
	m.waited = map[string]time.Duration{}
	// overdue returns the reason to fail a job for its release, or "".
	overdue := func(id string, versions fsm.WireVersionSet, release string) string {
		reason := missingRelease(workers(), versions, release)
		if reason == "" || m.cfg.ReleaseTimeout == 0 {
			return ""
		}
		if before[id] < m.cfg.ReleaseTimeout {
			m.waited[id] = before[id] + interval
			return ""
		}
		return reason
	}
	for app := range view.PendingApplications {
		a := m.apps.sessions[app.ID]
		if app.State != fsm.AppWaiting || !a.schedulable() {
			continue
		}
		last, hadExecutor := view.LastRemovedExecutor(app)
		if hadExecutor && view.LiveWorker(last.WorkerID) == nil {
			continue // As under Spark's master, it waits for its workers to return.
		}
		if reason := overdue(app.ID, app.WireVersions, app.Release); reason != "" {
			m.appMonitor.fail(a, app, reason)
		} else if hadExecutor && last.WorkerFault && m.allKeepFailing(view, app) {
			m.appMonitor.fail(a, app, "no worker can start executors; on "+last.WorkerHost+": "+last.Message)
		}
	}
	for d := range view.WaitingDrivers {
		if d.Release != "" && m.onlyOtherReleases(workers(), d) && !statesRelease(d) {
			m.allowAnyRelease(d)
			continue
		}
		if view.ProtocolVersion() < fsm.OvercommitVersion {
			continue
		}
		if d.Predecessor != "" {
			continue // It has had a worker, which may return.
		}
		if reason := overdue(d.ID, d.WireVersions, d.Release); reason != "" {
			m.failDriver(d.ID, reason)
		}
	}
}

// statesRelease reports whether a driver was submitted with sparkmsg.ReleaseProperty. Otherwise its release is the
// version of a REST client, which is only a hint (ADR 0018). A Java stream holds ASCII text unchanged.
func statesRelease(d *fsm.Driver) bool { return bytes.Contains(d.Payload, []byte(releaseOption)) }

// onlyOtherReleases reports whether workers are ALIVE, but none of the driver's release is expected.
func (m *unrunnableMonitor) onlyOtherReleases(workers []*fsm.Worker, d *fsm.Driver) bool {
	if m.cfg.ReleaseTimeout == 0 {
		return false // The operator starts workers on demand.
	}
	found := false
	for _, w := range workers {
		if DriverCompatible(d, w) && m.waitsFor(d, w) {
			return false
		}
		found = found || w.State == fsm.WorkerAlive
	}
	return found
}

// waitsFor reports whether a driver waits for a listed worker of its release, which may be restarting. A relaunched
// driver always does: it has run on that release, and a worker of another could restart it without end.
func (m *unrunnableMonitor) waitsFor(d *fsm.Driver, w *fsm.Worker) bool {
	if w.Live() || d.Predecessor != "" {
		return true
	}
	return w.RemovedAtMillis > m.clock.millisAgo(m.cfg.WorkerTimeout)
}

// allowAnyRelease lets any worker run a driver, as if it were submitted now. The next scan retries a failed proposal.
func (m *unrunnableMonitor) allowAnyRelease(d *fsm.Driver) {
	all := fsm.WireVersionSet(sparkmsg.AllWireVersions)
	cmd := fsm.SetRelease{Meta: m.raft.meta(), DriverID: d.ID, WireVersions: all}
	m.raft.propose(cmd, func(fsm.Result) {
		m.log.Info("no worker has the client's release, allowing any", "driver_id", d.ID, "release", d.Release)
		m.replan()
	}, nil)
}

// distinctWorkers returns one worker for each combination of release and state: of DEAD ones, the last to be removed.
func distinctWorkers(view stateView) (distinct []*fsm.Worker) {
	for w := range view.Workers {
		alike := func(o *fsm.Worker) bool {
			return o.WireVersions == w.WireVersions && o.Release == w.Release && o.State == w.State
		}
		if i := slices.IndexFunc(distinct, alike); i < 0 {
			distinct = append(distinct, w)
		} else if w.RemovedAtMillis > distinct[i].RemovedAtMillis {
			distinct[i] = w
		}
	}
	return distinct
}

// keepsFailing reports whether a worker has failed as many starts in a row as make Spark's master fail an application.
func (m *unrunnableMonitor) keepsFailing(w *fsm.Worker) bool {
	limit := m.cfg.Settings.MaxExecutorRetries
	return limit >= 0 && w.Fault != nil && w.Fault.Failures >= limit
}

// allKeepFailing reports whether there are ALIVE workers that suit the application, and all of them keep failing.
func (m *unrunnableMonitor) allKeepFailing(view stateView, app *fsm.Application) bool {
	found := false
	for w := range view.Workers {
		if w.State != fsm.WorkerAlive || !Compatible(app, w) || !largeEnough(app, w, view.Sharing()) {
			continue
		}
		if !m.keepsFailing(w) {
			return false
		}
		found = true
	}
	return found
}

// largeEnough reports whether the worker, once it is idle, has room for any executor that the application wants.
func largeEnough(app *fsm.Application, w *fsm.Worker, sharing fsm.Sharing) bool {
	return slices.ContainsFunc(app.Profiles, func(p fsm.ProfileState) bool {
		need := sharing.Demand(&p.Profile)
		return p.Target > 0 && need.Short(w.Cores, w.MemoryMB, w.AllAddresses) == fsm.Enough
	})
}

// missingRelease describes the mismatch if workers are ALIVE but none can have a job's release, and otherwise returns
// "". A DEAD worker counts for as long as it is listed, because it may be restarting.
func missingRelease(workers []*fsm.Worker, versions fsm.WireVersionSet, release string) string {
	var others []string
	for _, w := range workers {
		if canRunOn(versions, release, w) {
			return ""
		}
		if w.State == fsm.WorkerAlive {
			others = append(others, ReleaseName(w.Release, w.WireVersions))
		}
	}
	if len(others) == 0 {
		return ""
	}
	slices.Sort(others)
	return fmt.Sprintf("no worker has %s; the workers have %s. Submit with their release, or set "+
		"spark.raftmaster.release.timeout=0 on the masters to wait for other workers",
		ReleaseName(release, versions), strings.Join(slices.Compact(others), ", "))
}

// failDriver ends a waiting driver. If the proposal fails, the driver's timeout starts again.
func (m *unrunnableMonitor) failDriver(id, reason string) {
	m.raft.propose(fsm.RequestKillDriver{Meta: m.raft.meta(), DriverID: id, Failure: reason}, func(r fsm.Result) {
		if r.Value.(fsm.KillDriverResult).Known {
			m.log.Info("Removing driver: "+id, "state", fsm.DriverStateError, "exception", reason)
		}
	}, nil)
}
