package leader

import (
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// Endpoint names in Spark's RPC.
const (
	endpointMaster    = "Master"
	endpointWorker    = "Worker"
	endpointAppClient = "AppClient"
)

// replyFunc answers a request with either a message or an error. It must be called exactly once.
type replyFunc = func(sparkmsg.Message, error)

// source is the origin of an incoming message.
type source struct {
	conn     Conn
	from     *sparkmsg.Address       // the address that the sender claims, which proves nothing; may be nil
	versions sparkmsg.WireVersionSet // the wire versions that are consistent with the message
}

// push responds on the message's connection without checking the lease.
func (s source) push(endpoint string, msg sparkmsg.Message) {
	s.conn.Push(endpoint, s.versions.Highest(), msg)
}

// isAt reports whether the message came on the connection that is attached to addr, and so from the peer there.
func (s source) isAt(addr sparkmsg.Address) bool {
	attached, ok := s.conn.PeerAddress()
	return ok && attached == addr
}

// relayed reports whether a standby has passed the message on; see sparkrpc.Conn.Relayed.
func (s source) relayed() bool {
	conn, ok := s.conn.(interface{ Relayed() bool })
	return ok && conn.Relayed()
}

// route is the way by which a message that names a peer has arrived.
type route uint8

const (
	routeNone    route = iota
	routeDirect        // on the connection that is attached to the peer's address
	routeRelayed       // through a standby
	routeOther         // on any other connection, and so perhaps from an impostor
)

// routeFrom returns the route of a message that names the peer at addr.
func (s source) routeFrom(addr sparkmsg.Address) route {
	switch {
	case s.relayed():
		return routeRelayed
	case s.isAt(addr):
		return routeDirect
	default:
		return routeOther
	}
}

// address returns the address that the message's connection is attached to, or nil.
func (s source) address() *sparkmsg.Address {
	addr, ok := s.conn.PeerAddress()
	return orNil(&addr, ok)
}

// peer is the RPC endpoint of a worker or of an application's driver.
type peer struct {
	addr     sparkmsg.Address
	endpoint string
	// versions holds the wire versions that the peer may use. A registration narrows it to versions that encode all
	// of a master's messages alike. Other messages reveal less, so they may only narrow it further.
	versions sparkmsg.WireVersionSet
}

func newPeer(addr fsm.Address, endpoint string, versions fsm.WireVersionSet) peer {
	return peer{fromFSMAddress(addr), endpoint, sparkmsg.WireVersionSet(versions)}
}

// wireVersion returns the encoding to use for messages to the peer.
func (p peer) wireVersion() sparkmsg.WireVersion { return p.versions.Highest() }

// sameConn reports whether a and b are the same connection. Either may be nil, which matches nothing.
func sameConn(a, b Conn) bool { return a != nil && b != nil && a.ID() == b.ID() }

// isTrue reports whether a response is Boolean(true).
func isTrue(response sparkmsg.Message) bool {
	b, ok := response.(*sparkmsg.Boolean)
	return ok && b.Value
}
