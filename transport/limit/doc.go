// Package limit bounds the resources that remote peers can consume: open connections (Limiter), buffered bytes (Pool),
// concurrent work (Semaphore), log lines (Throttle) and file descriptors (OpenFiles). Every shared limit has quotas per
// address. Resources that a peer can hold indefinitely are in a Pool, which evicts the largest holder.
//
// The package starts no goroutines, except during a call of Resolve. A Conn's mutex is taken before its Pool's; neither
// is held while a connection is closed or a callback runs.
package limit
