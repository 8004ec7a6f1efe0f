// Package raftnet implements the traffic between masters on the shared cluster port: Raft's RPCs, watch connections,
// probes and forwarded requests.
//
// Every connection starts with an exchange of Hello messages, optionally inside TLS, that identifies the cluster and
// both nodes. TLS authenticates the masters by certificates or by a shared secret (Security). Either side can refuse
// the connection with a code and a reason. The package contains no policy: package node decides which peers to dial and
// to accept.
//
// Heartbeats and election RPCs have a fixed timeout. Entries and snapshots have their own connections, which fail only
// when they are idle: the receiver sends keepalives while it reads or processes a request. The Transport limits the
// size of appends, retries failed replication itself, and passes only complete snapshots to Raft (ADR 0032).
// docs/RAFT.md lists what it assumes about hashicorp/raft.
//
// In addition to those of raft.NetworkTransport, a Transport runs one goroutine that accepts incoming RPCs, one for
// each RPC in progress, one that reads each dialed connection, and one for each spare connection that is being dialed.
// A Partitioner runs one goroutine per connection that has delayed writes.
package raftnet
