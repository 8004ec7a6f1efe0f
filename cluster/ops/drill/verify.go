package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// stateTimeout bounds the download of a state; 100,000 executors take 20 MB.
	stateTimeout = 30 * time.Second
	// verifyTimeout bounds each wait of the verification, which also runs after an interruption.
	verifyTimeout = 15 * time.Second
	// testAppGrace is how long a test application may take to unregister before the drill kills it.
	testAppGrace = time.Second
)

func (d *runner) fetchState(ctx context.Context, m Master) (st adminapi.DrillState, err error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	err = d.Client.Get(ctx, m.WebURL, "/v1/drill/state", &st)
	return st, err
}

func summarize(m Master, s adminapi.DrillState) Summary {
	return Summary{
		Node:      m.Address,
		Index:     s.StateIndex,
		Digest:    s.StateDigest,
		Workers:   len(s.Workers),
		Apps:      len(s.Apps),
		Executors: len(s.Executors),
		Drivers:   len(s.Drivers),
	}
}

// verify compares the current state with before, and the replicas with each other.
func (t *trial) verify(ctx context.Context, before adminapi.DrillState) {
	r := t.round
	limit := t.Limit
	if ctx.Err() != nil {
		limit = min(limit, verifyTimeout)
	}
	ctx = context.WithoutCancel(ctx)
	var s *clusterStatus
	var err error
	hasLeader := wait.Until(ctx, limit, pollInterval, func() bool {
		s, err = discover(ctx, t.Client, t.Endpoints, "/v1/status")
		return s.leader != nil
	})
	if !hasLeader {
		if err == nil {
			err = errors.New("no leader")
		}
		t.noLeader = true
		t.problem("compare states: %v", err)
		r.Advice = append(r.Advice, "raftctl status")
		return
	}
	r.NewLeader = s.leader.Master
	r.NewTerm = s.leader.status.Term
	after, err := t.stateWithoutTestApps(ctx)
	if err != nil {
		t.problem("fetch state after the fault: %v", err)
		return
	}
	r.After = summarize(r.NewLeader, after)
	log, complete := t.monitor.log(ctx, before.StateIndex, after.StateIndex)
	r.Differences = append(r.Differences, compare(before, after, log, r.TestApps)...)
	r.Compared = complete
	if !complete {
		t.problem("the log from index %d to %d is incomplete, so differences may be unexplained",
			before.StateIndex, after.StateIndex)
	}
	t.compareReplicas(ctx, s.members)
}

// stateWithoutTestApps fetches the state once the test applications have left it. It kills a test application whose
// unregistration was lost with the old leader.
func (t *trial) stateWithoutTestApps(ctx context.Context) (st adminapi.DrillState, err error) {
	r := t.round
	start := time.Now()
	var id string
	var killErr error
	gone := wait.Until(ctx, verifyTimeout, 100*time.Millisecond, func() bool {
		st, err = t.fetchState(ctx, r.NewLeader)
		i := slices.IndexFunc(st.Apps, func(a adminapi.DrillApp) bool {
			return strings.HasPrefix(a.Name, t.testAppPrefix())
		})
		if i < 0 {
			return true
		}
		id = st.Apps[i].ID
		if !slices.Contains(r.TestApps, id) {
			r.TestApps = append(r.TestApps, id)
		}
		if time.Since(start) > testAppGrace {
			req := adminapi.KillRequest{Kind: adminapi.KindApp, ID: id}
			_, killErr = post[adminapi.KillResult](ctx, t.Client, requestTimeout, r.NewLeader, "/v1/kill", req)
		}
		return false
	})
	if !gone {
		t.problem("test application %s is still registered (last kill error: %v)", id, killErr)
		r.Advice = append(r.Advice, "raftctl kill app "+adminapi.ShellQuote(id)+" --yes")
	}
	return st, err
}

// compareReplicas compares the digests of all masters at one index. Halfway through the wait it gives up on masters
// that have never responded, since their absence is reported separately.
func (t *trial) compareReplicas(ctx context.Context, members []*member) {
	digests := map[uint64]map[*member]string{} // by index
	responded := map[*member]bool{}
	start := time.Now()
	limit := min(verifyTimeout, t.Limit)
	compared := wait.Until(ctx, limit, pollInterval, func() bool {
		wait.Each(members, func(_ int, m *member) { m.fetchStatus(ctx, t.Client, "/v1/status") })
		for _, m := range members {
			if m.err != nil {
				continue
			}
			index := m.status.StateIndex
			if digests[index] == nil {
				digests[index] = map[*member]string{}
			}
			digests[index][m] = m.status.StateDigest
			responded[m] = true
		}
		wanted := len(members)
		if time.Since(start) > limit/2 {
			wanted = len(responded)
		}
		for index, seen := range digests {
			if len(seen) == wanted {
				equal := len(slices.Compact(slices.Collect(maps.Values(seen)))) == 1
				t.round.ReplicasEqual = &equal
				if !equal {
					t.problem("the states of the masters differ at index %d (see raftctl hash)", index)
				}
				return true
			}
		}
		return false
	})
	if !compared {
		t.problem("the masters never reported the same index, so their states were not compared (see raftctl hash)")
	}
}

// conclude stops the monitor, completes the round's report and sets its outcome.
func (t *trial) conclude(ctx context.Context) {
	r := t.round
	steps := &r.Steps
	t.monitor.stop()
	r.Timeline = t.monitor.timeline
	r.Problems = append(r.Problems, t.monitor.violations...)
	if steps.TargetBack != nil {
		steps.Total = steps.TargetBack
		for _, s := range steps.List() {
			if s.Millis != nil && *s.Millis > *steps.Total {
				steps.Total = s.Millis
			}
		}
	}
	if steps.FaultEnded != nil && steps.LeaderAlive != nil && *steps.FaultEnded < *steps.LeaderAlive {
		r.Notes = append(r.Notes,
			"the fault cleared before the failover finished; a lasting fault may take longer (see --duration)")
	}
	if r.NewTerm > 0 && r.NewLeader.NodeID != r.Leader.NodeID {
		r.SideEffects = append(r.SideEffects, fmt.Sprintf(
			"leadership moved from %s to %s (undo: raftctl transfer-leadership --to %s)",
			r.Leader.Address, r.NewLeader.Address, adminapi.ShellQuote(r.Leader.Address)))
	}
	if len(r.TestApps) > 0 {
		r.SideEffects = append(r.SideEffects,
			"test applications among the completed applications: "+strings.Join(r.TestApps, ", "))
	}
	switch {
	case r.Damages() > 0, len(t.monitor.violations) > 0, r.ReplicasEqual != nil && !*r.ReplicasEqual:
		r.Outcome = Damage
	case t.noLeader:
		r.Outcome = NoLeader
	case ctx.Err() != nil:
		r.Outcome = Interrupted
	case len(r.Problems) > 0:
		r.Outcome = Incomplete
	default:
		r.Outcome = Passed
	}
}
