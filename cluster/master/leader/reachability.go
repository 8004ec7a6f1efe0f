package leader

import (
	"maps"
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Peers can make a standby probe without any commit, so its work is bounded.
const (
	maxStandbyProbes = 64    // in flight
	maxReachEntries  = 16384 // above this, addresses that are no longer in the state are pruned
	pruneInterval    = time.Minute
)

// reachability records the peers to which this master has opened a connection before. Only for those does a refused
// connection alone prove that the peer is gone; proxies, NAT and firewalls refuse connections too. A restart wipes the
// record, so the monitors of workers and applications look for other evidence.
type reachability struct {
	view    func() stateView
	clock   Clock
	network Network

	reached    map[sparkmsg.Address]bool // false while the first probe is pending
	anyReached bool                      // no firewall rejects all of this master's connections
	inFlight   int
	lastPrune  time.Time

	inFlightForLeader int       // counted apart, because any peer can use up the limit of the others
	isolatedUntil     time.Time // the end of StandbyResult.Isolated
}

func newReachability(view func() stateView, clock Clock, network Network) *reachability {
	return &reachability{view: view, clock: clock, network: network, reached: map[sparkmsg.Address]bool{}}
}

func (r *reachability) confirm(addr sparkmsg.Address) {
	r.reached[addr] = true
	r.anyReached = true
}

func (r *reachability) forget(addr sparkmsg.Address) { delete(r.reached, addr) }

// provesGone reports whether a probe's result proves that the peer at addr no longer exists.
func (r *reachability) provesGone(addr sparkmsg.Address, result sparkrpc.ProbeResult) bool {
	return result == sparkrpc.ProbeFalse || result == sparkrpc.ProbeRefused && r.reached[addr]
}

// begin reports whether addr has yet to be checked. If so, the caller must call check.
func (r *reachability) begin(addr sparkmsg.Address) bool {
	if _, known := r.reached[addr]; known {
		return false
	}
	r.prune()
	r.reached[addr] = false
	return true
}

// dropUnconfirmed forgets the pending checks when leadership changes, so that they can begin again. Otherwise a check
// that was still queued would never run, and a new leader would not learn that a check from its time as standby failed.
func (r *reachability) dropUnconfirmed() {
	maps.DeleteFunc(r.reached, func(_ sparkmsg.Address, confirmed bool) bool { return !confirmed })
}

// check probes a peer and calls failed unless it responds. After a failure, it is checked again when it next attaches.
func (r *reachability) check(p peer, failed func(sparkrpc.ProbeResult)) {
	r.inFlight++
	r.network.Probe(p.addr, p.endpoint, probeTimeout, func(result sparkrpc.ProbeResult) {
		r.inFlight--
		if result == sparkrpc.ProbeTrue {
			r.confirm(p.addr)
			return
		}
		r.forget(p.addr)
		failed(result)
	})
}

// probeFromStandby checks a peer ahead of an election, so that a new leader notices at once which peers have died
// together with the previous one.
func (r *reachability) probeFromStandby(p peer) {
	r.prune()
	if r.inFlight < maxStandbyProbes && len(r.reached) < maxReachEntries && r.begin(p.addr) {
		r.check(p, func(sparkrpc.ProbeResult) {})
	}
}

// probeForLeader implements Core.ProbeForLeader.
func (r *reachability) probeForLeader(addr sparkmsg.Address, done func(StandbyResult)) {
	view := r.view()
	var endpoint string
	if view.WorkerAt(&addr) != nil {
		endpoint = endpointWorker
	} else if view.ApplicationAt(addr) != nil {
		endpoint = endpointAppClient
	}
	if endpoint == "" || r.inFlightForLeader >= maxStandbyProbes {
		done(StandbyResult{})
		return
	}
	r.inFlightForLeader++
	r.network.Probe(addr, endpoint, standbyTimeout, func(result sparkrpc.ProbeResult) {
		r.inFlightForLeader--
		done(StandbyResult{Reached: result == sparkrpc.ProbeTrue, Isolated: r.clock.Now().Before(r.isolatedUntil)})
	})
}

// prune forgets the addresses that are no longer in the state, once there are many. A standby is not notified when
// peers leave.
func (r *reachability) prune() {
	if len(r.reached) < maxReachEntries || r.clock.Now().Sub(r.lastPrune) < pruneInterval {
		return
	}
	r.lastPrune = r.clock.Now()
	view := r.view()
	maps.DeleteFunc(r.reached, func(addr sparkmsg.Address, confirmed bool) bool {
		return confirmed && view.WorkerAt(&addr) == nil && view.ApplicationAt(addr) == nil
	})
}
