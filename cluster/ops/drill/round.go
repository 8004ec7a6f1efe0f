package drill

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// electionGrace is how long after a fault has expired it can still cause a leader change.
	electionGrace = 2 * time.Second
	// maxTestApps bounds the applications that one round registers.
	maxTestApps = 3
)

// trial is a round in progress.
type trial struct {
	*runner
	round   *Round
	monitor *monitor
	cluster *clusterStatus // just before the fault
	target  *member
	start   time.Time // of the fault; zero if none was injected
	// expectElection is true if the fault should cost the leader its leadership.
	expectElection bool
	// leaderKept is set once it is clear that the leader will not change.
	leaderKept atomic.Bool
	noLeader   bool

	mu sync.Mutex // guards round.Problems and, during the fault, round.TestApps
}

// runRound injects one fault and fills in r. s is the status of the healthy cluster.
func (d *runner) runRound(ctx context.Context, r *Round, s *clusterStatus) {
	t := &trial{runner: d, round: r, cluster: s, target: s.leader}
	if r.Kind == Partition || r.Kind == SlowDisk || r.Kind == FullDisk {
		t.target = s.find(d.Target) // the preflight has checked that it exists
		if d.Random {
			t.target = s.members[d.rng.IntN(len(s.members))]
		}
	}
	t.expectElection = t.target == s.leader && r.Kind != SlowDisk
	r.Leader = s.leader.Master
	r.Term = s.leader.status.Term
	r.Target = t.target.Master
	before, err := t.fetchState(ctx, r.Leader)
	if err != nil {
		t.problem("fetch state before the fault: %v", err)
		return
	}
	r.Before = summarize(r.Leader, before)
	// The monitor survives an interruption, because the report needs its observations.
	t.monitor = startMonitor(context.WithoutCancel(ctx), d.Client, s.members, before.StateIndex)
	defer t.monitor.stop()
	switch r.Kind {
	case Transfer:
		t.transfer(ctx)
	case RollingRestart:
		t.rollingRestart(ctx)
	default:
		t.fault(ctx)
	}
	if !t.start.IsZero() {
		t.verify(ctx, before)
		t.conclude(ctx)
	}
}

func (t *trial) problem(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.round.Problems = append(t.round.Problems, oneLine(fmt.Sprintf(format, args...)))
}

// begin starts the clock.
func (t *trial) begin(start time.Time) {
	t.start = start
	t.monitor.expectElection(start, t.round.Leader, t.round.Term)
}

// elapsed returns the milliseconds from the start of the fault to at, or nil if at is zero.
func (t *trial) elapsed(at time.Time) *int64 {
	if at.IsZero() {
		return nil
	}
	return new(max(0, at.Sub(t.start).Milliseconds()))
}

// reached records an event of the timeline and returns its time as a step.
func (t *trial) reached(master, event string) *int64 {
	t.monitor.record(time.Now(), master, event)
	return t.elapsed(time.Now())
}

// fault injects the round's fault into the target and waits for the recovery.
func (t *trial) fault(ctx context.Context) {
	r := t.round
	duration := t.faultDuration(r.Kind)
	req := adminapi.DrillFaultRequest{DurationMillis: duration.Milliseconds()}
	switch r.Kind {
	case KillLeader:
		req = adminapi.DrillFaultRequest{Kind: adminapi.DrillExit}
	case PauseLeader:
		req.Kind = adminapi.DrillPause
	case Partition:
		req.Kind = adminapi.DrillPartition
		req.Peers = t.Peers
	case SlowDisk:
		req.Kind = adminapi.DrillSlowDisk
		req.DelayMillis = t.Delay.Milliseconds()
	case FullDisk:
		req.Kind = adminapi.DrillFullDisk
	}
	st, err := t.inject(ctx, r.Target, req)
	if err != nil {
		t.problem("inject fault into %s: %v", r.Target.Address, err)
		return
	}
	t.begin(time.Now().Add(time.Duration(st.StartsInMillis) * time.Millisecond))
	r.Fault = describeFault(r.Kind, st)
	t.monitor.record(t.start, r.Target.Address, "FAULT: "+r.Fault)
	t.Progress("fault: " + r.Target.Address + ": " + r.Fault)
	var wg sync.WaitGroup
	wg.Go(func() { t.measureFailover(ctx) })
	if r.Kind == KillLeader {
		r.Steps.TargetBack = t.awaitRecovery(ctx, r.Target, &st)
	} else {
		t.awaitFaultEnd(ctx, duration)
		r.Steps.TargetBack = t.awaitRecovery(ctx, r.Target, nil)
	}
	wg.Wait()
}

// describeFault returns the master's own description of the fault that it has just injected.
func describeFault(kind string, st adminapi.DrillStatus) string {
	var detail, method string
	if st.Fault != nil {
		detail = st.Fault.Detail
	}
	switch kind {
	case KillLeader:
		method = st.ExitMethod
	case PauseLeader:
		method = st.PauseMethod
	}
	if method == "" {
		return detail
	}
	return detail + " (" + method + ")"
}

