package sparkauth

import (
	"io"
	"net"
	"time"

	"raftmaster/transport/spark/frame"
)

const (
	// zeroPrefix is the number of zero bytes that start every frame, whose 8-byte length is below 2 GiB.
	zeroPrefix = 4
	// tlsHandshakeRecord is the first byte that a TLS client sends.
	tlsHandshakeRecord = 0x16
	// rejectTimeout bounds the write of the last bytes to a rejected peer.
	rejectTimeout = time.Second
)

// Conn is a connection that has completed its handshake. One Read and one Write may run at a time. After an error,
// including a timeout, the layers have lost their position in the stream and the Conn must be closed.
//
// Some mismatches show only in the first bytes after the handshake, so Read may return an *Error or ErrHungUp. Close
// closes the socket without TLS's closing alert, which could block; frames reveal a truncation by themselves.
type Conn struct {
	net.Conn
	wire wire
	top  io.ReadWriter // TLS over wire, or wire itself

	dialed    bool
	encrypted bool // wire has AuthEngine's cipher
	fellBack  bool
	unchecked int // the number of bytes that Read has yet to check
}

// wire is the layer on the socket. Its reader and writer are replaced when AuthEngine's handshake ends. TLS has read
// nothing ahead at that moment, because each side waits for the other.
type wire struct {
	net.Conn
	r io.Reader
	w io.Writer
}

func (w *wire) Read(p []byte) (int, error)  { return w.r.Read(p) }
func (w *wire) Write(p []byte) (int, error) { return w.w.Write(p) }

func newConn(nc net.Conn, dialed bool) *Conn {
	c := &Conn{Conn: nc, wire: wire{Conn: nc, r: nc, w: nc}, dialed: dialed, unchecked: 1}
	c.top = &c.wire
	return c
}

// Plain reports whether frames go to the socket as they are, so that a writer may bypass the Conn.
func (c *Conn) Plain() bool { return !c.encrypted && c.top == &c.wire }

// FellBack reports whether SASL was used although Config.Engine is set.
func (c *Conn) FellBack() bool { return c.fellBack }

// NextFrameID returns an ID for the frame whose last byte has just been read. It is the random salt of the AES-GCM
// message plus the number of calls for that message, so it recurs only if the message is replayed. replayable is false
// without AES-GCM: TLS and AES-CTR cannot decrypt a replay, and a plain frame can be forged anyway. It must not be
// called during Read.
func (c *Conn) NextFrameID() (id int64, replayable bool) {
	g, ok := c.wire.r.(*gcmReader)
	if !ok {
		return 0, false
	}
	g.frameID++
	return g.frameID, true
}

// Write encrypts and sends p. If it fails, the peer may have received more than the count indicates.
func (c *Conn) Write(p []byte) (int, error) { return c.top.Write(p) }

// Read returns decrypted bytes.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.top.Read(p)
	switch {
	case c.unchecked == 0:
		return n, err
	case n == 0 && c.dialed && isIOError(err) && c.encrypted:
		return 0, hungUp(err, cipherSettings)
	case n == 0 && c.dialed && isIOError(err) && c.Plain():
		return 0, hungUp(err, tlsSetting)
	case c.encrypted && (err != nil && !isIOError(err) || !isZero(p[:min(n, c.unchecked)])):
		// The peer cannot decrypt the rejection either, and so reaches the same conclusion.
		return 0, c.reject(ErrCipherMismatch)
	case c.Plain() && n > 0 && p[0] == tlsHandshakeRecord:
		return 0, c.reject(ErrTLSMismatch)
	}
	c.unchecked -= min(n, c.unchecked)
	return n, err
}

func isZero(b []byte) bool { return len(b) == 0 || b[0] == 0 && isZero(b[1:]) }

// reject returns cause. On an accepted connection it first sends cause below TLS, in an RpcFailure without a request
// ID, so that the peer can distinguish the rejection from a crash. No other write can be in progress, because the
// accepting side sends nothing before it has read a frame.
func (c *Conn) reject(cause *Error) error {
	if !c.dialed && c.SetWriteDeadline(time.Now().Add(rejectTimeout)) == nil {
		_ = writeFrame(&c.wire, frame.RPCFailure, 0, []byte(cause.text)) // The connection is about to be closed.
	}
	return cause
}

func writeFrame(w io.Writer, typ frame.Type, id int64, body []byte) error {
	_, err := w.Write(frame.Append(nil, frame.Frame{Type: typ, RequestID: id, Body: body}))
	return err
}
