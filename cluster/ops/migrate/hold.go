package migrate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/sockerr"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/wait"
)

// Names of Spark's RPC endpoints.
const (
	masterEndpoint = "Master"
	workerEndpoint = "Worker"
	appEndpoint    = "AppClient"
)

const (
	// askTimeout allows for a JVM in a long garbage collection.
	askTimeout = 15 * time.Second
	// holdTimeout is how long hold waits for a worker that may still be running.
	holdTimeout  = time.Minute
	pollInterval = 250 * time.Millisecond
	// commandHost is the address under which workers know the command. They respond on the connection on which they
	// were called, so it need not resolve.
	commandHost = "raftctl-migrate.invalid"
)

// Peer is a Spark process.
type Peer struct {
	ID       string
	Address  sparkmsg.Address
	Versions sparkmsg.WireVersionSet
}

// connections are the command's connections to Spark's processes. To the workers that it holds, the command is a master
// that launches and kills nothing.
type connections struct {
	rpc  *sparkrpc.Endpoint
	self sparkmsg.Address // that MasterChanged names

	mu       sync.Mutex
	held     map[sparkmsg.Address]*sparkrpc.Conn // the connections on which workers have reported
	received []workerMessage
}

// workerMessage is a report or a state change from a held worker.
type workerMessage struct {
	from sparkmsg.Address
	sparkrpc.Inbound
}

// newConnections returns an empty set of connections, which the caller must close.
func newConnections(auth sparkauth.Config) *connections {
	// The port is random, or a worker could mistake the end of an earlier run's connection for the loss of this one.
	c := &connections{
		self: sparkmsg.Address{Host: commandHost, Port: 1024 + rand.Int32N(60000)},
		held: map[sparkmsg.Address]*sparkrpc.Conn{},
	}
	c.rpc = sparkrpc.New(sparkrpc.Config{
		Self:   c.self,
		Exists: func(name string) bool { return name == masterEndpoint },
		Auth:   auth,
		Log:    hclog.NewNullLogger(),
		// The callers repeat a failed dial.
		Limits: sparkrpc.Limits{GiveUp: time.Nanosecond, MaxMasterState: sparkmsg.MaxMasterState},
	}, c)
	return c
}

// close closes all connections. Workers that are still held start to register with the masters in their lists.
func (c *connections) close() { c.rpc.Close() }

// holdBeyondClose makes later holds last until another master calls, even if the command dies. Spark's worker notices
// the loss of its master only if the sender on the closed connection is the address that MasterChanged has named
// (Worker.onDisconnected).
func (c *connections) holdBeyondClose() { c.self.Host = "back." + commandHost }

// OneWay implements sparkrpc.Handler.
func (c *connections) OneWay(conn *sparkrpc.Conn, in sparkrpc.Inbound) {
	from, _ := conn.PeerAddress()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch in.Msg.(type) {
	case *sparkmsg.Heartbeat:
		return
	case *sparkmsg.WorkerSchedulerStateResponse:
		c.held[from] = conn
	}
	c.received = append(c.received, workerMessage{from, in})
}

// Ask implements sparkrpc.Handler. A worker exits if ExecutorStateChanged keeps failing.
func (c *connections) Ask(conn *sparkrpc.Conn, in sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	c.OneWay(conn, in)
	reply(&sparkmsg.Boolean{Value: true}, nil)
}

// Closed implements sparkrpc.Handler.
func (*connections) Closed(*sparkrpc.Conn, sparkmsg.Address, bool) {}

// drain returns the messages that held workers have sent since the last call.
func (c *connections) drain() []workerMessage {
	c.mu.Lock()
	defer c.mu.Unlock()
	received := c.received
	c.received = nil
	return received
}

// ask sends a request, followed at once by the one-way messages in then, and waits for a response of type R.
func ask[R sparkmsg.Message](
	ctx context.Context, c *connections, to Peer, endpoint string, msg sparkmsg.Message, then ...sparkmsg.Message,
) (response R, err error) {
	var received sparkmsg.Message
	done := make(chan error, 1)
	c.rpc.Ask(to.Address, endpoint, to.Versions.Highest(), msg, askTimeout, func(m sparkmsg.Message, err error) {
		received = m
		done <- sparkrpc.AnswerOnly(err)
	})
	for _, m := range then {
		c.rpc.Send(to.Address, endpoint, to.Versions.Highest(), m)
	}
	select {
	case <-ctx.Done():
		return response, ctx.Err()
	case err = <-done:
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return response, dial
	}
	if err != nil {
		return response, err
	}
	response, ok := received.(R)
	if !ok {
		return response, errors.New("unexpected response " + received.MessageName())
	}
	return response, nil
}

// checkEndpoints checks that each peer has the endpoint, and returns the errors in the order of peers.
func (c *connections) checkEndpoints(ctx context.Context, peers []Peer, endpoint string) []error {
	return wait.Map(peers, func(p Peer) error {
		exists, err := ask[*sparkmsg.Boolean](ctx, c, p, sparkrpc.VerifierEndpoint,
			&sparkmsg.CheckExistence{Name: endpoint})
		if err == nil && !exists.Value {
			err = errOtherProcess
		}
		if err != nil {
			return fmt.Errorf("%s at %s: %w", p.ID, p.Address, err)
		}
		return nil
	})
}

// requireResponses combines the results of checkEndpoints into a refusal, or returns nil if all have succeeded.
func requireResponses(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("%d workers or applications do not respond:\n%w\nnext: run the command where it reaches all of "+
		"them, wait until the leader has removed them, or kill the applications that nobody needs",
		len(errs), errors.Join(errs[:min(len(errs), 10)]...))
}

var errOtherProcess = errors.New("another kind of Spark process has this address")

// isGone reports whether the error of a request proves that the peer has exited.
func isGone(err error) bool {
	return errors.Is(err, sockerr.Refused) || errors.Is(err, errOtherProcess)
}

// hold makes the command the master of the workers that it does not hold yet, and waits for their reports. A held
// worker does not try to register elsewhere, but follows the next master that calls it. hold returns the workers that
// have not reported in time, except for those that have exited.
func (c *connections) hold(ctx context.Context, workers []Peer) (silent []Peer) {
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	call := &sparkmsg.MasterChanged{
		Master: sparkmsg.EndpointRef{Name: masterEndpoint, Address: &c.self}, MasterWebUIURL: sparkmsg.MigrationWebURL,
	}
	silent = slices.DeleteFunc(slices.Clone(workers), c.holds)
	for delay := pollInterval; len(silent) > 0 && ctx.Err() == nil; delay = min(2*delay, 8*pollInterval) {
		for _, w := range silent {
			c.rpc.Send(w.Address, workerEndpoint, w.Versions.Highest(), call)
		}
		var running []Peer
		for i, err := range c.checkEndpoints(ctx, silent, workerEndpoint) {
			if !isGone(err) {
				running = append(running, silent[i])
			}
		}
		wait.Sleep(ctx, delay)
		silent = slices.DeleteFunc(running, c.holds)
	}
	return silent
}

func (c *connections) holds(w Peer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held[w.Address] != nil && !c.held[w.Address].IsClosed()
}

// forgetHolds makes the next hold call all workers. A worker that follows another master keeps its connection open.
func (c *connections) forgetHolds() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.held)
}
