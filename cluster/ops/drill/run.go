package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/wait"
)

const (
	// requestTimeout bounds an ordinary request to a master.
	requestTimeout = 3 * time.Second
	// pollInterval is the pause between checks on a takeover or a recovering master.
	pollInterval = 20 * time.Millisecond
	// preflightInterval is the pause between attempts to pass the preflight before a round.
	preflightInterval = 200 * time.Millisecond
)

// runner holds the state of one drill.
type runner struct {
	Config
	id     string
	rng    *rand.Rand
	report *Report
	kinds  []string // those that All runs on this cluster
}

// Preview runs the preflight checks and describes the rounds that Run would perform. It changes nothing.
func Preview(ctx context.Context, cfg Config) (*Report, error) {
	d, s, err := prepare(ctx, cfg)
	if err != nil {
		return nil, err
	}
	d.report.DryRun = true
	for i, kind := range d.plan() {
		d.report.Plan = append(d.report.Plan, fmt.Sprintf("round %d, %s: %s", i+1, kind, d.describe(kind, s)))
	}
	return d.finish(), nil
}

// Run performs a drill and stops after the first round that does not pass. It returns an error only for an invalid
// Config; failures of the cluster are in the report. If ctx is canceled, Run removes the fault and returns a partial
// report.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	d, s, err := prepare(ctx, cfg)
	if err != nil {
		return nil, err
	}
	r := d.report
	if r.Outcome != Passed {
		return d.finish(), nil
	}
	if warning := d.supervisorWarning(s); warning != "" {
		d.Progress(warning)
	}
	release, err := d.lock(ctx, s.members)
	if err != nil {
		r.Problems = []string{"lock masters: " + oneLine(err)}
		r.Outcome = Refused
		return d.finish(), nil
	}
	r.Outcome = d.runRounds(ctx)
	r.Problems = append(r.Problems, release()...)
	if len(r.Problems) > 0 {
		r.Outcome = worse(r.Outcome, Incomplete)
	}
	return d.finish(), nil
}

// prepare validates cfg and starts a report with the result of the preflight.
func prepare(ctx context.Context, cfg Config) (*runner, *clusterStatus, error) {
	cfg.setDefaults()
	if err := cfg.validate(); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	// The ID is unique and sorts by time.
	id := time.Now().UTC().Format("20060102-150405-") + strconv.FormatUint(rand.Uint64N(1<<32)|1<<32, 36)
	r := &Report{
		Drill: id, Kind: cfg.Kind, By: cfg.By, StartedMillis: time.Now().UnixMilli(), Random: cfg.Random,
		Seed: cfg.Seed, Plan: []string{}, Rounds: []Round{}, Skipped: []string{}, Outcome: Passed,
	}
	d := &runner{Config: cfg, id: id, rng: rand.New(rand.NewPCG(cfg.Seed, 0)), report: r, kinds: Kinds()}
	s, checks := d.preflight(ctx)
	if d.Kind == All {
		d.skipImpossible(s)
	}
	r.Preflight = checks
	r.Problems = failures(checks)
	if len(r.Problems) > 0 {
		r.Outcome = Refused
	}
	if s.leader != nil {
		r.ClusterID = s.leader.status.ClusterID
	} else if len(s.members) > 0 {
		r.Outcome = NoLeader
	}
	return d, s, nil
}

// skipImpossible leaves out the pause unless every master can perform it, since any of them may lead by then.
func (d *runner) skipImpossible(s *clusterStatus) {
	for _, m := range s.members {
		if reason := m.drill.CannotPause; reason != "" {
			d.kinds = slices.DeleteFunc(d.kinds, func(kind string) bool { return kind == PauseLeader })
			d.report.Skipped = append(d.report.Skipped, PauseLeader+": "+reason)
			return
		}
	}
}

func (d *runner) finish() *Report {
	d.report.EndedMillis = time.Now().UnixMilli()
	d.report.Percentiles = percentiles(d.report.Rounds)
	return d.report
}

