package admin

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// startsShortly ends the explanation of exactly those requests that the planner would place now.
const startsShortly = "it should start shortly"

// suggestedGrace is the grace period with which evictions are offered.
const suggestedGrace = 15 * time.Second

// explainStart describes a request that the planner places.
func explainStart(r *pendingRequest, workers *candidates) adminapi.WhyRequest {
	out := workers.explain(r)
	out.Text += "; " + startsShortly
	return out
}

// explainWait describes a request that nothing holds back, but for which the planner has no room.
func explainWait(r *pendingRequest, workers *candidates) adminapi.WhyRequest {
	out := workers.explain(r)
	if out.Limit == adminapi.LimitNone {
		out.Limit = adminapi.LimitQueue
		out.Text += ", but others get that room first"
	}
	return out
}

// competes reports whether a request with this limit could have room that others hold.
func competes(limit string) bool { return lacksCapacity(limit) || limit == adminapi.LimitQueue }

// explainShare adds to the result of explainWait what fair sharing does for the application or driver with that ID.
func (f *forecast) explainShare(out *adminapi.WhyRequest, id string, r *pendingRequest) {
	share, ok := f.plan().shares[id]
	if !ok || !competes(out.Limit) {
		return
	}
	obstacle := "no executor that may be reclaimed would make room"
	if f.view.Sharing().GraceMillis == fsm.GraceNever {
		obstacle = "evictions are off, so nothing is taken to make room"
	}
	a, isApp := f.view.Application(id)
	switch {
	case share.Outlook == fsm.ShareStarting:
		out.Limit = adminapi.LimitNone
		out.Text = fmt.Sprintf("fair sharing is making room for %s", r)
	case share.Outlook == fsm.ShareAwaitsGrace:
		seconds := math.Ceil(float64(share.UntilMillis-f.params.NowMillis) / 1000)
		out.Limit = adminapi.LimitGrace
		out.UntilMillis = share.UntilMillis
		out.Text = fmt.Sprintf("%s needs what a parked executor still holds; its grace period ends in %.0f s",
			r, seconds)
	case share.Outlook == fsm.ShareRaisedRecently:
		out.Limit = adminapi.LimitGrace
		out.UntilMillis = share.UntilMillis
		out.Text += "; nothing is reclaimed for it until it has wanted more for a whole grace period"
	case share.Outlook == fsm.ShareDriverLimit:
		out.Text += "; fair sharing reclaims nothing for it, because drivers would then hold more than " +
			"half of the cluster"
		if limit := f.params.MaxDrivers; limit > 0 && limit < math.MaxInt32 {
			out.Text += " or exceed spark.deploy.maxDrivers"
		}
	case isApp && a.ExecutorCount > 0 && f.hasWholeCluster(share.Cores):
	case isApp && a.ExecutorCount > 0 && share.Outlook == fsm.ShareBlocked:
		out.Text = fmt.Sprintf("holds %d of the %s of its share, but %s for %s",
			a.CoresGranted, english.Plural(share.Cores, "core", ""), obstacle, r)
	case share.Outlook == fsm.ShareBlocked:
		out.Text += "; " + obstacle
	case isApp && a.ExecutorCount == 0 && share.Cores == 0:
		out.Text += "; it has no share, because the cluster cannot hold an executor of every application"
	case isApp && a.ExecutorCount > 0:
		out.Limit = adminapi.LimitShare
		out.Text = fmt.Sprintf("holds %s and wants more, but its share is %s and nothing is left to lend",
			english.Plural(a.CoresGranted, "core", ""), english.Plural(share.Cores, "core", ""))
	}
}

// hasWholeCluster reports whether an application with a share of that many cores is limited only by the cluster's size.
func (f *forecast) hasWholeCluster(shareCores int) bool {
	totals := f.view.Totals()
	return totals.AppsWaiting+totals.AppsRunning == 1 || shareCores >= totals.Cores
}

// adviseSharing returns what would let a subject that competes for room run beside the others, or "". It tries each
// setting of fair sharing on the planner before it names it.
func (c *candidates) adviseSharing(d *diagnosis) string {
	setting := switchSharing(c.view.Sharing(), true)
	if !c.view.Sharing().On && c.whenServed(d.ID, setting) != "" {
		return "Fair sharing would make room for it now: run raftctl sharing on."
	}
	eviction := c.adviseEviction(d.ID, setting)
	if !d.Waiting && eviction == "" {
		return ""
	}
	if advice := c.adviseOvercommit(d.ID, setting); advice != "" {
		return advice
	}
	memory := c.adviseMemory(d.request, setting)
	if eviction != "" {
		return strings.TrimSpace(memory + " " + eviction)
	}
	return strings.TrimSpace(memory + " " + c.adviseProtected(d.Holders))
}

