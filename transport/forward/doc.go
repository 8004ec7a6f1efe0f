// Package forward passes a request from a standby to the leader (ADR 0043). The REST gateway, the actions of the
// console and the events of operators each define one Method.
//
// # Protocol
//
// The standby authenticates the client, and then opens a connection between masters for this one request. The
// connection's handshake proves that the standby is a member and carries the client's address.
//
//	standby                                   leader
//	   |<------------- one byte: ready ----------|  Accept; any other master closes the connection
//	   |-- the method's name and a newline ----->|
//	   |-- the request, as JSON ---------------->|  Serve
//	   |<------------- the response, as JSON ----|
//
// A request is written only after the leader has said that it is ready, and a handler never forwards it further. So
// there are no loops, and ErrNotLeader guarantees that nothing was done. After any other error the outcome is unknown.
// Each Method limits the time of a call and the size of its messages.
//
// The package authorizes nothing: a handler decides about the client's rights again, by the leader's settings.
//
// Spark's RPC messages reach the leader on the same kind of connection, through Leader.AwaitDial and Accept, but stay
// in Spark's own frames (package sparkrpc).
package forward
