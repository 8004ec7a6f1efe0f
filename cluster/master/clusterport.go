package master

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"raftmaster/transport/forward"
	"raftmaster/transport/limit"
	"raftmaster/transport/portmux"
	"raftmaster/transport/raftnet"
)

// serveClusterPort passes each connection on ln to the RPC endpoint or the node.
func (s *Server) serveClusterPort(ln net.Listener, clusterIPs []string) {
	s.mux = portmux.Serve(ln, portmux.Handlers{
		Spark:           s.rpc.ServeConn,
		Internal:        s.serveMaster,
		Exempt:          clusterIPs,
		MaxUnidentified: s.conns.silent,
		HTTPHint:        s.httpHint,
		Refused:         s.events.Refused,
	}, s.log.Named("port"))
	s.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "raftmaster_silent_connections_dropped_total",
		Help: "Connections to the cluster port that were closed because too many had sent no data.",
	}, func() float64 { return float64(s.mux.Dropped()) }))
}

// httpHint is the URL offered to a web client that connected to the cluster port by mistake.
func (s *Server) httpHint() string {
	if s.restURL == "" {
		return s.webURL
	}
	return s.webURL + ", the REST server is at " + s.restURL
}

// clusterIPs resolves the hosts of the cluster list. The timeout is short because it delays the start.
func (s *Server) clusterIPs() []string {
	ctx, cancel := context.WithTimeout(s.ctx, 250*time.Millisecond)
	defer cancel()
	var names []string
	for _, a := range s.cfg.Cluster {
		names = append(names, a.Host)
	}
	return limit.Resolve(ctx, names)
}

// serveMaster passes a connection from another master to the node, and counts it while it is open.
func (s *Server) serveMaster(c net.Conn) {
	metrics := s.metrics.Load()
	metrics.ConnectionOpened("internal")
	closed := sync.OnceFunc(func() { metrics.ConnectionClosed("internal") })
	s.node.ServeConn(&countedConn{Conn: c, closed: closed})
}

// countedConn calls closed when the connection is closed.
type countedConn struct {
	net.Conn
	closed func()
}

func (c *countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// leaderFor returns the way to the leader for forwarded requests of one kind.
func (s *Server) leaderFor(kind raftnet.Kind) forward.Leader {
	return forward.Leader{
		Dial:     func(ctx context.Context, client string) net.Conn { return s.node.DialLeader(ctx, kind, client) },
		IsSelf:   s.leadership.Alive,
		Stopping: s.stopping.Load,
	}
}

// serveForwarded is the other end of leaderFor. A standby accepts nothing, so no request is forwarded twice.
func (s *Server) serveForwarded(kind raftnet.Kind, c net.Conn, client net.Addr) {
	if !s.svc.Ready() {
		return
	}
	if err := forward.Accept(c); err != nil {
		s.log.Debug("failed to accept a forwarded request", "remote", client, "error", err)
		return
	}
	if kind == raftnet.KindRPC {
		s.rpc.ServeRelay(c, client)
		return
	}
	if err := forward.Serve(s.ctx, c, client, s.forwarded...); err != nil {
		s.log.Debug("forwarded request failed", "remote", client, "error", err)
	}
}
