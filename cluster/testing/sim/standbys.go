package sim

import (
	"errors"
	"slices"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/spark/sparkmsg"
)

var errTransferFailed = errors.New("the target did not take over")

// standbys implements leader.Standbys for one master.
type standbys struct{ m *masterNode }

// inContact returns the other masters with which this one can exchange messages.
func (b standbys) inContact() []*masterNode {
	return filter(b.m.s.masters, func(o *masterNode) bool {
		return o != b.m && o.up && !o.paused && !o.isolated && !b.m.isolated
	})
}

// find returns the standby at an address, or nil if it is not in contact.
func (b standbys) find(address string) *masterNode {
	all := b.inContact()
	if i := slices.IndexFunc(all, func(o *masterNode) bool { return o.addr.String() == address }); i >= 0 {
		return all[i]
	}
	return nil
}

func (b standbys) List() (addresses []string) {
	for _, o := range b.inContact() {
		addresses = append(addresses, o.addr.String())
	}
	return addresses
}

func (b standbys) Probe(standby string, addr sparkmsg.Address, timeout time.Duration, done func(leader.StandbyResult)) {
	finished := false
	finish := func(result leader.StandbyResult) {
		if !finished {
			finished = true
			done(result)
		}
	}
	b.m.after(timeout, func() { finish(leader.StandbyResult{}) })
	o := b.find(standby)
	if o == nil {
		return
	}
	o.after(b.m.s.net.latency(), func() {
		o.core.ProbeForLeader(addr, func(result leader.StandbyResult) {
			b.m.after(b.m.s.net.latency(), func() { finish(result) })
		})
	})
}

func (b standbys) Transfer(standby string, done func(error)) {
	s := b.m.s
	b.m.after(s.net.latency(), func() {
		to := b.find(standby)
		if to == nil || s.raft.leader != b.m {
			done(errTransferFailed)
			return
		}
		s.raft.stepDown(b.m)
		s.raft.becomeLeader(to)
		done(nil)
	})
}

// cutLeaderFromPeers blocks all routes between the leader and the peers for longer than their timeouts. The standbys
// still reach them, so the checker is not told and accepts no removal.
func (s *Sim) cutLeaderFromPeers() {
	m := s.raft.leader
	starting := len(s.workers) < s.opt.Workers || len(s.apps) < s.opt.Apps // A later peer would reach the leader.
	if m == nil || s.now < s.cutUntil || starting {
		return
	}
	d := s.clampToActive(s.between(workerSilence, offlineTimeout+workerTimeout))
	s.cutUntil = s.now + d
	s.tracef("fault", "%s reaches no peer for %v", m.name, d)
	for _, p := range s.peers() {
		s.net.block(p.addr, m.addr)
		s.net.block(m.addr, p.addr)
		s.after(d, func() {
			s.net.unblock(p.addr, m.addr)
			s.net.unblock(m.addr, p.addr)
		})
	}
}
