package fsm

import (
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// A log entry is [type u8][encoding version u8][canonical msgpack]. The Go field names are the msgpack keys.
const (
	// encodingVersion is the version of every command type so far. Adding a field to a command needs a new one.
	encodingVersion = 1
	envelopeBytes   = 2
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
	entry := append([]byte{byte(kind), encodingVersion}, e.buf...)
	if cap(e.buf) > maxKeptBuffer {
		e.buf = nil
	}
	if len(entry) > kind.maxBytes() {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrTooLarge, kind, len(entry), kind.maxBytes())
	}
	return entry, nil
}

// DecodeCommand decodes a log entry. An entry of a newer release yields an *UnknownCommandError or a
// *ProtocolVersionError; any other error wraps ErrMalformed. The result may share memory with entry.
func DecodeCommand(entry []byte) (Command, error) {
	return DecodeCommandAt(entry, CurrentProtocolVersion)
}

// DecodeCommandAt is DecodeCommand for a reader that supports protocol versions up to known.
func DecodeCommandAt(entry []byte, known ProtocolVersion) (Command, error) {
	if len(entry) < envelopeBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(entry))
	}
	kind, version := CommandType(entry[0]), entry[1]
	spec := commandSpecs[kind]
	if spec == nil || version != encodingVersion {
		return nil, &UnknownCommandError{Type: kind, Version: version}
	}
	if len(entry) > kind.maxBytes() {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrMalformed, kind, len(entry), kind.maxBytes())
	}
	cmd, err := spec.decode(entry[envelopeBytes:])
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, kind, err)
	}
	if needed := RequiredVersion(cmd); needed > known {
		return nil, &ProtocolVersionError{Needed: needed, Known: known}
	}
	return cmd, nil
}
