package node

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
)

// Errors for callers to match. Raft's errors are mapped to these, so that callers need not import it.
var (
	// ErrNotLeader means that this node does not lead. The command was not appended.
	ErrNotLeader = errors.New("not the leader")
	// ErrUnknownOutcome means that leadership was lost, or the node stopped, while the command was in flight. It may
	// be committed now or later, so a retry must use the same request ID.
	ErrUnknownOutcome = errors.New("outcome unknown: leadership was lost while the command was in flight")
	// ErrOverloaded means that too many proposals are pending. The command was not appended.
	ErrOverloaded = errors.New("too many proposals in flight")
	// ErrTransferring means that a leadership transfer is in progress. The command was not appended.
	ErrTransferring = errors.New("leadership is being transferred")
	// ErrStorage means that the data directory could not be read or written. The command was not appended.
	ErrStorage = raftstore.ErrStorage
	// ErrStopped means that the node is shutting down.
	ErrStopped = errors.New("node is stopped")
	// ErrUnknownPeer means that no member has the given node ID or address.
	ErrUnknownPeer = errors.New("no such master")
	// ErrInvalidNodeID means that a string cannot be a node ID.
	ErrInvalidNodeID = errors.New("invalid node ID")
	// ErrProtocolVersion means that a master, named in the text, does not support the required protocol version.
	ErrProtocolVersion = errors.New("not every master is upgraded")
	// ErrUnsafe means that the operation could lose data or the quorum. The text has the reason.
	ErrUnsafe = errors.New("refused for safety")
	// ErrBusy means that another restore is in progress.
	ErrBusy = errors.New("another restore is in progress")
	// ErrDiverged means that this replica's state differs from the majority's.
	ErrDiverged = errors.New("the state of this master differs from the majority's")
	// ErrWrongAddress means that this master advertises an address that is another member's, or does not lead to it.
	ErrWrongAddress = errors.New("wrong advertised address")
	// ErrBadEntry means that a log entry is intact, but this release cannot decode or apply it.
	ErrBadEntry = errors.New("cannot apply log entry")
	// ErrBackupFailed means that Recover could not copy the data directory, and so has not changed it.
	ErrBackupFailed = errors.New("copy the data directory")
)

// unsafef returns an ErrUnsafe with a formatted reason.
func unsafef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrUnsafe, fmt.Errorf(format, args...))
}

// mapError translates the error of a Raft future. Unless it proves that nothing was appended, the outcome is unknown.
func mapError(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrStorage):
		return err
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrTransferring
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrOverloaded
	}
	return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}
