//go:build unix

package sparkrpc

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// rawConn returns the descriptor of nc for writeRaw, or nil if nc is not a socket.
func rawConn(nc net.Conn) (syscall.RawConn, error) {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return nil, nil
	}
	raw, err := sc.SyscallConn()
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	return raw, err
}

// writeRaw checks open before each system call. net.Conn.Write would block on a full socket and then continue
// unchecked, possibly long after the lease has expired.
func (c *gatedConn) writeRaw(buf []byte, open func() bool) (n int, err error) {
	waitErr := c.raw.Write(func(fd uintptr) (done bool) {
		for n < len(buf) && err == nil {
			if !open() {
				err = errGateClosed
				break
			}
			m, writeErr := syscall.Write(int(fd), buf[n:])
			switch {
			case writeErr == nil:
				n += m
			case errors.Is(writeErr, syscall.EAGAIN):
				return false // called again once the socket is writable
			case !errors.Is(writeErr, syscall.EINTR):
				err = os.NewSyscallError("write", writeErr)
			}
		}
		return true
	})
	return n, errors.Join(err, waitErr)
}
