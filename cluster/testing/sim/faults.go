package sim

import (
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// startFaults schedules the recurring faults, operator calls and arrivals of new peers.
func (s *Sim) startFaults() {
	f := &s.opt.Faults
	for _, fault := range []struct {
		mean time.Duration
		fn   func()
	}{
		{f.Reset, s.resetConnection}, {f.Partition, s.partitionPeer}, {f.Swizzle, s.swizzle},
		{f.KillMaster, s.killLeader}, {f.PauseMaster, s.pauseMaster}, {f.Isolate, s.isolateLeader},
		{f.Transfer, s.raft.transfer}, {f.Storm, s.leaderStorm}, {f.Outage, s.outage},
		{f.CrashWorker, func() { s.crashWorker(true) }}, {f.VanishWorker, func() { s.crashWorker(false) }},
		{f.PauseWorker, s.pauseWorker}, {f.Decommission, s.decommissionWorker},
		{f.CrashApp, func() { s.crashApp(true) }}, {f.VanishApp, func() { s.crashApp(false) }},
		{f.ReplaceApp, s.replaceApp}, {f.CutLeader, s.cutLeaderFromPeers},
		{f.PauseApp, s.pauseApp}, {f.UnplugApp, s.unplugApp},
		{f.Drain, s.drainWorker}, {f.OperatorDecommission, s.operatorDecommission}, {f.KillApp, s.operatorKillApp},
		{f.Clear, s.operatorClear}, {f.KillAll, s.operatorKillAll}, {f.SetSharing, s.operatorSetSharing},
		{s.opt.Load.NewWorker, s.addWorker}, {s.opt.Load.NewApp, s.addApp},
		{s.opt.Load.Submit, s.submitRPC}, {s.opt.Load.SubmitREST, s.submitREST},
	} {
		s.repeat(fault.mean, fault.fn)
	}
}

// repeat calls fn at random intervals until the faults are healed. A mean of 0 means never.
func (s *Sim) repeat(mean time.Duration, fn func()) {
	if mean == 0 {
		return
	}
	s.after(s.exponential(mean), func() {
		if !s.healed {
			fn()
			s.repeat(mean, fn)
		}
	})
}

// clampToActive shortens a fault so that it ends before the faults are healed.
func (s *Sim) clampToActive(d time.Duration) time.Duration {
	return min(d, max(s.opt.Active-s.now-time.Millisecond, 0))
}

// filter returns the elements that match, in a new slice.
func filter[T any](all []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(element T) bool { return !match(element) })
}

func (s *Sim) liveWorkers() []*worker { return filter(s.workers, func(w *worker) bool { return w.up }) }

func (s *Sim) liveApps() []*application {
	return filter(s.apps, func(a *application) bool { return a.up })
}

// likelyLeader returns the leader with probability p, and otherwise any master.
func (s *Sim) likelyLeader(p float64) *masterNode {
	if s.raft.leader != nil && s.chance(p) {
		return s.raft.leader
	}
	return s.masters[s.rng.IntN(len(s.masters))]
}

// peers returns the running workers and applications.
func (s *Sim) peers() []*peer {
	var out []*peer
	for _, w := range s.liveWorkers() {
		out = append(out, w.peer)
	}
	for _, a := range s.liveApps() {
		out = append(out, a.peer)
	}
	return out
}

func (s *Sim) resetConnection() {
	open := filter(s.net.sockets, func(sock *socket) bool { return sock.open && sock.remote.open })
	if sock, ok := pick(s, open); ok {
		s.tracef("fault", "connection between %s and %s is reset", sock.owner.name, sock.remote.owner.name)
		s.check.cleanups.reset[sock.owner] = true
		s.check.cleanups.reset[sock.remote.owner] = true
		s.net.reset(sock)
	}
}

// partitionPeer blocks one or both directions between a peer and one or all masters.
func (s *Sim) partitionPeer() {
	p, ok := pick(s, s.peers())
	if !ok {
		return
	}
	d := s.clampToActive(s.between(100*time.Millisecond, s.opt.Faults.MaxPartition))
	kind := s.rng.IntN(3)
	only := s.rng.IntN(2 * len(s.masters))
	for i := range s.masters {
		if only < len(s.masters) && only != i {
			continue
		}
		a := masterAddress(i)
		if kind != 0 {
			s.blockRoute(p, p.addr, a, d)
		}
		if kind != 1 {
			s.blockRoute(p, a, p.addr, d)
		}
	}
}

