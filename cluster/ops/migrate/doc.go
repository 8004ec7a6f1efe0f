// Package migrate moves a running cluster from Spark's master to raftmaster, and back (ADR 0044).
//
// Between the end of one master and the takeover by the other, the command holds the workers: it calls them as a new
// leader would, so that none registers with a master that does not know its executors and would kill them.
//
// A run records its phase in a state file (state.go), from which the next run resumes.
package migrate
