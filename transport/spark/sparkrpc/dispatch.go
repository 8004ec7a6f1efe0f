package sparkrpc

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// maxNameLength bounds the class and endpoint names, which peers choose, in logs and counters.
const maxNameLength = 128

var (
	errUnknownEndpoint = errors.New("unknown endpoint")
	errTooManyRequests = errors.New("too many open requests")
	errTooLarge        = errors.New("too large")
	errDecoderPanic    = errors.New("sparkrpc: decoder panicked")
)

// dispatch handles one frame on the reader goroutine. An error closes the connection.
func (c *Conn) dispatch(f frame.Frame) error {
	if err := sparkauth.Rejection(f); err != nil {
		return err
	}
	if c.e.cfg.Auth.Secret == "" && sparkauth.IsHandshake(f) {
		c.e.reportMismatch(c.host, sparkauth.ErrSecretRequired)
		c.replyFailure(f.RequestID, sparkauth.ErrPeerHasNoSecret.Error()) // the same mismatch as the peer sees it
		return nil
	}
	if f.Type == frame.RPCResponse || f.Type == frame.RPCFailure {
		c.handleResponse(f)
		return nil
	}
	if f.Type == frame.OneWayMessage && c.handleRepeat(f.Body) {
		return nil
	}
	req, err := frame.ParseRequest(f.Body)
	if err != nil {
		return err
	}
	if req.Sender != nil {
		c.noteClaim(*req.Sender)
	}
	isAsk := f.Type == frame.RPCRequest
	decoded, err := c.decodeRequest(req, isAsk)
	if err != nil {
		c.refuse(f, err)
		return nil
	}
	if c.isReplay(f, decoded.Msg) {
		c.reportUndelivered(errReplayed) // A failure could overtake the response to the original.
		return nil
	}
	in := Inbound{
		Sender:       req.Sender,
		Endpoint:     req.Endpoint,
		Msg:          decoded.Msg,
		WireVersions: c.narrow(decoded.WireVersions),
		Size:         len(req.Content),
	}
	switch {
	case !isAsk:
		c.relay(f, in)
		c.cacheHeartbeat(f.Body, in, decoded.WireVersions)
		c.e.handler.OneWay(c, in)
	case req.Endpoint == VerifierEndpoint:
		c.handleVerifier(f.RequestID, in)
	case !c.relay(f, in):
		c.handleAsk(f.RequestID, in)
	}
	return nil
}

// refuse reports a request that is not delivered, and sends the reason where the protocol allows it. f.Body may be just
// the beginning of the body.
//
// A one-way message has no response, but a driver whose registration is refused accepts ApplicationRemoved, a worker
// accepts RegisterWorkerFailed, and both show the text. The Java stream names the message's class first, and the
// preceding CheckExistence has revealed the Scala version, which is all that the encoding of these two depends on.
func (c *Conn) refuse(f frame.Frame, err error) {
	c.reportUndelivered(err)
	versions, gate := c.WireVersions(), c.e.cfg.Gate
	head := f.Body[:min(len(f.Body), headSize)]
	if f.Type == frame.RPCRequest {
		c.replyFailure(f.RequestID, err.Error())
		return
	}
	if versions.IsEmpty() || gate != nil && !gate() {
		return
	}
	switch {
	case bytes.Contains(head, []byte("DeployMessages$RegisterApplication")):
		c.Push("AppClient", versions.Highest(),
			&sparkmsg.ApplicationRemoved{Message: "registration refused: " + err.Error()})
	case bytes.Contains(head, []byte("DeployMessages$RegisterWorker")) &&
		errors.As(err, new(*sparkmsg.IncompatibleClassError)): // The worker exits, so the cause must be permanent.
		c.Push("Worker", versions.Highest(), &sparkmsg.RegisterWorkerFailed{Message: err.Error()})
	}
}

func (c *Conn) decodeRequest(req frame.Request, isAsk bool) (sparkmsg.Decoded, error) {
	if builtIn := isAsk && req.Endpoint == VerifierEndpoint; !builtIn && !c.e.cfg.Exists(req.Endpoint) {
		return sparkmsg.Decoded{}, fmt.Errorf("%w %q", errUnknownEndpoint, truncate(req.Endpoint))
	}
	return decode(sparkmsg.Decode, req.Content)
}