// unplugApp cuts an application off from all masters until it has lost its executors, and sometimes until it fails.
func (s *Sim) unplugApp() {
	a, ok := pick(s, s.liveApps())
	if !ok {
		return
	}
	d := s.clampToActive(s.between(offlineTimeout, appTimeout+offlineTimeout))
	for m := range s.masters {
		s.blockRoute(a.peer, a.addr, masterAddress(m), d)
		s.blockRoute(a.peer, masterAddress(m), a.addr, d)
	}
}

// blockRoute blocks one direction between p and a master for d.
func (s *Sim) blockRoute(p *peer, from, to sparkmsg.Address, d time.Duration) {
	s.tracef("fault", "route from %v to %v is blocked for %v", from, to, d)
	s.check.unreachable(p, d)
	s.net.block(from, to)
	s.after(d, func() { s.net.unblock(from, to) })
}

// swizzle cuts off peers one by one and reconnects them in another order, like FoundationDB's swizzle-clogging.
func (s *Sim) swizzle() {
	chosen := filter(s.peers(), func(*peer) bool { return s.chance(0.7) })
	at := time.Duration(0)
	starts := make([]time.Duration, len(chosen))
	for i := range chosen {
		at += s.between(10*time.Millisecond, 2*time.Second)
		starts[i] = at
	}
	for _, i := range s.rng.Perm(len(chosen)) {
		at += s.between(10*time.Millisecond, 2*time.Second)
		p := chosen[i]
		end := at
		s.after(starts[i], func() {
			if s.healed {
				return
			}
			for m := range s.masters {
				s.blockRoute(p, p.addr, masterAddress(m), s.clampToActive(end-starts[i]))
				s.blockRoute(p, masterAddress(m), p.addr, s.clampToActive(end-starts[i]))
			}
		})
	}
}

func (s *Sim) killLeader() {
	if s.raft.leader != nil {
		s.killMaster(s.raft.leader)
	}
}

// killMaster kills a master unless that would lose the majority, and restarts it later.
func (s *Sim) killMaster(m *masterNode) {
	up := filter(s.masters, func(other *masterNode) bool { return other.up })
	if !m.up || len(up)-1 <= len(s.masters)/2 {
		return
	}
	m.kill()
	s.after(s.clampToActive(s.between(500*time.Millisecond, 15*time.Second)), func() { s.restart(m.number) })
}

func (s *Sim) pauseMaster() {
	s.likelyLeader(0.7).pauseFor(s.clampToActive(s.exponential(s.opt.Faults.MaxPause / 3)))
}

func (s *Sim) isolateLeader() {
	if m := s.raft.leader; m != nil {
		m.isolate(s.clampToActive(s.exponential(3 * time.Second)))
	}
}

// leaderStorm kills several leaders in quick succession.
func (s *Sim) leaderStorm() {
	at := time.Duration(0)
	for range 3 + s.rng.IntN(4) {
		at += s.between(50*time.Millisecond, 1500*time.Millisecond)
		s.after(at, func() {
			if m := s.raft.leader; m != nil && !s.healed {
				m.kill()
				s.after(s.clampToActive(s.between(50*time.Millisecond, time.Second)), func() { s.restart(m.number) })
			}
		})
	}
}

// outage kills all masters.
func (s *Sim) outage() {
	for _, m := range s.masters {
		m.kill()
		s.after(s.clampToActive(s.between(time.Second, 30*time.Second)), func() { s.restart(m.number) })
	}
}

// committed sometimes kills the leader right after it commits a registration, placement or state change.
func (s *Sim) committed(cmd fsm.Command) {
	s.check.committed(cmd)
	if s.opt.Faults.KillAtCommit == 0 || s.healed {
		return
	}
	switch cmd.(type) {
	case fsm.RegisterApplication, fsm.RegisterWorker, fsm.PlaceExecutors, fsm.ReconcileWorker, fsm.ExecutorChanged,
		fsm.SubmitDriver, fsm.PlaceDrivers, fsm.DriverChanged, fsm.RequestKillDriver, fsm.FinishApplication:
		if m := s.raft.leader; m != nil && s.chance(s.opt.Faults.KillAtCommit) {
			s.after(s.between(0, 3*time.Millisecond), func() {
				if s.raft.leader == m && !s.healed {
					s.killMaster(m)
				}
			})
		}
	}
}

