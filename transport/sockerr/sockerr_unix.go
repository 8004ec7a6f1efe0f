//go:build unix

package sockerr

import "syscall"

// The errors of a TCP socket.
const (
	Refused  = syscall.ECONNREFUSED // no process listens at the address
	Reset    = syscall.ECONNRESET   // the peer reset the connection
	Broken   = syscall.EPIPE        // the connection had already ended
	TimedOut = syscall.ETIMEDOUT    // the peer stopped acknowledging; not a deadline
	NoHost   = syscall.EHOSTUNREACH // like TimedOut, after a report that the host is unreachable
	NoNet    = syscall.ENETUNREACH  // the same for its network
)
