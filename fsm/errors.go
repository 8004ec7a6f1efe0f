package fsm

import "errors"

// Errors of rejected commands (Result.Err) and of decoding.
var (
	// ErrInvalidCommand is wrapped when a command's contents are invalid. The state is unchanged.
	ErrInvalidCommand = errors.New("invalid command")
	// ErrTooLarge means that a command exceeds its size limit or would make an entity exceed its own.
	ErrTooLarge = errors.New("too large")
	// ErrOverBudget means that the quota of a source has no room for a request. See Budget.
	ErrOverBudget = errors.New("the masters' memory budget is exhausted")
	// ErrMalformed is wrapped when a log entry of a supported protocol version cannot be decoded.
	ErrMalformed = errors.New("malformed command")
	// ErrNotFinalized is wrapped when a command requires a higher protocol version than the cluster uses.
	ErrNotFinalized = errors.New("the upgrade is not finalized")
	// ErrNotEmpty rejects a restore into a cluster that has a live worker or an unfinished application or driver.
	ErrNotEmpty = errors.New("the cluster is not empty")
	// ErrSnapshot is wrapped when a snapshot is invalid.
	ErrSnapshot = errors.New("invalid snapshot")
	// ErrInvariant is wrapped by the errors of Check.
	ErrInvariant = errors.New("invariant violated")
)
