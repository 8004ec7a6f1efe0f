package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// electionWrites is the length of an election in writes to the disk: the candidate and then a voter each save a
	// term and a vote, and one more is the margin.
	electionWrites = 5
	// maxElectionDoublings limits the growth of the election timeout, which delays the recovery once its cause is gone.
	maxElectionDoublings = 3
)

// electionTimer sets Raft's election timeout, so that a candidate does not give up an election that is only slow.
// The heartbeat timeout, on which the lease rests, never changes.
type electionTimer struct {
	*env
	cluster *clusterState

	current atomic.Int64 // the timeout; 0 before the first assessment
	ledTerm uint64       // the last term with a known leader, or else the term at the start; used only by adjust
}

// electionTimeout returns the timeout after the given number of elections without a winner.
func electionTimeout(failoverTimeout, writeTime time.Duration, elections uint64) time.Duration {
	return max(failoverTimeout, electionWrites*writeTime) << min(elections, maxElectionDoublings)
}

// timeout returns how long a candidate currently waits for votes, at least.
func (e *electionTimer) timeout() time.Duration {
	return max(e.cfg.FailoverTimeout, time.Duration(e.current.Load()))
}

// adjust sets the timeout for the next election. It counts elections by their terms. A pre-vote that fails leaves the
// term unchanged, so the timeout does not grow while a majority is down.
func (e *electionTimer) adjust(a *assessment) {
	in := e.cluster.instance.Load()
	term := in.raft.CurrentTerm()
	if leader, _ := e.cluster.leader(); leader != "" || e.ledTerm == 0 {
		e.ledTerm = term
	}
	timeout := electionTimeout(e.cfg.FailoverTimeout, a.writeTime, term-min(term, e.ledTerm))
	e.current.Store(int64(timeout))
	if err := in.setElectionTimeout(timeout); err != nil {
		e.throttle.Logger(e.log, "election timeout").Warn("failed to set the election timeout", "error", err)
	}
}

// setElectionTimeout changes the timeout of later elections. If it falls by more than half, as when a disk has
// recovered, it also shortens the election under way.
func (in *instance) setElectionTimeout(timeout time.Duration) error {
	in.reloadMu.Lock()
	defer in.reloadMu.Unlock()
	config := in.raft.ReloadableConfig()
	previous := config.ElectionTimeout
	config.ElectionTimeout = timeout
	if err := in.raft.ReloadConfig(config); err != nil {
		return err
	}
	if timeout < previous/2 && in.raft.State() == raft.Candidate {
		return checkContactNow(in.raft) // a candidate takes it as the signal to read its timeout again
	}
	return nil
}

// majorityWriteTime returns the time in which this node and a majority of the voters write to their disks. If fewer
// report, it is the time of the slowest of them.
func (a *assessment) majorityWriteTime(self string, voters members) time.Duration {
	own := a.reports[self].WriteTime
	var times []time.Duration
	for _, s := range voters {
		if report, ok := a.reports[string(s.ID)]; ok {
			times = append(times, report.WriteTime)
		}
	}
	if len(times) == 0 {
		return own
	}
	slices.Sort(times)
	return max(own, times[min(len(voters)/2, len(times)-1)])
}
