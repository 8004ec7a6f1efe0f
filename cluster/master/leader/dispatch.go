package leader

import (
	"errors"
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

var (
	errNotLeader   = errors.New("this master is not the leader")
	errUnsupported = errors.New("raftmaster does not support this request")
)

// OneWay handles a one-way message. from is the address that the sender claims, endpoint is the name to which it has
// addressed the message, and versions are the wire versions that are consistent with the message.
func (c *Core) OneWay(
	conn Conn, from *sparkmsg.Address, endpoint string, versions sparkmsg.WireVersionSet, msg sparkmsg.Message,
) {
	msg = encodeDescription(msg, c.cfg.Redactor)
	c.log.causedBy(conn.RemoteAddr(), func() { c.oneWay(source{conn, from, versions}, endpoint, msg) })
}

// oneWay dispatches a message. Every handler but those of registrations must check the connection; see claimArbiter.
// Messages that Spark's master sends to itself, such as DecommissionWorkers, are not supported.
func (c *Core) oneWay(src source, endpoint string, msg sparkmsg.Message) {
	t := c.term
	if t == nil {
		c.standbyOneWay(src, msg)
		return
	}
	switch m := msg.(type) {
	case *sparkmsg.RegisterWorker:
		t.workerRegistry.register(src, m)
	case *sparkmsg.Heartbeat:
		t.workerMonitor.heartbeat(src, m)
	case *sparkmsg.WorkerDecommissioning:
		t.workerMonitor.decommissioning(src, m)
	case *sparkmsg.WorkerLatestState:
		if !t.claims.answerChallenge(src, m) {
			t.reconciler.latestState(src, endpoint, m)
		}
	case *sparkmsg.WorkerSchedulerStateResponse:
		t.claims.acceptInvitation(src)
		t.reconciler.schedulerState(src, endpoint, m)
	case *encodedRegistration:
		t.appRegistry.register(src, m)
	case *sparkmsg.UnregisterApplication:
		t.appRegistry.unregister(src, m)
	case *sparkmsg.MasterChangeAcknowledged:
		t.claims.acceptInvitation(src)
		t.appRegistry.masterChangeAcknowledged(src, m)
	case *sparkmsg.ExecutorStateChanged: // from Spark 3.1; the worker's next report repairs a lost update
		t.executors.stateChanged(src, m, func(sparkmsg.Message, error) {})
	case *sparkmsg.DriverStateChanged:
		t.driverMonitor.stateChanged(src, m)
	default:
		c.log.WarnThrottled("Unsupported message", "message", msg.MessageName())
		c.log.refused(src.conn, msg.MessageName(), "raftmaster does not support this one-way message")
	}
}

// standbyOneWay handles a one-way message on a standby. Peers register with all masters, so a standby can prepare for
// its own takeover.
func (c *Core) standbyOneWay(src source, msg sparkmsg.Message) {
	switch m := msg.(type) {
	case *sparkmsg.RegisterWorker:
		src.push(endpointWorker, &sparkmsg.MasterInStandby{})
		if addr, err := refAddress(m.Worker); err == nil {
			c.reach.probeFromStandby(peer{addr: addr, endpoint: endpointWorker})
		}
	case *sparkmsg.WorkerDecommissioning:
		src.push(endpointWorker, &sparkmsg.MasterInStandby{})
	case *encodedRegistration:
		// A standby does not respond: the driver tries all masters and takes the first response (B-107).
		reg, err := newAppRegistration(src, m)
		if err != nil {
			return // The leader records the refusal.
		}
		c.reach.probeFromStandby(reg.driver)
		if m.err == nil {
			c.buffer.add(reg)
		}
	}
}

// Ask handles a request. It calls reply exactly once, now or later.
func (c *Core) Ask(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message, reply func(sparkmsg.Message, error)) {
	c.log.causedBy(conn.RemoteAddr(), func() { c.ask(source{conn, from, conn.WireVersions()}, msg, reply) })
}

func (c *Core) ask(src source, msg sparkmsg.Message, reply replyFunc) {
	conn := src.conn
	if m, ok := msg.(*sparkmsg.RequestDriverStatus); ok && m.DriverID == sparkmsg.StopNotice {
		if c.term != nil {
			c.term.workerMonitor.stopAnnounced(src, m)
		}
		reply(&sparkmsg.DriverStatusResponse{}, nil)
		return
	}
	if c.clientRequest(conn, src.from, msg, reply) {
		return
	}
	t := c.term
	if t == nil {
		// The error makes the peer retry. Spark's standby answers ExecutorStateChanged with true, which loses the
		// update.
		reply(nil, errNotLeader)
		return
	}
	// The lease is not checked here. It may have lapsed only briefly, and the commit will show whether this master
	// leads.
	switch m := msg.(type) {
	case *sparkmsg.ExecutorStateChanged:
		t.executors.stateChanged(src, m, reply)
	case *sparkmsg.RequestExecutors:
		t.executors.request(src, m, reply)
	case *sparkmsg.KillExecutors:
		t.executors.kill(src, m, reply)
	case *sparkmsg.RequestMasterState: // raftctl migrate is looking for Spark's master, which is no fault to record.
		reply(nil, errUnsupported)
	default:
		c.log.WarnThrottled("Unsupported request", "message", msg.MessageName())
		c.log.refused(conn, msg.MessageName(), errUnsupported.Error())
		reply(nil, fmt.Errorf("%w: %s", errUnsupported, msg.MessageName()))
	}
}

// clientRequest serves the requests of submission clients, and reports whether msg was one. These clients do not
// register, so any connection may send their requests, as in Spark.
func (c *Core) clientRequest(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message, reply replyFunc) bool {
	switch m := encodeDescription(msg, c.cfg.Redactor).(type) {
	case *encodedSubmission:
		req := DriverRequest{
			Desc: m.DriverDescription, WireVersions: sparkmsg.AllWireVersions, Client: from, encoded: m.encoded,
			Source: conn.RemoteHost(),
		}
		c.SubmitDriver(req, func(s DriverSubmission, err error) {
			resp := &sparkmsg.SubmitDriverResponse{Success: s.Success, Message: s.Message}
			if s.ID != "" {
				resp.DriverID = &s.ID
			} else if err == nil {
				c.log.refused(conn, m.MessageName(), s.Message)
			}
			replyToClient(reply, resp, &resp.Message, "accept driver submissions", err)
		})
	case *sparkmsg.RequestKillDriver:
		c.killOnce(conn, from, m.DriverID, func(k DriverKill, err error) {
			resp := &sparkmsg.KillDriverResponse{DriverID: m.DriverID, Success: k.Success, Message: k.Message}
			replyToClient(reply, resp, &resp.Message, "kill drivers", err)
		})
	case *sparkmsg.RequestKillAllDrivers:
		c.KillAllDrivers(func(k DriverKill, err error) {
			if k.Success {
				c.log.event(fsm.EventClient, "", "killall", viaRPC)
			}
			resp := &sparkmsg.KillAllDriversResponse{Success: k.Success, Message: k.Message}
			replyToClient(reply, resp, &resp.Message, "kill drivers", err)
		})
	case *sparkmsg.RequestDriverStatus:
		if m.DriverID == sparkmsg.MembersQuery {
			reply(c.membersResponse(), nil)
			break
		}
		c.DriverStatus(m.DriverID, func(status DriverStatus, err error) {
			resp := statusResponse(status, conn, from)
			if standby, ok := errors.AsType[*NotLeaderError](err); ok {
				resp.Exception = plainException(standby.SparkMessage("request driver status"))
			}
			reply(resp, nil)
		})
	case *sparkmsg.RequestClearCompletedDriversAndApps:
		// A standby returns an error. Spark's standby answers true, so the client never reaches the leader (G-73).
		c.ClearCompleted(func(err error) {
			if err != nil {
				reply(nil, err)
				return
			}
			c.log.event(fsm.EventClient, "", "clear", viaRPC)
			reply(&sparkmsg.Boolean{Value: true}, nil)
		})
	case *sparkmsg.RequestReadyz:
		respond := func(ready bool) { reply(&sparkmsg.Boolean{Value: ready}, nil) }
		if c.ready() {
			c.term.leadership.confirm(respond)
		} else {
			respond(false)
		}
	default:
		return false
	}
	return true
}

// replyToClient sends resp, or err if there is one. Spark's clients expect a standby to refuse with a regular response,
// so a NotLeaderError is stored in text, which points into resp.
func replyToClient(reply replyFunc, resp sparkmsg.Message, text *string, action string, err error) {
	if standby, ok := errors.AsType[*NotLeaderError](err); ok {
		*text = standby.SparkMessage(action)
	} else if err != nil {
		reply(nil, err)
		return
	}
	reply(resp, nil)
}

// ConnClosed reports that the connection attached to addr has closed. last is false if another has replaced it.
// byPeer is true if the peer's side has closed or reset it.
func (c *Core) ConnClosed(addr sparkmsg.Address, last, byPeer bool) {
	c.buffer.remove(addr)
	if c.term != nil {
		c.term.workerMonitor.connClosed(addr, last)
		c.term.appMonitor.connClosed(addr, last, byPeer)
	}
}
