package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/wait"
	"raftmaster/transport/web/httpserver"
)

// A standby passes a request to the leader on a connection of its own, after it has authenticated the client. The
// leader starts with one byte if it is ready, so a request is written only once (ADR 0043).

const (
	// leaderWait is how long a request waits for a leader. Spark's clients wait 10 s for a response.
	leaderWait = 4 * time.Second
	leaderPoll = 50 * time.Millisecond
	// forwardTimeout bounds a forwarded REST request on the leader.
	forwardTimeout = 10 * time.Second
	// maxForwardGrowth is how much larger than the body of a REST request its forwarded form can be.
	maxForwardGrowth = 8
)

// awaitLeader calls try until it returns true, for up to leaderWait or until the master stops.
func (s *Server) awaitLeader(ctx context.Context, try func() bool) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for !try() && !s.stopping.Load() {
		if !wait.Sleep(ctx, leaderPoll) {
			return
		}
	}
}

// relays reports whether a standby passes an RPC message on to the leader.
func (s *Server) relays(c *sparkrpc.Conn, in sparkrpc.Inbound) bool {
	if !s.cfg.Forward || s.alive.Load() {
		return false
	}
	switch m := in.Msg.(type) {
	case *sparkmsg.RegisterWorker, *sparkmsg.RegisterApplication, *sparkmsg.RequestKillDriver,
		*sparkmsg.RequestKillAllDrivers, *sparkmsg.RequestClearCompletedDriversAndApps:
		return true
	case *sparkmsg.RequestDriverStatus:
		return m.DriverID != sparkmsg.MembersQuery
	case *sparkmsg.RequestSubmitDriver:
		// The client submits to every master, right after connecting. The leader recognizes the copies by their sender,
		// but only for a limited time, and a pause or a partition may have delayed this one.
		return in.Sender != nil && c.Age()+sparkrpc.RelayTimeout < leader.DuplicateWindow
	}
	return false
}

// leaderDialer returns a function that connects to the leader, or returns nil if this master has to respond itself.
func (s *Server) leaderDialer(kind raftnet.Kind) func(context.Context, string) net.Conn {
	return func(ctx context.Context, client string) (c net.Conn) {
		s.awaitLeader(ctx, func() bool {
			c = s.node.DialLeader(ctx, kind, client)
			return c != nil || s.alive.Load()
		})
		return c
	}
}

// serveForwarded serves a connection from DialLeader. A standby closes it, so no request is forwarded twice.
func (s *Server) serveForwarded(kind raftnet.Kind, c net.Conn, client net.Addr) {
	console := s.console.Load()
	if !s.svc.Ready() || console == nil {
		return
	}
	err := c.SetDeadline(time.Now().Add(forwardTimeout))
	if err == nil {
		_, err = c.Write([]byte{1})
	}
	switch {
	case err != nil:
	case kind == raftnet.KindRPC:
		s.rpc.ServeRelay(c, client)
	case kind == raftnet.KindAction:
		err = console.ServeForwarded(s.ctx, c, client)
	default:
		err = (&restBackend{s}).serve(c, client)
	}
	if err != nil {
		s.log.Debug("forwarded request failed", "remote", client, "error", err)
	}
}

// restOutcome is the leader's response to a forwarded restRequest.
type restOutcome struct {
	Response  restResponse
	NotLeader *leader.NotLeaderError
	Invalid   *rest.InvalidError
	Error     string // set for every error
}

// forward executes a request on the leader. As with execute, a *leader.NotLeaderError means that nothing was done.
func (b *restBackend) forward(ctx context.Context, req restRequest) (restResponse, error) {
	c := b.s.node.DialLeader(ctx, raftnet.KindREST, httpserver.RemoteAddr(ctx))
	if c == nil {
		return restResponse{}, &leader.NotLeaderError{}
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	var out restOutcome
	encoder := json.NewEncoder(c)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(req)
	if err == nil {
		err = b.decode(c, &out)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("forward the request to the leader: %w", err)
	case out.NotLeader != nil:
		err = out.NotLeader
	case out.Invalid != nil:
		err = out.Invalid
	case out.Error != "":
		err = errors.New(out.Error)
	}
	return out.Response, err
}

// serve is the leader's side of forward.
func (b *restBackend) serve(c io.ReadWriter, client net.Addr) error {
	var req restRequest
	if err := b.decode(c, &req); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(httpserver.WithRemoteAddr(b.s.ctx, client), forwardTimeout)
	defer cancel()
	resp, err := b.execute(ctx, req)
	out := restOutcome{Response: resp}
	if err != nil {
		out.Error = err.Error()
		out.NotLeader, _ = errors.AsType[*leader.NotLeaderError](err)
		out.Invalid, _ = errors.AsType[*rest.InvalidError](err)
	}
	return json.NewEncoder(c).Encode(out)
}

func (b *restBackend) decode(r io.Reader, v any) error {
	return json.NewDecoder(io.LimitReader(r, maxForwardGrowth*max(b.s.cfg.REST.MaxBodyBytes, 1<<20))).Decode(v)
}
