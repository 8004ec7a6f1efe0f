package sparkmsg

import "fmt"

// UnknownClassError reports a stream whose root object is not a known message.
type UnknownClassError struct{ Class string }

func (e *UnknownClassError) Error() string {
	return fmt.Sprintf("sparkmsg: %q is not a known message", e.Class)
}

// IncompatibleClassError reports a known class whose descriptor matches none of the wire versions that the rest of the
// stream allows. The peer runs an unsupported Spark release.
type IncompatibleClassError struct {
	Class        string
	WireVersions WireVersionSet // the versions that were possible before this class
}

func (e *IncompatibleClassError) Error() string {
	return fmt.Sprintf("unsupported Spark release: class %s differs from that of %s; "+
		"run %s on the peer, or upgrade raftmaster", e.Class, e.WireVersions.Releases(), SupportedReleases())
}

// encodeError reports a message that is incomplete or does not exist in a wire version.
func encodeError(message string, version WireVersion, reason string) error {
	return fmt.Errorf("sparkmsg: encode %s for %s: %s", message, version.Releases(), reason)
}
