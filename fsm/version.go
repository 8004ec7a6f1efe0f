package fsm

import (
	"fmt"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// ProtocolVersion identifies a format of the log and the state, and the rules by which Apply changes the state. A
// release that alters any of them increments it, and still supports all lower versions.
//
// The cluster's version is replicated and never decreases. It rises only when an operator finalizes an upgrade. Until
// then upgraded masters keep to it, so that each of them can be rolled back (ADR 0025).
type ProtocolVersion uint8

const (
	// FirstProtocolVersion is the version of the empty state.
	FirstProtocolVersion ProtocolVersion = 1
	// OvercommitVersion lets fair sharing book a worker's cores several times. It adds Sharing.Overcommit,
	// Profile.TaskCores, Application.RaisedAtMillis, Executor.Overlaps, evictions for which nobody waits, and
	// RequestKillDriver.Failure.
	OvercommitVersion ProtocolVersion = 2
	// CurrentProtocolVersion is the highest version that this release supports.
	CurrentProtocolVersion = OvercommitVersion
)

// RequiredVersion returns the lowest protocol version that can express cmd. It depends on the value, not only on the
// type: a command requires the version of a later field only if that field is set.
func RequiredVersion(cmd Command) ProtocolVersion {
	if c, ok := cmd.(RaiseProtocolVersion); ok {
		return max(c.Version, FirstProtocolVersion)
	}
	if needsOvercommitVersion(cmd) {
		return OvercommitVersion
	}
	return FirstProtocolVersion
}

func needsOvercommitVersion(cmd Command) bool {
	switch c := cmd.(type) {
	case SetSharing:
		return c.Sharing.Overcommit != 0
	case LeaderElected:
		return c.Sharing.Overcommit != 0
	case RegisterApplication:
		return c.DefaultProfile.TaskCores != 0
	case RequestKillDriver:
		return c.Failure != ""
	case SetTargets:
		return slices.ContainsFunc(c.Targets, func(t ProfileTarget) bool { return t.Profile.TaskCores != 0 })
	default:
		return false
	}
}

// checkAllowed returns an error that wraps ErrNotFinalized if cmd requires a higher version than inUse.
// RaiseProtocolVersion is the one command that may.
func checkAllowed(cmd Command, inUse ProtocolVersion) error {
	if _, ok := cmd.(RaiseProtocolVersion); ok {
		return nil
	}
	if required := RequiredVersion(cmd); required > inUse {
		return fmt.Errorf("%w: %s requires protocol version %d, but the cluster uses version %d; "+
			"upgrade all masters and run raftctl upgrade finalize", ErrNotFinalized, TypeOf(cmd), required, inUse)
	}
	return nil
}

// CheckAllowed returns an error that wraps ErrNotFinalized if the cluster's protocol version is too low for cmd. Such a
// command must not be appended to the log, because a master of an older release would halt on it.
func (v View) CheckAllowed(cmd Command) error { return checkAllowed(cmd, v.ProtocolVersion()) }

// RaiseProtocolVersion raises the cluster's protocol version; a lower Version has no effect. Value: ProtocolVersion,
// the version now in use.
type RaiseProtocolVersion struct {
	Meta
	Version ProtocolVersion
}

func (t *tx) raiseProtocolVersion(c RaiseProtocolVersion) (any, error) {
	if c.Version < FirstProtocolVersion {
		return nil, invalid(c, "version %d", c.Version)
	}
	if c.Version > t.globals.ProtocolVersion {
		t.editGlobals().ProtocolVersion = c.Version
	}
	return t.globals.ProtocolVersion, nil
}

// ProtocolVersion returns the version that the cluster uses.
func (v View) ProtocolVersion() ProtocolVersion { return v.state().globals.ProtocolVersion }

// ProtocolVersionError reports a log entry or snapshot that needs a higher protocol version than the reader supports.
type ProtocolVersionError struct{ Needed, Known ProtocolVersion }

// Error implements error.
func (e *ProtocolVersionError) Error() string {
	return fmt.Sprintf("the data needs protocol version %d, but only version %d is supported; a finalized upgrade "+
		"cannot be rolled back, so install the release that wrote the data or a later one", e.Needed, e.Known)
}

// checkVersion reads only the protocol version from a snapshot's globals record. It ignores unknown fields, so that a
// snapshot of a newer release is reported as such and not as malformed.
func checkVersion(record []byte, known ProtocolVersion) error {
	lenient := newMsgpackHandle()
	lenient.ErrorIfNoField = false
	var g struct{ ProtocolVersion ProtocolVersion }
	if err := codec.NewDecoderBytes(record, lenient).Decode(&g); err != nil {
		return err
	}
	if g.ProtocolVersion > known {
		return &ProtocolVersionError{Needed: g.ProtocolVersion, Known: known}
	}
	return nil
}
