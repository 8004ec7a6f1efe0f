package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// SizeError reports a frame length outside the limits.
type SizeError struct {
	Length int64 // as declared, including the eight length bytes
	Max    int64 // the limit in force
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("frame: length %d outside %d..%d", e.Length, minFrame, e.Max)
}

// ErrTruncated is returned when the stream ends inside a frame. It wraps io.ErrUnexpectedEOF.
var ErrTruncated = fmt.Errorf("frame: stream ended inside a frame: %w", io.ErrUnexpectedEOF)

// Reader reads frames from a byte stream. It is not safe for concurrent use, and only Head may follow an error.
type Reader struct {
	r   io.Reader
	max int64
	hdr [requestHeader]byte
}

// NewReader returns a Reader with the limit DefaultMax. r should be buffered, because each frame takes several reads.
func NewReader(r io.Reader) *Reader { return &Reader{r: r, max: DefaultMax} }

// SetMaxFrame sets the maximum frame size, including the eight length bytes, for the following frames. n is clamped to
// the protocol's range.
func (r *Reader) SetMaxFrame(n int) { r.max = max(minFrame, min(int64(n), absoluteMax)) }

// Next returns the next frame; its Body is owned by the caller. It returns io.EOF at the end of the stream between two
// frames, ErrTruncated inside one, and *SizeError for a length outside the limits. Any other error describes a
// malformed header or comes from the underlying reader.
func (r *Reader) Next() (Frame, error) { return r.NextInto(nil) }

// NextInto is like Next, but uses buf for the body if it fits.
func (r *Reader) NextInto(buf []byte) (Frame, error) {
	if _, err := io.ReadFull(r.r, r.hdr[:lengthSize]); err != nil {
		return Frame{}, truncated(err)
	}
	length := int64(binary.BigEndian.Uint64(r.hdr[:lengthSize]))
	if length < minFrame || length > r.max {
		return Frame{}, &SizeError{Length: length, Max: r.max}
	}
	f, size, err := r.header(length)
	if err == nil {
		f.Body, err = r.readBody(size, buf)
	}
	if err != nil {
		return Frame{}, err
	}
	return f, nil
}

// Head continues with the frame that Next has just rejected for exceeding the limit. It returns the frame with as much
// of its body as fits into buf, and the number of bytes that remain. Once the caller has discarded those from the
// underlying reader, it may call Next again.
func (r *Reader) Head(rejected *SizeError, buf []byte) (f Frame, rest int, err error) {
	f, size, err := r.header(rejected.Length)
	if err == nil {
		f.Body, err = r.readBody(min(size, len(buf)), buf)
	}
	return f, size - len(f.Body), err
}

// header reads the fields between a frame's length and its body, and returns the size of the body.
func (r *Reader) header(length int64) (Frame, int, error) {
	if err := r.readHeader(lengthSize, preambleSize); err != nil {
		return Frame{}, 0, err
	}
	f := Frame{Type: Type(r.hdr[lengthSize])}
	header := requestHeader
	switch f.Type {
	case RPCRequest, RPCResponse, RPCFailure:
	case OneWayMessage:
		header = oneWayHeader
	default:
		return Frame{}, 0, fmt.Errorf("frame: unsupported message type %d", f.Type)
	}
	if length < int64(header) {
		return Frame{}, 0, &SizeError{Length: length, Max: r.max}
	}
	if err := r.readHeader(preambleSize, header); err != nil {
		return Frame{}, 0, err
	}
	if header == requestHeader {
		f.RequestID = int64(binary.BigEndian.Uint64(r.hdr[preambleSize:]))
	}
	declared, actual := int32(binary.BigEndian.Uint32(r.hdr[header-4:])), length-int64(header)
	if int64(declared) != actual {
		return Frame{}, 0, fmt.Errorf("frame: %s declares a body of %d bytes but has %d", f.Type, declared, actual)
	}
	return f, int(actual), nil
}

func (r *Reader) readHeader(from, to int) error {
	_, err := io.ReadFull(r.r, r.hdr[from:to])
	return insideFrame(err)
}

// readBody reads n bytes. The buffer starts small and doubles when full, so a peer cannot cause a large allocation
// merely by declaring a large size.
func (r *Reader) readBody(n int, buf []byte) ([]byte, error) {
	if len(buf) == 0 {
		buf = make([]byte, min(n, firstChunk))
	}
	body := buf[:min(n, len(buf))]
	have := 0
	for {
		if _, err := io.ReadFull(r.r, body[have:]); err != nil {
			return nil, insideFrame(err)
		}
		have = len(body)
		if have == n {
			return body, nil
		}
		grown := make([]byte, min(n, 2*have))
		copy(grown, body)
		body = grown
	}
}

// truncated maps the error of a frame's first read, where io.EOF is a clean end of the stream.
func truncated(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrTruncated
	}
	return err
}

func insideFrame(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrTruncated
	}
	return err
}
