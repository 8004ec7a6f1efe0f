package sparkrpc

import (
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// BenchmarkHeartbeat measures a heartbeat from the socket to the Handler. The design load is 10,000 workers at one
// heartbeat every 15 s, or 667 per second.
func BenchmarkHeartbeat(b *testing.B) {
	s := serve(b, nil)
	var got atomic.Int64
	s.rec.onSend = func(*Conn, Inbound) { got.Add(1) }
	p := dialScript(b, s.addr, workerAddr)
	p.version = sparkmsg.WireE
	frame := p.request(frame.OneWayMessage, 0, "Master",
		mustEncode(b, heartbeat("worker-20200101000000-127.0.0.1-31001", workerAddr), p.version))
	b.ReportAllocs()
	sent := int64(0)
	for b.Loop() {
		p.write(frame)
		sent++
	}
	for got.Load() < sent {
		time.Sleep(time.Millisecond)
	}
}

// BenchmarkPush measures a message from Send to the socket.
func BenchmarkPush(b *testing.B) {
	s := serve(b, nil)
	p := dialScript(b, s.addr, workerAddr)
	p.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	p.mustNext()
	require.NoError(b, p.nc.SetReadDeadline(time.Time{}))
	drain(p.nc)
	b.ReportAllocs()
	for b.Loop() {
		s.Send(workerAddr, "Worker", sparkmsg.WireE, &sparkmsg.KillExecutor{
			MasterURL: "spark://m:7077", AppID: "app-20200101000000-0001", ExecID: 1,
		})
		for s.Queued(workerAddr) > 1000 {
			time.Sleep(10 * time.Microsecond)
		}
	}
	for s.Queued(workerAddr) > 0 {
		time.Sleep(time.Millisecond)
	}
}

// An idle connection costs a goroutine stack and a read buffer. A leader holds 10,000 of them and more.
func TestIdleConnectionsAreSmall(t *testing.T) {
	const n, limit = 500, 24 << 10
	s := serve(t, nil)
	used := func() uint64 {
		runtime.GC()
		runtime.GC() // stacks shrink and pools are emptied in the second cycle
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc + m.StackInuse
	}
	p := &script{t: t, version: sparkmsg.WireB}
	before := used()
	conns := make([]net.Conn, n) // the client sockets are included in the measurement
	for i := range conns {
		nc, err := net.Dial("tcp", s.addr)
		require.NoError(t, err)
		defer closeQuietly(nc)
		p.self = frame.Address{Host: "127.0.0.1", Port: int32(40000 + i)}
		_, err = nc.Write(p.request(frame.OneWayMessage, 0, "Master", mustEncode(t, heartbeat("w", p.self), p.version)))
		require.NoError(t, err)
		conns[i] = nc
	}
	eventually(t, "heartbeats", func() bool { return len(s.rec.received()) == n })
	s.rec.mu.Lock()
	s.rec.oneWay, s.rec.conns = nil, nil
	s.rec.mu.Unlock()
	after := used()
	per := (int64(after) - int64(before)) / n
	t.Logf("%d bytes for each idle connection", per)
	assert.LessOrEqual(t, per, int64(limit), "bytes for each connection")
}
