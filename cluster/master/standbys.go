package master

import (
	"context"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkmsg"
)

// standbys implements leader.Standbys with the node's blocking calls.
type standbys struct {
	ctx   context.Context
	node  *node.Node
	spawn func(func())
	post  func(func()) // runs a callback on the leader's event loop
}

func (s standbys) List() []string { return s.node.Standbys() }

func (s standbys) Probe(standby string, addr sparkmsg.Address, timeout time.Duration, done func(leader.StandbyResult)) {
	s.spawn(func() {
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()
		report := s.node.ProbeFrom(ctx, standby, raftnet.ProbeQuery{Host: addr.Host, Port: addr.Port})
		s.post(func() { done(leader.StandbyResult{Reached: report.Reached, Isolated: report.Isolated}) })
	})
}

func (s standbys) Transfer(standby string, done func(error)) {
	s.spawn(func() {
		_, err := s.node.TransferLeadership(s.ctx, standby)
		s.post(func() { done(err) })
	})
}

// probeForLeader is the standby's side of standbys.Probe.
func (s *Server) probeForLeader(query raftnet.ProbeQuery, done func(raftnet.ProbeReport)) {
	s.svc.ProbeForLeader(sparkmsg.Address{Host: query.Host, Port: query.Port}, func(result leader.StandbyResult) {
		done(raftnet.ProbeReport{Reached: result.Reached, Isolated: result.Isolated})
	})
}
