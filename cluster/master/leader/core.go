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
	cfg  Config
	deps Deps
	log  *logger
	term *term // nil on a standby

	// These two parts outlive terms, because a standby uses them too.
	buffer *registrationBuffer
	reach  *reachability

	// serving is set while this master leads and has no resynchronization pending. Other goroutines read it.
	serving atomic.Bool
	// requestSeq keeps request IDs unique even if the Core is elected twice in one Raft term, as after a restore.
	requestSeq uint64
	// reportDate is the date of the latest request for a worker report; see reportDates.
	reportDate uint64
	// driverConns holds each appSession.driverConn of the last term, by application ID. Connections outlive terms.
	driverConns map[string]uint64
	// clockOffset is how far the local clock was ahead of the proposer's when the last command was applied.
	clockOffset time.Duration
	// quiescing counts the calls of Service.Quiesce that are in force. The planner runs only while there is none.
	quiescing int
}

// NewCore returns a Core that is a standby until Elected is called.
func NewCore(cfg Config, deps Deps) *Core {
	if deps.Observer == nil {
		deps.Observer = nopObserver{}
	}
	if deps.Standbys == nil {
		deps.Standbys = noStandbys{}
	}
	if deps.Confirm == nil {
		deps.Confirm = func(done func(bool)) { done(deps.Lease()) }
	}
	c := &Core{cfg: cfg.withDefaults(), deps: deps, driverConns: map[string]uint64{}}
	c.log = &logger{out: deps.Log, throttle: &limit.Throttle{Now: deps.Clock.Now}, observer: deps.Observer}
	c.buffer = newRegistrationBuffer(c.log, deps.Clock, newBudgetTracker(deps.View))
	c.reach = newReachability(c.view, deps.Clock, deps.Network)
	return c
}

func (c *Core) view() stateView { return stateView{c.deps.View()} }

// leading reports whether this master may act as the leader right now.
func (c *Core) leading() bool { return c.term != nil && c.deps.Lease() }

// ready reports whether this master can serve requests. It is safe for concurrent use.
func (c *Core) ready() bool { return c.serving.Load() && c.deps.Lease() }

// Elected makes this master the leader. All commands of earlier terms must have been applied.
func (c *Core) Elected(number uint64, election Election) {
	c.Deposed(number) // Fail open requests, should Raft not have reported the step-down.
	c.reach.dropUnconfirmed()
	t := newTerm(c, number)
	c.term = t
	t.scanner.schedule(t.clock.electedAt) // This comes first, so that a pause during the takeover is detected.
	t.leadership.enter(termServing)
	c.log.Info("We have gained leadership", "term", number)
	c.log.Info("I have been elected leader! New state: ALIVE")
	cmd := fsm.LeaderElected{
		Meta: t.raft.meta(), NodeID: c.cfg.NodeID, Reason: election.Reason,
		LeaderlessMillis: election.Leaderless.Milliseconds(), Settings: c.cfg.Settings, Sharing: c.cfg.Sharing,
	}
	t.raft.propose(cmd, nil, nil)
	for _, e := range election.events(c.cfg.Self.String()) {
		c.deps.Observer.Event(e)
	}

	t.claims.releaseInherited()
	t.takeover.start()
	t.driverMonitor.reviewUnknown()
	t.driverMonitor.watchRestarts(nil)
	t.appRegistry.queryBufferedDrivers()
	t.planner.start()
}

// Deposed makes this master a standby. Queued messages are discarded and open requests fail, so that no peer waits for
// a response that cannot come.
func (c *Core) Deposed(number uint64) {
	t := c.term
	if t == nil {
		return
	}
	c.term = nil
	t.leadership.enter(termEnded)
	c.deps.Network.DropOutboxes()
	t.leadership.failConfirmations()
	c.reach.dropUnconfirmed()
	t.workers.stopFastPaths()
	c.driverConns = t.appRegistry.driverConns()
	t.raft.failAll()
	c.log.Info("no longer the leader, now STANDBY", "term", number)
}

// Applied takes commands that the state machine has applied, in log order.
func (c *Core) Applied(batch []fsm.Applied) {
	for i := range batch {
		c.applied(&batch[i])
	}
}

// applied completes the proposal of a committed command and sends the command's effects.
func (c *Core) applied(a *fsm.Applied) {
	if at := a.Cmd.Header().NowMillis; at > 0 {
		c.clockOffset = c.deps.Clock.Now().Sub(time.UnixMilli(at))
	}
	t := c.term
	if t == nil {
		return
	}
	if a.Term <= t.number { // Otherwise a newer leader committed the command and sends its effects.
		ours := t.raft.complete(a)
		_, finalized := a.Cmd.(fsm.RaiseProtocolVersion)
		if finalized || (!ours && len(a.Result.Effects) > 0) {
			t.planner.request() // The command may have freed resources, or allowed more to be booked.
		}
		t.effects.send(a.Result.Effects)
	}
	t.reconciler.advance(a.Index)
}

// ProposeFailed takes a command that Raft rejected, or whose outcome is unknown.
func (c *Core) ProposeFailed(cmd fsm.Command, err error) {
	if c.term != nil {
		c.term.raft.fail(cmd, err)
	}
}

// PushesDropped reports that the Network dropped messages because the lease had lapsed. If this master keeps leading,
// it resynchronizes all peers as in a takeover.
func (c *Core) PushesDropped() {
	if c.term != nil {
		c.term.leadership.enter(termNeedsResync)
	}
}

// ProbeForLeader probes the live worker or the driver that the replicated state has at addr. Any other address counts
// as not reached. done runs now or later.
func (c *Core) ProbeForLeader(addr sparkmsg.Address, done func(StandbyResult)) {
	c.reach.probeForLeader(addr, done)
}

// NextDeadline returns when Tick must be called next, or false if no timer is set.
func (c *Core) NextDeadline() (time.Time, bool) {
	if c.term != nil {
		return c.term.clock.timers.Next() // The scanner runs often enough to serve the buffer too.
	}
	return c.buffer.nextSweep, len(c.buffer.entries) > 0
}

// Tick runs the timers that are due and any planning pass that was requested. It must follow each call of another
// method, or each batch of them. Only Tick plans, because a pass can read every queued driver and application.
func (c *Core) Tick() {
	now := c.deps.Clock.Now()
	c.buffer.expire(now)
	if t := c.term; t != nil {
		t.scanner.detectPause(now)
		t.clock.timers.Run(now)
	}
	c.plan()
}

// plan runs the planner once for all the events and messages handled so far.
func (c *Core) plan() {
	if c.term != nil && c.quiescing == 0 {
		c.term.planner.run()
	}
}
