// Package drill injects faults into a running cluster of masters, measures the recovery and checks that no state was
// lost.
//
// A drill starts with preflight checks and is refused if one more fault could harm the cluster. It then takes the
// drill lock of every master, reads the replicated state, injects the fault and measures until every worker and
// application is attached again. Finally it compares the state with the earlier copy. Changes that the Raft log
// attributes to a worker, an application or an operator are expected; any other change is damage and fails the drill
// (ADR 0023). The log is used rather than the event history because every surviving master has all of it.
//
// Faults expire on their own. The drill locks are renewed while the drill runs, so if the caller dies, the masters
// remove the remaining fault when the locks expire.
//
// # Concurrency
//
// Run is synchronous and waits for all its goroutines. One goroutine per master renews the lock. During a round, the
// monitor runs two more per master, which poll for the leader and collect the log; monitor.mu guards their results. The
// test application and the takeover measurement run beside the round's own goroutine. Each writes its own fields of
// Steps, and trial.mu guards the lists they share.
package drill
