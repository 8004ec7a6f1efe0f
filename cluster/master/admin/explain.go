package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// graceMillis is how long an application or driver may wait before that needs attention.
const graceMillis = 10_000

// nextSteps gives the advice for each limit.
var nextSteps = map[string]string{
	adminapi.LimitRelease: "Submit with the workers' Spark release (SPARK_HOME, or the version of pyspark), or " +
		"add workers of this one. By default, a new job fails after 60 s without them (spark.raftmaster.release.timeout).",
	adminapi.LimitDecommission: "Start new workers: a decommissioned worker never accepts work again.",
	adminapi.LimitIncompatible: "Check the logs of the failed launches, then run raftctl compat clear WORKER.",
	adminapi.LimitDrain:        "Run raftctl undrain HOST.",
	adminapi.LimitWorkerFault:  "Repair the machines; raftctl workers shows their errors. They are tried every minute.",
	adminapi.LimitReconcile:    "This usually resolves within seconds.",
	adminapi.LimitTooLarge:     "Waiting will not help: add a larger worker.",
	adminapi.LimitDrivers: "If those drivers wait for executors, none will finish: add workers or kill drivers. " +
		"Set spark.deploy.maxDrivers on the masters to keep room for executors.",
	adminapi.LimitCores:      "Wait for free cores, or add workers.",
	adminapi.LimitMemory:     "Wait for free memory, or add workers.",
	adminapi.LimitResources:  "Wait for free resources, or add workers that provide them.",
	adminapi.LimitQueue:      "Wait for free resources, or add workers.",
	adminapi.LimitShare:      "Its share grows when others end or workers are added; see raftctl sharing status.",
	adminapi.LimitGrace:      "Wait, or shorten the grace period with raftctl sharing on --grace.",
	adminapi.LimitNoWorker:   "Start workers, or find out why they were lost (raftctl workers, raftctl events).",
	adminapi.LimitMaxCores:   "If it needs more cores, raise spark.cores.max or spark.deploy.defaultCores.",
	adminapi.LimitTaskCPUs:   "Submit it again with spark.executor.cores of at least spark.task.cpus.",
	adminapi.LimitExiting:    "Read the log of the last executor (raftctl logs).",
	adminapi.LimitBackOff:    "Check the logs of the failed executors, linked from the application's page.",
	adminapi.LimitSilent:     "Resume the driver if it is paused, or check that the leader can reach its port.",
	adminapi.LimitTarget:     "With dynamic allocation, the driver requests more executors when it has tasks.",
	adminapi.LimitPause:      "Wait. If the driver keeps failing, check its log on the worker (raftctl drivers).",
	adminapi.LimitBudget:     "End drivers or applications of that address, or raise " + fsm.BudgetSetting + ".",
	adminapi.LimitMaxDrivers: "Wait for a driver to finish, or raise spark.deploy.maxDrivers on all masters.",
}

func lacksCapacity(limit string) bool {
	return limit == adminapi.LimitCores || limit == adminapi.LimitMemory || limit == adminapi.LimitResources
}

// atCapacity reports whether a profile has executors and wants more than is free. That is the normal state of an
// application without a core limit.
func atCapacity(p *adminapi.WhyProfile) bool {
	return p.Executors > 0 && (lacksCapacity(p.Limit) || p.Limit == adminapi.LimitDrivers)
}

// adviseAtCapacity returns the advice for a profile of which atCapacity is true.
func adviseAtCapacity(p *fsm.Profile) string {
	const more = "It gets more executors when resources are freed or workers are added."
	if p.Cores == nil && p.TaskCores == 0 { // Spark's driver checks the tasks only against a fixed size.
		return more + " If it starts no task, its executors may have fewer cores than spark.task.cpus."
	}
	return "No action is needed. " + more
}

// tooSmallForTasks reports whether a profile has executors, but none with the cores for one task.
func tooSmallForTasks(view fsm.View, a *fsm.Application, p *fsm.ProfileState) bool {
	if p.Executors == 0 || p.Profile.TaskCores <= 1 {
		return false
	}
	fits := false
	view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
		fits = e.InService() && e.ProfileID == p.Profile.ID && e.Cores >= p.Profile.TaskCores
		return !fits
	})
	return !fits
}

// diagnosis is a WhyWaiting before advise has added the comparison with the workers.
type diagnosis struct {
	adminapi.WhyWaiting
	// request is the executor or driver for which the workers lack capacity, and the input of advise. It is nil if
	// the subject waits for another reason, or needs no advice.
	request *pendingRequest
	// drained is the number of workers that the summary counts as drained.
	drained int
}

