package sim

import (
	"fmt"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// forever is later than any simulation.
const forever = time.Duration(1 << 62)

// Timeouts of the simulated masters.
const (
	workerTimeout = 60 * time.Second
	// workerSilence is how long a worker may be silent: the timeout counts from its first missing heartbeat.
	workerSilence = workerTimeout + workerTimeout/4
	// offlineTimeout is the leader's own, after which a driver loses its executors.
	offlineTimeout = 120 * time.Second
	// appTimeout is shorter than the default, because a run lasts until the applications of lost machines have ended.
	appTimeout = 6 * time.Minute
)

// masterNode is one master process. A restart creates a new one.
type masterNode struct {
	*process
	number  int
	core    *leader.Core
	machine *fsm.Machine
	rpc     *rpc

	applied   int           // number of log entries applied
	restarted bool          // the process reads the log from its disk
	lagging   bool          // a catch-up is scheduled
	lastPost  time.Duration // delivery time of the last Raft event; keeps those in order
	nextTick  time.Duration // 0 if no tick is scheduled
	busyUntil time.Duration // no tick runs before then

	isolated               bool // cut off from the other masters
	leaseFrom              time.Duration
	leaseEnd               time.Duration
	unreplicated           []fsm.Command // proposed while isolated
	pauseGen, isolationGen int           // identify the current pause and isolation
	onResume               []func()
}

func masterAddress(number int) sparkmsg.Address {
	return sparkmsg.Address{Host: fmt.Sprintf("master%d", number), Port: 7077}
}

// newMaster starts a master from its last snapshot, if it has one, and lets it catch up.
func newMaster(s *Sim, number int) *masterNode {
	m := &masterNode{number: number, machine: fsm.NewMachine(), restarted: s.disks[number] != nil}
	m.process = &process{s: s, name: fmt.Sprintf("master%d", number), addr: masterAddress(number), isMaster: true}
	m.rpc = newRPC(m)
	m.accept = func(sock *socket) { m.rpc.adopt(sock) }
	m.afterEvent = m.tick
	m.core = leader.NewCore(leader.Config{
		NodeID:                m.name,
		Self:                  m.addr,
		Masters:               s.masterAddresses(),
		WebUIURL:              "http://" + m.addr.Host + ":8080",
		WorkerTimeout:         workerTimeout,
		AppTimeout:            appTimeout,
		DeadWorkerPersistence: 15,
		SpreadOutApps:         true,
		SpreadOutDrivers:      s.opt.SpreadOutDrivers,
		MaxDrivers:            s.opt.maxDrivers(),
		RelaunchDelay:         s.opt.relaunchDelay(),
		DecommissionEnabled:   true,
		Settings:              s.settings(),
		Sharing:               s.opt.Sharing,
		Location:              time.UTC,
	}, leader.Deps{
		Clock:       s,
		Proposer:    m,
		Network:     m.rpc,
		Standbys:    standbys{m},
		Releases:    releases{m},
		WorkerPages: workerPages{m},
		View:        func() fsm.View { return m.machine.View() },
		Lease:       m.checkLease,
		Log:         s.logger(m.name),
	})
	if d := s.disks[number]; d != nil && d.index > 0 {
		m.restore(d.snapshot, d.index)
	}
	s.net.listen(m.process)
	s.raft.catchUp(m)
	return m
}

func (s *Sim) masterAddresses() (out []sparkmsg.Address) {
	for i := range s.opt.Masters {
		out = append(out, masterAddress(i))
	}
	return out
}

// settings returns the settings that every leader replicates.
func (s *Sim) settings() fsm.Settings {
	set := fsm.DefaultSettings()
	if s.opt.UnlimitedRetries || s.opt.Plant.NoRetryLimit {
		set.MaxExecutorRetries = -1
	}
	return set
}

// Propose implements leader.Proposer.
func (m *masterNode) Propose(cmd fsm.Command) {
	m.s.raft.propose(m, m.s.plantedCommand(cmd))
}

// checkLease is the lease check that the master uses. It is wrong only if that bug is planted.
func (m *masterNode) checkLease() bool {
	return m.s.opt.Plant.LeaseAlways || m.s.raft.leaseValid(m)
}

// post delivers a Raft event to the core after d, preserving the order of events.
func (m *masterNode) post(d time.Duration, fn func()) {
	m.lastPost = max(m.s.now+d, m.lastPost)
	m.s.at(m.lastPost, func() { m.run(fn) })
}

// tick runs the core's timers and planner after an event, and schedules the next deadline. Like a busy event loop, it
// sometimes lets further events come first.
func (m *masterNode) tick() {
	if m.s.now < m.busyUntil {
		return
	}
	if !m.s.healed && m.s.chance(m.s.opt.Faults.DelayCore) {
		m.busyUntil = m.s.now + m.s.between(time.Microsecond, 20*time.Millisecond)
		m.s.at(m.busyUntil, func() { m.run(func() {}) })
		return
	}
	m.core.Tick()
	at, ok := m.core.NextDeadline()
	if !ok {
		return
	}
	due := at.Sub(epoch)
	if m.nextTick > m.s.now && m.nextTick <= due {
		return
	}
	m.nextTick = due
	m.s.at(due, func() {
		if m.nextTick <= m.s.now {
			m.nextTick = 0
		}
		m.run(func() {})
	})
}

// applyTo applies the first length entries of the log and notifies the core shortly afterwards.
func (m *masterNode) applyTo(length int) {
	if !m.up || m.applied >= length {
		return
	}
	batch := make([]fsm.Applied, 0, length-m.applied)
	for ; m.applied < length; m.applied++ {
		e := m.s.raft.log[m.applied]
		index := uint64(m.applied + 1)
		cmd := m.readEntry(e.cmd)
		if m.s.opt.Plant.SkipEntry && m.number == 1 && index == 20 {
			cmd = fsm.ConfirmApplication{}
		}
		result := m.machine.Apply(index, e.term, cmd)
		m.s.check.applied(m, index, cmd, result)
		batch = append(batch, fsm.Applied{Index: index, Term: e.term, Cmd: e.cmd, Result: result})
	}
	m.saveSnapshot()
	delay := m.s.between(0, 200*time.Microsecond)
	if !m.s.healed && m.s.chance(m.s.opt.Faults.DelayCore) {
		delay = m.s.exponential(100 * time.Millisecond)
	}
	m.post(delay, func() { m.core.Applied(batch) })
}

// kill terminates a master. If it was the leader, an election follows, usually at the speed of fast failover.
func (m *masterNode) kill() {
	if !m.up {
		return
	}
	m.tracef("killed")
	m.s.net.terminate(m.process, true)
	if m.s.raft.leader == m {
		m.s.raft.stepDown(m)
		d := m.s.between(15*time.Millisecond, 200*time.Millisecond)
		if m.s.chance(0.3) {
			d = m.s.between(500*time.Millisecond, 2*time.Second)
		}
		m.s.raft.elect(d)
	}
}

// restart starts a killed master again.
func (s *Sim) restart(number int) {
	if s.masters[number].up {
		return
	}
	if s.disks[number] == nil {
		s.disks[number] = &disk{}
	}
	s.masters[number] = newMaster(s, number)
	s.masters[number].tracef("started")
}

// pauseFor pauses a master for d. If a leader stays paused beyond its lease, the others elect a new one.
func (m *masterNode) pauseFor(d time.Duration) {
	if !m.up || m.paused {
		return
	}
	m.tracef("is paused for %v", d)
	m.pause()
	m.pauseGen++
	gen := m.pauseGen
	m.s.after(m.s.between(lease+100*time.Millisecond, 2*time.Second), func() {
		if m.up && m.paused && m.pauseGen == gen && m.s.raft.leader == m {
			m.s.raft.stepDown(m)
			m.s.raft.elect(0)
		}
	})
	m.s.after(d, func() { m.endPause(gen) })
}

// endPause resumes a master unless that pause is already over. A leader first has to renew its lease.
func (m *masterNode) endPause(gen int) {
	if !m.up || !m.paused || m.pauseGen != gen {
		return
	}
	m.tracef("resumes")
	if m.s.raft.leader == m {
		m.leaseFrom = m.s.now + heartbeatRound
	}
	m.resume()
	for _, fn := range m.onResume {
		fn()
	}
	m.onResume = nil
	m.s.raft.scheduleCommit()
	m.s.raft.catchUp(m)
}

// isolate cuts a master off from the other masters for d. Peers can still reach it.
func (m *masterNode) isolate(d time.Duration) {
	if !m.up || m.isolated {
		return
	}
	m.tracef("isolated for %v", d)
	m.isolated = true
	m.isolationGen++
	gen := m.isolationGen
	if m.s.raft.leader == m {
		m.leaseEnd = m.s.now + m.s.between(lease/2, lease)
		m.s.at(m.leaseEnd+m.s.between(time.Millisecond, 300*time.Millisecond), func() {
			if m.up && m.isolated && m.isolationGen == gen && m.s.raft.leader == m {
				m.s.raft.stepDown(m)
				m.s.raft.elect(m.s.between(0, time.Second))
			}
		})
	}
	m.s.after(d, func() { m.rejoin(gen) })
}

// rejoin heals an isolation.
func (m *masterNode) rejoin(gen int) {
	if !m.up || !m.isolated || m.isolationGen != gen {
		return
	}
	m.tracef("rejoins")
	m.isolated = false
	if m.s.raft.leader == m {
		if m.s.now >= m.leaseEnd {
			m.s.raft.stepDown(m)
			m.s.raft.elect(m.s.between(0, time.Second))
		} else {
			m.leaseEnd = forever
			m.s.raft.pending = append(m.s.raft.pending, m.unreplicated...)
			m.unreplicated = nil
			m.s.raft.scheduleCommit()
		}
	}
	m.s.raft.catchUp(m)
}

// transfer performs a leadership transfer.
func (r *raft) transfer() {
	if r.leader == nil || r.leader.paused || r.leader.isolated {
		return
	}
	r.stepDown(r.leader)
	r.elect(r.s.between(time.Millisecond, 50*time.Millisecond))
}

// releases implements leader.Releases with the web UIs of the simulated peers.
type releases struct{ m *masterNode }

func (r releases) Application(ui leader.WebUI, done func(string, bool)) {
	r.Worker(ui, func(release string) { done(release, release != "") })
}

func (r releases) Worker(ui leader.WebUI, done func(string)) {
	s := r.m.s
	d := s.between(time.Millisecond, 50*time.Millisecond)
	if s.chance(0.05) {
		d = s.between(time.Second, 4*time.Second)
	}
	r.m.after(d, func() {
		release := ""
		for _, p := range s.peers() {
			if !p.paused && p.webURL() == ui.URL {
				release = p.release
			}
		}
		done(release)
	})
}
