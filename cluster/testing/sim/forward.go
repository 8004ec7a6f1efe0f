package sim

import (
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// relayConn is the connection on which a forwarded message arrives. Like a relay of sparkrpc, it does not lead to the
// peer and is never attached.
type relayConn struct{ *masterConn }

// Relayed is sparkrpc.Conn.Relayed.
func (relayConn) Relayed() bool { return true }

// forward models a standby with --forward (ADR 0043): a copy of an application's registration reaches whichever master
// leads a while later.
func (m *masterNode) forward(p *packet) {
	s := m.s
	_, isRegistration := p.msg.(*sparkmsg.RegisterApplication)
	if !isRegistration || s.opt.ForwardDelay == 0 || s.raft.leader == m {
		return
	}
	deadline := s.now + sparkrpc.RelayTimeout
	var deliver func()
	deliver = func() {
		if s.now > deadline {
			return
		}
		to := s.raft.leader
		if to == nil {
			m.after(s.exponential(s.opt.ForwardDelay), deliver)
			return
		}
		to.run(func() {
			to.tracef("receives the registration of %v through %s", p.sender, m.name)
			conn := relayConn{to.rpc.adopt(&socket{})}
			to.core.OneWay(conn, p.sender, p.endpoint, p.versions, p.msg)
		})
		if s.chance(0.7) { // A standby repeats a relay that breaks, and a larger cluster has more standbys.
			m.after(s.exponential(s.opt.ForwardDelay), deliver)
		}
	}
	m.after(s.exponential(s.opt.ForwardDelay), deliver)
}

// forwarding makes applications register, and answer late, while leaders change and copies are on their way.
//
// It has no workers, because its long delays of the event loop also provoke an unrelated fault: a master that succeeds
// itself can take an executor that it has just placed for lost.
func forwarding(o *Options) {
	o.Workers = 0
	o.Load.NewWorker = 0
	o.Apps = 60
	o.Active = 20 * time.Second
	o.ForwardDelay = time.Second
	o.Faults.BlockApp = 0.8
	o.Faults.DelayCore = 0.8
	o.Faults.KillAtCommit = 0.3
	o.Faults.Transfer = time.Second
	o.Faults.Reset = time.Second
	o.Load.Unregister = 0
}
