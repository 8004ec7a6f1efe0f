// Package node runs one Raft node of a master: bootstrap, membership, leadership with a lease, fast failover, disk
// health and offline recovery. It runs hashicorp/raft on the stores of raftstore and the transport of raftnet.
// docs/RAFT.md lists what the three packages assume about that library.
//
// # Guarantees
//
//   - Hooks.Elected is called only after everything that earlier leaders committed has been applied.
//   - LeaseValid is true only while a majority of the voters has acknowledged a request that this node sent in this
//     term less than one lease ago, on a clock that counts pauses.
//   - ConfirmLeadership is true only if a majority has acknowledged a request that was sent after the call began.
//   - The state machine never skips an entry. If it cannot apply one, the node halts.
//   - A snapshot never holds an entry beyond the index that Raft records for it.
//   - Stopping a node does not change the membership. Only RemovePeer and AdvanceReplacement remove a voter.
//
// # Parts
//
// Node ties together parts that each own their state and, where needed, one lock. No part holds its lock while it
// calls another. All parts share an env, and most read the clusterState. A part's fields name whatever else it uses,
// and assemble.go connects them. No part holds the Node. dispatch.go passes them what other masters send.
//
//	proposer      queues commands for Raft and reports failures, in order
//	fsmAdapter    applies committed entries to the fsm.Machine
//	lease         derives the lease and confirmations from the followers' acknowledgements
//	transfers     runs leadership transfers
//	failover      starts an election as soon as the leader's process has exited
//	silence       starts an election as soon as the leader has been silent for the failover timeout
//	electionTimer lengthens elections on slow disks, and after each one that fails
//	connections   dials the other masters, and limits the connections from them
//	watcher       keeps a watch connection to each peer and records its state in the peerTable
//	admission     decides which peers may connect, and raises the alarms about them and their settings
//	progress      decides which members are in sync, and reports that to the peers
//	restarts      resets a member's progress when it restarts, and raises an alarm if it has lost entries
//	remoteProbes  lets the leader have a standby probe a worker or a driver
//	stallMonitor  gives up leadership if it cannot commit or serve, and raises the alarms about followers
//	succession    finds a voter that would do better than a stalled leader, and has it take over
//	outageLog     warns about members that are down, in place of Raft's own lines
//	vacancies     measures how long the cluster has had no leader, and which voters were absent
//	workarounds   validates incoming requests and works around known faults of hashicorp/raft
//	diskMonitor   reports disk faults and moves leadership away from a faulty disk
//	compactor     limits the size of the log in bytes
//	digests       compares the state of the replicas
//
// # Goroutines
//
// Raft's FSM goroutine calls Hooks.Applied and Hooks.Restored. One goroutine per Raft instance calls Hooks.Elected and
// Hooks.Deposed. The proposer has two, and its queue holds up to 8192 commands. Each watch connection has a reader and
// a pinger. The disk monitor has two. The assessment of progress, the digest check, the silence timer, heartbeats on
// demand, spare connections, the check of names, saving the last contact with a leader, periodic maintenance and each
// forwarded request have one each. Shutdown waits for all of them, except for calls that are blocked on a hanging disk.
package node
