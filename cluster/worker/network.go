package worker

import (
	"fmt"
	"time"

	"raftmaster/cluster/internal/eventloop"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// network implements Network on an RPC endpoint, using the wire version of the installed Spark release.
type network struct {
	rpc     *sparkrpc.Endpoint
	version sparkmsg.WireVersion
	loop    *eventloop.Loop
	spark31 bool // The master of Spark 3.1 accepts ExecutorStateChanged only one-way.
}

func (n *network) Send(to sparkmsg.Address, endpoint string, msg sparkmsg.Message) {
	n.rpc.Send(to, endpoint, n.version, msg)
}

func (n *network) Ask(
	to sparkmsg.Address, endpoint string, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) {
	if _, ok := msg.(*sparkmsg.ExecutorStateChanged); ok && n.spark31 {
		n.Send(to, endpoint, msg)
		msg = &sparkmsg.CheckExistence{Name: endpoint} // The response is the receipt.
		endpoint = endpointVerifier
	}
	n.rpc.Ask(to, endpoint, n.version, msg, timeout, func(response sparkmsg.Message, err error) {
		n.loop.Post(func() { done(response, sparkrpc.AnswerOnly(err)) })
	})
}

func (n *network) Receipt(to sparkmsg.Address, timeout time.Duration, done func(delivered bool)) {
	request := &sparkmsg.CheckExistence{Name: endpointMaster}
	n.rpc.Ask(to, endpointVerifier, n.version, request, timeout, func(response sparkmsg.Message, err error) {
		n.loop.Post(func() { done(err == nil && isTrue(response)) })
	})
}

// rpcHandler implements sparkrpc.Handler by queueing events for the Core.
type rpcHandler struct{ w *Worker }

func (h rpcHandler) OneWay(c *sparkrpc.Conn, in sparkrpc.Inbound) {
	h.w.loop.Submit(eventloop.Message{Size: in.Size, Handle: func() { h.w.core.OneWay(c, in.Sender, in.Msg) }})
}

// Ask rejects the request. The only one that a worker supports is CheckExistence, which sparkrpc handles.
func (h rpcHandler) Ask(_ *sparkrpc.Conn, in sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	reply(nil, fmt.Errorf("worker does not support request %s", in.Msg.MessageName()))
}

// Closed uses the message queue, so that it follows the connection's last message.
func (h rpcHandler) Closed(c *sparkrpc.Conn, _ sparkmsg.Address, last bool) {
	id := c.ID()
	h.w.loop.Submit(eventloop.Message{Handle: func() { h.w.core.Closed(id, !last) }})
}
