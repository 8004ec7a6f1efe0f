package node

import (
	"context"

	"raftmaster/fsm"
)

// Kinds of Event.
const (
	EventLeader        = "leader"         // this node was elected or deposed
	EventPeerLost      = "peer-lost"      // the watch connection to a peer closed unexpectedly
	EventPeerStopped   = "peer-stopped"   // a peer has shut down
	EventPeerBack      = "peer-back"      // the watch connection to a peer is up
	EventFailover      = "failover"       // the leader exited or reported a disk fault
	EventTransfer      = "transfer"       // the leader is transferring leadership to this node
	EventSingleVoter   = "single-voter"   // the only voter starts an election
	EventFirstElection = "first-election" // this node bootstrapped the cluster and starts an election
	EventRaftRestarted = "raft-restarted" // Raft was restarted within the process
	EventDigest        = "digest"         // the masters' states differ
	EventStorage       = "storage"        // the health of this node's disk changed
	EventStalled       = "stalled"        // this node gives up leadership because it cannot commit
	EventEntriesLost   = "entries-lost"   // a member has returned without entries that it had stored
	EventNonMember     = "non-member"     // a removed master is still running
)

// Event is an entry for the cluster's timeline.
type Event struct {
	Kind    string // one of the Event constants
	Address string // of the master that the event is about
	Term    uint64
	Detail  string
}

// EventCommand returns the command that replicates e.
func EventCommand(e fsm.Event) fsm.Command { return fsm.RecordEvent{Meta: newMeta(""), Event: e} }

// Record replicates e and waits until it is applied. Only after ErrNotLeader is it safe to repeat the call.
func (n *Node) Record(ctx context.Context, e fsm.Event) error {
	_, err := n.commit(ctx, EventCommand(e))
	return err
}
