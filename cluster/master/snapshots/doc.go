// Package snapshots connects the backup files of package backup to a running master. Backend serves
// `raftctl snapshot save` and `raftctl snapshot restore`, and supplies the snapshots of scheduled backups.
//
// Any master saves its own copy of the state, so backups depend on neither the leader nor a single disk. Only the Raft
// leader restores, and only into an empty cluster.
//
// The package starts no goroutines and has no state of its own.
package snapshots
