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
func (t *term) meta() fsm.Meta {
	now := t.now()
	t.requestSeq++
	return fsm.Meta{
		NowMillis: now.UnixMilli(),
		Stamp:     now.In(t.cfg.Location).Format(stampLayout),
		RequestID: fmt.Sprintf("%s/%d/%d", t.cfg.NodeID, t.number, t.requestSeq),
	}
}

// propose appends a command to the Raft log. applied runs when the state machine has accepted the command, before its
// effects are sent. failed runs if the command was rejected or its outcome is unknown. Either may be nil.
func (t *term) propose(cmd fsm.Command, applied func(fsm.Result), failed func(error)) {
	t.proposals[cmd.Header().RequestID] = proposal{t.now(), keepCause(t.env, applied), keepCause(t.env, failed),
		t.ledger.keep()}
	t.deps.Proposer.Propose(cmd)
}

func (t *term) takeProposal(cmd fsm.Command) (proposal, bool) {
	id := cmd.Header().RequestID
	p, ok := t.proposals[id]
	delete(t.proposals, id)
	p.held.release()
	return p, ok
}

// applied completes the proposal of a committed command and sends the command's effects.
func (t *term) applied(a *fsm.Applied) {
	if a.Term > t.number {
		return // A newer leader committed the command and sends its effects.
	}
	name := fsm.TypeOf(a.Cmd).String()
	if p, ours := t.takeProposal(a.Cmd); ours {
		t.deps.Observer.Committed(name, t.now().Sub(p.since))
		if err := a.Result.Err; err != nil {
			t.log.WarnThrottled("command rejected by the state machine", "command", name, "error", err)
			p.fail(err)
		} else if p.applied != nil {
			p.applied(a.Result)
		}
	} else if len(a.Result.Effects) > 0 {
		t.planner.request() // The command may have freed resources.
	}
	t.sendEffects(a.Result.Effects)
}

func (t *term) proposeFailed(cmd fsm.Command, err error) {
	if p, ours := t.takeProposal(cmd); ours {
		t.log.InfoThrottled("command not committed", "command", fsm.TypeOf(cmd).String(), "error", err)
		p.fail(err)
	}
}

// isPermanent reports whether the state machine will never accept the command that failed with err. After any other
// error the command may be repeated, here or on the next leader.
func isPermanent(err error) bool {
	return errors.Is(err, fsm.ErrInvalidCommand) || errors.Is(err, fsm.ErrTooLarge)
}

// retryOnFailure returns a failure callback that runs retry after a delay, unless the error is permanent. It is for
// commands that no peer will request again.
func (t *term) retryOnFailure(retry func()) func(error) {
	return func(err error) {
		if !isPermanent(err) {
			remote := t.log.remote
			t.after(retryDelay, func() { t.causedBy(remote, retry) })
		}
	}
}

// retryOrReply is like retryOnFailure for a command whose sender awaits a response. The sender receives an error only
// if it is permanent or the term ends.
func (t *term) retryOrReply(retry func(), reply replyFunc) func(error) {
	fail := func(err error) { reply(nil, err) }
	return func(err error) {
		if t.ended || isPermanent(err) {
			fail(err)
			return
		}
		// The placeholder makes sure that the request fails if the term ends during the delay.
		id, remote := t.meta().RequestID, t.log.remote
		t.proposals[id] = proposal{failed: fail}
		t.after(retryDelay, func() {
			delete(t.proposals, id)
			t.causedBy(remote, retry)
		})
	}
}
