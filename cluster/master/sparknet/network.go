package sparknet

import (
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// NewNetwork returns the leader's view of an RPC endpoint. post runs a callback on the leader's event loop.
func NewNetwork(endpoint *sparkrpc.Endpoint, post func(func())) leader.Network {
	return network{endpoint, post}
}

type network struct {
	*sparkrpc.Endpoint
	post func(func())
}

func (n network) Ask(
	to sparkmsg.Address, endpoint string, wire sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	n.Endpoint.Ask(to, endpoint, wire, msg, timeout, func(response sparkmsg.Message, err error) {
		n.post(func() { done(response, sparkrpc.AnswerOnly(err)) })
	})
}

func (n network) Receipt(
	to sparkmsg.Address, endpoint string, wire sparkmsg.WireVersion, timeout time.Duration, done func(bool, error),
) {
	n.Endpoint.Ask(to, sparkrpc.VerifierEndpoint, wire, &sparkmsg.CheckExistence{Name: endpoint}, timeout,
		func(response sparkmsg.Message, err error) {
			exists, ok := response.(*sparkmsg.Boolean)
			n.post(func() { done(ok && exists.Value, err) })
		})
}

func (n network) Probe(to sparkmsg.Address, endpoint string, timeout time.Duration, done func(sparkrpc.ProbeResult)) {
	n.Endpoint.Probe(to, endpoint, timeout, func(r sparkrpc.ProbeResult) {
		n.post(func() { done(r) })
	})
}

func (n network) Connection(addr sparkmsg.Address) leader.Conn {
	if c := n.Endpoint.Connection(addr); c != nil {
		return conn{c, n.post}
	}
	return nil
}

func (n network) Claimants(addr sparkmsg.Address) (conns []leader.Conn) {
	for _, c := range n.Endpoint.Claimants(addr) {
		conns = append(conns, conn{c, n.post})
	}
	return conns
}

// NewHandler returns a handler for an RPC endpoint that passes its messages to the leader service.
func NewHandler(svc *leader.Service, waiting *WaitingPeers) sparkrpc.Handler {
	return inbound{svc, waiting}
}

type inbound struct {
	svc     *leader.Service
	waiting *WaitingPeers
}

func (h inbound) OneWay(c *sparkrpc.Conn, in sparkrpc.Inbound) {
	h.waiting.note(c, in.Msg)
	h.svc.OneWay(conn{c, h.svc.Post}, in.Sender, in.Endpoint, in.WireVersions, in.Msg, in.Size)
}

func (h inbound) Ask(c *sparkrpc.Conn, in sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	h.svc.Ask(conn{c, h.svc.Post}, in.Sender, in.Msg, in.Size, reply)
}

func (h inbound) Closed(c *sparkrpc.Conn, peer sparkmsg.Address, last bool) {
	if peer != (sparkmsg.Address{}) {
		h.svc.ConnClosed(peer, last, c.ClosedByPeer())
	}
}

// conn implements leader.Conn. It posts the response of an Ask to the leader's event loop.
type conn struct {
	*sparkrpc.Conn
	post func(func())
}

func (c conn) Ask(
	endpoint string, wire sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	c.Conn.Ask(endpoint, wire, msg, timeout, func(response sparkmsg.Message, err error) {
		c.post(func() { done(response, err) })
	})
}