func (c *Conn) handleAsk(id int64, in Inbound) {
	if c.openRequests.Load() >= int64(c.e.limits.MaxOpenRequests) {
		c.reportUndelivered(errTooManyRequests)
		c.replyFailure(id, errTooManyRequests.Error())
		return
	}
	c.openRequests.Add(1)
	var replied atomic.Bool
	c.e.handler.Ask(c, in, func(msg sparkmsg.Message, err error) {
		if replied.Swap(true) {
			return
		}
		c.openRequests.Add(-1)
		if err != nil {
			c.replyFailure(id, err.Error())
			return
		}
		c.reply(id, msg, in.WireVersions)
	})
}

// handleVerifier answers a request to VerifierEndpoint (RpcEndpointVerifier.receiveAndReply).
func (c *Conn) handleVerifier(id int64, in Inbound) {
	check, ok := in.Msg.(*sparkmsg.CheckExistence)
	if !ok {
		c.replyFailure(id, VerifierEndpoint+" accepts only CheckExistence")
		return
	}
	c.reply(id, &sparkmsg.Boolean{Value: c.e.cfg.Exists(check.Name)}, in.WireVersions)
}

// handleResponse completes the ask that f answers. A response that arrives after its ask timed out is ignored.
func (c *Conn) handleResponse(f frame.Frame) {
	c.e.mu.Lock()
	a := c.asks[f.RequestID]
	if a == nil {
		c.e.mu.Unlock()
		return
	}
	moved := a.moved
	a.unregisterLocked()
	c.e.mu.Unlock()

	decoder := sparkmsg.Decode
	if c.e.limits.MaxMasterState > 0 {
		decoder = sparkmsg.DecodeLarge
	}
	msg, err := decodeResponse(decoder, f)
	switch {
	case err == nil && moved:
		err = ErrMoved
	case err != nil && !errors.As(err, new(*RemoteError)):
		c.reportUndelivered(err)
	}
	a.finish(msg, err)
}

// decodeFunc is sparkmsg.Decode or sparkmsg.DecodeLarge.
type decodeFunc func([]byte) (sparkmsg.Decoded, error)

// decodeResponse decodes an RPCResponse or RPCFailure frame. Spark reports a failure either as an RPCFailure frame or
// as an RpcFailure object in an ordinary response; both become a *RemoteError.
func decodeResponse(decoder decodeFunc, f frame.Frame) (sparkmsg.Message, error) {
	if f.Type == frame.RPCFailure {
		return nil, &RemoteError{Text: string(f.Body)}
	}
	decoded, err := decode(decoder, f.Body)
	if failure, ok := decoded.Msg.(*sparkmsg.RpcFailure); ok {
		return nil, &RemoteError{Text: failure.Class + ": " + failure.Message}
	}
	return decoded.Msg, err
}

// decode calls decoder and recovers from a panic, so that a decoder bug does not let a peer crash the process.
func decode(decoder decodeFunc, content []byte) (decoded sparkmsg.Decoded, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errDecoderPanic, r)
		}
	}()
	decoded, err = decoder(content)
	if err != nil {
		return sparkmsg.Decoded{}, fmt.Errorf("decode message: %w", err)
	}
	return decoded, nil
}

// narrow restricts the connection's wire versions to those of a message and returns the result.
func (c *Conn) narrow(versions sparkmsg.WireVersionSet) sparkmsg.WireVersionSet {
	versions = c.WireVersions().Narrow(versions)
	c.wireVersions.Store(uint32(versions))
	return versions
}

// reportUndelivered counts and logs an inbound message that was not delivered.
func (c *Conn) reportUndelivered(err error) {
	class := errorClass(err)
	if count := c.e.cfg.Metrics.DecodeError; count != nil {
		count(class)
	}
	addr := c.ClaimedAddress()
	c.e.throttled(class, c.host).Warn("dropped inbound message",
		"remote", c.remote, "peer", addr, "conn", c.id, "class", class, "error", err)
	c.e.refused(c.host, "message dropped: "+err.Error())
}

// errorClass returns the label under which an undelivered message is counted.
func errorClass(err error) string {
	var unknown *sparkmsg.UnknownClassError
	switch {
	case errors.As(err, &unknown):
		return truncate(unknown.Class)
	case errors.As(err, new(*sparkmsg.IncompatibleClassError)):
		return "unknown release"
	case errors.Is(err, errUnknownEndpoint):
		return "unknown endpoint"
	case errors.Is(err, errTooManyRequests):
		return "too many open requests"
	case errors.Is(err, errReplayed):
		return "replayed"
	case errors.Is(err, errTooLarge):
		return "too large"
	case errors.Is(err, errDecoderPanic):
		return "panic"
	}
	return "malformed"
}

func truncate(name string) string { return name[:min(len(name), maxNameLength)] }
