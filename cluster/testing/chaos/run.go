package chaos

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

const (
	// writeLimit is the time in which a majority must acknowledge a submission, in the promised conditions.
	writeLimit = 10 * time.Second
	// detectionTime is how long "raftctl health" may take to notice a fault.
	detectionTime = 3 * time.Second
	// settleLimit bounds the steps for which no time is promised, such as catching up.
	settleLimit = 45 * time.Second
	// maxHold is the longest time for which faults are left alone before the next step.
	maxHold    = 1500 * time.Millisecond
	maxOverlap = 3
	// timeFormat matches the masters' logs.
	timeFormat = "15:04:05.000"
)

type promise string

const (
	promiseLiveness    promise = "liveness"
	promiseCatchUp     promise = "liveness of followers"
	promiseConsistency promise = "consistency"
	promiseHonesty     promise = "honesty"
	promiseAtMostOnce  promise = "at most once"
	promiseWork        promise = "survival of work"
	promiseSharing     promise = "fair sharing"
)

// violation is a broken promise. The runner panics with it, and catch recovers it.
type violation struct {
	promise promise
	err     error
}

func (v *violation) Error() string { return fmt.Sprintf("violation of %s: %v", v.promise, v.err) }

// plan describes a run. It lasts until the duration and the number of faults are reached, and half of the kinds have
// opened an episode.
type plan struct {
	Options
	seed     uint64
	duration time.Duration
	faults   int
	// conditions are those of the phases, in order and repeated as needed. The default is one phase without any.
	conditions []conditions
	// kinds restricts the faults to those with these names, unless it is empty.
	kinds []string
	// reversed takes the kinds in the opposite order, so that two short runs with one seed cover all of them.
	reversed bool
	// sharing runs applications that compete for the cluster, with fair sharing on.
	sharing bool
}

// runner executes a plan.
type runner struct {
	*Cluster
	plan plan
	load *Load
	// rng is reseeded for each episode, so that a difference in timing does not change later episodes.
	rng *rand.Rand
	// kinds are the possible faults, and deck those that have not opened an episode since it was last shuffled.
	kinds, deck []faultKind

	active  []*fault // in the order of injection
	filters int      // created so far

	timeline      []string
	counts        map[string]int // of faults, by kind
	began         time.Time
	phases        []phaseResult // that have ended
	episodes      int
	faults        int
	honestyChecks int
	// majoritySince is when the masters last regained a majority; it is zero while there is none.
	majoritySince time.Time
	majorities    []period // that have ended
}

// newRunner starts the cluster and the load of a plan.
func newRunner(t testing.TB, p plan) *runner {
	p.conditions = slices.Clone(p.conditions)
	if len(p.conditions) == 0 {
		p.conditions = []conditions{{}}
	}
	for i, c := range p.conditions {
		p.conditions[i] = c.possibleWith(p.capabilities)
	}
	p.byName = slices.ContainsFunc(p.conditions, func(c conditions) bool { return c.dns != dnsUnused })
	r := &runner{Cluster: NewCluster(t, p.Options), plan: p, counts: map[string]int{}}
	for _, kind := range faultKinds {
		if p.capabilities.has(kind.needs) && (len(p.kinds) == 0 || slices.Contains(p.kinds, kind.name)) {
			r.kinds = append(r.kinds, kind)
		}
	}
	require.NotEmpty(t, r.kinds, "none of the faults %q exists and is possible on this machine", p.kinds)
	r.load = r.StartLoad(p.seed)
	t.Cleanup(r.explainFailure)
	return r
}

// run executes the plan and returns the first violation, or nil.
func (r *runner) run() *violation { return r.catch(r.execute) }

// catch calls steps and returns the violation that ends it, or nil.
func (r *runner) catch(steps func()) (found *violation) {
	defer func() {
		p := recover()
		if v, ok := p.(*violation); ok {
			r.logf("violation of %s; the masters report:\n%s", v.promise, r.describe())
			found = v
		} else if p != nil {
			panic(p)
		}
	}()
	steps()
	return nil
}

// addBallast makes the state a few megabytes large.
func (r *runner) addBallast() {
	r.load.ballast.Store(ballastJobs)
	r.load.largeJobs.Store(ballastJobs)
	r.await(promiseLiveness, "first submissions", settleLimit, r.largeJobsDone)
}

