package sparkrpc

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// Cached heartbeats reach the Handler as decoded ones do: in order, with the right worker ID, and regardless of how the
// stream is split.
func TestRepeatedHeartbeatsAreDeliveredInOrder(t *testing.T) {
	s := serve(t, nil)
	var mu sync.Mutex
	var got []string
	s.rec.onSend = func(_ *Conn, in Inbound) {
		mu.Lock()
		defer mu.Unlock()
		switch m := in.Msg.(type) {
		case *sparkmsg.Heartbeat:
			got = append(got, fmt.Sprint(m.WorkerID, " ", in.WireVersions, " ", in.Endpoint, " ", *in.Sender))
		default:
			got = append(got, m.MessageName())
		}
	}
	p := dialScript(t, s.addr, workerAddr)
	p.version = sparkmsg.WireB
	beat := func(id string) []byte {
		return p.request(frame.OneWayMessage, 0, "Master", mustEncode(t, heartbeat(id, workerAddr), p.version))
	}
	other := p.request(frame.OneWayMessage, 0, "Master",
		mustEncode(t, &sparkmsg.UnregisterApplication{AppID: "x"}, p.version))
	one, two := beat("worker-1"), beat("worker-2")
	var want []string
	send := func(b []byte, names ...string) {
		p.write(b)
		want = append(want, names...)
	}
	entry := func(id string) string { return fmt.Sprint(id, " B Master ", workerAddr) }
	w1, w2 := entry("worker-1"), entry("worker-2")
	send(one, w1)
	send(one, w1)
	send(two, w2)
	send(one, w1)
	send(slices.Concat(one, one, other, one, two, two), w1, w1, "UnregisterApplication", w1, w2, w2)
	send(two[:len(two)-1])
	send(slices.Concat(two[len(two)-1:], one[:7]), w2)
	send(one[7:], w1)
	p.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	p.mustNext() // all earlier frames have been handled
	mu.Lock()
	defer mu.Unlock()
	assert.Equal(t, want, got)
}

// A frame that differs from the cached heartbeat in one byte must be decoded, which fails here.
func TestModifiedHeartbeatIsDecoded(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.version = sparkmsg.WireB
	one := p.request(frame.OneWayMessage, 0, "Master", mustEncode(t, heartbeat("worker-1", workerAddr), p.version))
	p.write(one)
	p.write(one)
	for _, at := range []int{len(one) - 1, len(one) / 2, 90} {
		bad := slices.Clone(one)
		bad[at] ^= 0x40
		p.write(bad)
	}
	p.ask(1, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
	p.mustNext()
	var refused uint64
	for _, n := range s.Stats().DecodeErrors {
		refused += n
	}
	assert.NotZero(t, refused, "no corrupt frame was rejected")
}

// The OnRepeat callback replaces the Handler for identical heartbeats until it returns false.
func TestOnRepeat(t *testing.T) {
	s := serve(t, nil)
	var mu sync.Mutex
	var handled []string
	var repeats int
	accepting := true
	onRepeat := func(time.Time) bool {
		mu.Lock()
		defer mu.Unlock()
		if accepting {
			repeats++
		}
		return accepting
	}
	s.rec.onSend = func(c *Conn, in Inbound) {
		mu.Lock()
		defer mu.Unlock()
		m := in.Msg.(*sparkmsg.Heartbeat)
		handled = append(handled, m.WorkerID)
		if m.WorkerID == "worker-1" {
			c.OnRepeat(m, onRepeat)
		}
	}
	p := dialScript(t, s.addr, workerAddr)
	p.version = sparkmsg.WireB
	id := int64(0)
	send := func(worker string) {
		t.Helper()
		p.write(p.request(frame.OneWayMessage, 0, "Master", mustEncode(t, heartbeat(worker, workerAddr), p.version)))
		id++
		p.ask(id, VerifierEndpoint, &sparkmsg.CheckExistence{Name: "Master"})
		p.mustNext()
	}
	expect := func(wantRepeats int, want ...string) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, wantRepeats, repeats)
		require.Equal(t, want, handled)
	}
	send("worker-1")
	expect(0, "worker-1")
	send("worker-1")
	send("worker-1")
	expect(2, "worker-1")
	send("worker-2") // has no callback
	send("worker-2")
	expect(2, "worker-1", "worker-2", "worker-2")
	send("worker-1")
	send("worker-1")
	expect(3, "worker-1", "worker-2", "worker-2", "worker-1")
	mu.Lock()
	accepting = false
	mu.Unlock()
	send("worker-1")
	expect(3, "worker-1", "worker-2", "worker-2", "worker-1", "worker-1")
}

// Message bodies are read into reused buffers, so a message that referred to its buffer would change.
func TestFramesAroundBufferSizesArriveIntact(t *testing.T) {
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	withID := func(id string) []byte {
		return p.request(frame.OneWayMessage, 0, "Master",
			mustEncode(t, &sparkmsg.UnregisterApplication{AppID: id}, p.version))
	}
	var want []string
	const header = 13
	for _, size := range []int{readBufferSize, smallFrame, smallFrame + header} {
		for offset := -1; offset <= 1; offset++ {
			id := strings.Repeat(string(rune('a'+len(want))), size+offset-len(withID("")))
			want = append(want, id)
			p.write(withID(id))
			eventually(t, "delivery", func() bool { return len(s.rec.received()) == len(want) })
		}
	}
	for i, in := range s.rec.received() {
		got := in.Msg.(*sparkmsg.UnregisterApplication).AppID
		assert.Equal(t, want[i], got, "message %d", i)
	}
}
