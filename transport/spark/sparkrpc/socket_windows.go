package sparkrpc

import (
	"errors"
	"net"
	"syscall"
)

// rawConn returns nil, because Go's sockets on Windows have no write that does not block. The gate is then checked once
// for each write. That would not be enough for a master's lease, but only clients run on Windows.
func rawConn(net.Conn) (syscall.RawConn, error) { return nil, nil }

// writeRaw is never called, because gatedConn.raw is nil.
func (c *gatedConn) writeRaw([]byte, func() bool) (int, error) { return 0, errors.ErrUnsupported }
