package leader

import (
	"time"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// messenger is a term's access to the Network. Responses that arrive after the term has ended are ignored.
type messenger struct {
	cfg        *Config
	log        *logger
	network    Network
	leadership *leadership
	dates      *reportDates
}

// connection returns the open connection that is attached to addr, or nil.
func (m *messenger) connection(addr sparkmsg.Address) Conn { return m.network.Connection(addr) }

func (m *messenger) connected(addr sparkmsg.Address) bool { return m.connection(addr) != nil }

// handshaking returns for how long a connection to addr has been waiting for the peer's part of the handshake, or 0.
func (m *messenger) handshaking(addr sparkmsg.Address) time.Duration {
	return m.network.Handshaking(addr)
}

// claimants returns the connections whose messages name addr as their sender.
func (m *messenger) claimants(addr sparkmsg.Address) []Conn { return m.network.Claimants(addr) }

// send queues a message in the peer's outbox and returns its sequence number.
func (m *messenger) send(to peer, msg sparkmsg.Message) uint64 {
	return m.network.Send(to.addr, to.endpoint, to.wireVersion(), msg)
}

// announce sends MasterChanged once.
func (m *messenger) announce(to peer) { m.send(to, m.masterChanged(to.endpoint)) }

// masterChanged returns the message for a peer with the given endpoint. To a worker it is a request for a report.
func (m *messenger) masterChanged(endpoint string) *sparkmsg.MasterChanged {
	msg := &sparkmsg.MasterChanged{Master: m.cfg.selfRef(), MasterWebUIURL: m.cfg.WebUIURL}
	if endpoint == endpointWorker {
		msg.Master = m.dates.nextRef()
	}
	return msg
}

// requestReceipt requests a receipt for the messages just sent to a peer; see Network.Receipt.
func (m *messenger) requestReceipt(to peer, timeout time.Duration, done func(exists bool, err error)) {
	m.network.Receipt(to.addr, to.endpoint, to.wireVersion(), timeout, inTerm(m, done))
}

// ping asks through the peer's outbox whether its endpoint exists.
func (m *messenger) ping(to peer, timeout time.Duration, done replyFunc) {
	request := &sparkmsg.CheckExistence{Name: to.endpoint}
	m.network.Ask(to.addr, sparkrpc.VerifierEndpoint, to.wireVersion(), request, timeout, inTerm(m, done))
}

// pingOn is like ping on a given connection.
func (m *messenger) pingOn(conn Conn, to peer, timeout time.Duration, done replyFunc) {
	if versions := conn.WireVersions(); !versions.IsEmpty() {
		to.versions = versions
	}
	request := &sparkmsg.CheckExistence{Name: to.endpoint}
	conn.Ask(sparkrpc.VerifierEndpoint, to.wireVersion(), request, timeout, inTerm(m, done))
}

// probe checks on a new connection whether the peer's endpoint exists.
func (m *messenger) probe(to peer, timeout time.Duration, done func(sparkrpc.ProbeResult)) {
	done = keepCause(m.log, done)
	m.network.Probe(to.addr, to.endpoint, timeout, func(result sparkrpc.ProbeResult) {
		if !m.leadership.ended() {
			done(result)
		}
	})
}

// inTerm wraps a callback so that it is ignored once the term has ended.
func inTerm[T any](m *messenger, fn func(T, error)) func(T, error) {
	remote := m.log.remote
	return func(value T, err error) {
		if !m.leadership.ended() {
			m.log.causedBy(remote, func() { fn(value, err) })
		}
	}
}

// sendIfLeader responds directly on the connection of an incoming message. Unlike the outboxes, a connection does not
// check for leadership, because standbys use it too.
func (m *messenger) sendIfLeader(to source, endpoint string, msg sparkmsg.Message) {
	m.leadership.confirm(func(ok bool) {
		if ok {
			to.push(endpoint, msg)
		}
	})
}

// announceOn sends MasterChanged on the connection of an incoming message.
func (m *messenger) announceOn(to source, endpoint string) {
	m.sendIfLeader(to, endpoint, m.masterChanged(endpoint))
}

// requestReconnect asks the worker that sent a message to register again.
func (m *messenger) requestReconnect(to source) {
	m.sendIfLeader(to, endpointWorker, &sparkmsg.ReconnectWorker{MasterURL: m.cfg.masterURL()})
}

// replyFromState answers a worker's or an application's request without a commit.
func (m *messenger) replyFromState(reply replyFunc, value bool) {
	m.leadership.confirm(func(ok bool) {
		if ok {
			reply(&sparkmsg.Boolean{Value: value}, nil)
		} else {
			reply(nil, errNotLeader)
		}
	})
}

// NeedsConfirmation reports whether the Network must have a majority confirm this leader before it writes msg. These
// are the messages with which a deposed leader could take a peer from its successor, or start or stop a process. The
// others report committed facts, or name their master and are ignored by a worker that follows another.
func NeedsConfirmation(msg sparkmsg.Message) bool {
	switch msg.(type) {
	case *sparkmsg.MasterChanged, *sparkmsg.LaunchDriver, *sparkmsg.KillDriver, *sparkmsg.KillExecutor,
		*sparkmsg.ApplicationRemoved:
		return true
	}
	return false
}
