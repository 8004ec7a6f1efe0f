package sparkauth

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"raftmaster/transport/spark/frame"
)

const (
	// appID identifies the secret in handshake messages. All processes of a standalone cluster use this constant.
	appID = "sparkSaslUser"
	// The first bytes of SaslMessage and AuthMessage. An ordinary request starts with 0 or 1.
	tagSASL   = 0xEA
	tagEngine = 0xFB

	// maxRequest bounds a frame from a peer that is not authenticated. Spark's largest has about 300 bytes.
	maxRequest = 4 << 10
	// maxResponse leaves room for the stack trace in an RpcFailure.
	maxResponse = 64 << 10
	// maxAccepted bounds all bytes read from a peer that is not authenticated, including its TLS handshake.
	maxAccepted = 16 << 10

	defaultTimeout = 30 * time.Second
)

// Client secures a dialed connection. It gives up after Config.Timeout or when ctx is done. On error it closes nc.
func Client(ctx context.Context, nc net.Conn, cfg Config) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cfg.timeout())
	defer cancel()
	h := newHandshake(nc, cfg, true)
	return h.run(ctx, h.dial)
}

// Server secures an accepted connection. It gives up when ctx is done. On error it closes nc.
func Server(ctx context.Context, nc net.Conn, cfg Config) (*Conn, error) {
	h := newHandshake(nc, cfg, false)
	return h.run(ctx, h.accept)
}

// handshake is the state of one side until its Conn is ready.
type handshake struct {
	cfg    Config
	conn   *Conn
	frames *frame.Reader // not buffered, so that it consumes no bytes that belong to the cipher
	id     int64         // the ID of the current request
	rand   io.Reader
}

func newHandshake(nc net.Conn, cfg Config, dialed bool) *handshake {
	c := newConn(nc, dialed)
	return &handshake{cfg: cfg, conn: c, frames: frame.NewReader(c), rand: rand.Reader}
}

func (h *handshake) run(ctx context.Context, side func() error) (*Conn, error) {
	c := h.conn
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	err := side()
	if !stop() && !IsMismatch(err) {
		err = ctx.Err()
	}
	if err != nil {
		_ = c.Close() // err is the cause to report.
		return nil, fmt.Errorf("handshake: %w", err)
	}
	return c, nil
}

func (h *handshake) startTLS(conn *tls.Conn) error {
	err := conn.Handshake()
	header, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		h.conn.top = conn
		return nil
	case notTLS && isZero(header.RecordHeader[:zeroPrefix]):
		return h.conn.reject(ErrTLSMismatch)
	case isIOError(err) && h.conn.dialed:
		return hungUp(err, tlsSetting)
	case isIOError(err) || notTLS:
		return err
	}
	return fmt.Errorf("%w: %w", ErrTLS, err)
}

func (h *handshake) dial() error {
	if h.cfg.ClientTLS != nil {
		if err := h.startTLS(tls.Client(&h.conn.wire, h.cfg.ClientTLS)); err != nil {
			return err
		}
	}
	h.frames.SetMaxFrame(maxResponse)
	switch {
	case h.cfg.Secret == "":
		return nil
	case h.cfg.Engine:
		return h.dialEngine()
	}
	return h.dialSASL()
}

// roundTrip sends a request and returns its RpcResponse or RpcFailure.
func (h *handshake) roundTrip(body []byte) (frame.Frame, error) {
	h.id++
	if err := writeFrame(h.conn, frame.RPCRequest, h.id, body); err != nil {
		return frame.Frame{}, err
	}
	f, err := h.frames.Next()
	if err != nil {
		return f, err
	}
	if isFailure(f, ErrTLSMismatch.text) {
		return f, ErrTLSMismatch
	}
	isResponse := f.Type == frame.RPCResponse || f.Type == frame.RPCFailure
	if !isResponse || f.RequestID != h.id {
		return f, fmt.Errorf("%w: unexpected %v", errMalformed, f.Type)
	}
	return f, nil
}

func (h *handshake) accept() error {
	c := h.conn
	limited := &io.LimitedReader{R: c.Conn, N: maxAccepted}
	c.wire.r = limited
	defer func() {
		if c.wire.r == limited {
			c.wire.r = c.Conn
		}
	}()
	if h.cfg.ServerTLS != nil {
		if err := h.startTLS(tls.Server(&c.wire, h.cfg.ServerTLS)); err != nil {
			return err
		}
	}
	if h.cfg.Secret == "" {
		return nil
	}
	h.frames.SetMaxFrame(maxRequest)
	msg, err := h.nextRequest()
	switch {
	case err != nil:
		return err
	case msg[0] == tagEngine && h.cfg.Engine:
		return h.acceptEngine(msg)
	case msg[0] == tagEngine:
		// The peer falls back to SASL on this connection, or closes it if it may not.
		_ = h.fail(failureNotSASL, ErrDowngrade)
		msg, err = h.nextRequest()
		if err != nil {
			return ErrDowngrade
		}
	case h.cfg.Engine && !h.cfg.SASLFallback:
		return h.fail(failureNotEngine, ErrDowngrade)
	}
	c.fellBack = h.cfg.Engine
	return h.acceptSASL(msg)
}

// CheckRequestID marks a request whose sender only wants to see it rejected for lack of the secret. It is rejected like
// any other, but Accept then returns io.EOF, because no setting needs to change.
const CheckRequestID = -1 // Spark's request IDs are not negative

// nextRequest returns the next handshake message, which is not empty. It rejects any other frame without decoding it.
func (h *handshake) nextRequest() ([]byte, error) {
	f, err := h.frames.Next()
	if err != nil {
		return nil, err
	}
	h.id = f.RequestID
	if !IsHandshake(f) {
		_ = h.fail(failureNotSASL, ErrSecretRequired) // the same mismatch as the peer sees it
		if f.RequestID == CheckRequestID {
			return nil, io.EOF
		}
		return nil, ErrPeerHasNoSecret
	}
	return f.Body, nil
}

func (h *handshake) respond(body []byte) error {
	return writeFrame(h.conn, frame.RPCResponse, h.id, body)
}

// fail responds to the current request with an RpcFailure, whose text the peer logs, and returns cause.
func (h *handshake) fail(phrase string, cause error) error {
	_ = writeFrame(h.conn, frame.RPCFailure, h.id, []byte(phrase+": "+cause.Error())) // cause matters more
	return cause
}

func (h *handshake) random(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(h.rand, b)
	return b, err
}

// encodeMessage encodes a SaslMessage or an AuthMessage: a tag, then each field after its 4-byte length.
func encodeMessage(tag byte, fields ...[]byte) []byte {
	msg := []byte{tag}
	for _, f := range fields {
		msg = append(binary.BigEndian.AppendUint32(msg, uint32(len(f))), f...)
	}
	return msg
}

// decodeMessage returns the fields of a message that has the given tag and exactly n fields.
func decodeMessage(msg []byte, tag byte, n int) ([][]byte, error) {
	if len(msg) == 0 || msg[0] != tag {
		return nil, errMalformed
	}
	fields, rest := make([][]byte, n), cryptobyte.String(msg[1:])
	for i := range fields {
		var size uint32
		if !rest.ReadUint32(&size) || !rest.ReadBytes(&fields[i], int(size)) {
			return nil, errMalformed
		}
	}
	if !rest.Empty() {
		return nil, errMalformed
	}
	return fields, nil
}
