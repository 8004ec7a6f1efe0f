package sparkrpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/limit"
	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/frame"
)

const (
	// readBufferSize is held by every connection, so it is just large enough to read a heartbeat in one system call.
	readBufferSize = 2 << 10
	// smallFrame is the size up to which a frame does not count against Limits.MaxPartialBytes or
	// Limits.MaxDecodingBytes. Most frames are smaller.
	smallFrame = 8 << 10
	// headSize bytes of a request hold its addresses and the class name of its message. A peer has headTimeout to send
	// those of an oversized frame, which is skipped only if it has at most maxSkippedFrame bytes.
	headSize        = 1 << 10
	headTimeout     = 2 * time.Second
	maxSkippedFrame = 256 << 20
	// One address gets 1/decodingShares of Limits.MaxDecodingBytes.
	decodingShares = 4
)

var errPartialBudget = errors.New("sparkrpc: too many bytes are buffered, and this address holds the most")

// bodyBuffers holds buffers for the bodies of small frames. Decoded messages do not refer to them.
var bodyBuffers = sync.Pool{New: func() any { return new([smallFrame]byte) }}

// reader reads the frames of one connection, enforcing the time and memory limits. Only the connection's reader
// goroutine uses it.
type reader struct {
	c      *Conn
	buf    *bufio.Reader // reads from the reader itself
	frames *frame.Reader // reads from buf

	inFrame     bool // part of a frame has arrived
	hasDeadline bool // a read deadline is set
	skipping    bool // the current frame is being discarded and takes no memory
	received    int  // bytes received for the current frame, including read-ahead
	charged     int  // the part of received that reservation holds

	// reservation is the current frame's part of Endpoint.partial, or nil. Its eviction cancels reservationCtx.
	reservation    *limit.Reservation
	reservationCtx context.Context
	cancel         context.CancelFunc
}

// serve is the reader goroutine. The first frame must be complete by firstFrame, unless that is zero. Between later
// frames there is no deadline.
func (c *Conn) serve(firstFrame time.Time) {
	r := &reader{c: c, hasDeadline: !firstFrame.IsZero()}
	r.buf = bufio.NewReaderSize(r, readBufferSize)
	r.frames = frame.NewReader(r.buf)
	err := c.sock.SetReadDeadline(firstFrame)
	for first := true; err == nil; first = false {
		err = r.handleNext(first)
	}
	if !isDisconnect(err) && !c.e.reportMismatch(c.host, err) {
		c.reject(err)
	}
	c.closeAfter(err)
	c.e.detach(c, err)
}

// isDisconnect reports whether err is an ordinary loss of the connection rather than a fault of the peer.
func isDisconnect(err error) bool {
	return isAny(err, io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed,
		sockerr.Reset, sockerr.Broken, sockerr.TimedOut, sockerr.NoHost, sockerr.NoNet)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// handleNext reads and dispatches one frame.
func (r *reader) handleNext(first bool) error {
	c, e := r.c, r.c.e
	// Wait before taking a body buffer, and before choosing the size limit, which SetTrusted may raise meanwhile.
	if _, err := r.buf.Peek(1); err != nil {
		return err
	}
	if c.trusted.Load() {
		r.frames.SetMaxFrame(e.limits.MaxTrustedFrame)
	} else {
		r.frames.SetMaxFrame(e.limits.MaxFrame)
	}
	body := bodyBuffers.Get().(*[smallFrame]byte)
	defer bodyBuffers.Put(body)
	defer r.refund()

	r.inFrame = true
	f, err := r.frames.NextInto(body[:])
	size, oversized := errors.AsType[*frame.SizeError](err)
	if oversized {
		err = r.skip(size, body[:headSize])
	}
	if err != nil {
		return err
	}
	r.inFrame = false
	r.received = r.buf.Buffered()
	if r.hasDeadline {
		r.hasDeadline = false
		if err := c.sock.SetReadDeadline(time.Time{}); err != nil {
			return err
		}
	}
	if first {
		c.sock.base.SetIdle(false) // no longer a candidate for eviction
	}
	if oversized {
		return nil
	}
	// Large frames wait for each other, because a decoded message takes up to thirty times the size of its frame.
	if len(f.Body) > smallFrame {
		size := int64(len(f.Body))
		if !r.frameReservation().Grow(0) || !e.decoding.Acquire(r.reservationCtx, c.host, size) {
			return net.ErrClosed
		}
		defer e.decoding.Release(c.host, size)
	}
	return c.dispatch(f)
}

// skip refuses an oversized request and discards it, because closing the connection while the peer is still writing
// would lose the response. It returns cause if the frame is anything else.
func (r *reader) skip(cause *frame.SizeError, head []byte) error {
	if cause.Length <= cause.Max || cause.Length > maxSkippedFrame {
		return cause
	}
	r.skipping = true
	r.hasDeadline = true
	defer func() { r.skipping = false }()
	if err := r.c.sock.SetReadDeadline(time.Now().Add(headTimeout)); err != nil {
		return err
	}
	f, rest, err := r.frames.Head(cause, head)
	if err != nil || f.Type != frame.RPCRequest && f.Type != frame.OneWayMessage {
		return cause
	}
	r.c.refuse(f, fmt.Errorf("%w: a message of %d bytes exceeds the limit of %d; shorten the Spark configuration, "+
		"for example spark.executorEnv", errTooLarge, cause.Length, cause.Max))
	if err := r.c.sock.SetReadDeadline(time.Now().Add(r.c.e.limits.Frame)); err != nil {
		return err
	}
	_, err = r.buf.Discard(rest)
	return err
}

// Read fills r.buf from the socket. The frame deadline is set only when a frame needs a second read, which keeps
// timers off the path of heartbeats.
func (r *reader) Read(p []byte) (int, error) {
	sock, e := r.c.sock, r.c.e
	if r.inFrame && !r.hasDeadline {
		r.hasDeadline = true
		if err := sock.SetReadDeadline(time.Now().Add(e.limits.Frame)); err != nil {
			return 0, err
		}
	}
	n, err := sock.Read(p)
	if !r.skipping {
		r.received += n
	}
	if excess := r.received - smallFrame - r.charged; excess > 0 {
		if !r.frameReservation().Grow(excess) {
			return 0, errPartialBudget
		}
		r.charged += excess
	}
	return n, err
}

// frameReservation returns the reservation of the current frame, creating it if necessary.
func (r *reader) frameReservation() *limit.Reservation {
	if r.reservation == nil {
		ctx, cancel := context.WithCancel(r.c.e.ctx)
		r.reservationCtx, r.cancel = ctx, cancel
		r.reservation = r.c.e.partial.Reserve(r.c.host, limit.Idle, func() {
			r.c.reject(errPartialBudget)
			cancel() // a complete frame may be waiting for Endpoint.decoding
		})
	}
	return r.reservation
}

func (r *reader) refund() {
	if r.reservation != nil {
		r.reservation.Release()
		r.cancel()
		r.reservation = nil
		r.reservationCtx = nil
		r.cancel = nil
		r.charged = 0
	}
}