func (r *runner) execute() {
	r.addBallast()
	var apps *tenants
	if r.plan.sharing {
		apps = r.startTenants()
	}
	r.began = time.Now()
	r.majoritySince = r.began
	for n := 0; !r.complete(); n++ {
		r.phase(r.plan.conditions[n%len(r.plan.conditions)])
	}
	if !r.conditions.promised() {
		r.impose(conditions{})
		r.await(promiseLiveness, `"raftctl health" to exit 0`, settleLimit, r.hasTolerance)
	}
	r.requireLiveness()
	ended := time.Now()
	r.checkHistory()
	if apps != nil {
		r.checkSharing(apps)
	}
	r.t.Log(r.summary(period{r.began, ended}))
}

func (r *runner) complete() bool {
	return time.Since(r.began) >= r.plan.duration && r.faults >= r.plan.faults && 2*r.episodes >= len(r.kinds)
}

func (r *runner) reseed() { r.rng = rand.New(rand.NewPCG(r.plan.seed, uint64(r.episodes))) }

// nextKind returns every kind that suits the conditions once, in random order, before it repeats one.
func (r *runner) nextKind() faultKind {
	suits := func(kind faultKind) bool { return r.conditions.promised() || !kind.needsSpeed }
	if !slices.ContainsFunc(r.deck, suits) {
		fresh := shuffled(r.rng, slices.Clone(r.kinds)...)
		if r.plan.reversed {
			slices.Reverse(fresh)
		}
		r.deck = append(r.deck, fresh...)
	}
	i := slices.IndexFunc(r.deck, suits)
	require.GreaterOrEqual(r.t, i, 0,
		"none of the faults %q is possible with %v; choose others with -conditions", r.plan.kinds, r.conditions)
	kind := r.deck[i]
	r.deck = slices.Delete(r.deck, i, i+1)
	return kind
}

// episode injects a fault, sometimes adds others, and heals them all.
func (r *runner) episode(first faultKind) {
	// These choices come first because the number of later ones depends on the state of the cluster.
	var extras []faultKind
	for range pick(r, 0, 0, 0, 1, 1, maxOverlap-1) {
		if kind := pick(r, r.kinds...); !kind.opens {
			extras = append(extras, kind)
		}
	}
	healthDuring, afterwards := r.rng.IntN(6) == 0, r.rng.IntN(3)

	r.inject(first)
	for _, kind := range extras {
		if r.rng.IntN(2) == 0 {
			r.hold()
		}
		if len(r.ranked()) > 1 {
			r.inject(kind)
		}
	}
	r.hold()
	if healthDuring && len(r.ranked()) > 0 {
		time.Sleep(detectionTime)
		r.tryHonesty(0, r.anyMaster)
	}
	for len(r.active) > 0 {
		next := len(r.active) - 1
		if !first.opens {
			next = r.rng.IntN(len(r.active))
		}
		r.end(r.active[next])
		if afterwards == 0 && len(r.active) == 0 {
			r.tryHonesty(detectionTime, r.anyMaster) // at the first moment at which a rolling restart would continue
		}
		r.requireLiveness()
	}
	// In the remaining case the next episode meets followers that are still behind.
	if afterwards == 1 {
		r.requireCatchUp(r.Masters()...)
	}
}

func (r *runner) inject(kind faultKind) {
	r.requireRunning()
	if f := kind.inject(r); f != nil {
		r.begin(f)
		r.counts[kind.name]++
		r.faults++
	}
}

// begin records that a fault has been injected, unless it is recorded already.
func (r *runner) begin(f *fault) *fault {
	if !slices.Contains(r.active, f) {
		r.active = append(r.active, f)
		r.noteChange(f.name)
	}
	return f
}

// end heals a fault.
func (r *runner) end(f *fault) {
	f.heal()
	r.active = slices.DeleteFunc(r.active, func(other *fault) bool { return other == f })
	r.noteChange("healed: " + f.name)
}