// adviseEviction offers evictions if the setting has none and they would give the subject more, or returns "".
func (f *forecast) adviseEviction(id string, setting fsm.Sharing) string {
	if setting.GraceMillis != fsm.GraceNever {
		return ""
	}
	setting.GraceMillis = suggestedGrace.Milliseconds()
	if f.whenServed(id, setting) == "" {
		return ""
	}
	return fmt.Sprintf("Fair sharing would make room for it with evictions: raftctl sharing on --grace %s. %s",
		suggestedGrace, strings.ReplaceAll(adminapi.EvictionWarning, "\n", " "))
}

// whenServed says when a setting would give more to the application or driver with that ID, or returns "".
func (f *forecast) whenServed(id string, setting fsm.Sharing) string {
	dryRun := f.planWith(setting)
	outlook := dryRun.shares[id].Outlook
	switch {
	case dryRun.places(id) || outlook == fsm.ShareStarting:
		return "now"
	case outlook == fsm.ShareAwaitsGrace:
		return "after a grace period of " + apiSharing(f.view, setting).Grace()
	}
	return ""
}

// adviseOvercommit names a higher factor with which the subject would start, or returns "".
func (f *forecast) adviseOvercommit(id string, setting fsm.Sharing) string {
	if f.view.ProtocolVersion() < fsm.OvercommitVersion {
		setting.Overcommit = fsm.DefaultOvercommit
		if f.whenServed(id, setting) == "" {
			return ""
		}
		return "Fair sharing (raftctl sharing on) would make room for it, but " + overcommitAwaitsUpgrade + "."
	}
	current := setting.Factor(f.view.ProtocolVersion())
	setting.Overcommit = fsm.MaxOvercommit
	if f.whenServed(id, setting) == "" { // usually memory is lacking, and one pass shows that no factor helps
		return ""
	}
	for step := 1; current+step <= fsm.MaxOvercommit; step *= 2 {
		setting.Overcommit = current + step
		if when := f.whenServed(id, setting); when != "" {
			return fmt.Sprintf("The overcommit factor is %d; it would fit %s with raftctl sharing on --overcommit %d.",
				current, when, setting.Overcommit)
		}
	}
	return ""
}

// adviseMemory says how the worker that lacks the least memory could hold r too, with sharing on. It returns "" if r
// is nil, or if memory alone is not the cause.
func (c *candidates) adviseMemory(r *pendingRequest, on fsm.Sharing) string {
	if r == nil {
		return ""
	}
	booking := c.view.Booking(on)
	var best *candidate
	for i := range c.list {
		w := &c.list[i]
		if w.obstacleTo(r) < heldByDrivers || w.Cores-booking.Exclusive(w.Worker) < r.Cores {
			continue
		}
		if best == nil || w.free.MemoryMB > best.free.MemoryMB {
			best = w
		}
	}
	if best == nil || best.free.MemoryMB >= r.MemoryMB {
		return ""
	}
	total := memoryValue(best.MemoryUsedMB + r.MemoryMB)
	advice := "To run beside the others, it needs a worker with --memory " + total + " (SPARK_WORKER_MEMORY=" + total + ")"
	if each := best.spare.MemoryMB / (best.ExecutorCount + 1); r.role == "executor" && each >= minMemoryMB {
		advice += ", or spark.executor.memory=" + memoryValue(each) + " in every job"
	}
	if !c.view.Sharing().On && best.free.Cores < r.Cores {
		advice += ", and fair sharing (raftctl sharing on)"
	}
	switch {
	case booking.Offer(best.Worker) >= r.Cores:
	case c.view.ProtocolVersion() < fsm.OvercommitVersion:
		advice += ", and a finalized upgrade (raftctl upgrade finalize)"
	default:
		advice += ", and a higher overcommit factor (raftctl sharing on --overcommit)"
	}
	return advice + "."
}

// adviseProtected names the first of the holders from which fair sharing takes nothing, or returns "".
func (f *forecast) adviseProtected(holders []adminapi.Holder) string {
	for _, h := range holders {
		if a, ok := f.view.Application(h.ID); ok && a.NeverReclaim {
			return h.ID + " has opted out of fair sharing with spark.executorEnv.RAFTMASTER_RECLAIM=never, so it " +
				"keeps its cores and memory to itself; spark.cores.max would limit it."
		}
		if _, silent := f.local.SilentApps[h.ID]; silent && f.view.Sharing().On {
			return "Fair sharing takes nothing from " + h.ID + " while its driver is silent."
		}
	}
	return ""
}
