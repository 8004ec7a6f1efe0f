// Package master assembles one master from the packages below it, and starts and stops it. It decides nothing itself.
//
//	server.go       Start, and the order in which the parts are created
//	listen.go       the ports; connlimits.go divides the file descriptors among them
//	raft.go         the Raft node (node), and who is told about its entries and events
//	spark.go        Spark's RPC endpoint and the leader service (leader, sparknet, peerui)
//	clusterport.go  the port that both share, and the requests that standbys forward (transport/forward)
//	web.go          the console and the admin API (admin, diagnostics, drills, snapshots), and the REST gateway
//	run.go          Run, Stop and Kill
//
// # Start and stop
//
// Start binds all ports, starts the node, creates the other parts, and only then serves. Stop first transfers
// leadership while everything still runs, then answers outstanding requests, and then closes the listeners, the node
// and its stores. Kill skips the transfer and closes the connections first, as a crash would.
//
// # Goroutines and locks
//
// Server.runBackground starts the long-lived goroutines, among them the leader service's event loop. Each confirmation
// of the leadership for that loop takes one more. Callbacks from the node and the RPC endpoint run on their goroutines
// and only post to the event loop, so they never block. The package has no mutex.
package master
