package chaos

import (
	"time"

	"raftmaster/cluster/testing/realspark"
)

// faultsOfPhase returns the number of faults after which a run changes its conditions. It is lower beyond the promised
// range, because everything takes longer there.
func faultsOfPhase(c conditions) int {
	if c.promised() {
		return 25
	}
	return 8
}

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
	began := time.Now()
	faultsBefore := r.faults
	checksBefore := r.honestyChecks
	r.reseed()
	if c.lostWorkers {
		r.loseWorkers()
	}
	for r.faults-faultsBefore < faultsOfPhase(c) && !r.complete() {
		r.reseed()
		r.episode(r.nextKind())
		r.episodes++
		r.require(promiseAtMostOnce, checkStarts(r.starts(), nil))
	}
	r.requireCatchUp(r.Masters()...)
	// The leader's failure is the one that depends on the conditions.
	leader := func() *realspark.Master { return r.ranked()[0] }
	if c.promised() {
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
