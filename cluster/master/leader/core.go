package leader

import (
	"sync/atomic"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkmsg"
)

// Core is the logic of one master, whether it leads or is a standby. Its methods must be called from one goroutine.
type Core struct {
	env
	term *term // nil on a standby
	// clockOffset is how far the local clock was ahead of the proposer's when the last command was applied.
	clockOffset time.Duration
}

// env holds the configuration, the dependencies and the state that outlives terms.
type env struct {
	cfg  Config
	deps Deps
	log  logger

	buffer registrationBuffer
	reach  reachability
	// serving is set while this master leads and has no resynchronization pending. Other goroutines read it.
	serving atomic.Bool
	// requestSeq keeps request IDs unique even if the Core is elected twice in one Raft term, as after a restore.
	requestSeq uint64
}

func (e *env) now() time.Time { return e.deps.Clock.Now() }

func (e *env) view() stateView { return stateView{e.deps.View()} }

func (e *env) connected(addr sparkmsg.Address) bool { return e.deps.Network.Connection(addr) != nil }

// event records an event for operators. The texts may quote peers, so they are sanitized.
func (e *env) event(kind, subject, message, reason string) {
	e.deps.Observer.Event(fsm.Event{
		Kind: kind, Subject: sanitize(subject), Message: sanitize(message), Reason: sanitize(reason),
		Remote: e.log.remote,
	})
}

// causedBy runs fn, and adds remote, the source address of a message, to the events and log lines that fn produces.
func (e *env) causedBy(remote string, fn func()) {
	outer := e.log.remote
	e.log.remote = remote
	fn()
	e.log.remote = outer
}

// keepCause wraps a callback so that it is attributed to the message that is being handled now. fn may be nil.
func keepCause[T any](e *env, fn func(T)) func(T) {
	remote := e.log.remote
	if fn == nil {
		return nil
	}
	return func(arg T) { e.causedBy(remote, func() { fn(arg) }) }
}

// refused records that a message from conn was refused.
func (e *env) refused(conn Conn, message, reason string) {
	e.causedBy(conn.RemoteAddr(), func() {
		e.log.WarnThrottled("message refused", "source", conn.RemoteHost(), "message", message, "reason", reason)
		e.event(EventRefused, conn.RemoteHost(), message+": "+reason, "")
	})
}

// NewCore returns a Core that is a standby until Elected is called.
func NewCore(cfg Config, deps Deps) *Core {
	if deps.Observer == nil {
		deps.Observer = nopObserver{}
	}
	if deps.Confirm == nil {
		deps.Confirm = func(done func(bool)) { done(deps.Lease()) }
	}
	c := &Core{env: env{cfg: cfg.withDefaults(), deps: deps}}
	c.log = logger{out: deps.Log, throttle: &limit.Throttle{Now: c.now}}
	c.buffer = registrationBuffer{
		env: &c.env, entries: map[sparkmsg.Address]*bufferedRegistration{}, ledger: newLedger(deps.View),
	}
	c.reach = reachability{env: &c.env, reached: map[sparkmsg.Address]bool{}}
	return c
}

// leading reports whether this master may act as the leader right now.
func (c *Core) leading() bool { return c.term != nil && c.deps.Lease() }

// ready reports whether this master can serve requests. It is safe for concurrent use.
func (c *Core) ready() bool { return c.serving.Load() && c.deps.Lease() }

// Elected makes this master the leader. All commands of earlier terms must have been applied.
func (c *Core) Elected(number uint64, reason string) {
	c.Deposed(number) // Fail open requests, should Raft not have reported the step-down.
	t := newTerm(&c.env, number, c.clockOffset)
	c.term = t
	c.serving.Store(true)
	c.log.Info("I have been elected leader! New state: ALIVE", "term", number)
	t.propose(fsm.LeaderElected{
		Meta:     t.meta(),
		NodeID:   c.cfg.NodeID,
		Reason:   reason,
		Settings: c.cfg.Settings,
	}, nil, nil)
	c.event(EventLeader, c.cfg.Self.String(), "elected", reason)
	t.claims.releaseInherited()
	t.takeover.start()
	t.after(takeoverPoll, t.takeover.recordWhenDone)
	t.drivers.reviewUnknown()
	t.apps.queryBufferedDrivers()
	t.liveness.scheduleScan()
	t.after(queueGrace, t.planner.request)
	t.planner.request()
	c.flush()
}

// Deposed makes this master a standby. Queued messages are discarded and open requests fail, so that no peer waits for
// a response that cannot come.
func (c *Core) Deposed(number uint64) {
	t := c.term
	if t == nil {
		return
	}
	c.term = nil
	c.serving.Store(false)
	c.deps.Network.DropOutboxes()
	t.end()
	c.log.Info("no longer the leader, now STANDBY", "term", number)
}

// Applied takes commands that the state machine has applied, in log order.
func (c *Core) Applied(batch []fsm.Applied) {
	for i := range batch {
		a := &batch[i]
		if at := a.Cmd.Header().NowMillis; at > 0 {
			c.clockOffset = c.now().Sub(time.UnixMilli(at))
		}
		if c.term != nil {
			c.term.applied(a)
			c.term.reconciler.advance(a.Index)
		}
	}
	c.flush()
}

// ProposeFailed takes a command that Raft rejected, or whose outcome is unknown.
func (c *Core) ProposeFailed(cmd fsm.Command, err error) {
	if c.term != nil {
		c.term.proposeFailed(cmd, err)
	}
	c.flush()
}

// PushesDropped reports that the Network dropped messages because the lease had lapsed. If this master keeps leading,
// it resynchronizes all peers as in a takeover.
func (c *Core) PushesDropped() {
	if c.term != nil {
		c.term.needsResync = true
		c.serving.Store(false)
	}
}

// NextDeadline returns when Tick must be called next, or false if no timer is set.
func (c *Core) NextDeadline() (time.Time, bool) {
	if c.term != nil {
		return c.term.timers.Next() // The liveness scan is frequent enough to serve the buffer too.
	}
	return c.buffer.nextSweep, len(c.buffer.entries) > 0
}

// Tick runs the timers that are due and any planning pass that was requested.
func (c *Core) Tick() {
	now := c.now()
	c.buffer.expire(now)
	if t := c.term; t != nil {
		t.liveness.detectPause(now)
		t.timers.Run(now)
	}
	c.flush()
}

// flush runs the planner once for all the events handled so far.
func (c *Core) flush() {
	if c.term != nil {
		c.term.planner.run()
	}
}
