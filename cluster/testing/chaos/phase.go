package chaos

import (
	"time"

	"raftmaster/cluster/testing/realspark"
)

// A run is divided into phases, each with its own conditions. A phase ends after a number of faults, which is lower
// beyond the promised range because everything takes longer there.
const (
	faultsPerPhase     = 25
	faultsPerSlowPhase = 8
)

// limits are the times in which a submission must be acknowledged.
type limits struct {
	// write applies whenever there is a majority.
	write time.Duration
	// honestWrite replaces it after a master of a healthy cluster was stopped: an election must suffice.
	honestWrite time.Duration
}

func (r *runner) limits() limits {
	if r.conditions.promised() {
		return limits{write: writeLimit, honestWrite: 5 * time.Second}
	}
	return limits{write: time.Minute, honestWrite: 30 * time.Second}
}

// phase runs episodes under the given conditions, until it has had its share of faults or the plan is complete.
func (r *runner) phase(c conditions) {
	r.logf("conditions: %v", c)
	r.impose(c)
	began, faultsBefore, checksBefore := time.Now(), r.faults, r.honestyChecks
	share := faultsPerPhase
	if !c.promised() {
		share = faultsPerSlowPhase
	}
	r.reseed()
	if c.lostWorkers {
		r.loseWorkers()
	}
	for r.faults-faultsBefore < share && !r.complete() {
		r.reseed()
		r.episode(r.nextKind())
		r.episodes++
		r.require(promiseAtMostOnce, checkStarts(r.starts(), nil))
	}
	r.requireCatchUp(r.Masters()...)
	// The leader's failure is the one that depends on the conditions.
	leader := func() *realspark.Master { return r.ranked()[0] }
	if c.healthy() {
		r.await(promiseLiveness, `"raftctl health" to exit 0`, settleLimit, func() error { return r.checkHonesty(leader) })
	} else {
		r.tryHonesty(detectionTime, leader)
	}
	r.phases = append(r.phases, phaseResult{
		conditions: c, period: period{began, time.Now()},
		faults: r.faults - faultsBefore, honestyChecks: r.honestyChecks - checksBefore,
	})
}

// phaseResult is a line of a run's summary.
type phaseResult struct {
	period
	conditions    conditions
	faults        int
	honestyChecks int
}
