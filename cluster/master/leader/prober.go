package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	probeTimeout = 3 * time.Second
	// minProbeDelay and maxProbeDelay bound the backoff between probes. It starts short because the first probe often
	// meets a process that is still exiting.
	minProbeDelay = 100 * time.Millisecond
	maxProbeDelay = 5 * time.Second
)

// prober finds out, on new connections, whether peers are alive and whether this master can reach them.
type prober struct {
	view       func() stateView
	reach      *reachability
	clock      *termClock
	leadership *leadership
	net        *messenger
	raft       *proposer
	refusals   *refusalChecker
	dials      *dialChecker

	pacer  *pacer            // for probes that are not urgent
	active map[*session]bool // the peers with a probe in flight or scheduled
}

// probeLoop says for how long a peer is probed, and what follows from the results.
type probeLoop struct {
	// needed reports whether probing must go on.
	needed func() bool
	// exited reports whether other evidence confirms a refusal or close that proves nothing by itself. It may be nil.
	exited func() bool
	// alive runs after each positive probe. Probing goes on, because an exiting process still responds.
	alive func()
	// gone runs with the last result when the peer is proven to be gone, which ends the loop.
	gone func(sparkrpc.ProbeResult)
}

// run probes a peer with backoff, unless it is being probed already.
func (p *prober) run(s *session, loop probeLoop) {
	if p.active[s] {
		return
	}
	p.active[s] = true
	p.net.probe(s.peer, probeTimeout, func(result sparkrpc.ProbeResult) {
		delete(p.active, s)
		if !loop.needed() {
			return
		}
		if result == sparkrpc.ProbeTrue {
			s.hungUp = false
			p.reach.confirm(s.addr)
			loop.alive()
		} else if p.provesGone(s, result, loop) {
			p.conclude(s, result, loop)
			return
		}
		p.runAfterBackoff(s, loop)
	})
}

// provesGone judges a probe that was not positive.
func (p *prober) provesGone(s *session, result sparkrpc.ProbeResult, loop probeLoop) bool {
	if p.reach.provesGone(s.addr, result) {
		return true
	}
	seemsGone := (result == sparkrpc.ProbeRefused || s.hungUp) && !p.net.connected(s.addr)
	return seemsGone && loop.exited != nil && loop.exited()
}

// conclude ends the loop of a peer that seems to be gone. A firewall must not remove a peer that a standby reaches.
func (p *prober) conclude(s *session, result sparkrpc.ProbeResult, loop probeLoop) {
	view := p.view()
	inState := view.WorkerAt(&s.addr) != nil || view.ApplicationAt(s.addr) != nil
	if result == sparkrpc.ProbeFalse || !inState {
		loop.gone(result)
		return
	}
	p.active[s] = true
	p.refusals.check(s.addr, func(gone bool) {
		delete(p.active, s)
		if !loop.needed() {
			return
		}
		if gone {
			loop.gone(result)
		} else {
			p.runAfterBackoff(s, loop)
		}
	})
}

func (p *prober) runAfterBackoff(s *session, loop probeLoop) {
	p.active[s] = true
	s.probeDelay = min(max(2*s.probeDelay, minProbeDelay), maxProbeDelay)
	p.clock.after(s.probeDelay, func() {
		delete(p.active, s)
		if loop.needed() {
			p.run(s, loop)
		}
	})
}

// checkReachability finds out, once per address, whether this master can open connections to a peer.
func (p *prober) checkReachability(to peer) {
	if !p.reach.begin(to.addr) {
		return
	}
	failed := func(result sparkrpc.ProbeResult) {
		if p.leadership.ended() {
			return
		}
		p.dials.add(to)
		if result == sparkrpc.ProbeRefused {
			p.markUndialable(to.addr)
		}
	}
	p.pacer.do(func() { p.reach.check(to, failed) })
}

// markUndialable commits that the worker at addr, if any, refuses connections although it is running, so that later
// leaders do not take a refusal for its exit. After a failure the next leader checks again.
func (p *prober) markUndialable(addr sparkmsg.Address) {
	if !p.net.connected(addr) {
		return
	}
	if entry := p.view().WorkerAt(&addr); entry != nil && !entry.Undialable {
		p.raft.propose(fsm.MarkUndialable{Meta: p.raft.meta(), WorkerID: entry.ID}, nil, nil)
	}
}
