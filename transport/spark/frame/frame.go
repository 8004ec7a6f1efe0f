package frame

import (
	"encoding/binary"
	"fmt"
)

// Type is the message type byte of a frame (Spark: network-common, Message.Type).
type Type uint8

// The message types of the deploy protocol. The others (chunks, streams, uploads) are never sent to a master.
const (
	RPCRequest    Type = 3 // a request, answered by RPCResponse or RPCFailure with the same ID
	RPCResponse   Type = 4 // a response: one Java stream
	RPCFailure    Type = 5 // a failed response: UTF-8 text
	OneWayMessage Type = 9 // a message without a response or a request ID
)

// String returns Spark's name of the type.
func (t Type) String() string {
	switch t {
	case RPCRequest:
		return "RpcRequest"
	case RPCResponse:
		return "RpcResponse"
	case RPCFailure:
		return "RpcFailure"
	case OneWayMessage:
		return "OneWayMessage"
	}
	return fmt.Sprintf("Type(%d)", uint8(t))
}

// GoString is like String, so that a failed test does not print a number.
func (t Type) GoString() string { return t.String() }

// Sizes in bytes.
const (
	lengthSize    = 8                    // the frame length
	preambleSize  = lengthSize + 1       // plus the type
	oneWayHeader  = preambleSize + 4     // plus the body size
	requestHeader = preambleSize + 8 + 4 // plus the request ID and the body size
	minFrame      = oneWayHeader         // the shortest valid frame
	absoluteMax   = int64(1)<<31 - 1     // Spark's own limit (TransportFrameDecoder)
	firstChunk    = 4 << 10              // the most that is allocated for a body before any of it arrives
	maxNameBytes  = 1 << 10              // host and endpoint names in a RequestMessage
)

// Frame size limits in bytes.
const (
	DefaultMax    = 1 << 20  // the limit of a new Reader, for peers that have not registered
	RegisteredMax = 16 << 20 // the limit for registered peers
)

// Frame is one message of the transport.
type Frame struct {
	Type Type
	// RequestID matches a response to its request on one connection. It is 0 in a OneWayMessage; Spark's IDs are
	// positive.
	RequestID int64
	// Body is a RequestMessage (RPCRequest, OneWayMessage), a Java stream (RPCResponse) or UTF-8 text (RPCFailure).
	Body []byte
}

// Append appends the encoding of f to dst. It panics if f.Type is not one of the four constants.
func Append(dst []byte, f Frame) []byte {
	switch f.Type {
	case RPCRequest, RPCResponse, RPCFailure:
		dst = binary.BigEndian.AppendUint64(dst, uint64(requestHeader+len(f.Body)))
		dst = append(dst, byte(f.Type))
		dst = binary.BigEndian.AppendUint64(dst, uint64(f.RequestID))
	case OneWayMessage:
		dst = binary.BigEndian.AppendUint64(dst, uint64(oneWayHeader+len(f.Body)))
		dst = append(dst, byte(f.Type))
	default:
		panic("frame: Append of " + f.Type.String())
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(f.Body)))
	return append(dst, f.Body...)
}

// BeginRequest appends an RPCRequest or OneWayMessage frame up to its content, which avoids copying it. The caller
// appends the content and then calls EndRequest.
func BeginRequest(dst []byte, t Type, id int64, r Request) []byte {
	r.Content = nil
	return AppendRequest(Append(dst, Frame{Type: t, RequestID: id}), r)
}

// EndRequest fills in the lengths of the frame that BeginRequest started at b[start].
func EndRequest(b []byte, start int) {
	header := requestHeader
	if Type(b[start+lengthSize]) == OneWayMessage {
		header = oneWayHeader
	}
	size := len(b) - start
	binary.BigEndian.PutUint64(b[start:], uint64(size))
	binary.BigEndian.PutUint32(b[start+header-4:], uint32(size-header))
}
