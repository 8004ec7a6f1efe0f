// Package sparkrpc carries deploy messages over Spark's RPC transport. An Endpoint is one listening address (an RpcEnv
// in Spark) with all its inbound and outbound connections. As in Spark, a message is either one-way or an ask, which
// expects a response.
//
// # Guarantees
//
//   - Messages to a peer use the one connection that is attached to its listening address; if there is none, the
//     address is dialed. A connection is attached by that dial or by Conn.Attach, never by the sender field of a frame,
//     which proves nothing. A response uses the connection of its request.
//   - Each peer has one ordered outbox. Queued messages survive a broken connection and go out on the next one, but a
//     message is never written again once any of its bytes was written.
//   - Config.Gate, the leader's lease, is checked immediately before each write from an outbox. If it is closed, the
//     outbox is dropped. Config.Confirm adds a slower check for some messages. Responses are not gated.
//   - With Config.Auth, a connection exists only once its handshake has succeeded. Until then it is not attached, no
//     message is decoded or sent, and it can be evicted at a cap. The gate is checked below TLS and the cipher.
//   - A request that changes something is neither delivered nor relayed a second time on its connection, as long as it
//     is among the first or the latest 256 (Conn.isReplay).
//   - No peer can delay another. Send and Ask never block, writes have deadlines, and concurrent dials are bounded. A
//     peer whose outbox overflows loses the outbox and its connection. At a limit that peers share, the address that
//     holds the most loses a connection or waits.
//   - No input causes a panic or an allocation out of proportion to the bytes received. A malformed frame closes its
//     connection. An undecodable or oversized message is dropped, and its sender gets the reason if the protocol
//     allows it (Conn.refuse).
//
// # Goroutines and locks
//
// Each connection has one reader goroutine, which also calls the Handler, and a writer goroutine while it has data to
// write. Each dial, probe and relay runs on its own goroutine. Endpoint.Close waits for all of them.
//
// Endpoint.mu guards all tables and queues. It is never held during I/O or encoding, or while Gate,
// Confirm, the Handler or an ask's callback runs.
//
// Spark's side of the protocol is defined by org.apache.spark.rpc.netty (NettyRpcEnv, Outbox, Dispatcher,
// RpcEndpointVerifier) and org.apache.spark.network (TransportRequestHandler, TransportResponseHandler).
package sparkrpc
