package security

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// pipe returns both ends of a TCP connection. Unlike net.Pipe it buffers, which a failing TLS handshake needs.
func pipe(t *testing.T) (net.Conn, net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	b, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	a, err := ln.Accept()
	require.NoError(t, err)
	return a, b
}
