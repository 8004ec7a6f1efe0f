package sparkauth

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/frame"
)

const (
	cipherSettings = "spark.network.crypto.cipher and spark.network.crypto.authEngineVersion"
	tlsSetting     = "spark.ssl.rpc.enabled"
)

// Error is a disagreement between the security settings of the two ends of a connection. A process listens at the
// other end, but retrying does not help until a setting changes. The text names the likely setting.
type Error struct{ text string }

func (e *Error) Error() string { return e.text }

// The disagreements, as seen from either end. Match them with errors.Is.
var (
	ErrWrongSecret    = &Error{"wrong secret; set the same spark.authenticate.secret on both sides"}
	ErrSecretRequired = &Error{"the peer requires authentication; " +
		"set spark.authenticate=true and spark.authenticate.secret on this side"}
	ErrPeerHasNoSecret = &Error{"the peer does not authenticate; " +
		"set spark.authenticate=true and spark.authenticate.secret on the peer"}
	ErrDowngrade = &Error{"one side uses SASL and the other has spark.network.crypto.saslFallback=false; " +
		"set spark.network.crypto.enabled=true on both sides"}
	ErrSASLEncryption = &Error{"SASL encryption (auth-conf with DES, 3DES or RC4) is not supported; replace " +
		"spark.authenticate.enableSaslEncryption and spark.network.sasl.serverAlwaysEncrypt with " +
		"spark.network.crypto.enabled=true on both sides"}
	ErrCipherMismatch = &Error{"the secret is right but the first message was not decrypted; set the same " +
		cipherSettings + " on both sides"}
	ErrTLSMismatch = &Error{"only one side uses TLS; set the same " + tlsSetting + " on both sides"}
	ErrTLS         = &Error{"TLS handshake failed; " +
		"check spark.ssl.rpc.trustStore, spark.ssl.rpc.certChain and spark.ssl.rpc.protocol on both sides"}
)

// IsMismatch reports whether err is or wraps an *Error.
func IsMismatch(err error) bool { return errors.As(err, new(*Error)) }

// ErrHungUp is wrapped by the error of a dialed connection that the peer closed without sending anything. Spark
// rejects a wrong cipher or TLS setting in this way, but a process that exits looks the same, so it is not an *Error.
var ErrHungUp = errors.New("the peer closed the connection without a response")

var errMalformed = errors.New("malformed authentication message")

// Phrases in Spark's RpcFailure texts, which are the only indication of the cause. Server sends the same ones.
const (
	failureNotSASL     = "Expected SaslMessage"
	failureNotEngine   = "Unknown challenge message"
	failureWrongSecret = "Authentication failed"
)

// IsHandshake reports whether f is a request of SASL or AuthEngine. A side without a secret must respond with an
// RpcFailure and keep the connection open, because Spark otherwise waits for its timeout.
func IsHandshake(f frame.Frame) bool {
	return f.Type == frame.RPCRequest && len(f.Body) > 0 && (f.Body[0] == tagSASL || f.Body[0] == tagEngine)
}

// Rejection returns the *Error that f indicates if it is the RpcFailure with which a secured peer rejects an ordinary
// frame, and otherwise nil.
func Rejection(f frame.Frame) error {
	switch {
	case isFailure(f, ErrTLSMismatch.text):
		return ErrTLSMismatch
	case isFailure(f, failureNotSASL), isFailure(f, failureNotEngine):
		return ErrSecretRequired
	}
	return nil
}

// isFailure reports whether f is an RpcFailure with the phrase in its first line. A stack trace may follow.
func isFailure(f frame.Frame, phrase string) bool {
	if f.Type != frame.RPCFailure {
		return false
	}
	line, _, _ := bytes.Cut(f.Body, []byte("\n"))
	return bytes.Contains(line, []byte(phrase))
}

// isIOError reports whether err comes from the socket rather than from a layer above it.
func isIOError(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, new(syscall.Errno))
}

// hungUp names the settings to check if err means that the peer has closed the connection.
func hungUp(err error, settings string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, sockerr.Reset) {
		return fmt.Errorf("%w (%w); if this repeats, set the same %s on both sides", ErrHungUp, err, settings)
	}
	return err
}