// transfer runs a round of the kind Transfer.
func (t *trial) transfer(ctx context.Context) {
	t.round.Fault = "leadership transfer"
	if done, ok := t.transferLeadership(ctx); ok {
		t.round.Fault += fmt.Sprintf(" to %s (%d ms)", done.To.Address, done.DurationMillis)
	}
	t.round.Steps.TargetBack = t.awaitRecovery(ctx, t.round.Target, nil)
}

// transferLeadership restarts the clock, asks the leader to step down and measures the failover.
func (t *trial) transferLeadership(ctx context.Context) (adminapi.TransferResult, bool) {
	leader := t.round.Leader
	t.begin(time.Now())
	t.monitor.record(t.start, leader.Address, "FAULT: leadership transfer")
	done, err := post[adminapi.TransferResult](ctx, t.Client, t.Limit, leader, "/v1/transfer-leadership",
		adminapi.TransferRequest{})
	if err != nil {
		t.problem("transfer leadership from %s: %v", leader.Address, err)
		t.leaderKept.Store(true)
	}
	t.measureFailover(ctx)
	return done, err == nil
}

// measureFailover measures the election, the first registration and the takeover. It also measures an election that was
// not expected.
func (t *trial) measureFailover(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	if t.TestApp != nil {
		wg.Go(func() { t.timeRegistration(ctx) })
	}
	e := t.awaitElection(ctx, t.Limit)
	if e.alive.IsZero() && (t.leaderKept.Load() || !t.expectElection) {
		return
	}
	steps := &t.round.Steps
	steps.LeaderGone = t.elapsed(e.gone)
	steps.LeaderElected = t.elapsed(e.elected)
	steps.LeaderAlive = t.elapsed(e.alive)
	if !e.alive.IsZero() {
		t.awaitTakeover(ctx)
	} else if ctx.Err() == nil {
		t.noLeader = true
		t.problem("no new leader was ALIVE within %s", t.Limit)
	}
}

// awaitElection waits until a new leader is ALIVE or the old one is known to stay.
func (t *trial) awaitElection(ctx context.Context, limit time.Duration) (e election) {
	wait.Until(ctx, limit, sampleInterval, func() bool {
		e = t.monitor.currentElection()
		return !e.alive.IsZero() || t.leaderKept.Load()
	})
	return e
}

// awaitTakeover waits until all workers, applications and drivers have responded to the new leader.
func (t *trial) awaitTakeover(ctx context.Context) {
	steps := &t.round.Steps
	var awaited []adminapi.Awaited
	wait.Until(ctx, t.Limit, pollInterval, func() bool {
		m := t.monitor.currentElection().leader
		st, err := get[adminapi.Status](ctx, t.Client, m.WebURL, "/v1/status")
		if err != nil || st.State != adminapi.StateAlive {
			return false
		}
		awaited = nil
		if st.Takeover != nil {
			awaited = slices.DeleteFunc(st.Takeover.Awaited, t.isTestApp)
		}
		drivers := slices.DeleteFunc(slices.Clone(awaited), func(a adminapi.Awaited) bool { return a.Kind == "worker" })
		hasWorkers := st.Counts.WorkersByState["ALIVE"]+st.Counts.WorkersByState["DECOMMISSIONED"] > 0
		if hasWorkers && steps.WorkersAttached == nil && len(drivers) == len(awaited) {
			steps.WorkersAttached = t.reached(m.Address, "all workers attached")
		}
		hadApps := t.round.Before.Apps > 0 // the counts include the test application
		if hadApps && steps.DriversAttached == nil && len(drivers) == 0 {
			steps.DriversAttached = t.reached(m.Address, "all drivers attached, except for silent ones")
		}
		return len(awaited) == 0
	})
	if ctx.Err() == nil {
		for _, a := range awaited[:min(len(awaited), maxListed)] {
			t.problem("%s %s at %s did not respond to the new leader within %s", a.Kind, a.ID, a.Address, t.Limit)
		}
	}
}

// isTestApp reports whether the leader awaits a test application of this round. If its unregistration was lost with the
// old leader, it has exited and never responds.
func (t *trial) isTestApp(a adminapi.Awaited) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.round.TestApps, a.ID)
}

// timeRegistration registers test applications until the leader that survives the fault accepts one.
func (t *trial) timeRegistration(ctx context.Context) {
	registerCtx, cancel := context.WithTimeout(ctx, t.Limit)
	defer cancel()
	wait.Sleep(registerCtx, time.Until(t.start))
	r := t.round
	for attempt := range maxTestApps {
		name := fmt.Sprintf("%s%d-%d", t.testAppPrefix(), r.Number, attempt+1)
		reg, err := t.TestApp.Register(registerCtx, t.cluster.addresses(), name)
		if err != nil {
			if ctx.Err() == nil {
				t.problem("register test application: %v", err)
			}
			return
		}
		t.mu.Lock()
		r.TestApps = append(r.TestApps, reg.AppID)
		t.mu.Unlock()
		if t.acceptedBeforeFault(reg) {
			t.awaitElection(registerCtx, t.Limit)
			continue
		}
		r.Steps.FirstRegistration = t.elapsed(reg.At)
		t.monitor.record(reg.At, reg.Master, "accepted application "+reg.AppID)
		return
	}
}

