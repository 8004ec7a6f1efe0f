package leader

import (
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
	// conflictTimeout is how long a peer has to prove that it is alive when another registers with its ID or address.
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
	log     *logger
	view    func() stateView
	reach   *reachability
	clock   *termClock
	budget  *budgetTracker
	net     *messenger
	workers *workerTable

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
type verdict uint8

const (
	// claimGranted attaches the sender's connection to the address.
	claimGranted verdict = iota
	// claimRedirected leaves the sender's connection unattached, because this master can dial the address itself. The
	// response goes to the process that listens there, which may or may not be the sender.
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
	c.log.refused(src.conn, msg.MessageName(), errNotOwner.Error())
	return false
}

// uncontested reports whether the sender of a registration may have addr without further checks: its connection is
// attached there already, or nobody else uses the address.
func (c *claimArbiter) uncontested(src source, addr sparkmsg.Address) bool {
	if src.relayed() {
		return false
	}
	if src.isAt(addr) {
		return true
	}
	view := c.view()
	return !c.net.connected(addr) && view.WorkerAt(&addr) == nil && view.ApplicationAt(addr) == nil
}

// claim decides the claim of a registration to the address of p. If the peer there may just be paused, done is not
// called; an honest sender tries again.
func (c *claimArbiter) claim(src source, p peer, done func(verdict)) {
	switch {
	case c.uncontested(src, p.addr):
		src.conn.Attach(p.addr)
		done(claimGranted)
	case src.relayed():
		c.claimRelayed(src, p, done)
	default:
		c.claimContested(src, p, done)
	}
}

// inquiry is a registration that waits for responses from the network. Its message stays charged to the budget.
type inquiry struct {
	key  claimKey
	held *reservation
}

// beginInquiry returns false if an earlier registration on the connection is still being decided. Otherwise the caller
// must call endInquiry once.
func (c *claimArbiter) beginInquiry(src source) (inquiry, bool) {
	key := claimKey{conn: src.conn.ID()}
	if c.busy[key] {
		return inquiry{}, false
	}
	c.busy[key] = true
	return inquiry{key: key, held: c.budget.keep()}, true
}

// endInquiry resumes the handling of the registration with act.
func (c *claimArbiter) endInquiry(q inquiry, act func()) {
	delete(c.busy, q.key)
	c.budget.handleWith(q.held, act)
}

// claimRelayed decides the claim of a registration that a standby has passed on (ADR 0043). The response can only go to
// the address. A peer that has connected to this master by itself registers there too, so the copy is dropped.
func (c *claimArbiter) claimRelayed(src source, p peer, done func(verdict)) {
	if c.connectedByItself(p.addr) {
		return
	}
	q, ok := c.beginInquiry(src)
	if !ok {
		return
	}
	c.net.probe(p, probeTimeout, func(result sparkrpc.ProbeResult) {
		c.endInquiry(q, func() {
			if c.connectedByItself(p.addr) {
				return
			}
			if result != sparkrpc.ProbeTrue {
				c.log.refused(src.conn, "forwarded registration", "the leader cannot connect to "+p.addr.String()+
					"; open that port, or list all masters in the peer's master URL")
				return
			}
			c.reach.confirm(p.addr)
			done(claimRedirected)
		})
	})
}

// connectedByItself reports whether the connection that is attached to addr was opened by the peer.
func (c *claimArbiter) connectedByItself(addr sparkmsg.Address) bool {
	conn := c.net.connection(addr)
	return conn != nil && !conn.Dialed()
}

// claimContested decides the claim to an address that is in use. It asks the connection that holds the address, if any,
// and then the address itself.
func (c *claimArbiter) claimContested(src source, p peer, done func(verdict)) {
	q, ok := c.beginInquiry(src)
	if !ok {
		return
	}
	holder := c.net.connection(p.addr)
	c.askHolder(holder, p, func(alive, exists bool) {
		if alive && exists && holder.Dialed() {
			c.endInquiry(q, func() { done(claimRedirected) })
			return
		}
		c.net.probe(p, conflictTimeout, func(result sparkrpc.ProbeResult) {
			c.endInquiry(q, func() { c.decide(src, p, holder, alive, result, done) })
		})
	})
}

// checkAlive finds out, for the registration from src, whether another peer still exists. It asks on that peer's
// connection, and then on a new one. As with claim, done may not be called.
func (c *claimArbiter) checkAlive(src source, other peer, done func(sparkrpc.ProbeResult)) {
	q, ok := c.beginInquiry(src)
	if !ok {
		return
	}
	finish := func(result sparkrpc.ProbeResult) {
		c.endInquiry(q, func() { done(result) })
	}
	c.askHolder(c.net.connection(other.addr), other, func(_, exists bool) {
		if exists {
			finish(sparkrpc.ProbeTrue)
			return
		}
		c.net.probe(other, conflictTimeout, finish)
	})
}

// askHolder asks on conn, which may be nil, whether the peer's endpoint exists. alive is true for any response.
func (c *claimArbiter) askHolder(conn Conn, p peer, done func(alive, exists bool)) {
	if conn == nil {
		done(false, false)
		return
	}
	c.net.pingOn(conn, p, conflictTimeout, func(resp sparkmsg.Message, err error) {
		_, failedThere := errors.AsType[*sparkrpc.RemoteError](err)
		done(err == nil || failedThere, isTrue(resp))
	})
}

// decide completes a contested claim, given whether holder has responded and the result of a probe of the address.
func (c *claimArbiter) decide(
	src source, p peer, holder Conn, alive bool, result sparkrpc.ProbeResult, done func(verdict),
) {
	current := c.net.connection(p.addr)
	holderResponds := current != nil && alive
	switch {
	case current != nil && !sameConn(current, holder): // The address has changed hands meanwhile.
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
	case result == sparkrpc.ProbeFalse || holderResponds:
		done(claimDenied)
	case current != nil && c.mayBePaused(current, src.conn, p.addr, result):
		c.log.refused(src.conn, "registration", p.addr.String()+" does not respond, but its connection is still open")
	case !c.plausible(p.addr)(src.conn):
		c.log.refused(src.conn, "registration",
			p.addr.String()+" is also named by a connection from its original source")
	default:
		src.conn.Attach(p.addr)
		c.moved(p.addr)
		done(claimGranted)
	}
}

// mayBePaused reports whether the silent holder of addr keeps it. It does if the claimant is on another host, or if an
// address that could be dialed before is now silent too.
func (c *claimArbiter) mayBePaused(holder, claimant Conn, addr sparkmsg.Address, result sparkrpc.ProbeResult) bool {
	if holder.RemoteHost() != claimant.RemoteHost() {
		return true
	}
	dialable := holder.Dialed() || c.reach.reached[addr]
	return dialable && result == sparkrpc.ProbeUnreachable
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
	if slices.ContainsFunc(c.net.claimants(addr), fromOrigin) {
		return fromOrigin
	}
	return func(Conn) bool { return true }
}

// moved stops crediting the heartbeats of a released connection to the worker at addr.
func (c *claimArbiter) moved(addr sparkmsg.Address) {
	entry := c.view().WorkerAt(&addr)
	if entry == nil {
		return
	}
	if w := c.workers.sessions[entry.ID]; w != nil {
		w.fastPath.stop()
	}
}

// releaseInherited releases the connections that were attached by a claim in an earlier term. Another leader may have
// given their addresses to other peers since.
func (c *claimArbiter) releaseInherited() {
	release := func(addr fsm.Address) {
		if conn := c.net.connection(fromFSMAddress(addr)); conn != nil && !conn.Dialed() {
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
	if c.inviting[p.addr] || c.net.connected(p.addr) || len(c.net.claimants(p.addr)) == 0 {
		return
	}
	c.inviting[p.addr] = true
	c.net.probe(p, conflictTimeout, func(result sparkrpc.ProbeResult) {
		delete(c.inviting, p.addr)
		if result == sparkrpc.ProbeTrue || result == sparkrpc.ProbeFalse || c.net.connected(p.addr) {
			return
		}
		plausible := c.plausible(p.addr)
		for _, conn := range c.net.claimants(p.addr) {
			if !plausible(conn) {
				continue
			}
			c.invited[conn.ID()] = invitation{conn, p}
			c.net.announceOn(source{conn: conn, versions: p.versions}, p.endpoint)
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
	if !c.net.connected(inv.peer.addr) {
		src.conn.Attach(inv.peer.addr)
	} else if !src.isAt(inv.peer.addr) {
		c.net.announce(inv.peer) // A dial has succeeded after all, so lead the peer back to that connection.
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
	key := claimKey{conn: src.conn.ID(), challenge: true}
	if src.from == nil || c.busy[key] || len(m.DriverIDs[0]) > fsm.MaxIDBytes {
		return true
	}
	if conn := c.net.connection(*src.from); conn != nil && conn.Dialed() {
		c.busy[key] = true
		c.clock.after(challengeInterval, func() { delete(c.busy, key) })
		// The worker then acts on the MasterChanged that it holds, so a deposed leader must not respond.
		c.net.sendIfLeader(source{conn: conn, versions: src.versions}, endpointWorker,
			&sparkmsg.KillDriver{DriverID: m.DriverIDs[0]})
	}
	return true
}