// plan returns the kind of every round.
func (d *runner) plan() (kinds []string) {
	for range d.Rounds {
		switch {
		case d.Random:
			kinds = append(kinds, d.kinds[d.rng.IntN(len(d.kinds))])
		case d.Kind == All:
			kinds = append(kinds, d.kinds...)
		default:
			kinds = append(kinds, d.Kind)
		}
	}
	return kinds
}

// describe returns the action of one round, for the plan.
func (d *runner) describe(kind string, s *clusterStatus) string {
	leader := "the leader"
	if s.leader != nil && !d.Random {
		leader = s.leader.Address + " (the leader)"
	}
	target := leader
	if d.Random {
		target = "a random master"
	} else if d.Target != "" {
		target = d.Target
	}
	duration := d.faultDuration(kind)
	action := fmt.Sprintf("restart all %d masters one at a time, the leader last", len(s.members))
	switch kind {
	case Transfer:
		return "transfer leadership away from " + leader
	case PauseLeader:
		return fmt.Sprintf("pause %s for %s", leader, duration)
	case Partition:
		return fmt.Sprintf("cut %s off from other masters for %s", target, duration)
	case SlowDisk:
		return fmt.Sprintf("delay each log sync of %s by %s for %s", target, d.Delay, duration)
	case FullDisk:
		return fmt.Sprintf("fail each log write of %s for %s", target, duration)
	case KillLeader:
		action = "kill " + leader + "; its supervisor must restart it"
	}
	if warning := d.supervisorWarning(s); warning != "" {
		return action + "; " + warning
	}
	return action
}

// runRounds executes the plan and returns the outcome of the drill.
func (d *runner) runRounds(ctx context.Context) string {
	plan := d.plan()
	for i, kind := range plan {
		if i > 0 {
			wait.Sleep(ctx, d.Between)
		}
		s, failed := d.awaitHealthy(ctx)
		if ctx.Err() != nil {
			return Interrupted
		}
		r := newRound(i+1, kind)
		r.Problems = failed
		if len(failed) == 0 {
			d.Progress(fmt.Sprintf("round %d of %d: %s, leader %s", r.Number, len(plan), kind, s.leader.Address))
			d.runRound(ctx, r, s)
		}
		d.report.Rounds = append(d.report.Rounds, *r)
		if r.Outcome == Refused && i > 0 {
			return Incomplete // Refused would imply that no fault was injected
		}
		if r.Outcome != Passed {
			return r.Outcome
		}
	}
	return Passed
}

// awaitHealthy repeats the preflight until it passes, because the cluster may still be recovering from the previous
// fault. It returns the checks that still fail after Limit.
func (d *runner) awaitHealthy(ctx context.Context) (s *clusterStatus, failed []string) {
	wait.Until(ctx, d.Limit, preflightInterval, func() bool {
		var checks []Check
		s, checks = d.preflight(ctx)
		failed = failures(checks)
		return len(failed) == 0
	})
	return s, failed
}

// newRound returns a round that counts as refused until its fault is injected. Its lists encode as [], not null.
func newRound(n int, kind string) *Round {
	return &Round{
		Number: n, Kind: kind, StartedMillis: time.Now().UnixMilli(), Outcome: Refused,
		Timeline: []TimelineEntry{}, Restarted: []Restarted{}, TestApps: []string{}, Differences: []Difference{},
		Advice: []string{}, SideEffects: []string{}, Notes: []string{},
	}
}

// get sends a GET request that is bounded by requestTimeout.
func get[T any](ctx context.Context, c Client, endpoint, path string) (v T, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err = c.Get(ctx, endpoint, path, &v)
	return v, err
}

// post sends a POST request that is bounded by timeout.
func post[T any](
	ctx context.Context, c Client, timeout time.Duration, m Master, path string, req any,
) (v T, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = c.Post(ctx, m.WebURL, path, req, &v)
	return v, err
}

// oneLine formats an error or message for a table cell.
func oneLine(v any) string { return strings.ReplaceAll(fmt.Sprint(v), "\n", "; ") }
