package submit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	masterEndpoint = "Master"
	// httpCheckDelay is how long a master may be silent before its port is checked for HTTP. A web server waits for the
	// rest of what it takes for a request.
	httpCheckDelay = 2 * time.Second
)

// decodeFailure matches the exceptions of a JVM that cannot deserialize a request, which then had no effect.
var decodeFailure = regexp.MustCompile(
	`(InvalidClass|ClassNotFound|StreamCorrupted|ClassCast)Exception|NoSuchFieldError`)

// rpcGateway implements gateway over Spark's RPC.
type rpcGateway struct {
	cfg     Config
	version sparkmsg.WireVersion
	rpc     *sparkrpc.Endpoint
	// reserved holds the port of the advertised address, by which masters identify a client. It accepts no connections.
	reserved net.Listener
}

// NewRPC returns a client for the RPC gateway. Config.SparkVersion must be the release of Spark's master or, with
// raftmaster, of the workers. The caller must close the client.
func NewRPC(cfg Config) (Client, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	g, err := openRPC(cfg)
	if err != nil {
		return nil, err
	}
	return &client{g, cfg}, nil
}

func openRPC(cfg Config) (*rpcGateway, error) {
	version, ok := sparkmsg.WireVersionForRelease(cfg.SparkVersion)
	if !ok {
		return nil, invalidf("unsupported Spark release %.40q: use %s, such as 4.3.0",
			cfg.SparkVersion, sparkmsg.SupportedReleases())
	}
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("reserve client port: %w", err)
	}
	host, err := LocalIP(cfg.Masters[0])
	if err != nil {
		host = "127.0.0.1" // Another master may still be reachable.
	}
	return &rpcGateway{cfg: cfg, version: version, reserved: reserved, rpc: sparkrpc.New(sparkrpc.Config{
		Self:   frame.Address{Host: hosts.Bracketed(host), Port: int32(reserved.Addr().(*net.TCPAddr).Port)},
		Exists: func(name string) bool { return name == "client" || name == sparkrpc.VerifierEndpoint },
		Auth:   cfg.Auth,
		Log:    cfg.Log.Named("rpc"),
		// A failed dial is reported at once, because the client repeats the whole search.
		Limits: sparkrpc.Limits{GiveUp: time.Nanosecond, Dial: cfg.dialTimeout()},
	}, rejectAll{})}, nil
}