// summarize takes the limit from why. If the subject is waiting, it has been for waitedMillis.
func (d *diagnosis) summarize(r *pendingRequest, why *adminapi.WhyRequest, waitedMillis int64) {
	d.Limit = why.Limit
	d.Text = why.Text
	d.Next = nextSteps[why.Limit]
	d.drained = why.Workers[adminapi.LimitDrain]
	if lacksCapacity(d.Limit) || d.Limit == adminapi.LimitTooLarge || d.Limit == adminapi.LimitDrivers {
		d.request = r
	}
	switch {
	case why.Limit == adminapi.LimitSilent:
		d.Attention = adminapi.AttentionSilent
	case why.Unsatisfiable:
		d.Attention = adminapi.AttentionStuck
	case d.Waiting && waitedMillis >= graceMillis:
		d.Attention = adminapi.AttentionWaiting
	}
}

// position returns the 1-based position of the first element of queue that matches, or 0.
func position[T any](queue func(func(T) bool), match func(T) bool) int {
	return slices.IndexFunc(slices.Collect(queue), match) + 1
}

// WhyWaiting implements masterui.Details. It asks the planner about the local state. On a standby, the
// obstacles that depend on the leader's unreplicated state are missing.
func (b *Backend) WhyWaiting(id string) (adminapi.WhyWaiting, bool) {
	workers := newCandidates(b.newForecast(b.local()))
	view := workers.view
	var out diagnosis
	var note string
	if a, ok := view.Application(id); ok {
		out = b.diagnoseApp(a, workers)
		out.Share = workers.shareOf(a.ID)
		note = releaseNote(view, a)
		out.QueuePosition = position(view.PendingApplications, func(x *fsm.Application) bool { return x.ID == a.ID })
	} else if d, ok := view.CurrentDriver(id); ok {
		out = b.diagnoseDriver(d, workers)
		out.QueuePosition = position(view.WaitingDrivers, func(x *fsm.Driver) bool { return x.ID == d.ID })
	} else {
		return out.WhyWaiting, false
	}
	out.RequestedID = id
	out.Holders = []adminapi.Holder{}
	if out.request != nil {
		out.advise(workers)
	}
	if competes(out.Limit) || out.Limit == adminapi.LimitDrivers {
		out.Next = strings.TrimSpace(out.Next + " " + workers.adviseSharing(&out))
	}
	if out.drained > 0 && out.Limit != adminapi.LimitDrain && out.Limit != adminapi.LimitNone {
		out.Next += " If a drain is no longer needed, run raftctl undrain HOST."
	}
	if note != "" {
		out.Next = strings.TrimSpace(out.Next + " Note that " + note + ".")
	}
	return out.WhyWaiting, true
}

func (b *Backend) diagnoseApp(a *fsm.Application, workers *candidates) diagnosis {
	now := b.cfg.Now().UnixMilli()
	out := diagnosis{WhyWaiting: adminapi.WhyWaiting{
		Kind: adminapi.KindApp, ID: a.ID, Name: a.Name, SubjectState: a.State.String(),
		Waiting: a.State == fsm.AppWaiting, CoresGranted: a.CoresGranted, MaxCores: apiLimit(a.RequestedCores),
		Profiles: []adminapi.WhyProfile{}, Limit: adminapi.LimitEnded, Text: describeEnd(a.State, a.EndReason),
	}}
	if a.State == fsm.AppFinished {
		out.Text = endedByDriver
		out.Next = "Its driver's output shows whether it succeeded; see raftctl app " + adminapi.ShellQuote(a.ID) + "."
	}
	for i := 0; i < len(a.Profiles) && !a.State.Finished(); i++ {
		r := workers.executorRequest(a, &a.Profiles[i].Profile)
		p := explainProfile(a, &a.Profiles[i], r, workers)
		out.Profiles = append(out.Profiles, p)
		// The summary is that of the first profile that wants more executors, or else of the first profile.
		// One that cannot run its tasks overrides both.
		firstToWantMore := out.Limit == adminapi.LimitTarget && p.Limit != adminapi.LimitTarget
		if i > 0 && !firstToWantMore && p.Limit != adminapi.LimitTaskCPUs {
			continue
		}
		out.summarize(r, &p.WhyRequest, now-waitingSince(workers.view, a))
		if atCapacity(&p) {
			out.Next = adviseAtCapacity(&a.Profiles[i].Profile)
			out.request = nil
		}
	}
	if a.ParkedCount > 0 && lacksCapacity(out.Limit) && workers.view.Sharing().GraceMillis == fsm.GraceNever {
		out.Next = "Its parked executors keep their memory while the grace period is never. " +
			"End them with raftctl sharing on --grace " + suggestedGrace.String() +
			", but evictions can fail any job with a shuffle."
	}
	if out.Waiting && out.Limit == adminapi.LimitDrivers {
		out.noteDeadlock(b.deadlock.Load())
	}
	if out.Limit == adminapi.LimitSilent { // That also explains why executors exit.
		return out
	}
	if exits, text := repeatedExits(workers.view, a, now); exits != nil {
		out.Limit = adminapi.LimitExiting
		out.Text = text
		out.Next = nextSteps[adminapi.LimitExiting]
		out.Exits = exits
		out.Attention = adminapi.AttentionFailing
		out.request = nil
	}
	return out
}

