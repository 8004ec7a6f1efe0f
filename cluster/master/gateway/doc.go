// Package gateway connects Spark's REST submission protocol (transport/spark/rest) to the leader service.
//
// Backend executes a call on this master if it leads. A standby forwards the call to the leader (transport/forward):
// always for a driver's status, and for changes only with --forward. Otherwise it refuses and names the leader. During
// an election a call waits for the next leader. A change is repeated only after a refusal, so it never runs twice.
//
// NewHandler adds what depends on the master's settings: authentication, placeholders and metrics. A forwarded call has
// passed these on the standby.
//
// The package starts no goroutines and has no state of its own.
package gateway
