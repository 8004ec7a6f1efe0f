// Package events turns what happens on a master into the events that `raftctl events` and the console show (ADR 0046).
// It redacts them and adds them to the master's journal (admin.Journal).
//
// An event is either local or replicated. Recorder adds the local ones, such as a lost peer or a refused connection,
// and those that the state machine derives from applied entries. Replicator proposes the events of operators and of
// the leader service to the Raft log, from which they reach every master's Recorder. An event that cannot be committed
// is kept as a local one. On the leader, Diagnoser adds the reason why an application's executors fail.
//
// Only Diagnoser.Run starts goroutines, and it waits for them. Recorder and Replicator are safe for concurrent use, and
// of their methods only Replicator.Action blocks.
package events
