package events

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/web/masterui"
)

// actionTimeout is how long the response to an operator waits until the action is recorded.
const actionTimeout = 2 * time.Second

// recordMethod has the leader commit an event.
var recordMethod = forward.Method[fsm.Event, struct{}]{Name: "event", Timeout: 10 * time.Second, MaxBytes: 1 << 20}

// Node is the part of node.Node that replicates events.
type Node interface {
	Propose(cmd fsm.Command)
	Record(ctx context.Context, e fsm.Event) error
}

// Replicator proposes events to the Raft log. All fields are required.
type Replicator struct {
	// Local keeps the events that are not replicated.
	Local  *Recorder
	Node   Node
	Leader forward.Leader
	Log    hclog.Logger
}

// Event proposes an event of the leader service, without waiting. A refusal stays local, because anyone can cause one.
func (r *Replicator) Event(e fsm.Event) {
	if e.Kind == leader.EventRefused {
		r.Local.refusedFrom(e.Subject, e.Remote, e.Message)
		return
	}
	if e.Kind == fsm.EventClient { // Spark's RPC protocol has no user names
		e.Actor, _, _ = net.SplitHostPort(e.Remote)
	}
	r.Node.Propose(node.EventCommand(r.Local.redacted(e)))
}

// Action records an operator's request in the replicated state, through the leader if this master is a standby by now.
// A request that was refused or concerns a drill is recorded locally, as is any while no leader accepts it.
func (r *Replicator) Action(ctx context.Context, a masterui.Action) {
	e := actionEvent(a)
	if a.Local {
		r.Local.Record(adminapi.Event(e))
		return
	}
	if err := r.commit(ctx, r.Local.redacted(e)); err != nil {
		r.Log.Warn("operator action is recorded on this master only", "operation", r.Local.Redact(e.Message),
			"error", err)
		r.Local.Record(adminapi.Event(e))
	}
}

func actionEvent(a masterui.Action) fsm.Event {
	e := fsm.Event{
		Kind:    fsm.EventOperator,
		Subject: a.Subject,
		Message: a.Operation,
		Reason:  a.Request,
		Actor:   a.Actor,
		Remote:  a.Remote,
	}
	if a.Anonymous {
		e.Kind = fsm.EventClient
	}
	if a.Err != nil {
		e.Message += " failed"
		e.Reason += ": " + a.Err.Error()
	}
	return e
}

// commit has the leader commit an event, and waits out an election.
func (r *Replicator) commit(ctx context.Context, e fsm.Event) (err error) {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	r.Leader.Await(ctx, func() (done bool) {
		err = r.Node.Record(ctx, e)
		if errors.Is(err, node.ErrNotLeader) {
			_, err = recordMethod.Call(ctx, r.Leader.Dial, e.Remote, e)
		}
		return !errors.Is(err, forward.ErrNotLeader)
	})
	return err
}

// Forwarded returns the handler for the events that standbys forward to this master.
func (r *Replicator) Forwarded() forward.Handler {
	return recordMethod.Handler(func(ctx context.Context, _ forward.Origin, e fsm.Event) (struct{}, error) {
		err := r.Node.Record(ctx, e)
		if errors.Is(err, node.ErrNotLeader) {
			err = forward.ErrNotLeader
		}
		return struct{}{}, err
	})
}
