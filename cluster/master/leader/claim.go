package leader

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	// conflictTimeout is how long a peer has to prove that it is alive when another one claims its ID or address.
	conflictTimeout = 2 * time.Second
	// challengeInterval is the minimum time between two challenges that are answered for one connection.
	challengeInterval = 50 * time.Millisecond
)

var errNotOwner = errors.New("the connection does not belong to the worker or application that the message concerns")

// claimArbiter decides which connection is attached to a peer's address (ADR 0039). That connection alone receives the
// peer's messages and may act for it. IDs and sender fields prove nothing, because every job can read and forge them.
//
// A connection that this master has dialed leads to the address for certain. One that a peer has opened is attached
// only if the address is unused or cannot be dialed. Spark's peers follow: they send on the connection of the last
// RegisteredWorker, RegisteredApplication or MasterChanged (NettyRpcEndpointRef.client).
type claimArbiter struct {
	*term
	busy     map[claimKey]bool
	inviting map[sparkmsg.Address]bool // addresses that invite is probing
	invited  map[uint64]invitation     // by connection ID
}

// claimKey limits the work that an unverified connection can cause to one operation of each kind at a time.
type claimKey struct {
	conn      uint64
	challenge bool // otherwise a registration
}

// invitation is a connection that was sent MasterChanged because it names a peer that cannot be dialed.
type invitation struct {
	conn Conn
	peer peer
}

// verdict is the outcome of a registration's claim to an address.
type verdict fsm.WireVersionSet

const (
	// claimGranted attaches the sender's connection to the address.
	claimGranted verdict = iota
	// claimRedirected means that the address can be dialed. The process there gets the response, whoever sent the claim.
	claimRedirected
	// claimDenied means that another connection holds the address and responds, or that the process there is of another
	// kind.
	claimDenied
)

// authorize reports whether a message comes from the peer at addr, and records a refusal if not.
func (c *claimArbiter) authorize(src source, addr fsm.Address, msg sparkmsg.Message) bool {
	if src.isAt(fromFSMAddress(addr)) {
		return true
	}
	c.refused(src.conn, msg.MessageName(), errNotOwner.Error())
	return false
}

// exclusively runs decide for a registration unless an earlier one on its connection is still being decided. decide
// must call finish once, with the function that acts on the result. The message stays charged to the ledger until then.
func (c *claimArbiter) exclusively(src source, decide func(finish func(act func()))) {
	key := claimKey{conn: src.conn.ID()}
	if c.busy[key] {
		return
	}
	c.busy[key] = true
	held := c.ledger.keep()
	decide(func(act func()) {
		delete(c.busy, key)
		c.ledger.current = held
		act()
		c.ledger.keep().release()
	})
}

// claim decides the claim of a registration to the address of p. If the peer there may just be paused, done is not
// called; an honest sender tries again.
func (c *claimArbiter) claim(src source, p peer, done func(verdict)) {
	if src.relayed() {
		c.claimRelayed(src, p, done)
		return
	}
	view, holder := c.view(), c.deps.Network.Connection(p.addr)
	if src.isAt(p.addr) || holder == nil && view.WorkerAt(&p.addr) == nil && view.ApplicationAt(p.addr) == nil {
		src.conn.Attach(p.addr)
		done(claimGranted)
		return
	}
	c.exclusively(src, func(finish func(func())) {
		c.challenge(holder, p, func(alive, exists bool) {
			if alive && exists && holder.Dialed() {
				finish(func() { done(claimRedirected) })
				return
			}
			c.probe(p, conflictTimeout, func(result sparkrpc.ProbeResult) {
				finish(func() { c.decide(src, p, holder, alive, result, done) })
			})
		})
	})
}

// claimRelayed decides the claim of a registration that a standby has passed on (ADR 0043). The response can only go to
// the address. A peer that has connected to this master by itself registers there too, so the copy is dropped.
func (c *claimArbiter) claimRelayed(src source, p peer, done func(verdict)) {
	direct := func() bool {
		conn := c.deps.Network.Connection(p.addr)
		return conn != nil && !conn.Dialed()
	}
	if direct() {
		return
	}
	c.exclusively(src, func(finish func(func())) {
		c.probe(p, probeTimeout, func(result sparkrpc.ProbeResult) {
			finish(func() {
				switch {
				case direct():
				case result == sparkrpc.ProbeTrue:
					c.reach.confirm(p.addr)
					done(claimRedirected)
				default:
					c.refused(src.conn, "forwarded registration", "the leader cannot connect to "+p.addr.String()+
						"; open that port, or list all masters in the peer's master URL")
				}
			})
		})
	})
}

// challenge asks on conn, which may be nil, whether the peer's endpoint exists. alive is true for any response.
func (c *claimArbiter) challenge(conn Conn, p peer, done func(alive, exists bool)) {
	if conn == nil {
		done(false, false)
		return
	}
	version := cmp.Or(conn.WireVersions(), p.versions).Highest()
	conn.Ask(sparkrpc.VerifierEndpoint, version, &sparkmsg.CheckExistence{Name: p.endpoint}, conflictTimeout,
		inTerm(c.term, func(resp sparkmsg.Message, err error) {
			done(err == nil || errors.As(err, new(*sparkrpc.RemoteError)), isTrue(resp))
		}))
}

