package leader

import (
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

const (
	// sampleSize is the number of peers of one kind that a standby is asked to probe at a time.
	sampleSize = 10
	// standbyTimeout is how long a standby has for a probe.
	standbyTimeout = 2 * time.Second
	// refusalPause separates two checks while refusals turn out to be false, because those peers are probed again.
	refusalPause = time.Second
)

// refusalChecker asks the standbys before a refused connection is taken as proof that a peer is gone. A firewall that
// rejects this master's traffic looks the same as a process that has exited.
//
// Refusals that arrive during a check wait for the next one, in which a sample stands for all of them.
type refusalChecker struct {
	log        *logger
	standbys   Standbys
	clock      *termClock
	leadership *leadership

	waiting []*refusal
	busy    bool // a check or the pause after it is under way
}

// refusal is a peer whose port has refused this master, or a driver that has closed its connection and fails a probe.
type refusal struct {
	addr      sparkmsg.Address
	done      func(gone bool)
	reachedBy string // a standby, if any
}

// check calls done, at once if there is no standby, with true if the peer is gone.
func (c *refusalChecker) check(addr sparkmsg.Address, done func(gone bool)) {
	c.waiting = append(c.waiting, &refusal{addr: addr, done: keepCause(c.log, done)})
	if !c.busy {
		c.checkWaiting()
	}
}

func (c *refusalChecker) checkWaiting() {
	batch := c.waiting
	c.waiting = nil
	c.busy = len(batch) > 0
	if !c.busy {
		return
	}
	standbys := c.standbys.List()
	sample := batch[:min(len(batch), sampleSize)]
	pending := len(standbys) * len(sample)
	if pending == 0 {
		c.finish(batch)
		return
	}
	for _, standby := range standbys {
		for _, r := range sample {
			c.standbys.Probe(standby, r.addr, standbyTimeout, func(result StandbyResult) {
				if result.Reached {
					r.reachedBy = standby
				}
				pending--
				if pending == 0 && !c.leadership.ended() {
					c.finish(batch)
				}
			})
		}
	}
}

// finish decides about a batch. If a standby has reached one peer, nothing is known about those outside the sample.
func (c *refusalChecker) finish(batch []*refusal) {
	misled := false
	for i, r := range batch {
		if r.reachedBy != "" {
			misled = true
			c.log.WarnThrottled("peer responds to a standby but not to this master, check firewalls",
				"peer", r.addr, "standby", r.reachedBy)
		}
		inSample := i < sampleSize
		r.done(r.reachedBy == "" && (inSample || !misled))
	}
	if misled {
		c.clock.after(refusalPause, c.checkWaiting)
	} else {
		c.checkWaiting()
	}
}
