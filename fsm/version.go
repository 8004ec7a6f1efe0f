package fsm

import (
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// ProtocolVersion identifies the set of commands that a release understands or a cluster uses. Each release that adds
// or changes a command increments it.
//
// The cluster's version is replicated. The leader raises it once every member has announced support for a higher one,
// and it never decreases. The leader appends no command beyond that version, so no replica meets an entry that it
// cannot decode (ADR 0025).
type ProtocolVersion uint8

const (
	// FirstProtocolVersion is the version of a new cluster.
	FirstProtocolVersion ProtocolVersion = 1
	// eventsVersion adds RecordEvent.
	eventsVersion ProtocolVersion = 2
	// CurrentProtocolVersion is the highest version that this release supports.
	CurrentProtocolVersion = eventsVersion
)

// RequiredVersion returns the protocol version that every member must support before cmd may be appended to the log.
// A command type introduced by a later version needs a case here.
func RequiredVersion(cmd Command) ProtocolVersion {
	switch c := cmd.(type) {
	case RaiseProtocolVersion:
		return c.Version
	case RecordEvent:
		return eventsVersion
	}
	return FirstProtocolVersion
}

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
	return fmt.Sprintf("data needs protocol version %d, but only version %d is supported; "+
		"install the release that wrote it or a later one (a cluster cannot be downgraded)", e.Needed, e.Known)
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
