package sparkrpc

import (
	"encoding/binary"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

const floodIP, honestIP = "192.0.2.1", "192.0.2.2"

type connFrom struct {
	net.Conn
	ip string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 1} }

// pipeFrom is like pipeScript for a connection from the given IP address.
func pipeFrom(t *testing.T, e *Endpoint, ip string) *script {
	ours, theirs := net.Pipe()
	go e.ServeConn(connFrom{ours, ip})
	return newScript(t, theirs, frame.Address{Host: ip, Port: 1})
}

func TestUnfinishedFramesOfOneAddressDoNotFailAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{}
		const frames, size = 16, 64 << 10
		e := newEndpoint(t, Limits{MaxPartialBytes: frames * size}, rec)
		honest := pipeFrom(t, e, honestIP)
		msg := honest.request(frame.OneWayMessage, 0, "Master", mustEncode(t, largeMessage(), sparkmsg.WireB))
		honest.write(msg[:smallFrame]) // the oldest unfinished frame
		for range frames + 2 {
			p := pipeFrom(t, e, floodIP)
			head := append(binary.BigEndian.AppendUint64(nil, 1<<20), 9, 0, 0x0F, 0xFF, 0xF3)
			_, _ = p.nc.Write(append(head, make([]byte, size+smallFrame-len(head))...)) // may be closed meanwhile
			synctest.Wait()
		}
		honest.write(msg[smallFrame:])
		synctest.Wait()
		assert.Len(t, rec.received(), 1, "messages delivered")
	})
}

func TestLargeMessagesOfOneAddressDoNotDelayAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		rec := &recorder{onSend: func(*Conn, Inbound) { <-unblock }}
		e := newEndpoint(t, Limits{MaxDecodingBytes: 200 << 10, MaxPartialBytes: 500 << 10}, rec)
		for range 20 {
			pipeFrom(t, e, floodIP).send("Master", largeMessage())
			synctest.Wait()
		}
		pipeFrom(t, e, honestIP).send("Master", largeMessage())
		synctest.Wait()
		got := rec.received()
		require.Len(t, got, 2)
		assert.Equal(t, honestIP, got[1].Sender.Host)
		assert.LessOrEqual(t, 21-len(rec.closed()), 11, "connections that hold a frame of 60 kB; the limit is 500 KiB")
	})
}

func TestUnregisteredConnectionsGiveWayToAnotherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{onSend: func(c *Conn, _ Inbound) {
			if c.ID() == 1 {
				c.SetTrusted()
			}
		}}
		e := newEndpoint(t, Limits{MaxConns: 4}, rec)
		for _, ip := range []string{floodIP, floodIP, floodIP, floodIP, honestIP} {
			pipeFrom(t, e, ip).send("Master", heartbeat("w", workerAddr))
			synctest.Wait()
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		require.Len(t, e.conns, 4)
		assert.Nil(t, e.conns[2], "the oldest connection that is not trusted is still open")
	})
}

func TestUnreadResponsesHaveABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := &recorder{}
		e := newEndpoint(t, Limits{MaxPartialBytes: 4 << 10}, rec)
		check := &sparkmsg.CheckExistence{Name: "Master"}
		honest, flood := pipeFrom(t, e, honestIP), pipeFrom(t, e, floodIP)
		honest.ask(1, VerifierEndpoint, check)
		request := flood.request(frame.RPCRequest, 1, VerifierEndpoint, mustEncode(t, check, sparkmsg.WireB))
		var err error
		for i := 0; i < 1000 && err == nil; i++ {
			_, err = flood.nc.Write(request)
		}
		assert.Error(t, err, "a connection with 1,000 unread responses is still open")
		honest.mustNext()
	})
}

func TestLargestOutboxIsDroppedAtTheTotalLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, Limits{MaxQueuedHeap: 100 << 10}, &recorder{})
		update := &sparkmsg.ExecutorUpdated{Message: new(strings.Repeat("x", 8<<10))}
		queue := func(ip string, n int) frame.Address {
			pipeFrom(t, e, ip).send("Master", heartbeat("w", workerAddr)) // and never reads
			synctest.Wait()
			to := frame.Address{Host: ip, Port: 1}
			for range n {
				e.Send(to, "AppClient", sparkmsg.WireB, update)
			}
			synctest.Wait()
			return to
		}
		flood := queue(floodIP, 10)
		honest := queue(honestIP, 4)
		assert.Zero(t, e.Queued(flood))
		assert.Equal(t, 4, e.Queued(honest))
	})
}
