package gateway

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
)

const (
	// forwardTimeout bounds a forwarded call on the leader.
	forwardTimeout = 10 * time.Second
	// maxForwardGrowth is how much larger than the body of a request its forwarded form can be.
	maxForwardGrowth = 8
)

// Service is the part of leader.Service that the gateway uses.
type Service interface {
	Ready() bool
	SubmitDriver(ctx context.Context, req leader.DriverRequest) (leader.DriverSubmission, error)
	KillDriver(ctx context.Context, id string) (leader.DriverKill, error)
	KillAllDrivers(ctx context.Context) (leader.DriverKill, error)
	DriverStatus(ctx context.Context, id string) (leader.DriverStatus, error)
	ClearCompleted(ctx context.Context) error
}

// Node is the part of node.Node that the gateway uses.
type Node interface {
	View() fsm.View
	ConfirmLeadership() bool
}

// Config holds the dependencies of a Backend. All are required.
type Config struct {
	Service Service
	Node    Node
	Leader  forward.Leader
	// Status describes the cluster, so that a refusal can name the leader.
	Status func() adminapi.Status
	// OnAction is called for each successful kill or clear, on the master that the client has called.
	OnAction func(masterui.Action)
	Log      hclog.Logger

	// ForwardChanges is --forward.
	ForwardChanges bool
	// MaxBodyBytes is the gateway's limit for the body of a request.
	MaxBodyBytes int64
}

// Backend implements rest.Backend on the leader service, whether that of this master or of another.
type Backend struct {
	cfg    Config
	method forward.Method[request, response]
}

// NewBackend returns a Backend. A master needs one even if its gateway is disabled, to serve forwarded calls.
func NewBackend(cfg Config) *Backend {
	return &Backend{cfg: cfg, method: forward.Method[request, response]{
		Name:     "rest",
		Timeout:  forwardTimeout,
		MaxBytes: maxForwardGrowth * max(cfg.MaxBodyBytes, 1<<20),
	}}
}

// Submit implements rest.Backend.
func (b *Backend) Submit(ctx context.Context, sub rest.Submission) (rest.Submitted, error) {
	resp, err := b.route(ctx, request{Call: callSubmit, Submission: sub})
	if resp.Invalid != nil {
		return rest.Submitted{}, resp.Invalid
	}
	if actor, named := ctx.Value(actorKey{}).(string); named {
		log := b.cfg.Log.With("caller", actor, "remote", httpserver.RemoteAddr(ctx))
		if resp.Submitted.Success {
			log.Info("submission accepted", "driver", resp.Submitted.ID)
		} else {
			log.Info("submission failed or its outcome is unknown")
		}
	}
	return resp.Submitted, err
}

// Kill implements rest.Backend.
func (b *Backend) Kill(ctx context.Context, id string) (rest.Killed, error) {
	return b.kill(ctx, request{Call: callKill, ID: id})
}

// KillAll implements rest.Backend.
func (b *Backend) KillAll(ctx context.Context) (rest.Killed, error) {
	return b.kill(ctx, request{Call: callKillAll})
}

func (b *Backend) kill(ctx context.Context, req request) (rest.Killed, error) {
	resp, err := b.route(ctx, req)
	if err != nil {
		return rest.Killed{}, err
	}
	if resp.Killed.Success {
		b.reportAction(ctx, req)
	}
	return resp.Killed, nil
}

// Status implements rest.Backend.
func (b *Backend) Status(ctx context.Context, id string) (rest.DriverStatus, error) {
	resp, err := b.route(ctx, request{Call: callStatus, ID: id})
	return resp.Status, err
}

// Clear implements rest.Backend.
func (b *Backend) Clear(ctx context.Context) error {
	req := request{Call: callClear}
	if _, err := b.route(ctx, req); err != nil {
		return err
	}
	b.reportAction(ctx, req)
	return nil
}

// Ready implements rest.Backend. It does not wait for a leader.
func (b *Backend) Ready(context.Context) error {
	if b.cfg.Service.Ready() && b.cfg.Node.ConfirmLeadership() {
		return nil
	}
	return b.notAlive()
}

// route has the leader execute a request, and waits out an election. It repeats a change only after a refusal, which
// guarantees that nothing was done.
func (b *Backend) route(ctx context.Context, req request) (resp response, err error) {
	readOnly := req.Call == callStatus
	mayForward := b.cfg.ForwardChanges || readOnly
	b.cfg.Leader.Await(ctx, func() (done bool) {
		resp, err = b.execute(ctx, req)
		if mayForward && isNotLeader(err) {
			resp, err = b.method.Call(ctx, b.cfg.Leader.Dial, httpserver.RemoteAddr(ctx), req)
		}
		if !isNotLeader(err) {
			return err == nil || !readOnly
		}
		refusal := b.notAlive()
		err = refusal
		return !mayForward && refusal.Leader != ""
	})
	return resp, err
}

// Forwarded returns the handler for the calls that standbys forward to this master.
func (b *Backend) Forwarded() forward.Handler {
	return b.method.Handler(func(ctx context.Context, from forward.Origin, req request) (response, error) {
		resp, err := b.execute(httpserver.WithRemoteAddr(ctx, from.Client), req)
		if isNotLeader(err) {
			return response{}, forward.ErrNotLeader
		}
		return resp, err
	})
}

// reportAction names the client by its JWS or certificate, or else by its IP address.
func (b *Backend) reportAction(ctx context.Context, req request) {
	remote := httpserver.RemoteAddr(ctx)
	actor, named := ctx.Value(actorKey{}).(string)
	if !named {
		actor, _, _ = net.SplitHostPort(remote) // the address of a TCP connection has a port
	}
	b.cfg.OnAction(masterui.Action{
		Actor:     actor,
		Anonymous: !named,
		Remote:    remote,
		Operation: req.Call,
		Subject:   req.ID,
		Request:   "through the REST gateway",
	})
}

// notAlive returns a standby's error, which names the leader and its gateway if they are known (G-74).
func (b *Backend) notAlive() *rest.NotAliveError {
	e := &rest.NotAliveError{State: adminapi.StateStandby}
	st := b.cfg.Status()
	if st.Leader == nil || st.Leader.NodeID == st.NodeID {
		return e // no leader, or this master is about to take over or step down
	}
	e.Leader = "The leader is spark://" + st.Leader.Address
	for _, p := range st.Quorum.Peers {
		if p.NodeID == st.Leader.NodeID && p.RESTURL != "" {
			e.Leader += ", its REST server is " + p.RESTURL
		}
	}
	e.Leader += "."
	return e
}
