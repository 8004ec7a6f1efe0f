package synthetic

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

func TestProcessDialsMasterOnIPv6Loopback(t *testing.T) {
	master, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("LEFT OUT: this machine has no IPv6")
	}
	defer master.Close()
	p := &Process{cfg: ProcessConfig{Addr: sparkmsg.Address{Host: "127.0.0.1", Port: 1}}}
	conn, err := p.dial(t.Context(), "tcp", master.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}