// describeEnd gives the final state of an application or driver, and the first line of the reason if there is one.
func describeEnd(state fmt.Stringer, reason string) string {
	text := "completed with state " + state.String()
	if line, _, _ := strings.Cut(reason, "\n"); line != "" {
		text += ": " + line
	}
	return text
}

// describeSilence says what the leader knows about a driver that does not respond.
func describeSilence(a *fsm.Application, silence leader.Silence, now int64) string {
	length := time.Duration(now-silence.Since.UnixMilli()) * time.Millisecond
	text := fmt.Sprintf("its driver at %s has been silent for %s", a.Driver, length.Round(time.Second))
	if silence.Paused {
		return text + "; the application is kept while its connection stays open"
	}
	return text + "; an unreachable driver loses its executors, and its application after " +
		"spark.raftmaster.app.timeout, or sooner if it has closed its connection"
}

// waitingSince returns the time since which an application without executors has had none.
func waitingSince(view fsm.View, a *fsm.Application) int64 {
	if e, ok := view.LastRemovedExecutor(a); ok {
		return e.EndedAtMillis
	}
	return a.StartMillis
}

func (b *Backend) diagnoseDriver(d *fsm.Driver, workers *candidates) diagnosis {
	r := workers.driverRequest(d)
	out := diagnosis{WhyWaiting: adminapi.WhyWaiting{
		Kind: adminapi.KindDriver, ID: d.ID, Name: d.Name, SubjectState: d.State.String(),
		Waiting: d.State == fsm.DriverStateSubmitted, MaxCores: adminapi.Unlimited, Profiles: []adminapi.WhyProfile{},
		Driver: new(explainDriver(d, r, workers)),
	}}
	out.summarize(r, out.Driver, b.cfg.Now().UnixMilli()-d.SubmittedAtMillis)
	if out.Limit == adminapi.LimitDrivers || out.Limit == adminapi.LimitMaxDrivers {
		out.noteDeadlock(b.deadlock.Load())
	}
	return out
}

func explainProfile(a *fsm.Application, p *fsm.ProfileState, r *pendingRequest,
	workers *candidates) adminapi.WhyProfile {
	now := workers.params.NowMillis
	out := adminapi.WhyProfile{ID: p.Profile.ID, Executors: p.Executors, Target: apiLimit(p.Target)}
	silence, silent := workers.local.SilentApps[a.ID]
	hold := p.Hold(a.CoresLeft())
	if hold == fsm.NotHeld && a.CoresLeft() < r.Cores { // with sharing, for a task of several cores
		hold = fsm.HeldByMaxCores
	}
	if hold == fsm.NotHeld {
		hold = workers.params.Hold(a, workers.view.Budget(a.Source))
	}
	switch {
	case silent: // also if it wants nothing, or is held for another reason
		out.WhyRequest = r.explained(adminapi.LimitSilent, "%s", describeSilence(a, silence, now))
	case leader.WasOffline(workers.view, a) && workers.plan().placed[placedKey{a.ID, p.Profile.ID}]:
		// A standby has no SilentApps. The leader would have made this placement if the driver had returned.
		out.WhyRequest = r.explained(adminapi.LimitSilent,
			"its driver at %s was unreachable, and gets new executors when it responds", a.Driver)
	case workers.plan().placed[placedKey{a.ID, p.Profile.ID}]:
		out.WhyRequest = explainStart(r, workers)
	case tooSmallForTasks(workers.view, a, p):
		out.WhyRequest = r.explained(adminapi.LimitTaskCPUs,
			"can run no task: spark.task.cpus is %d, and none of its executors has that many cores", p.Profile.TaskCores)
		out.Unsatisfiable = true
	case hold == fsm.HeldByTarget && p.Target == 0:
		out.WhyRequest = r.explained(adminapi.LimitTarget, "requests no executors")
	case hold == fsm.HeldByTarget:
		out.WhyRequest = r.explained(adminapi.LimitTarget, "has the %s it requested",
			english.Plural(p.Executors, "executor", ""))
	case hold == fsm.HeldByMaxCores:
		out.WhyRequest = r.explained(adminapi.LimitMaxCores, "uses %d of at most %s, and another executor needs %s",
			a.CoresGranted, english.Plural(a.RequestedCores, "core", ""), english.Plural(r.Cores, "core", ""))
		out.Unsatisfiable = a.RequestedCores < r.Cores
	case hold == fsm.HeldByBudget:
		out.WhyRequest = r.explained(adminapi.LimitBudget,
			"its address, %s, has used its quota of the masters' memory budget", a.Source)
	case hold == fsm.HeldByBackoff || a.Avoids(now) != "":
		out.WhyRequest = r.explained(adminapi.LimitBackOff,
			"%d executors in a row failed early; the next starts in %.1f s",
			a.LoopFailures, float64(a.NotBeforeMillis-now)/1000)
		out.UntilMillis = a.NotBeforeMillis
	default:
		out.WhyRequest = explainWait(r, workers)
		if out.Limit == adminapi.LimitQueue && p.Executors > 0 && workers.view.Sharing().On {
			// The comparison with the workers does not know that it may book each core only once.
			out.WhyRequest = r.explained(adminapi.LimitCores, "")
		}
		if atCapacity(&out) {
			out.Text = fmt.Sprintf("has %s and wants more, but the cluster is full",
				english.Plural(p.Executors, "executor", ""))
		}
		workers.explainShare(&out.WhyRequest, a.ID, r)
	}
	return out
}