// decide completes a contested claim, given whether holder has responded and the result of a probe of the address.
func (c *claimArbiter) decide(
	src source, p peer, holder Conn, alive bool, result sparkrpc.ProbeResult, done func(verdict),
) {
	current := c.deps.Network.Connection(p.addr)
	switch {
	case current != nil && (holder == nil || current.ID() != holder.ID()):
		if result == sparkrpc.ProbeTrue && current.Dialed() {
			done(claimRedirected)
		} else {
			c.claim(src, p, done)
		}
	case result == sparkrpc.ProbeTrue:
		c.reach.confirm(p.addr)
		if current != nil { // It may be half-open, or belong to an impostor that registered first.
			current.Release()
			c.moved(p.addr)
		}
		done(claimRedirected)
	case result == sparkrpc.ProbeFalse || current != nil && alive:
		done(claimDenied)
	case current != nil && (current.RemoteHost() != src.conn.RemoteHost() ||
		result == sparkrpc.ProbeUnreachable && (current.Dialed() || c.reach.reached[p.addr])):
		c.refused(src.conn, "registration", p.addr.String()+" does not respond, but its connection is still open")
	case !c.plausible(p.addr)(src.conn):
		c.refused(src.conn, "registration", p.addr.String()+" is also named by a connection from its original source")
	default:
		src.conn.Attach(p.addr)
		c.moved(p.addr)
		done(claimGranted)
	}
}

// plausible returns a filter for the connections that claim an undialable address. If one of them comes from
// the IP address that registered the peer, only those from there pass. Otherwise NAT may have chosen a new one.
func (c *claimArbiter) plausible(addr sparkmsg.Address) func(Conn) bool {
	origin := ""
	if w := c.view().WorkerAt(&addr); w != nil {
		origin = w.Source
	} else if app := c.view().ApplicationAt(addr); app != nil {
		origin = app.Source
	}
	fromOrigin := func(conn Conn) bool { return conn.RemoteHost() == origin }
	if slices.ContainsFunc(c.deps.Network.Claimants(addr), fromOrigin) {
		return fromOrigin
	}
	return func(Conn) bool { return true }
}

// moved stops crediting the heartbeats of a released connection to the worker at addr.
func (c *claimArbiter) moved(addr sparkmsg.Address) {
	if entry := c.view().WorkerAt(&addr); entry != nil && c.workers.sessions[entry.ID] != nil {
		c.workers.sessions[entry.ID].fastPath.stop()
	}
}

// releaseInherited releases the connections that were attached by a claim in an earlier term. Another leader may have
// given their addresses to other peers since.
func (c *claimArbiter) releaseInherited() {
	release := func(addr fsm.Address) {
		if conn := c.deps.Network.Connection(fromFSMAddress(addr)); conn != nil && !conn.Dialed() {
			conn.Release()
		}
	}
	view := c.view()
	for w := range view.Workers {
		release(w.Address)
	}
	for app := range view.ActiveApplications {
		release(app.Driver)
	}
}

// invite sends MasterChanged on the connections that name a peer, if it has none attached and cannot be dialed. A peer
// behind NAT can be reached only on the connection that it opened when this master was a standby.
func (c *claimArbiter) invite(p peer) {
	if c.inviting[p.addr] || c.connected(p.addr) || len(c.deps.Network.Claimants(p.addr)) == 0 {
		return
	}
	c.inviting[p.addr] = true
	c.probe(p, conflictTimeout, func(result sparkrpc.ProbeResult) {
		delete(c.inviting, p.addr)
		if result == sparkrpc.ProbeTrue || result == sparkrpc.ProbeFalse || c.connected(p.addr) {
			return
		}
		plausible := c.plausible(p.addr)
		for _, conn := range c.deps.Network.Claimants(p.addr) {
			if !plausible(conn) {
				continue
			}
			c.invited[conn.ID()] = invitation{conn, p}
			c.sendIfLeader(source{conn: conn, versions: p.versions}, p.endpoint, c.cfg.masterChanged())
		}
	})
}

// acceptInvitation attaches the first invited connection that responds to MasterChanged.
func (c *claimArbiter) acceptInvitation(src source) {
	inv, ok := c.invited[src.conn.ID()]
	if !ok {
		return
	}
	delete(c.invited, src.conn.ID())
	if !c.connected(inv.peer.addr) {
		src.conn.Attach(inv.peer.addr)
	} else if !src.isAt(inv.peer.addr) {
		c.takeover.announce(inv.peer) // A dial has succeeded after all, so lead the peer back to that connection.
	}
}

func (c *claimArbiter) forgetClosed() {
	maps.DeleteFunc(c.invited, func(_ uint64, inv invitation) bool { return inv.conn.IsClosed() })
}

// answerChallenge handles m if it is the challenge of a raftmaster worker, and reports whether it was. The token may go
// only to the worker's address: any connection that presents it can command the worker.
func (c *claimArbiter) answerChallenge(src source, m *sparkmsg.WorkerLatestState) bool {
	if len(m.DriverIDs) != 1 || !strings.HasPrefix(m.DriverIDs[0], sparkmsg.ChallengePrefix) {
		return false
	}
	key := claimKey{src.conn.ID(), true}
	if src.from == nil || c.busy[key] || len(m.DriverIDs[0]) > fsm.MaxIDBytes {
		return true
	}
	if conn := c.deps.Network.Connection(*src.from); conn != nil && conn.Dialed() {
		c.busy[key] = true
		c.after(challengeInterval, func() { delete(c.busy, key) })
		// The worker then acts on the MasterChanged that it holds, so a deposed leader must not respond.
		c.sendIfLeader(source{conn: conn, versions: src.versions}, endpointWorker,
			&sparkmsg.KillDriver{DriverID: m.DriverIDs[0]})
	}
	return true
}
