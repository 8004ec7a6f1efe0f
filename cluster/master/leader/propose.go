package leader

import (
	"errors"
	"fmt"
	"time"

	"raftmaster/fsm"
)

// retryDelay is the wait before a failed proposal is repeated. Proposing faster does not help a log that cannot be
// written.
const retryDelay = 500 * time.Millisecond

// proposer proposes commands to Raft and runs their callbacks.
type proposer struct {
	cfg        *Config
	log        *logger
	observer   Observer
	raftLog    Proposer
	clock      *termClock
	leadership *leadership
	budget     *budgetTracker

	termNumber uint64
	requestSeq *uint64             // the Core's
	pending    map[string]proposal // by request ID
}

// proposal is a command that has been proposed and not yet applied. Both callbacks may be nil.
type proposal struct {
	since   time.Time
	applied func(fsm.Result)
	failed  func(error)
	held    *reservation // of the one-way message that caused the command, or nil
}

func (p proposal) fail(err error) {
	if p.failed != nil {
		p.failed(err)
	}
}

// stampLayout is the format of fsm.Meta.Stamp.
const stampLayout = "20060102150405"

// meta returns the header for a new command. Stamp is the local time that Spark puts into generated IDs (B-200).
func (r *proposer) meta() fsm.Meta {
	now := r.clock.now()
	*r.requestSeq++
	return fsm.Meta{
		NowMillis: now.UnixMilli(),
		Stamp:     now.In(r.cfg.Location).Format(stampLayout),
		RequestID: fmt.Sprintf("%s/%d/%d", r.cfg.NodeID, r.termNumber, *r.requestSeq),
	}
}

// propose appends a command to the Raft log. applied runs when the state machine has accepted the command, before its
// effects are sent. failed runs if the command was rejected or its outcome is unknown. Either may be nil.
func (r *proposer) propose(cmd fsm.Command, applied func(fsm.Result), failed func(error)) {
	r.pending[cmd.Header().RequestID] = proposal{
		since:   r.clock.now(),
		applied: keepCause(r.log, applied),
		failed:  keepCause(r.log, failed),
		held:    r.budget.keep(),
	}
	r.raftLog.Propose(cmd)
}

func (r *proposer) take(cmd fsm.Command) (proposal, bool) {
	id := cmd.Header().RequestID
	p, ok := r.pending[id]
	delete(r.pending, id)
	p.held.release()
	return p, ok
}

// complete runs the callback of an applied command, and reports whether the command was pending here.
func (r *proposer) complete(a *fsm.Applied) bool {
	p, ok := r.take(a.Cmd)
	if !ok {
		return false
	}
	name := fsm.TypeOf(a.Cmd).String()
	r.observer.Committed(name, r.clock.since(p.since))
	if err := a.Result.Err; err != nil {
		r.log.WarnThrottled("command rejected by the state machine", "command", name, "error", err)
		p.fail(err)
	} else if p.applied != nil {
		p.applied(a.Result)
	}
	return true
}

// fail runs the callback of a command that Raft has not committed.
func (r *proposer) fail(cmd fsm.Command, err error) {
	if p, ok := r.take(cmd); ok {
		r.log.InfoThrottled("command not committed", "command", fsm.TypeOf(cmd).String(), "error", err)
		p.fail(err)
	}
}

// failAll fails the open proposals of a term that has ended.
func (r *proposer) failAll() {
	for _, id := range sortedKeys(r.pending) {
		r.pending[id].fail(errNotLeader)
	}
}

// failAtEnd calls fail if the term ends before cancel is called. A request that waits for a timer or for the network
// needs this, because their callbacks end with the term.
func (r *proposer) failAtEnd(fail func(error)) (cancel func()) {
	id := r.meta().RequestID
	r.pending[id] = proposal{failed: fail}
	return func() { delete(r.pending, id) }
}

// isPermanent reports whether the state machine will never accept the command that failed with err. After any other
// error the command may be repeated, here or on the next leader.
func isPermanent(err error) bool {
	return errors.Is(err, fsm.ErrInvalidCommand) || errors.Is(err, fsm.ErrTooLarge)
}

// retryLater runs retry after a delay, unless err is permanent.
func (r *proposer) retryLater(err error, retry func()) {
	if isPermanent(err) {
		return
	}
	remote := r.log.remote
	r.clock.after(retryDelay, func() { r.log.causedBy(remote, retry) })
}

// retryOnFailure returns a failure callback that calls retryLater. It is for commands that no peer will request again.
func (r *proposer) retryOnFailure(retry func()) func(error) {
	return func(err error) { r.retryLater(err, retry) }
}

// retryOrReply is like retryOnFailure for a command whose sender awaits a response. The sender receives an error only
// if it is permanent or the term ends.
func (r *proposer) retryOrReply(retry func(), reply replyFunc) func(error) {
	fail := func(err error) { reply(nil, err) }
	return func(err error) {
		if r.leadership.ended() || isPermanent(err) {
			fail(err)
			return
		}
		cancel := r.failAtEnd(fail)
		r.retryLater(err, func() {
			cancel()
			retry()
		})
	}
}
