package sparkrpc

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
)

// listen opens a port for a scripted peer.
func listen(t testing.TB) (net.Listener, frame.Address) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { closeQuietly(ln) })
	return ln, frame.Address{Host: "127.0.0.1", Port: int32(ln.Addr().(*net.TCPAddr).Port)}
}

func accept(t testing.TB, ln net.Listener) net.Conn {
	t.Helper()
	nc, err := ln.Accept()
	require.NoError(t, err)
	return nc
}

// selfConnect binds to the target address and dials it, which is a simultaneous open with itself.
func selfConnect(target string) (net.Conn, error) {
	addr, err := net.ResolveTCPAddr("tcp", target)
	if err != nil {
		return nil, err
	}
	return net.DialTCP("tcp", addr, addr)
}
