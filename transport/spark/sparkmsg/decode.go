package sparkmsg

import (
	"reflect"

	"raftmaster/transport/spark/javaser"
)

// limits applies to every stream. Deploy messages are small; their longest lists are class paths.
var limits = javaser.Limits{Depth: 64, Handles: 100_000, Values: 200_000, Bytes: 16 << 20}

// MaxMasterState is the size in bytes up to which DecodeLarge accepts a stream.
const MaxMasterState = 256 << 20

// largeFactor multiplies all other limits in DecodeLarge. A worker takes about 20 handles and an application at least
// 100, and the state includes completed ones.
const largeFactor = 100

var largeLimits = javaser.Limits{
	Depth: limits.Depth, Handles: limits.Handles * largeFactor, Values: limits.Values * largeFactor,
	Bytes: MaxMasterState,
}

// Decoded is the result of Decode.
type Decoded struct {
	Msg Message
	// WireVersions holds the wire versions whose catalogue matches every descriptor in the stream. A message without
	// Spark or Scala classes, such as Boolean, matches all of them.
	WireVersions WireVersionSet
}

// Decode decodes one Java stream, either the content of a request or the body of a response. Trailing data is an error.
// Errors name an invalid field or have type *javaser.Error, *UnknownClassError, *IncompatibleClassError or
// *PayloadTooLargeError. They contain no data from the stream other than class and field names.
func Decode(stream []byte) (Decoded, error) { return decode(stream, limits, 1) }

// DecodeLarge is Decode with limits that fit the MasterStateResponse of any cluster. It can take gigabytes of memory,
// so a server must not use it.
func DecodeLarge(stream []byte) (Decoded, error) { return decode(stream, largeLimits, largeFactor) }

func decode(stream []byte, limits javaser.Limits, budgetFactor int) (Decoded, error) {
	root, versions, err := decodeGraph(stream, limits)
	if err != nil {
		return Decoded{}, err
	}
	var msg Message
	if a, ok := root.(*javaser.Array); ok && a.Class.Name == threadDumpClass {
		msg = &ThreadDump{Threads: len(a.Refs)}
	} else {
		msg, err = readRoot[Message](root, budgetFactor)
		if err != nil {
			return Decoded{}, err
		}
	}
	if state, ok := msg.(*MasterStateResponse); ok {
		state.WireVersions = versions
	}
	if len(stream) > MaxPayload {
		if err := checkPayload(msg); err != nil {
			return Decoded{}, err
		}
	}
	return Decoded{Msg: msg, WireVersions: versions}, nil
}

// readRoot reads the root of a graph into a new struct of its class, which must implement T.
func readRoot[T any](root javaser.Node, budgetFactor int) (p T, err error) {
	t, ok := typeOf[moduleName(root)]
	if ok {
		p, ok = reflect.New(t).Interface().(T)
	}
	if !ok {
		return p, &UnknownClassError{Class: className(root)}
	}
	r := newRecord(root.(*javaser.Object))
	r.st.left = maxElements * budgetFactor
	r.st.text = maxText * budgetFactor
	r.read(p)
	return p, r.st.err
}

// decodeGraph decodes a stream and identifies the wire versions that match its descriptors.
func decodeGraph(stream []byte, limits javaser.Limits) (javaser.Node, WireVersionSet, error) {
	all := loadCatalogues()
	g, err := javaser.Decode(stream, limits, all.known)
	if err != nil {
		return nil, 0, err
	}
	versions, err := all.identify(g.Classes)
	if err != nil {
		return nil, 0, err
	}
	return g.Root, versions, nil
}

// checkPayload checks the size of a message's payload. That requires encoding it, so callers skip small messages.
func checkPayload(msg Message) error {
	var err error
	switch m := msg.(type) {
	case *RegisterApplication:
		_, err = m.AppDescription.MarshalPayload()
	case *RequestSubmitDriver:
		_, err = m.DriverDescription.MarshalPayload()
	case *DriverStateChanged:
		if m.Exception != nil {
			_, err = m.Exception.MarshalPayload()
		}
	}
	return err
}
