package master

import (
	"context"
	"net"
	"slices"
	"time"

	"raftmaster/cluster/master/drills"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/web/masterui"
)

// This file exposes internals to the cluster tests. They are in package master_test because the harness imports this
// package.

func init() {
	filePollInterval = 100 * time.Millisecond
	peerPatience = time.Second
	maxMessageDelay = 3 * time.Second // nothing is retransmitted on loopback
}

var ErrDrillExit = drills.ErrKilled

func (s *Server) Service() *leader.Service          { return s.svc }
func (s *Server) Brief() adminapi.Status            { return s.backend.Brief() }
func (s *Server) DrillStatus() adminapi.DrillStatus { return s.drills.DrillStatus() }
func (s *Server) Drills() masterui.Drills           { return s.drills }
func (s *Server) NodeConfig() node.Config           { return s.nodeConfig() }
func (s *Server) Hooks() node.Hooks                 { return s.hooks() }
func (s *Server) Fatal() <-chan error               { return s.fatal }
func (s *Server) Fail(err error)                    { s.fail(err) }

// CutSparkTraffic ends all contact with workers and drivers. The other masters are not affected.
func (s *Server) CutSparkTraffic() { s.rpc.Close() }

// ServeForwarded serves one forwarded request on a connection that has been accepted.
func (s *Server) ServeForwarded(ctx context.Context, c net.Conn) error {
	return forward.Serve(ctx, c, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, s.forwarded...)
}

func (s *Server) Events() []adminapi.Event {
	events := s.journal.All()
	return slices.Clone(events)
}

func (s *Server) HandOver(ctx context.Context, to string) error {
	return s.leadership.HandOver(ctx, to)
}
