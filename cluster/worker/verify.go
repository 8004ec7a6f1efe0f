package worker

import (
	"crypto/subtle"
	"maps"
	"slices"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

const (
	// challengeInterval is the minimum time between two rounds of challenges. It exceeds the leader's own limit.
	challengeInterval = 100 * time.Millisecond
	// maxAnnouncementText bounds the strings of a message that is kept for an unverified connection.
	maxAnnouncementText = 4096
)

// verifier finds out which connections lead to a master (ADR 0039). The worker dials only masters, so its own
// connections do. A connection that a master has opened must present a token that was sent only to masters; see
// sparkmsg.ChallengePrefix.
type verifier struct {
	token    string
	verified map[uint64]bool // by connection ID
	held     map[uint64]*heldMessages
	round    roundState
}

// roundState keeps the rounds of challenges challengeInterval apart.
type roundState int

const (
	roundIdle     roundState = iota // a round may start at once
	roundRecent                     // the last round was less than challengeInterval ago
	roundDeferred                   // the same, and another one is due afterwards
)

// heldMessages are the messages of an unverified connection that are handled once it is verified. The worker's report
// makes up for any others.
type heldMessages struct {
	master        sparkmsg.Address
	announcements []sparkmsg.Message // the latest RegisteredWorker and MasterChanged, in order
	finishedApps  map[string]bool
	refuse        func() // logs that the connection has not been verified
}

// admit reports whether a message comes from a master and is to be handled now.
func (c *Core) admit(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message) bool {
	v := &c.verifier
	if from == nil {
		c.refuse(conn, msg, "no sender address")
		return false
	}
	if m, ok := msg.(*sparkmsg.KillDriver); ok && subtle.ConstantTimeCompare([]byte(m.DriverID), []byte(v.token)) == 1 {
		c.markVerified(conn)
		return false
	}
	if conn.Dialed() || v.verified[conn.ID()] {
		return true
	}
	switch m := msg.(type) {
	case *sparkmsg.MasterChanged:
		if m.MasterWebUIURL == sparkmsg.MigrationWebURL {
			c.reportToMigration(conn)
		} else {
			c.hold(conn, *from, m, m.Master, m.MasterWebUIURL)
		}
	case *sparkmsg.RegisteredWorker:
		c.hold(conn, *from, m, m.Master, m.MasterWebUIURL+m.MasterAddress.Host)
	case *sparkmsg.ApplicationFinished:
		if held := v.held[conn.ID()]; held != nil && c.apps[m.ID] != nil {
			held.finishedApps[m.ID] = true
		}
	default:
		c.refuse(conn, msg, "the connection is not known to come from a master")
	}
	return false
}

func (c *Core) refuse(conn Conn, msg sparkmsg.Message, reason string) {
	c.refusals.Logger(c.deps.Log, conn.RemoteHost()+msg.MessageName()).Warn("message refused",
		"message", msg.MessageName(), "reason", reason, "remote", conn.RemoteAddr())
}

// hold keeps a master's announcement and starts to verify its connection. text is the message's other strings.
func (c *Core) hold(conn Conn, from sparkmsg.Address, msg sparkmsg.Message, ref sparkmsg.EndpointRef, text string) {
	tooLong := len(from.Host)+len(ref.Name)+len(text) > maxAnnouncementText
	if ref.Address == nil || *ref.Address != from || tooLong {
		c.refuse(conn, msg, "invalid master address")
		return
	}
	v := &c.verifier
	id := conn.ID()
	held := v.held[id]
	if held == nil {
		held = &heldMessages{finishedApps: map[string]bool{}, refuse: func() {
			c.refuse(conn, msg, "no known master has confirmed the connection; "+
				"if this repeats and the sender is a master, check that this worker can dial it, "+
				"or restart the worker with the current list of masters, which kills its executors and drivers")
		}}
		v.held[id] = held
		c.after(c.cfg.RetryShort, func() {
			if still := v.held[id]; still != nil {
				still.refuse()
			}
		})
	}
	held.master = from
	held.announcements = append(slices.DeleteFunc(held.announcements, func(m sparkmsg.Message) bool {
		return m.MessageName() == msg.MessageName()
	}), msg)
	c.challenge()
}

// challenge sends the token to all known masters. If a connection names another master, they are asked for the members,
// because it may have joined since the last refresh.
func (c *Core) challenge() {
	v := &c.verifier
	if v.round != roundIdle {
		v.round = roundDeferred
		return
	}
	if len(v.held) == 0 {
		return
	}
	v.round = roundRecent
	c.after(challengeInterval, func() {
		due := v.round == roundDeferred
		v.round = roundIdle
		if due {
			c.challenge()
		}
	})
	masters := c.knownMasters()
	unknown := false
	for _, held := range v.held {
		unknown = unknown || !slices.Contains(masters, held.master)
	}
	for _, master := range masters {
		c.sendToken(master)
		if unknown {
			c.askMembers(master, c.cfg.RetryShort, c.challengeNewMembers)
		}
	}
}

func (c *Core) sendToken(master sparkmsg.Address) {
	c.deps.Network.Send(master, endpointMaster,
		&sparkmsg.WorkerLatestState{ID: c.cfg.ID, DriverIDs: []string{c.verifier.token}})
}

// challengeNewMembers adds to the known members and removes none, because a standby's list may be outdated.
func (c *Core) challengeNewMembers(members []sparkmsg.Address, _ error) {
	for _, addr := range members {
		if !slices.Contains(c.knownMasters(), addr) {
			c.members = append(c.members[max(len(c.members)+1-maxMembers, 0):], addr)
			c.sendToken(addr)
		}
	}
}

func (c *Core) markVerified(conn Conn) {
	v := &c.verifier
	held := v.held[conn.ID()]
	delete(v.held, conn.ID())
	v.verified[conn.ID()] = true
	if held == nil {
		return
	}
	for _, msg := range held.announcements {
		c.handle(conn, &held.master, msg)
	}
	for _, id := range slices.Sorted(maps.Keys(held.finishedApps)) {
		c.handle(conn, &held.master, &sparkmsg.ApplicationFinished{ID: id})
	}
}

// forgetConn drops the verifier's state about a closed connection.
func (c *Core) forgetConn(id uint64) {
	if held := c.verifier.held[id]; held != nil {
		held.refuse()
	}
	delete(c.verifier.held, id)
	delete(c.verifier.verified, id)
}
