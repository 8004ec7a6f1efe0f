package fsm

import (
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// A log entry is [type u8][protocol version u8][canonical msgpack]. The version is the command's RequiredVersion, and
// the Go field names are the msgpack keys. A later field is omitted while it is zero, so a command that does not use it
// has the same bytes as in the releases before.
const (
	envelopeBytes = 2
	// maxKeptBuffer bounds the buffer that an Encoder retains after a large command.
	maxKeptBuffer = 64 << 10
)

// msgpackHandle produces canonical msgpack and rejects unknown fields: a replica that ignored data written by a newer
// release would diverge silently.
var msgpackHandle = newMsgpackHandle()

func newMsgpackHandle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	h.ErrorIfNoField = true
	h.MaxInitLen = maxInitLen
	h.MaxDepth = maxDecodeDepth
	return h
}

// decodeMsgpack decodes exactly one value. The decoder converts its own panics into errors.
func decodeMsgpack(body []byte, into any) error {
	d := codec.NewDecoderBytes(body, msgpackHandle)
	if err := d.Decode(into); err != nil {
		return err
	}
	if n := d.NumBytesRead(); n != len(body) {
		return fmt.Errorf("%d trailing bytes", len(body)-n)
	}
	return nil
}

// Encoder encodes commands and entities, reusing one buffer. It is not safe for concurrent use.
type Encoder struct {
	buf []byte
	enc *codec.Encoder
}

// NewEncoder returns an Encoder.
func NewEncoder() *Encoder {
	e := &Encoder{}
	e.enc = codec.NewEncoderBytes(&e.buf, msgpackHandle)
	return e
}

// fill replaces the buffer's content with the encoding of v.
func (e *Encoder) fill(v any) error {
	e.buf = e.buf[:0]
	e.enc.ResetBytes(&e.buf)
	return e.enc.Encode(v)
}

// EncodeCommand returns the log entry for cmd, or ErrTooLarge if it exceeds the limit of its type.
func EncodeCommand(cmd Command) ([]byte, error) { return NewEncoder().Encode(cmd) }

// Encode is like EncodeCommand. The caller owns the returned entry.
func (e *Encoder) Encode(cmd Command) ([]byte, error) {
	kind := TypeOf(cmd)
	if kind == 0 {
		return nil, fmt.Errorf("%w: %T is not a command", ErrInvalidCommand, cmd)
	}
	if err := e.fill(cmd); err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	entry := append([]byte{byte(kind), byte(RequiredVersion(cmd))}, e.buf...)
	if cap(e.buf) > maxKeptBuffer {
		e.buf = nil
	}
	if len(entry) > kind.maxBytes() {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrTooLarge, kind, len(entry), kind.maxBytes())
	}
	return entry, nil
}

// DecodeCommand decodes a log entry. An entry of a higher protocol version yields a *ProtocolVersionError; any other
// error wraps ErrMalformed. The result may share memory with entry.
func DecodeCommand(entry []byte) (Command, error) {
	return DecodeCommandAt(entry, CurrentProtocolVersion)
}

// DecodeCommandAt is DecodeCommand for a reader that supports protocol versions up to known.
func DecodeCommandAt(entry []byte, known ProtocolVersion) (Command, error) {
	if len(entry) < envelopeBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(entry))
	}
	if err := CheckEntryVersion(entry, known); err != nil {
		return nil, err
	}
	kind := CommandType(entry[0])
	spec := commandSpecs[kind]
	if spec == nil {
		return nil, fmt.Errorf("%w: unknown type %d", ErrMalformed, entry[0])
	}
	if len(entry) > kind.maxBytes() {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrMalformed, kind, len(entry), kind.maxBytes())
	}
	cmd, err := spec.decode(entry[envelopeBytes:])
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, kind, err)
	}
	if required := RequiredVersion(cmd); required != ProtocolVersion(entry[1]) {
		return nil, fmt.Errorf("%w: %s of protocol version %d is marked as version %d",
			ErrMalformed, kind, required, entry[1])
	}
	return cmd, nil
}

// CheckEntryVersion returns a *ProtocolVersionError if a log entry requires a higher protocol version than known. It
// reads only the envelope.
func CheckEntryVersion(entry []byte, known ProtocolVersion) error {
	if len(entry) >= envelopeBytes && ProtocolVersion(entry[1]) > known {
		return &ProtocolVersionError{Needed: ProtocolVersion(entry[1]), Known: known}
	}
	return nil
}
