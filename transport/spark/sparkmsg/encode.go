package sparkmsg

import (
	"bytes"
	"fmt"

	"raftmaster/transport/spark/javaser"
)

// Encode is Append with a new buffer.
func Encode(msg Message, version WireVersion) ([]byte, error) {
	return Append(make([]byte, 0, 2048), msg, version)
}

// Append appends the Java stream of msg, in the given wire version, to dst. It fails if the wire version does not have
// the message or msg is incomplete, and with a *PayloadTooLargeError for an oversized payload. Boolean has the same
// encoding in every wire version and also accepts WireUnknown.
func Append(dst []byte, msg Message, version WireVersion) ([]byte, error) {
	if f, ok := msg.(*ForWireVersion); ok {
		msg = f.Message
		version = f.WireVersion
	}
	if _, ok := msg.(*Boolean); ok {
		version = WireA
	}
	msg, err := unpack(msg)
	if err != nil {
		return nil, fmt.Errorf("sparkmsg: decode the description of %s: %w", msg.MessageName(), err)
	}
	root, err := buildGraph(version, msg.MessageName(), msg)
	if err != nil {
		return nil, err
	}
	limits := limits
	if _, ok := msg.(*MasterStateResponse); ok {
		limits = largeLimits
	}
	out, err := javaser.Append(dst, root, limits)
	if err != nil {
		return nil, fmt.Errorf("sparkmsg: encode %s for %s: %w", msg.MessageName(), version.Releases(), err)
	}
	if len(out)-len(dst) > MaxPayload {
		if err := checkPayload(msg); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// EncodeAny encodes msg for a peer whose wire version is known only to be one of a set. It fails if their encodings
// differ.
func EncodeAny(msg Message, versions WireVersionSet) ([]byte, error) {
	first, err := Encode(msg, versions.Lowest())
	if _, same := msg.(*Boolean); same || err != nil {
		return first, err
	}
	var next []byte
	for _, version := range (versions &^ SetOf(versions.Lowest())).Members() {
		next, err = Append(next[:0], msg, version)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(first, next) {
			return nil, fmt.Errorf("sparkmsg: encoding of %s differs within %s", msg.MessageName(), versions.Releases())
		}
	}
	return first, nil
}

// ForWireVersion wraps a message to encode it in a fixed wire version, whichever version Append or EncodeAny is given.
// It is for responses to a peer whose version is known but cannot be derived from its messages.
type ForWireVersion struct {
	Message
	WireVersion WireVersion
}

// Object is a message given as its object graph, for one that Encode cannot build. Decode never returns it.
type Object struct {
	message[Object]
	Graph *javaser.Object
}

func (m *Object) build(b *builder) javaser.Node {
	if m.Graph == nil {
		b.fail("missing object graph")
	}
	return m.Graph
}

// buildGraph returns the object graph of the struct that p points to. name identifies it in errors.
func buildGraph(version WireVersion, name string, p any) (*javaser.Object, error) {
	if version == WireUnknown || version >= wireEnd {
		return nil, encodeError(name, version, "no wire version is known")
	}
	b := &builder{cat: loadCatalogues().of[version], message: name}
	root := b.build(p)
	if b.err != nil {
		return nil, b.err
	}
	return root.(*javaser.Object), nil
}