func (r *runner) noteChange(text string) {
	majority := hasMajority(r.Masters(), r.active)
	switch {
	case majority && r.majoritySince.IsZero():
		r.majoritySince = time.Now()
	case !majority:
		text += " (no majority)"
		if !r.majoritySince.IsZero() {
			r.majorities = append(r.majorities, period{r.majoritySince, time.Now()})
			r.majoritySince = time.Time{}
		}
	}
	r.logf("%s", text)
}

func (r *runner) logf(format string, args ...any) {
	r.timeline = append(r.timeline, time.Now().Format(timeFormat)+" "+fmt.Sprintf(format, args...))
}

// hold leaves the active faults alone for a random time. If there is a majority, writes must succeed both at the start
// and at the end of that time.
func (r *runner) hold() {
	until := time.Now().Add(time.Duration(r.rng.Int64N(int64(maxHold))))
	r.requireLiveness()
	time.Sleep(time.Until(until))
	r.requireLiveness()
}

func (r *runner) require(p promise, err error) {
	if err != nil {
		panic(&violation{p, err})
	}
}

// await requires that check returns nil within the limit.
func (r *runner) await(p promise, description string, limit time.Duration, check func() error) {
	began := time.Now()
	err := within(limit, func() error {
		r.requireRunning()
		return check()
	})
	if took := time.Since(began).Round(time.Millisecond); err != nil {
		r.require(p, fmt.Errorf("waited %v for %s: %w", took, description, err))
	} else if took > 2*time.Second {
		r.logf("waited %v for %s", took, description)
	}
}

// requireRunning requires that no master or worker has exited by itself.
func (r *runner) requireRunning() {
	var expected []*realspark.Process
	for _, m := range r.Masters() {
		if !isDown(r.active, m) {
			expected = append(expected, m.Process())
		}
	}
	for _, w := range r.Workers() {
		expected = append(expected, w.Process)
	}
	for _, p := range expected {
		if !p.Running() {
			r.require(promiseLiveness, fmt.Errorf("%s has exited; see %s", p.Name, p.LogPath))
		}
	}
}

func (r *runner) requireLiveness() {
	if !r.majoritySince.IsZero() {
		r.requireWrite(promiseLiveness, r.limits().write)
	}
}

// requireWrite requires that a submission sent from now on is acknowledged.
func (r *runner) requireWrite(p promise, limit time.Duration) {
	now := time.Now()
	r.await(p, "a write", limit, func() error {
		if !r.load.wroteSince(now) {
			return errors.New("no submission was acknowledged")
		}
		return nil
	})
}

// requireCatchUp requires that the given masters apply everything that is committed now, and that they have the same
// state whenever they are at the same entry.
func (r *runner) requireCatchUp(list ...*realspark.Master) {
	var leader adminapi.Status
	r.await(promiseLiveness, "a leader", r.limits().write, func() (err error) {
		_, leader, err = r.leader()
		return err
	})
	digests := map[uint64]string{leader.StateIndex: leader.StateDigest}
	for _, m := range list {
		r.await(promiseCatchUp, m.Name()+" to catch up", settleLimit, func() error {
			own, err := m.Status()
			if err != nil {
				return err
			}
			if other, ok := digests[own.StateIndex]; ok && other != own.StateDigest {
				r.require(promiseConsistency, fmt.Errorf("%s has another state after entry %d", m.Name(), own.StateIndex))
			}
			digests[own.StateIndex] = own.StateDigest
			if own.StateIndex < leader.StateIndex {
				return fmt.Errorf("it is at entry %d of %d", own.StateIndex, leader.StateIndex)
			}
			return nil
		})
	}
}

// tryHonesty runs checkHonesty for at most the given time, and at least once.
func (r *runner) tryHonesty(limit time.Duration, victim func() *realspark.Master) {
	for began := time.Now(); ; time.Sleep(5 * pollInterval) {
		err := r.checkHonesty(victim)
		if err == nil {
			return
		}
		if time.Since(began) >= limit {
			r.logf("%v", err)
			return
		}
	}
}

func (r *runner) anyMaster() *realspark.Master { return pick(r, r.ranked()...) }

func (r *runner) hasTolerance() error {
	if tolerance, healthy := r.Health(); !healthy || tolerance < 1 {
		return errors.New(`"raftctl health" reports no tolerance`)
	}
	return nil
}

