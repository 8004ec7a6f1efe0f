package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// earlyExitMillis is the longest life of an executor that counts as having exited soon after its start. One that
	// cannot reach its driver through a firewall gives up after twice spark.network.timeout, by default 240 s.
	earlyExitMillis = 10 * 60_000
	// exitGapMillis is the longest pause within a series of exits. It exceeds the longest back-off.
	exitGapMillis = 90_000
	// terminated is the exit status of a JVM after SIGTERM, which a stopping worker sends.
	terminated = 143
)

// leaderRounds is the number of rounds of Watch between two readings of the leader's state, which occupy its loop.
const leaderRounds = 5

// Watch looks for work that will not run without an operator, every second until ctx ends. It maintains the alarms
// drivers_hold_cluster, device_offered_twice and workers_taken. On the leader it logs one warning for each application
// whose executors keep exiting. It also has the names of the workers' hosts looked up.
func (b *Backend) Watch(ctx context.Context, log hclog.Logger) {
	var warned map[string]bool
	noted := ""
	for round := 1; wait.Sleep(ctx, time.Second); round++ {
		if round%leaderRounds == 0 {
			b.workersTaken.Store(int64(b.local().WorkersTaken))
		}
		noted = b.logSharingNote(log, noted)
		warned = b.inspect(log, warned)
		b.updateNames(ctx)
	}
}

// inspect is one round of Watch. It takes and returns the IDs of the applications that have had their warning.
func (b *Backend) inspect(log hclog.Logger, warned map[string]bool) map[string]bool {
	f := b.newForecast(leader.Status{})
	view := f.view
	now := f.params.NowMillis
	next := map[string]bool{}
	// An application that has just ended still counts: it may have failed since the last round, and its driver may be
	// about to free its cores.
	recent := slices.AppendSeq(slices.Collect(view.ActiveApplications), view.CompletedApplications)
	recent = slices.DeleteFunc(recent, func(a *fsm.Application) bool {
		return a.EndMillis != 0 && now-a.EndMillis > graceMillis
	})
	b.deadlock.Store(findDeadlock(f, recent))
	b.deviceAlarm.Store(findDeviceOfferedTwice(view))
	for _, a := range recent {
		stopped := a.State.Finished() && a.State != fsm.AppFailed
		next[a.ID] = warned[a.ID]
		if warned[a.ID] || stopped || !b.cfg.Alive() {
			continue
		}
		if exits, text := repeatedExits(view, a, now); exits != nil {
			next[a.ID] = true
			log.Warn("executors keep exiting", "app_id", a.ID, "reason", text,
				"next", "raftctl why-waiting "+adminapi.ShellQuote(a.ID))
		}
	}
	return next
}

// repeatedExits describes the application's latest series of failed executors, or returns nil if there is none or it
// is over. Executors that ran at the same time can fail by chance, so a series requires that a replacement failed too.
// Application.LoopFailures is not enough: it omits slow failures and is cleared when the application ends.
func repeatedExits(view fsm.View, a *fsm.Application, now int64) (*adminapi.Exits, string) {
	exits, text, isSeries := recentExits(view, a, now)
	if !isSeries {
		return nil, ""
	}
	return exits, text
}

// crashed reports whether an executor has failed for another reason than the stop of its worker.
func crashed(e *fsm.RemovedExecutor) bool {
	stopped := e.ExitStatus != nil && *e.ExitStatus == terminated
	return e.Failed() && !stopped
}

// recentExits is like repeatedExits, but also describes failures that are not a series yet.
func recentExits(view fsm.View, a *fsm.Application, now int64) (_ *adminapi.Exits, text string, isSeries bool) {
	var first, last *fsm.RemovedExecutor
	var count int
	var longest int64
	view.RemovedExecutors(a.ID, func(e *fsm.RemovedExecutor) bool {
		life := e.EndedAtMillis - e.LaunchedAtMillis
		if !crashed(e) || life > earlyExitMillis {
			return true
		}
		if last == nil || e.LaunchedAtMillis-last.EndedAtMillis > exitGapMillis {
			first = e
			count = 0
			longest = 0
		}
		last = e
		count++
		longest = max(longest, life)
		return true
	})
	until := now
	if a.EndMillis != 0 {
		until = a.EndMillis
	}
	if last == nil || until-last.EndedAtMillis > exitGapMillis+longest {
		return nil, "", false
	}
	replaced := count > 1 && last.LaunchedAtMillis >= first.EndedAtMillis
	isSeries = replaced || a.State == fsm.AppFailed || a.Paused(now) || a.Avoids(now) != ""
	out := &adminapi.Exits{
		Count: max(count, a.LoopFailures), Last: removedInfo(last),
		DriverAddress: a.Driver.String(), DriverSource: a.Source,
	}
	text = english.Plural(out.Count, "executor", "") + " could not be started"
	if last.ExitStatus != nil {
		text = fmt.Sprintf("%s exited within %d s of starting, the last with exit code %d",
			english.Plural(out.Count, "executor", ""), longest/1000+1, *last.ExitStatus)
	}
	return out, text, isSeries
}

// deadlock is the state in which cluster-mode drivers leave no room for the executors that they wait for.
type deadlock struct{ text, next string }

// findDeadlock returns a deadlock if drivers have blocked one of their own applications for graceMillis and none of
// them is getting any work done, or else nil. Spark does not link a driver to its application, so every application on
// the host of a running driver may be that driver's. The result does not depend on the drivers' ages, so it stays the
// same while one is replaced by the next in the queue.
func findDeadlock(f *forecast, recent []*fsm.Application) *deadlock {
	view := f.view
	now := f.params.NowMillis
	t := view.Totals()
	if t.DriversRunning == 0 || t.AppsWaiting == 0 {
		return nil
	}
	hosts := map[string]bool{}
	held := adminapi.Size{}
	for d := range view.Drivers {
		if w, ok := view.Worker(d.WorkerID); ok {
			hosts[w.Source] = true
			held = plus(held, fsm.Demand{Cores: d.Cores, MemoryMB: d.MemoryMB}, 1)
		}
	}
	if slices.ContainsFunc(recent, func(a *fsm.Application) bool { return a.CoresGranted > 0 && hosts[a.Source] }) {
		return nil
	}
	workers := newCandidates(f)
	blocked := func(a *fsm.Application) bool {
		if a.State != fsm.AppWaiting || !hosts[a.Source] || now-waitingSince(view, a) < graceMillis {
			return false
		}
		r := workers.executorRequest(a, &a.Profiles[0].Profile)
		return workers.explain(r).Limit == adminapi.LimitDrivers
	}
	if !slices.ContainsFunc(recent, blocked) {
		return nil
	}
	prevention := "lower spark.driver.cores or spark.driver.memory"
	if t.DriversRunning > 1 {
		prevention = fmt.Sprintf("set spark.deploy.maxDrivers=%d on all masters", t.DriversRunning/2)
	}
	return &deadlock{
		text: fmt.Sprintf("cluster-mode drivers hold %d of %s and %d of %d MiB and leave no room for executors, "+
			"so waiting never ends", held.Cores, english.Plural(t.Cores, "core", ""), held.MemoryMB, t.MemoryMB),
		next: "Add a worker, or kill the queued drivers and then a running one (raftctl kill driver ID). To prevent " +
			"this, " + prevention + ".",
	}
}

// noteDeadlock replaces the summary if there is a deadlock.
func (d *diagnosis) noteDeadlock(l *deadlock) {
	if l != nil {
		d.Limit = adminapi.LimitDrivers
		d.Text = l.text
		d.Next = l.next
		d.Attention = adminapi.AttentionStuck
	}
}