// crashWorker terminates a worker and usually starts a replacement, half of the time at the same address. Without FIN,
// the machine vanishes and leaves half-open connections.
func (s *Sim) crashWorker(withFIN bool) {
	w, ok := pick(s, s.liveWorkers())
	if !ok {
		return
	}
	w.tracef("crashes, with FIN: %v", withFIN)
	s.net.terminate(w.process, withFIN)
	if s.chance(0.8) {
		s.after(s.clampToActive(s.between(100*time.Millisecond, 20*time.Second)), func() {
			if s.chance(0.5) {
				s.newWorker(&w.addr)
			} else {
				s.newWorker(nil)
			}
		})
	}
}

func (s *Sim) pauseWorker() {
	if w, ok := pick(s, s.liveWorkers()); ok && !w.paused {
		s.pausePeer(w.peer, workerSilence, 0.4)
	}
}

func (s *Sim) pauseApp() {
	if a, ok := pick(s, s.liveApps()); ok && !a.paused {
		s.check.unreachable(a.peer, s.pausePeer(a.peer, offlineTimeout, 0.3))
	}
}

// pausePeer pauses a peer and returns for how long. With probability pLong, the pause exceeds the master's timeout.
func (s *Sim) pausePeer(p *peer, timeout time.Duration, pLong float64) time.Duration {
	d := s.between(time.Second, timeout/2)
	if s.chance(pLong) {
		d = s.between(timeout, 2*timeout)
	}
	d = s.clampToActive(d)
	p.tracef("is paused for %v", d)
	p.pause()
	s.after(d, p.resume)
	return d
}

func (s *Sim) decommissionWorker() {
	if w, ok := pick(s, s.liveWorkers()); ok && !w.Decommissioned && !w.paused {
		w.tracef("is decommissioned")
		w.Decommission()
		if s.chance(0.5) {
			s.after(s.clampToActive(s.between(5*time.Second, 60*time.Second)), func() {
				s.net.terminate(w.process, true)
			})
		}
	}
}

// crashApp terminates an application without unregistering it.
func (s *Sim) crashApp(withFIN bool) {
	if a, ok := pick(s, s.liveApps()); ok {
		a.tracef("crashes, with FIN: %v", withFIN)
		s.net.terminate(a.process, withFIN)
		if withFIN {
			s.stopExecutorsOf(a)
		}
	}
}

// replaceApp terminates an application and starts another at the same address.
func (s *Sim) replaceApp() {
	if a, ok := pick(s, s.liveApps()); ok {
		a.tracef("crashes and will be replaced")
		s.net.terminate(a.process, s.chance(0.7))
		s.stopExecutorsOf(a)
		s.after(s.clampToActive(s.between(50*time.Millisecond, 5*time.Second)), func() { s.newApp(&a.addr) })
	}
}

func (s *Sim) addWorker() {
	if len(s.liveWorkers()) < 8 {
		s.newWorker(nil)
	}
}

func (s *Sim) addApp() {
	if len(s.liveApps()) < 5 {
		s.newApp(nil)
	}
}

// endCrashLoops eventually stops the applications that are in a crash loop and that the master has not removed.
func (s *Sim) endCrashLoops() {
	if s.opt.UnlimitedRetries {
		return
	}
	s.after(4*time.Minute, func() {
		for _, a := range s.liveApps() {
			if a.crashLoop {
				a.Exit("all executors fail")
			}
		}
	})
}

// heal ends all faults and all random activity.
func (s *Sim) heal() {
	s.healed = true
	s.tracef("sim", "all faults are healed")
	for i, m := range s.masters {
		switch {
		case !m.up:
			s.restart(i)
		case m.paused:
			m.endPause(m.pauseGen)
		case m.isolated:
			m.rejoin(m.isolationGen)
		}
	}
	if s.raft.leader == nil {
		s.raft.elect(s.between(0, time.Second))
	}
	for _, p := range s.peers() {
		p.undialable = dialConnected
		p.resume()
	}
	s.endCrashLoops()
}
