// Package leadership starts the leader service when this master's node wins an election, and stops it when the node
// loses the leadership.
//
// Raft's leader is normally the ALIVE master. In two cases it stays in STANDBY:
//
//   - With --await-restore, until a snapshot has been restored. The restore starts the leader service.
//   - After `raftctl migrate --back` has handed the cluster over to Spark's master, until that is canceled.
//
// Both conditions are read from the replicated state, so they survive restarts and failovers.
//
// # Concurrency
//
// The package starts no goroutines. The node calls Controller from two of its own: the one that watches Raft's
// leadership and the one that applies entries. Controller.mu orders the notifications that they post to the leader
// service.
package leadership