// acceptedBeforeFault reports whether the old leader accepted a registration before the fault took effect.
func (t *trial) acceptedBeforeFault(reg Registration) bool {
	if !t.expectElection || t.leaderKept.Load() || reg.Master != t.round.Leader.Address {
		return false
	}
	alive := t.monitor.currentElection().alive
	return alive.IsZero() || alive.After(reg.At)
}

func (d *runner) testAppPrefix() string { return TestAppName + "-" + d.id + "-" }

// awaitFaultEnd waits until the fault expires, or removes it if ctx is canceled.
func (t *trial) awaitFaultEnd(ctx context.Context, duration time.Duration) {
	r := t.round
	if !wait.Sleep(ctx, time.Until(t.start.Add(duration))) {
		t.reached(r.Target.Address, "interrupted, removing the fault")
		_, err := t.inject(context.WithoutCancel(ctx), r.Target, adminapi.DrillFaultRequest{Kind: adminapi.DrillEnd})
		if err != nil {
			t.problem("remove fault from %s: %v; it expires within %s", r.Target.Address, err, max(duration, lockTTL))
		}
		t.leaderKept.Store(true)
		return
	}
	cleared := wait.Until(ctx, t.Limit, pollInterval, func() bool {
		st, err := get[adminapi.DrillStatus](ctx, t.Client, r.Target.WebURL, "/v1/drill")
		if err != nil || st.Fault != nil {
			return false
		}
		if st.BootID != t.target.drill.BootID {
			r.Notes = append(r.Notes, "the process restarted during the fault, possibly by its supervisor's watchdog")
		}
		return true
	})
	if cleared {
		r.Steps.FaultEnded = t.reached(r.Target.Address, "fault cleared")
	} else if ctx.Err() == nil {
		t.problem("the fault on %s did not clear", r.Target.Address)
	}
	if !t.expectElection {
		t.leaderKept.Store(true)
	} else if t.leaderOutlastsFault(ctx) {
		r.Notes = append(r.Notes, "the fault was too short to cause an election (see --duration)")
		t.leaderKept.Store(true)
	}
}

// leaderOutlastsFault reports whether the fault that has just ended leaves the leader in office. That is possible even
// if followers had lost it, as long as none of them has started a new term.
func (t *trial) leaderOutlastsFault(ctx context.Context) (kept bool) {
	t.awaitElection(ctx, electionGrace)
	settled := time.Now()
	wait.Until(ctx, time.Until(t.start.Add(t.Limit)), sampleInterval, func() bool {
		e := t.monitor.currentElection()
		kept = e.alive.IsZero() && (e.gone.IsZero() || e.kept.After(settled))
		return kept || !e.alive.IsZero()
	})
	return kept
}

// awaitRecovery waits until a master would pass the preflight again and returns the step, or nil on failure. If the
// master was stopped, stopped is the last status of its old process.
func (t *trial) awaitRecovery(ctx context.Context, m Master, stopped *adminapi.DrillStatus) *int64 {
	recovered := wait.Until(ctx, t.Limit, pollInterval, func() bool {
		st, err := get[adminapi.Status](ctx, t.Client, m.WebURL, "/v1/status")
		if err != nil {
			return false
		}
		oldProcess := stopped != nil && st.BootID == stopped.BootID
		return !oldProcess && t.caughtUp(ctx, st)
	})
	if recovered {
		return t.reached(m.Address, "recovered and caught up")
	}
	if ctx.Err() == nil {
		t.problem("%s did not recover within %s", m.Address, t.Limit)
	} else if stopped != nil {
		t.problem("interrupted before %s had restarted", m.Address)
	}
	if stopped != nil {
		t.round.Advice = append(t.round.Advice, restartAdvice(m, stopped))
	}
	return nil
}

func restartAdvice(m Master, stopped *adminapi.DrillStatus) string {
	supervisor := stopped.Supervisor
	if supervisor == "" {
		supervisor = "none"
	}
	return fmt.Sprintf("start the master on the machine of %s (supervisor: %s): %s",
		m.Address, supervisor, stopped.StartCommand)
}

// caughtUp reports whether a master is healthy and either leads or has the leader's log.
func (t *trial) caughtUp(ctx context.Context, st adminapi.Status) bool {
	if h := adminapi.HealthOf(st); !h.Ready || len(h.Alarms) > 0 || st.Leader == nil {
		return false
	}
	if st.Serving() {
		return true
	}
	leader := t.cluster.find(st.Leader.NodeID)
	if leader == nil {
		return false
	}
	view, err := get[adminapi.Status](ctx, t.Client, leader.WebURL, "/v1/status")
	p := peerOf(view, st.NodeID)
	return err == nil && view.Serving() && p.InSync()
}
