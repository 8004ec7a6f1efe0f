package sparkrpc

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"raftmaster/transport/frame"
	"raftmaster/transport/sparkmsg"
)

// Drivers send no heartbeats.
func TestAConnectionIsIdleBehindAnyMessage(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	for id := range int64(20) {
		p.ask(id, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
		p.mustNext()
		eventually(t, "the connection has no reader", func() bool { return s.idling() == 1 })
	}
}

func TestAFullSocketIsWrittenOnWhenThePeerReadsAgain(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	for range 2 {
		for i := range stuck(t, s) {
			if _, _, msg := p.nextMessage(); msg.(*sparkmsg.WorkerRemoved).ID != strconv.Itoa(i) {
				t.Fatalf("message %d is %s", i, msg.(*sparkmsg.WorkerRemoved).ID)
			}
		}
	}
}

// A read that fills the buffer says nothing of what is left, and no event follows for it. Buffers are used again, so that a
// message that still referred to its own would change.
func TestFramesAroundTheSizeOfTheBufferArriveWhole(t *testing.T) {
	b := serveBeats(t, nil)
	p, beat := b.idlePeer(t, 0)
	named := func(id string) []byte {
		return p.request(frame.OneWayMessage, 0, "Master", mustEncode(t, &sparkmsg.UnregisterApplication{AppID: id}, p.fam))
	}
	var want []string
	for _, before := range [][]byte{nil, beat} {
		for _, size := range []int{readBufferSize, readBufferSize + oneWayHead, 2 * readBufferSize} {
			for off := -1; off <= 1; off++ {
				id := strings.Repeat(fmt.Sprintf("%c", 'a'+len(want)), size+off-len(before)-len(named("")))
				want = append(want, id)
				p.write(slices.Concat(before, named(id)))
				eventually(t, "it is handled", func() bool { return len(b.rec.received()) == 1+len(want) && b.idling() == 1 })
			}
		}
	}
	for i, in := range b.rec.received()[1:] {
		if got := in.Msg.(*sparkmsg.UnregisterApplication).AppID; got != want[i] {
			t.Errorf("message %d has %d bytes %.8q, want %d bytes %.8q", i, len(got), got, len(want[i]), want[i])
		}
	}
}

// Handlers that block hold up no other connection; what came for their own meanwhile, its end too, is read afterwards.
func TestBlockedHandlersHoldUpOnlyTheirOwnConnections(t *testing.T) {
	const peers = 50
	s := serve(t, nil)
	var all []*script
	for n := range peers {
		p := dialScript(t, s.addr, frame.Address{Host: workerAddr.Host, Port: int32(10000 + n)})
		p.write(other(p))
		all = append(all, p)
	}
	eventually(t, "all are idle", func() bool { return s.idling() == peers })
	var handled atomic.Int64
	open := make(chan struct{})
	s.rec.mu.Lock()
	s.rec.onSend = func(*Conn, Inbound) {
		handled.Add(1)
		select {
		case <-open:
		case <-t.Context().Done():
		}
	}
	s.rec.mu.Unlock()
	for _, p := range all {
		p.write(other(p))
	}
	eventually(t, "all Handlers run", func() bool { return handled.Load() == peers })
	for _, p := range all {
		p.write(bytes.Repeat(other(p), 2))
		closeQuietly(p.nc)
	}
	late := dialScript(t, s.addr, workerAddr)
	late.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	late.mustNext()
	if n := handled.Load(); n != peers {
		t.Errorf("%d messages overtook the one before", n-peers)
	}
	close(open)
	eventually(t, "all ends are reported", func() bool { return len(s.rec.closed()) == peers })
	if n := handled.Load(); n != 3*peers {
		t.Errorf("%d messages were handled, want %d", n, 3*peers)
	}
}
