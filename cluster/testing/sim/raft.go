package sim

import (
	"errors"
	"slices"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
)

const (
	// lease is how long a leader may act without contact to a majority.
	lease = 500 * time.Millisecond
	// heartbeatRound is how long a resumed leader needs to renew its lease.
	heartbeatRound = 50 * time.Millisecond
)

var (
	errNotLeader      = errors.New("node is not the leader")
	errLeadershipLost = errors.New("leadership lost while committing log")
)

// entry is one committed entry of the log.
type entry struct {
	term uint64
	cmd  fsm.Command
}

// raft models the guarantees of package node: there is one committed log, a leader's lease expires before the next
// leader is elected, and the outcome of a deposed leader's proposals is unknown.
type raft struct {
	s    *Sim
	term uint64
	// leader is nil between terms.
	leader *masterNode
	log    []entry
	// pending holds the leader's uncommitted proposals.
	pending []fsm.Command
	// uncommitted holds those of the previous leader. The next leader commits a random prefix of them.
	uncommitted     []fsm.Command
	uncommittedTerm uint64
	committing      bool
	electing        bool
}

// leaseValid reports whether m really holds the lease.
func (r *raft) leaseValid(m *masterNode) bool {
	return m.up && !m.paused && r.leader == m && r.s.now < m.leaseEnd && r.s.now >= m.leaseFrom
}

// propose submits a master's command. A failure is reported asynchronously.
func (r *raft) propose(m *masterNode, cmd fsm.Command) {
	if r.leader != m {
		m.post(r.s.between(0, time.Millisecond), func() { m.core.ProposeFailed(cmd, errNotLeader) })
		return
	}
	r.s.check.proposed(cmd)
	if m.isolated {
		m.unreplicated = append(m.unreplicated, cmd)
		return
	}
	r.pending = append(r.pending, cmd)
	r.scheduleCommit()
}

func (r *raft) scheduleCommit() {
	if r.committing {
		return
	}
	r.committing = true
	d := r.s.between(200*time.Microsecond, r.s.opt.MaxCommit)
	if r.s.chance(0.01) {
		d *= 50
	}
	term := r.term
	r.s.after(d, func() {
		r.committing = false
		switch {
		case r.leader == nil || r.leader.isolated || len(r.pending) == 0:
			return
		case r.leader.paused:
			return // endPause schedules the commit again
		case r.term != term:
			r.scheduleCommit() // for the new leader
			return
		}
		n := 1 + r.s.rng.IntN(len(r.pending))
		r.commit(r.pending[:n], r.term)
		r.pending = r.pending[n:]
		if len(r.pending) > 0 {
			r.scheduleCommit()
		}
	})
}

// commit appends commands to the log. The leader applies them at once, and the followers later.
func (r *raft) commit(cmds []fsm.Command, term uint64) {
	for _, cmd := range cmds {
		r.log = append(r.log, entry{term: term, cmd: cmd})
	}
	if r.leader != nil {
		r.leader.applyTo(len(r.log))
	}
	for _, m := range r.s.masters {
		if m != r.leader {
			r.catchUp(m)
		}
	}
	for _, cmd := range cmds {
		r.s.committed(cmd)
	}
}

// catchUp makes a follower apply the committed entries after a random delay.
func (r *raft) catchUp(m *masterNode) {
	if m.lagging || !m.up {
		return
	}
	m.lagging = true
	lag := r.s.between(0, r.s.opt.MaxLag)
	if r.s.chance(0.02) {
		lag *= 50
	}
	m.after(lag, func() {
		m.lagging = false
		if m.isolated {
			return
		}
		m.installSnapshot()
		m.applyTo(len(r.log))
	})
}

// stepDown ends a leader's term. Its core learns of that and of its failed proposals in either order.
func (r *raft) stepDown(m *masterNode) {
	if r.leader != m {
		return
	}
	r.s.tracef("raft", "%s is no longer the leader", m.name)
	r.leader = nil
	r.uncommitted = r.pending
	r.uncommittedTerm = r.term
	r.pending = nil
	failed := slices.Concat(r.uncommitted, m.unreplicated)
	m.unreplicated = nil
	if !m.up {
		return
	}
	term := r.term
	deposed := func() { m.core.Deposed(term) }
	refused := func() {
		for _, cmd := range failed {
			m.core.ProposeFailed(cmd, errLeadershipLost)
		}
	}
	first, second := deposed, refused
	if r.s.chance(0.5) {
		first, second = refused, deposed
	}
	report := func() {
		m.post(r.s.between(0, 20*time.Millisecond), first)
		m.post(r.s.between(0, 20*time.Millisecond), second)
	}
	if m.paused {
		m.onResume = append(m.onResume, report) // a paused process cannot learn of the new term
		return
	}
	report()
}

// elect elects a leader after d, and retries until a majority is available.
func (r *raft) elect(d time.Duration) {
	if r.electing {
		return
	}
	r.electing = true
	r.s.after(d, func() {
		r.electing = false
		if r.leader != nil {
			return
		}
		able := filter(r.s.masters, func(m *masterNode) bool { return m.up && !m.paused && !m.isolated })
		if len(able) <= len(r.s.masters)/2 {
			r.elect(r.s.between(200*time.Millisecond, time.Second))
			return
		}
		m, _ := pick(r.s, able)
		r.becomeLeader(m)
	})
}

// becomeLeader starts a new term. The entries that the previous leader had replicated to m are committed.
func (r *raft) becomeLeader(m *masterNode) {
	r.term++
	r.leader = m
	m.leaseFrom, m.leaseEnd = 0, forever
	kept := r.s.rng.IntN(len(r.uncommitted) + 1)
	r.s.tracef("raft", "%s is leader in term %d with %d of %d uncommitted entries",
		m.name, r.term, kept, len(r.uncommitted))
	replicated := r.uncommitted[:kept]
	r.uncommitted = nil
	r.commit(replicated, r.uncommittedTerm)
	m.applyTo(len(r.log))
	term := r.term
	election := leader.Election{Reason: "simulated election"}
	m.post(r.s.between(0, 5*time.Millisecond), func() { m.core.Elected(term, election) })
}