// checkHonesty stops a master and requires a write, if "raftctl health" permits that. Otherwise it returns an error.
func (r *runner) checkHonesty(victim func() *realspark.Master) error {
	if err := r.hasTolerance(); err != nil {
		return err
	}
	r.logf(`"raftctl health" reports a tolerance`)
	m := victim()
	f := r.begin(pick(r, r.terminate, func(m *realspark.Master) *fault { return r.kill(m) })(m))
	r.requireWrite(promiseHonesty, r.limits().honestWrite)
	r.end(f)
	r.honestyChecks++
	return nil
}

// listDrivers returns the leader's list of drivers, and the time in which it was read.
func (r *runner) listDrivers() (drivers []adminapi.Driver, read period) {
	var list adminapi.DriversResponse
	r.await(promiseLiveness, "the list of drivers", settleLimit, func() error {
		read.from = time.Now()
		leader, _, err := r.leader()
		if err != nil {
			return err
		}
		return r.api.Get(r.t.Context(), leader.WebURL(), "/v1/drivers", &list)
	})
	read.to = time.Now()
	return list.Drivers, read
}

// checkHistory stops the load and checks its history, extended by the leader's final list of drivers.
func (r *runner) checkHistory() {
	r.load.Stop()
	drivers, read := r.listDrivers()
	history := r.load.operations()
	acknowledged := map[string]bool{}
	for _, id := range r.load.drivers {
		acknowledged[id] = true
	}
	for _, d := range drivers {
		if acknowledged[d.ID] {
			history = append(history, operation{period: read, kind: opStatus, driver: d.ID, ok: true, state: d.State})
		}
	}
	r.require(promiseAtMostOnce, checkStarts(r.starts(), drivers))
	r.require(promiseConsistency, checkFinalState(history, drivers))
	r.require(promiseConsistency, checkLinearizable(history))
	assert.NotEmpty(r.t, r.starts(), "no driver was started, so the run shows nothing about repeated starts")
}

func (r *runner) summary(whole period) string {
	var b strings.Builder
	fmt.Fprintf(&b, "chaos: %d masters, seed %d: %d faults in %v, longest time without a write %v (%v including "+
		"times without a majority)\n", r.plan.Masters, r.plan.seed, r.faults, whole.to.Sub(whole.from).Round(time.Second),
		r.longestPause(whole), r.load.LongestPause(whole.from, whole.to).Round(time.Millisecond))
	fmt.Fprintf(&b, "%d operations, %d acknowledged submissions, %d drivers started, %d checks of honesty",
		len(r.load.history), len(r.load.writes), len(r.starts()), r.honestyChecks)
	for _, p := range r.phases {
		fmt.Fprintf(&b, "\n%5d faults with %v in %v: %d checks of honesty, longest time without a write %v",
			p.faults, p.conditions, p.to.Sub(p.from).Round(time.Second), p.honestyChecks, r.longestPause(p.period))
	}
	for _, name := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Fprintf(&b, "\n%5d %s", r.counts[name], name)
	}
	return b.String()
}

// longestPause returns the longest time within a window in which there was a majority, but no write.
func (r *runner) longestPause(window period) time.Duration {
	var longest time.Duration
	for _, p := range append(r.majorities, period{r.majoritySince, window.to}) {
		if p.from.Before(window.from) {
			p.from = window.from
		}
		if p.to.After(window.to) {
			p.to = window.to
		}
		longest = max(longest, r.load.LongestPause(p.from, p.to))
	}
	return longest.Round(time.Millisecond)
}

// explainFailure prints the end of the timeline if the test has failed, and saves it and the history with the logs.
func (r *runner) explainFailure() {
	if !r.t.Failed() {
		return
	}
	r.load.Stop()
	var history strings.Builder
	for _, op := range r.load.history {
		fmt.Fprintln(&history, op)
	}
	r.t.Logf("end of the timeline:\n%s", strings.Join(r.timeline[max(len(r.timeline)-60, 0):], "\n"))
	r.must(os.WriteFile(filepath.Join(r.Dir(), "timeline"), []byte(strings.Join(r.timeline, "\n")), 0o644))
	r.must(os.WriteFile(filepath.Join(r.Dir(), "history"), []byte(history.String()), 0o644))
}
