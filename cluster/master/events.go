package master

import (
	"context"
	"net"
	"net/netip"
	"time"

	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
)

// actionTimeout is how long the response to an operator waits until the action is recorded.
const actionTimeout = 2 * time.Second

func (s *Server) redacted(e fsm.Event) fsm.Event {
	e.Subject, e.Message, e.Reason = s.redactor.Text(e.Subject), s.redactor.Text(e.Message), s.redactor.Text(e.Reason)
	return e.Bounded()
}

// record adds an event to the history of this master only.
func (s *Server) record(e adminapi.Event) {
	e.Node, e.TimeMillis = s.cfg.Advertise().String(), time.Now().UnixMilli()
	s.events.Add(s.redacted(fsm.Event(e)))
}

// recordApplied adds the events of applied entries to the history.
func (s *Server) recordApplied(batch []fsm.Applied) {
	var events []fsm.Event
	for _, a := range batch {
		for _, e := range a.Result.Events {
			events = append(events, s.redacted(e))
		}
	}
	if events != nil {
		s.events.Add(events...)
	}
}

// proposeFailed keeps an event that could not be replicated, and passes any other command to the leader service.
func (s *Server) proposeFailed(cmd fsm.Command, err error) {
	if c, ok := cmd.(fsm.RecordEvent); ok {
		s.record(adminapi.Event(c.Event))
	} else {
		s.svc.ProposeFailed(cmd, err)
	}
}

func (s *Server) securityEvent(detail string) {
	s.record(adminapi.Event{Kind: "security", Message: detail})
}

// refused records that a connection or message from the IP address source was refused.
func (s *Server) refused(source, reason string) { s.refusedFrom(source, source, reason) }

// refusedFrom is like refused; remote includes the port if it is known.
func (s *Server) refusedFrom(source, remote, reason string) {
	if s.refusals.Add(source, reason, time.Now()) {
		s.record(adminapi.Event{Kind: leader.EventRefused, Subject: source, Message: reason, Remote: remote})
	}
}

// operatorEvent records an operator's request in the replicated state, through the leader if this master is a standby
// by now. A request that was refused or concerns a drill is recorded locally, as is any while no leader accepts it.
func (s *Server) operatorEvent(a masterui.Action) {
	e := fsm.Event{Kind: fsm.EventOperator, Subject: a.Subject, Message: a.Operation, Reason: a.Request,
		Actor: a.Actor, Remote: a.Remote}
	if a.Anonymous {
		e.Kind = fsm.EventClient
	}
	if a.Err != nil {
		e.Message, e.Reason = a.Operation+" failed", a.Request+": "+a.Err.Error()
	}
	if a.Local || !s.replicate(s.redacted(e)) {
		s.record(adminapi.Event(e))
	}
}

// replicate reports whether the event was committed.
func (s *Server) replicate(e fsm.Event) bool {
	ctx, cancel := context.WithTimeout(s.ctx, actionTimeout)
	defer cancel()
	client, _ := netip.ParseAddrPort(e.Remote) // only a connection to the leader needs it, and fails without
	ctx = httpserver.WithRemoteAddr(ctx, net.TCPAddrFromAddrPort(client))
	_, err := (&restBackend{s}).route(ctx, restRequest{Call: callRecord, Event: e})
	if err != nil {
		s.log.Warn("operator action is recorded on this master only", "operation", e.Message, "error", err)
	}
	return err == nil
}

func (s *Server) nodeEvent(e node.Event) {
	failure := false
	switch e.Kind {
	case node.EventFailover, node.EventTransfer, node.EventSingleVoter, node.EventFirstElection:
		s.campaign.Store(&campaign{reason: e.Detail, at: time.Now()})
		return // the leader service records the election with this reason
	case node.EventLeader:
		if m := s.metrics.Load(); m != nil {
			m.LeaderChanged()
		}
		return
	case node.EventPeerLost, node.EventPeerStopped:
		s.absentPeers.Store(e.Address, nil)
		failure = e.Kind == node.EventPeerLost
	case node.EventPeerBack:
		if _, was := s.absentPeers.LoadAndDelete(e.Address); !was {
			return
		}
	case node.EventDigest, node.EventStalled:
		failure = true
	}
	s.record(adminapi.Event{Kind: e.Kind, Subject: e.Address, Term: e.Term, Message: e.Detail, Failure: failure})
}

// observer passes the leader service's timings to the metrics and its events to the history.
type observer struct {
	*admin.Metrics
	s *Server
}

func (o observer) Event(e fsm.Event) {
	switch e.Kind {
	case leader.EventRefused:
		o.s.refusedFrom(e.Subject, e.Remote, e.Message)
		return
	case fsm.EventClient: // Spark's RPC protocol has no user names
		e.Actor, _, _ = net.SplitHostPort(e.Remote)
	}
	o.s.node.Propose(node.EventCommand(o.s.redacted(e)))
}