// LocalIP returns the local IP address that routes to HOST:PORT. It sends no packet.
func LocalIP(address string) (string, error) {
	conn, err := resolve.Dialer{}.DialContext(context.Background(), "udp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String(), nil
}

// rejectAll is the sparkrpc.Handler of a client that expects no messages.
type rejectAll struct{}

func (rejectAll) OneWay(*sparkrpc.Conn, sparkrpc.Inbound)    {}
func (rejectAll) Closed(*sparkrpc.Conn, frame.Address, bool) {}
func (rejectAll) Ask(_ *sparkrpc.Conn, _ sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	reply(nil, errors.ErrUnsupported)
}

func (g *rpcGateway) Close() {
	g.rpc.Close()
	_ = g.reserved.Close() // It fails only if it is closed already.
}

func (g *rpcGateway) status(ctx context.Context, master, id string) (leaderStatus, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(min(httpCheckDelay, g.cfg.AskTimeout/2), func() {
		if err := checkNotHTTP(ctx, master); err != nil {
			cancel(err)
		}
	}).Stop()
	resp, err := ask[*sparkmsg.DriverStatusResponse](ctx, g, master, &sparkmsg.RequestDriverStatus{DriverID: id})
	if sparkauth.IsMismatch(err) {
		return leaderStatus{}, &GatewayError{master, err}
	}
	if err != nil {
		return leaderStatus{}, err
	}
	s := Status{ID: id, Found: resp.Found, Master: master}
	if resp.State != nil {
		s.State = resp.State.String()
	}
	if resp.WorkerID != nil && resp.WorkerHostPort != nil {
		s.WorkerID, s.WorkerAddress = *resp.WorkerID, *resp.WorkerHostPort
	}
	if resp.Exception != nil {
		s.Message = resp.Exception.Error()
		err = checkStandby(resp.Found, resp.Exception.Message)
	}
	return leaderStatus{Status: s}, err
}

// encode returns the job's description, bound to the wire version.
func (g *rpcGateway) encode(job *Job) (*sparkmsg.DriverDescription, error) {
	desc, err := job.Description(sparkURL(g.cfg.Masters))
	if err != nil {
		return nil, err
	}
	if err := desc.Bind(g.version); err != nil {
		return nil, encodeError(err)
	}
	if _, err := desc.MarshalPayload(); err != nil {
		return nil, encodeError(err)
	}
	return desc, nil
}

func encodeError(err error) error {
	if is[*sparkmsg.PayloadTooLargeError](err) {
		return invalidf("encode job: %v; shorten its arguments, properties and environment, "+
			"or let the driver read them from a file", err)
	}
	return invalidf("encode job: %v", err)
}

func (g *rpcGateway) validate(job *Job) error {
	_, err := g.encode(job)
	return err
}

func (g *rpcGateway) submit(ctx context.Context, leader leaderStatus, job *Job) (Submission, error) {
	desc, err := g.encode(job)
	if err != nil {
		return Submission{}, err
	}
	// Each submission needs its own address, like each deploy.Client process: raftmaster treats submissions from one
	// address as repetitions.
	own, err := openRPC(g.cfg)
	if err != nil {
		return Submission{}, &unsentError{err}
	}
	defer own.Close()
	resp, err := ask[*sparkmsg.SubmitDriverResponse](ctx, own, leader.Master,
		&sparkmsg.RequestSubmitDriver{DriverDescription: desc})
	if err != nil {
		return Submission{}, err
	}
	if !resp.Success || resp.DriverID == nil {
		if err := checkStandby(false, resp.Message); err != nil {
			return Submission{}, err
		}
		return Submission{}, &RefusedError{leader.Master, resp.Message}
	}
	return Submission{ID: *resp.DriverID, Message: resp.Message, Master: leader.Master}, nil
}

func (g *rpcGateway) kill(ctx context.Context, master, id string) (Kill, error) {
	k := Kill{ID: id, Master: master}
	switch {
	case id != "":
		resp, err := ask[*sparkmsg.KillDriverResponse](ctx, g, master, &sparkmsg.RequestKillDriver{DriverID: id})
		if err != nil {
			return k, err
		}
		k.Accepted, k.Message = resp.Success, resp.Message
	case g.version.Spark3():
		return k, ErrUnsupported
	default:
		resp, err := ask[*sparkmsg.KillAllDriversResponse](ctx, g, master, &sparkmsg.RequestKillAllDrivers{})
		if err != nil {
			return k, err
		}
		k.Accepted, k.Message = resp.Success, resp.Message
	}
	return k, checkStandby(k.Accepted, k.Message)
}

// ask sends one request and waits for a response of type M.
func ask[M sparkmsg.Message](ctx context.Context, g *rpcGateway, master string, msg sparkmsg.Message) (M, error) {
	var resp, zero M
	if err := ctx.Err(); err != nil {
		return zero, &unsentError{err}
	}
	addr, _ := parseHostPort(master, 0) // Config.prepare has validated it.
	done := make(chan error, 1)
	g.rpc.Ask(addr, masterEndpoint, g.version, msg, g.cfg.AskTimeout, func(m sparkmsg.Message, err error) {
		var ok bool
		resp, ok = m.(M)
		if !ok && sparkrpc.AnswerOnly(err) == nil {
			err = fmt.Errorf("unexpected response %T to %s", m, msg.MessageName())
		}
		done <- sparkrpc.AnswerOnly(err)
	})
	select {
	case err := <-done:
		return resp, g.classify(ctx, master, err)
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}

// classify translates an error of sparkrpc, which may be nil.
func (g *rpcGateway) classify(ctx context.Context, master string, err error) error {
	remote, isRemote := errors.AsType[*sparkrpc.RemoteError](err)
	switch {
	case isRemote && decodeFailure.MatchString(remote.Text):
		return &GatewayError{master, fmt.Errorf(
			"the master runs another Spark release than %s and cannot decode the request; specify its release",
			g.cfg.SparkVersion)}
	case isRemote:
		return errors.New(firstLine(remote.Text))
	case sparkauth.IsMismatch(err) && errors.Is(err, sparkrpc.ErrDropped):
		return &unsentError{err}
	case sparkauth.IsMismatch(err):
		return err
	case errors.Is(err, sparkrpc.ErrDropped):
		if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
			return &unsentError{fmt.Errorf("unreachable: %w", dial.Err)}
		}
		return explainIfHTTP(ctx, master, &unsentError{err}) // The handshake failed.
	case errors.Is(err, sparkauth.ErrHungUp):
		return explainIfHTTP(ctx, master, err)
	case errors.Is(err, sparkrpc.ErrConnClosed):
		return explainIfHTTP(ctx, master, errConnClosed)
	case errors.Is(err, sparkrpc.ErrTimeout):
		return timeoutError(g.cfg.AskTimeout)
	}
	return err
}