func explainDriver(d *fsm.Driver, r *pendingRequest, workers *candidates) adminapi.WhyRequest {
	switch {
	case d.State.Finished():
		return r.explained(adminapi.LimitEnded, "%s", describeEnd(d.State, driverException(d)))
	case d.State != fsm.DriverStateSubmitted && d.KillRequested:
		return r.explained(adminapi.LimitNone, "running on %s, kill requested", d.WorkerID)
	case d.State != fsm.DriverStateSubmitted:
		return r.explained(adminapi.LimitNone, "running on %s", d.WorkerID)
	}
	now := workers.params.NowMillis
	running := workers.view.Totals().DriversRunning
	switch d.Hold(running, workers.params.MaxDrivers, workers.view.Settings().DriverRelaunchDelayMillis, now) {
	case fsm.HeldByBackoff:
		out := r.explained(adminapi.LimitPause, "launch is delayed for another %.1f s",
			float64(d.NotBeforeMillis-now)/1000)
		out.UntilMillis = d.NotBeforeMillis
		if d.Predecessor != "" {
			out.Text += fmt.Sprintf(" (relaunch %d, after %s)", d.Attempt, d.Predecessor)
		}
		return out
	case fsm.HeldByMaxDrivers:
		return r.explained(adminapi.LimitMaxDrivers, "%s running, and spark.deploy.maxDrivers is %d",
			english.Plural(running, "driver", ""), workers.params.MaxDrivers)
	case fsm.NotHeld, fsm.HeldBySilence, fsm.HeldByBudget, fsm.HeldByTarget, fsm.HeldByMaxCores:
	}
	if workers.plan().placed[placedKey{id: d.ID}] {
		return explainStart(r, workers)
	}
	// As in the planner, the driver avoids faulty workers only if a healthy one could take it once that is idle.
	r.needsHealthy = d.LastAttempt() && slices.ContainsFunc(workers.list, func(w candidate) bool {
		return w.Fault == nil && w.obstacleTo(r) > faulty && w.obstacle == noObstacle
	})
	out := explainWait(r, workers)
	workers.explainShare(&out, d.ID, r)
	if r.needsHealthy && out.Workers[adminapi.LimitWorkerFault] > 0 {
		out.Text += fmt.Sprintf("; faulty workers have failed to start it %d times and once more would end it, "+
			"so it waits for a healthy one", d.Faults)
	}
	return out
}

// Explain implements masterui.Details.
func (b *Backend) Explain() map[string]adminapi.Wait { return b.explain(b.newForecast(b.local())) }

func (b *Backend) explain(f *forecast) map[string]adminapi.Wait {
	view := f.view
	workers := newCandidates(f)
	out := map[string]adminapi.Wait{}
	for i, a := range slices.Collect(view.PendingApplications) {
		out[a.ID] = adminapi.Wait{QueuePosition: i + 1}
	}
	for a := range view.ActiveApplications {
		d := b.diagnoseApp(a, workers)
		place := out[a.ID].QueuePosition
		if place > 0 || d.Waiting || d.Attention != "" {
			out[a.ID] = adminapi.Wait{WhyWaiting: d.Text, QueuePosition: place, Attention: d.Attention}
		}
	}
	for i, driver := range slices.Collect(view.WaitingDrivers) {
		d := b.diagnoseDriver(driver, workers)
		out[d.ID] = adminapi.Wait{WhyWaiting: d.Text, QueuePosition: i + 1, Attention: d.Attention}
	}
	return out
}
