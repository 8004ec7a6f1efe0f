// Package master assembles one master from its parts: the cluster port, the Raft node (package node), Spark's RPC
// endpoint, the leader service (package leader), the web UI with the admin API (package admin), the REST gateway and
// scheduled backups (package backup). It also implements the master's side of drills, debug dumps and log level
// changes, and passes a standby's requests on to the leader (forward.go).
//
// # Start and stop
//
// Start binds all ports, starts the node, and only then serves. Stop first transfers leadership while everything still
// runs, then answers outstanding requests, and then closes the listeners, the node and its stores. Kill skips the
// transfer and closes the connections first, as a crash would.
//
// # Goroutines and locks
//
// The package starts the leader service's event loop, the reloading of credentials and the backup schedule, plus
// one goroutine for each fetch of a peer's web page (at most maxPageFetches at a time). Callbacks from the node and the
// RPC endpoint run on their goroutines and only post to the event loop, so they never block.
//
// leadership.mu orders the notifications that start and stop the leader service. The drill state, the drill history,
// the log level and the log ring each have one mutex of their own.
package master
