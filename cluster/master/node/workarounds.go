package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
)

// maxTermLead is how far the term of a request may be ahead of this node's. Terms grow by one per election and can
// never be lowered, so one bad request with a term near the maximum would prevent all further elections.
const maxTermLead = 1 << 20

var (
	errTermTooFar    = errors.New("term is implausibly far ahead")
	errJustStarted   = errors.New("not voting yet: the previous leader may still hold a lease granted by this node")
	errStaleTransfer = errors.New("leadership transfer is not confirmed by the current leader")
	errDuplicateNode = errors.New("another process with this node ID runs at a different address")
	errRepairingLog  = errors.New("the log conflicts with the snapshot and is being repaired; retry")
)

// workarounds keeps requests from Raft that would break it or the lease, and restarts Raft when it has run into one of
// its known faults. docs/RAFT.md lists these together with the workarounds in other places.
type workarounds struct {
	*env
	cluster     *clusterState
	store       *raftstore.Store
	admission   *admission
	failover    *failover
	transfers   *transfers
	restartRaft func(old *instance, reason string, repair func() error)

	rejectingSince time.Time // used only by the proposer's result goroutine
	staleCandidate *instance // used only by maintain
}

// checkTerm rejects a request with an implausible term. It also rejects a new term while Raft is blocked saving the
// previous one, because Raft would not respond.
func (w *workarounds) checkTerm(in *instance, request any) error {
	var term uint64
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		term = r.Term
	case *raft.RequestVoteRequest:
		term = r.Term
	case *raft.RequestPreVoteRequest:
		term = r.Term
	case *raft.InstallSnapshotRequest:
		term = r.Term
	}
	current := in.raft.CurrentTerm()
	switch {
	case term <= current:
		return nil
	case term-current <= maxTermLead:
		return w.store.TermError()
	}
	w.throttle.Logger(w.log, "term").Error("rejected Raft request with an implausible term",
		"term", term, "current_term", current)
	return fmt.Errorf("%w: %d, but this master is in term %d", errTermTooFar, term, current)
}

// inspect rejects incoming requests that Raft must not see.
func (w *workarounds) inspect(in *instance, request any) error {
	if r, ok := request.(raft.WithRPCHeader); ok {
		if h := r.GetRPCHeader(); w.admission.isDuplicate(string(h.ID), string(h.Addr)) {
			return errDuplicateNode
		}
	}
	if err := w.checkAgainstLog(in, request); err != nil {
		return err
	}
	// A restart makes Raft forget that it follows a leader, whose lease may still rest on this node's last
	// acknowledgement. Votes marked as a transfer are safe: a transfer suspends the lease first, and fast failover has
	// proof that the leader has exited.
	justStarted := w.now() < in.votesFrom
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		if justStarted && !r.LeadershipTransfer {
			return errJustStarted
		}
		w.failover.sawCampaign(r.Term)
	case *raft.RequestPreVoteRequest:
		if justStarted {
			return errJustStarted
		}
	case *raft.TimeoutNowRequest:
		if !w.transfers.confirm(string(r.ID)) {
			return errStaleTransfer
		}
	case *raft.InstallSnapshotRequest:
		if !w.cfg.Faults.disables(snapshotWorkaround) {
			return w.inspectSnapshot(in, r)
		}
	}
	return nil
}

// inspectSnapshot works around hashicorp/raft #697. Raft installs a snapshot but keeps log entries that conflict with
// it. If they extend past the snapshot, Raft takes their term for that of its last entry. Such entries must be removed
// (Raft paper, section 5.3 and figure 13), which takes a restart because Raft caches the last index.
func (w *workarounds) inspectSnapshot(in *instance, r *raft.InstallSnapshotRequest) error {
	index, term := r.LastLogIndex, r.LastLogTerm
	ahead, err := w.store.ConflictsWithLeaderSnapshot(index, term)
	if err != nil {
		return err
	}
	if ahead && r.Term >= in.raft.CurrentTerm() {
		w.restartRaft(in, "the recovered cluster elected a leader with a shorter log", w.store.DiscardState)
		return errRepairingLog
	}
	if own, _ := in.lastSnapshot(); index < own && r.Term >= in.raft.CurrentTerm() {
		// Raft would go back to this snapshot, and then panic because the entries after it have been compacted.
		return invalidf("snapshot of index %d is older than this master's, of index %d", index, own)
	}
	conflict, err := w.logConflictsWith(index, term)
	if err != nil {
		return err
	}
	if conflict {
		w.restartRaft(in, fmt.Sprintf("log entry %d conflicts with the leader's snapshot", index),
			func() error { return w.store.TruncateFrom(index) })
		return errRepairingLog
	}
	return w.store.ExpectInstall(index, term)
}

// logConflictsWith reports whether the log extends to a committed entry without containing it.
func (w *workarounds) logConflictsWith(index, term uint64) (bool, error) {
	_, last, err := w.store.Bounds()
	if err != nil {
		return false, err
	}
	if last < index {
		return false, nil
	}
	local, err := w.store.Term(index)
	if err != nil {
		return false, err
	}
	if local != 0 {
		return local != term, nil
	}
	// The entry was compacted, so a local snapshot should cover it.
	snap, err := w.store.NewestSnapshot()
	if err != nil {
		return false, err
	}
	return snap.Index < index, nil
}

// observeProposal detects that Raft keeps rejecting proposals because of a transfer that is not running.
func (w *workarounds) observeProposal(in *instance, err error) {
	switch {
	case !errors.Is(err, ErrTransferring) || w.transfers.active.Load():
		w.rejectingSince = time.Time{}
	case w.rejectingSince.IsZero():
		w.rejectingSince = time.Now()
	case time.Since(w.rejectingSince) >= 2*w.cfg.FailoverTimeout:
		w.rejectingSince = time.Time{}
		w.clearStuckTransfer(in)
	}
}

// clearStuckTransfer works around hashicorp/raft #696: an interrupted transfer can leave Raft's in-progress flag set,
// and a leader then rejects all writes.
func (w *workarounds) clearStuckTransfer(in *instance) {
	if !w.cfg.Faults.disables(transferWorkaround) {
		w.restartRaft(in, "an earlier leadership transfer is stuck and blocks all writes", nil)
	}
}

// checkStaleLeader restarts a candidate that still reports a leader.
//
// Raft handles heartbeats outside its main goroutine. If the timeout fires while one is being handled, the old leader
// is recorded again after the transition to candidate has cleared it. The candidate then rejects every pre-vote for as
// long as its own elections fail. With one of three masters down and this node's log behind, no leader is ever elected.
func (w *workarounds) checkStaleLeader() {
	if w.cfg.Faults.disables(staleLeaderWorkaround) {
		return
	}
	previous := w.staleCandidate
	w.staleCandidate = nil
	in := w.cluster.instance.Load()
	if _, leader := in.raft.LeaderWithID(); leader == "" || in.raft.State() != raft.Candidate {
		return
	}
	if in != previous {
		w.staleCandidate = in // one reading may have fallen between two changes
		return
	}
	w.restartRaft(in, "this candidate still follows a lost leader and rejects all pre-votes", nil)
}
