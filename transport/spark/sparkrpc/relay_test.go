package sparkrpc

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"sync"
	"testing"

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
			if !c.Relayed() || len(srv.Claimants(peer.self)) > 0 {
				t.Error("the relay counts as a connection of the peer")
			}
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
