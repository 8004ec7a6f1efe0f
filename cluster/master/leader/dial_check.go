package leader

import (
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	dialCheckInterval = 5 * time.Second
	// maxDialChecks limits the probes of one round. Behind a firewall that drops packets, each takes probeTimeout, and
	// thousands would hold up the urgent ones.
	maxDialChecks = 32
)

// dialChecker repeats the probes of workers that this leader has failed to reach, so that Status can name them for as
// long as that lasts. A single failure does not count, because the worker may have been busy or exiting.
type dialChecker struct {
	view  func() stateView
	reach *reachability
	clock *termClock
	net   *messenger

	failures map[sparkmsg.Address]int // of the workers that are queued or being probed
	queue    []peer                   // a round is scheduled unless it is empty
}

// add takes a peer whose first probe has failed. Only workers are probed again.
func (d *dialChecker) add(p peer) {
	if d.failures[p.addr] == 0 && d.needed(p.addr) {
		d.recordFailure(p)
	}
}

// undialable reports whether the worker at addr is connected, but has failed all of several probes.
func (d *dialChecker) undialable(addr sparkmsg.Address) bool {
	return d.failures[addr] > 1 && d.needed(addr)
}

// needed reports whether a worker at addr has yet to be reached. One without a connection is left to workerMonitor, and
// is checked again when it attaches.
func (d *dialChecker) needed(addr sparkmsg.Address) bool {
	return d.view().WorkerAt(&addr) != nil && d.net.connected(addr) && !d.reach.reached[addr]
}

func (d *dialChecker) recordFailure(p peer) {
	d.failures[p.addr]++
	if len(d.queue) == 0 {
		d.clock.after(dialCheckInterval, d.runRound)
	}
	d.queue = append(d.queue, p)
}

func (d *dialChecker) runRound() {
	round := d.queue[:min(len(d.queue), maxDialChecks)]
	d.queue = d.queue[len(round):]
	if len(d.queue) > 0 {
		d.clock.after(dialCheckInterval, d.runRound)
	}
	for _, p := range round {
		d.probe(p)
	}
}

func (d *dialChecker) probe(p peer) {
	if !d.needed(p.addr) {
		delete(d.failures, p.addr)
		return
	}
	d.net.probe(p, probeTimeout, func(result sparkrpc.ProbeResult) {
		if result == sparkrpc.ProbeTrue {
			d.reach.confirm(p.addr)
			delete(d.failures, p.addr)
			return
		}
		d.recordFailure(p)
	})
}
