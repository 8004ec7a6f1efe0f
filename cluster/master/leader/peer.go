package leader

import (
	"time"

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

// session is the unreplicated state that workers and applications have in common.
type session struct {
	peer
	id string
	// attached is set once the peer has registered or responded to MasterChanged in this term.
	attached bool
	// await is set while the peer owes a response to MasterChanged.
	await *awaitState
	// probing is set while a probe is in flight or scheduled; probeDelay is the current backoff.
	probing    bool
	probeDelay time.Duration
}

// update records the peer's address and narrows its wire versions.
func (s *session) update(p peer) {
	s.peer = peer{p.addr, p.endpoint, s.versions.Narrow(p.versions)}
}

// isTrue reports whether a response is Boolean(true).
func isTrue(response sparkmsg.Message) bool {
	b, ok := response.(*sparkmsg.Boolean)
	return ok && b.Value
}
