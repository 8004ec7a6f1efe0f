package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// handOverWindow is how long after PrepareHandOver nothing is parked. The handover ends the term well before that,
	// unless it fails.
	handOverWindow = 30 * time.Second
	// handOverReceiptTimeout bounds the wait for a silent peer. It is well below the default of raftctl --timeout.
	handOverReceiptTimeout = 2 * time.Second
)

// PrepareHandOver does what must precede fsm.HandOver, after which this leader sends nothing. It sends the next masters
// to all live workers (see sparkmsg.MigrationPrefix). It also evicts the parked executors, whose cores Spark's master
// would count again. It calls done once every recipient has confirmed these messages or timed out.
func (c *Core) PrepareHandOver(masters string, done func(error)) {
	if !c.leading() {
		done(errNotLeader)
		return
	}
	t := c.term
	for _, w := range t.workers.sessions {
		t.net.send(w.peer, &sparkmsg.KillDriver{DriverID: sparkmsg.MigrationPrefix + masters})
	}
	t.planner.noReclaimsUntil = t.clock.now().Add(handOverWindow)
	t.clock.after(handOverWindow, t.planner.request)
	t.raft.propose(fsm.ReclaimExecutors{Meta: t.raft.meta(), EvictAll: true}, func(r fsm.Result) {
		cancel := t.raft.failAtEnd(done)
		delivered := func() {
			cancel()
			done(nil)
		}
		t.clock.after(0, func() { t.effects.awaitDelivery(r.Effects, delivered) }) // they are sent after this callback
	}, done)
}

// awaitDelivery calls done when all live workers, and the drivers of the evictions among effects, have confirmed their
// messages or timed out.
func (s *effectSender) awaitDelivery(effects []fsm.Effect, done func()) {
	recipients := map[sparkmsg.Address]peer{}
	for _, w := range s.workers.sessions {
		recipients[w.addr] = w.peer
	}
	for _, effect := range effects {
		if e, ok := effect.(fsm.ExecutorUpdated); ok {
			to := s.apps.peerOf(e.Driver)
			recipients[to.addr] = to
		}
	}
	left := len(recipients)
	if left == 0 {
		done()
	}
	for _, to := range recipients {
		s.apps.net.requestReceipt(to, handOverReceiptTimeout, func(_ bool, err error) {
			if err != nil {
				s.log.Warn("no receipt before the handover", "peer", to.addr, "error", err)
			}
			left--
			if left == 0 {
				done()
			}
		})
	}
}
