package sparkrpc

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// No input makes a relay panic, outlive its connection or stand in for the peer.
func FuzzServeRelay(f *testing.F) {
	peer := &script{self: frame.Address{Host: "127.0.0.1", Port: 21001}}
	content := mustEncode(f, heartbeat("w", peer.self), sparkmsg.WireB)
	for _, typ := range []frame.Type{frame.OneWayMessage, frame.RPCRequest} {
		for _, versions := range []uint32{0, uint32(sparkmsg.SetOf(sparkmsg.WireB)), math.MaxUint32} {
			f.Add(append(binary.BigEndian.AppendUint32(nil, versions), peer.request(typ, 1, "Master", content)...))
		}
	}
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		srv := serve(t, nil)
		srv.rec.onSend = func(c *Conn, _ Inbound) {
			assert.True(t, c.Relayed(), "the relay counts as a connection of the peer")
			assert.Empty(t, srv.Claimants(peer.self))
		}
		client, server := net.Pipe()
		var wg sync.WaitGroup
		wg.Go(func() { srv.ServeRelay(server, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}) })
		wg.Go(func() { _, _ = io.Copy(io.Discard, client) })
		_, _ = client.Write(data) // It fails if the endpoint has rejected the input.
		closeQuietly(client)
		wg.Wait()
	})
}

// If a relay breaks, a request that changes nothing is relayed again. Any other may have had its effect.
func TestBrokenRelayIsRepeatedOnlyIfSafe(t *testing.T) {
	for want, msg := range map[frame.Type]sparkmsg.Message{
		frame.RPCResponse: &sparkmsg.RequestDriverStatus{DriverID: "d"},
		frame.RPCFailure:  &sparkmsg.RequestKillDriver{DriverID: "d"},
	} {
		var replaced atomic.Bool
		srv := serve(t, func(cfg *Config) {
			cfg.Relay = func(*Conn, Inbound) bool { return true }
			cfg.DialRelay = func(context.Context, string) net.Conn {
				if replaced.Swap(true) {
					return nil // this endpoint responds
				}
				near, far := net.Pipe()
				closeQuietly(far)
				return near
			}
		})
		peer := dialScript(t, srv.addr, frame.Address{Host: "127.0.0.1", Port: 21001})
		peer.ask(1, "Master", msg)
		f, err := peer.next()
		require.NoError(t, err, msg.MessageName())
		assert.Equal(t, want, f.Type, msg.MessageName())
	}
}
