package sockerr

import "golang.org/x/sys/windows"

// The errors of a TCP socket.
const (
	Refused  = windows.WSAECONNREFUSED // no process listens at the address
	Reset    = windows.WSAECONNRESET   // the peer reset the connection
	Broken   = windows.WSAECONNABORTED // the connection had already ended
	TimedOut = windows.WSAETIMEDOUT    // the peer stopped acknowledging; not a deadline
	NoHost   = windows.WSAEHOSTUNREACH // like TimedOut, after a report that the host is unreachable
	NoNet    = windows.WSAENETUNREACH  // the same for its network
)
