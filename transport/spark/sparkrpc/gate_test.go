package sparkrpc

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

func bigPush(i int) sparkmsg.Message {
	return &sparkmsg.WorkerRemoved{ID: strconv.Itoa(i), Host: "h", Message: strings.Repeat("x", 8<<10)}
}

func TestClosedGateDropsOutboxButNotResponses(t *testing.T) {
	var open atomic.Bool
	s := serve(t, func(c *Config) { c.Gate = open.Load })
	p := dialScript(t, s.addr, workerAddr)
	p.register(s) // responses are not gated
	outcome := make(chan error, 1)
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "stale"})
	s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, testTimeout,
		func(_ sparkmsg.Message, err error) { outcome <- err })
	assert.ErrorIs(t, <-outcome, ErrDropped, "ask behind a closed gate")
	eventually(t, "an empty outbox", func() bool { return s.Queued(workerAddr) == 0 })
	assert.NotZero(t, s.Stats().Dropped["gate"], "dropped: %v", s.Stats().Dropped)
	open.Store(true)
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "fresh"})
	_, _, msg := p.nextMessage()
	assert.Equal(t, "fresh", msg.(*sparkmsg.KillDriver).DriverID)
	// The next response cannot be a receipt for the dropped messages.
	s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, testTimeout,
		func(_ sparkmsg.Message, err error) { outcome <- err })
	f, _, _ := p.nextMessage()
	p.answer(f.RequestID, true)
	assert.ErrorIs(t, <-outcome, ErrMoved, "ask after a dropped push")
	s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, testTimeout,
		func(_ sparkmsg.Message, err error) { outcome <- err })
	f, _, _ = p.nextMessage()
	p.answer(f.RequestID, true)
	assert.NoError(t, <-outcome, "second ask")
}

// An ask that is not a receipt still delivers its response, including a failure that Spark sends as an object.
func TestAskAfterDropStillDeliversResponse(t *testing.T) {
	var open atomic.Bool
	s := serve(t, func(c *Config) { c.Gate = open.Load })
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	type outcome struct {
		msg sparkmsg.Message
		err error
	}
	answered := func(answer sparkmsg.Message) outcome {
		open.Store(false)
		s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "stale"})
		eventually(t, "an empty outbox", func() bool { return s.Queued(workerAddr) == 0 })
		open.Store(true)
		out := make(chan outcome, 1)
		s.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, testTimeout,
			func(msg sparkmsg.Message, err error) { out <- outcome{msg, err} })
		f, _, _ := p.nextMessage()
		p.write(frame.Append(nil, frame.Frame{
			Type: frame.RPCResponse, RequestID: f.RequestID, Body: mustEncode(t, answer, sparkmsg.WireB),
		}))
		return <-out
	}
	for _, value := range []bool{true, false} {
		o := answered(&sparkmsg.Boolean{Value: value})
		b, ok := o.msg.(*sparkmsg.Boolean)
		require.True(t, ok, "got %#v, want a Boolean", o.msg)
		assert.Equal(t, value, b.Value)
		require.ErrorIs(t, o.err, ErrMoved)
		assert.NoError(t, AnswerOnly(o.err))
	}
	o := answered(&sparkmsg.RpcFailure{Message: "no such executor"})
	var remote *RemoteError
	require.ErrorAs(t, o.err, &remote, "a failure was delivered as %#v", o.msg)
	assert.Error(t, AnswerOnly(o.err), "a failure was delivered as %#v", o.msg)
}

// A dropped message must not fall within the range that Outbox reports, or a launch that was never written would count
// as received.
func TestOutboxRangeExcludesDroppedMessages(t *testing.T) {
	kill := func(id string) sparkmsg.Message { return &sparkmsg.KillDriver{DriverID: id} }
	var open atomic.Bool
	for name, drop := range map[string]func(*server) uint64{
		"gate": func(s *server) uint64 {
			open.Store(false)
			seq := s.Send(workerAddr, "Worker", sparkmsg.WireB, kill("lost"))
			eventually(t, "the push is dropped", func() bool { return s.Stats().Dropped["gate"] == 1 })
			open.Store(true)
			return seq
		},
		"encoding": func(s *server) uint64 {
			seq := s.Send(workerAddr, "Worker", sparkmsg.WireUnknown, kill("lost"))
			eventually(t, "the push is dropped", func() bool { return s.Stats().Dropped["encode"] == 1 })
			return seq
		},
	} {
		t.Run(name, func(t *testing.T) {
			open.Store(true)
			s := serve(t, func(c *Config) { c.Gate = open.Load })
			p := dialScript(t, s.addr, workerAddr)
			p.register(s)
			p.send("Master", heartbeat("w", workerAddr))
			eventually(t, "heartbeat", func() bool { return len(s.rec.received()) == 1 })
			s.rec.mu.Lock()
			conn := s.rec.conns[0]
			s.rec.mu.Unlock()
			before := s.Send(workerAddr, "Worker", sparkmsg.WireB, kill("before"))
			p.nextMessage()
			first, last := conn.Outbox()
			require.Equal(t, before, first)
			require.Equal(t, before, last)
			lost := drop(s)
			_, last = conn.Outbox()
			assert.Less(t, last, lost, "the range includes a message that was never written")
			after := s.Send(workerAddr, "Worker", sparkmsg.WireB, kill("after"))
			p.nextMessage()
			first, last = conn.Outbox()
			assert.Equal(t, after, first)
			assert.Equal(t, after, last)
		})
	}
}

// fillSocket sends to a peer that is not reading until its socket is full, and returns the number of messages sent. The
// outbox is then left with 50 messages.
func fillSocket(t *testing.T, s *server) int {
	t.Helper()
	// Fixed buffers keep the kernel from growing them later, which would let the writer continue.
	s.mu.Lock()
	sock := s.peers[workerAddr].activeConn().sock
	s.mu.Unlock()
	require.NoError(t, underlyingTCP(sock.base).SetWriteBuffer(32<<10))
	total := 0
	last, since := 0, time.Now()
	for {
		for s.Queued(workerAddr) < 50 {
			s.Send(workerAddr, "AppClient", sparkmsg.WireB, bigPush(total))
			total++
		}
		if out := total - s.Queued(workerAddr); out != last {
			last, since = out, time.Now()
		} else if time.Since(since) > 300*time.Millisecond && s.Queued(workerAddr) == 50 {
			return total
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestWriteResumesWhenPeerReadsAgain(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	for i := range fillSocket(t, s) {
		_, _, msg := p.nextMessage()
		require.Equal(t, strconv.Itoa(i), msg.(*sparkmsg.WorkerRemoved).ID, "message %d", i)
	}
}

// A full socket that becomes writable after the lease has expired must not carry another byte, even in the middle of a
// batch. LaunchDriver does not name its master, so a worker cannot reject a stale one (B-047).
func TestFullSocketIsNotWrittenAfterGateCloses(t *testing.T) {
	t.Parallel()
	for _, how := range []string{DropGate, DropStepDown} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			var open atomic.Bool
			open.Store(true)
			s := serve(t, func(c *Config) { c.Gate = open.Load })
			p := dialScript(t, s.addr, workerAddr)
			p.register(s)
			total := fillSocket(t, s)
			if how == DropGate {
				open.Store(false)
			} else {
				s.DropOutboxes()
			}
			received := make(chan int)
			go func() {
				n := 0
				for _, err := p.next(); err == nil; _, err = p.next() {
					n++
				}
				received <- n
			}()
			eventually(t, "an empty outbox", func() bool { return s.Queued(workerAddr) == 0 })
			s.CloseConn(workerAddr, "test")
			read := <-received
			dropped := int(s.Stats().Dropped[how])
			assert.GreaterOrEqual(t, read+dropped, total-1,
				"%d read, %d dropped: at most one partly written message may be unaccounted for", read, dropped)
			assert.LessOrEqual(t, read+dropped, total,
				"%d read, %d dropped: at most one partly written message may be unaccounted for", read, dropped)
			assert.GreaterOrEqual(t, dropped, 40, "only %d of about 50 queued messages were dropped", dropped)
		})
	}
}

func TestSlowPeerIsDisconnectedWithoutDelayingOthers(t *testing.T) {
	t.Parallel()
	s := serve(t, func(c *Config) { c.Limits.MaxQueue = 200 })
	slow := dialScript(t, s.addr, workerAddr)
	slow.register(s)
	healthyAddr := frame.Address{Host: "127.0.0.1", Port: 31002}
	healthy := dialScript(t, s.addr, healthyAddr)
	healthy.register(s)
	fillSocket(t, s)
	require.True(t, s.Attached(workerAddr), "the slow peer was disconnected before its outbox was full")
	for i := range 300 {
		s.Send(workerAddr, "AppClient", sparkmsg.WireB, bigPush(i))
		s.Send(healthyAddr, "AppClient", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: strconv.Itoa(i)})
		_, _, msg := healthy.nextMessage()
		require.Equal(t, strconv.Itoa(i), msg.(*sparkmsg.KillDriver).DriverID, "healthy peer")
		if i == 250 {
			slow.closedByServer()
		}
	}
	assert.NotZero(t, s.Stats().Dropped["overflow"], "dropped: %v", s.Stats().Dropped)
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) == 1 })
	assert.Equal(t, workerAddr, s.rec.closed()[0].peer)
}

func TestBytesBoundTheQueue(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.MaxQueueBytes = 64 << 10; c.Limits.DialMin = time.Hour })
	ln, addr := listen(t)
	closeQuietly(ln)
	for i := range 20 {
		s.Send(addr, "AppClient", sparkmsg.WireB, bigPush(i))
	}
	assert.NotZero(t, s.Stats().Dropped["overflow"], "20 messages of 8 KiB fit into 64 KiB")
}

func TestWriteDeadlineFreesTheWriter(t *testing.T) {
	s := serve(t, func(c *Config) { c.Limits.Write = 100 * time.Millisecond })
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	for i := 0; s.Attached(workerAddr); i++ {
		if s.Queued(workerAddr) < 100 {
			s.Send(workerAddr, "AppClient", sparkmsg.WireB, bigPush(i))
		} else {
			time.Sleep(time.Millisecond)
		}
	}
	eventually(t, "Closed", func() bool { return len(s.rec.closed()) > 0 })
}

// An outbox is dropped sooner if connections are refused than if dials fail in another way.
func TestUnreachablePeerIsGivenUp(t *testing.T) {
	for dialErr, giveUp := range map[error]time.Duration{
		syscall.ECONNREFUSED: 5 * time.Second,
		syscall.EHOSTUNREACH: 30 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			e := newEndpoint(t, Limits{DialMax: time.Second}, &recorder{})
			e.setDial(func(context.Context, string, string) (net.Conn, error) { return nil, dialErr })
			start := time.Now()
			outcome := make(chan error, 1)
			e.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "d"})
			e.Ask(workerAddr, VerifierEndpoint, sparkmsg.WireB, &sparkmsg.CheckExistence{Name: "Worker"}, time.Hour,
				func(_ sparkmsg.Message, err error) { outcome <- err })
			// The error includes the cause, which a user with a wrong address needs.
			err := <-outcome
			assert.ErrorIs(t, err, ErrDropped)
			assert.ErrorIs(t, err, dialErr)
			elapsed := time.Since(start)
			assert.GreaterOrEqual(t, elapsed, giveUp, "%v", dialErr)
			assert.LessOrEqual(t, elapsed, giveUp+time.Second, "%v", dialErr)
			st := e.Stats()
			assert.EqualValues(t, 2, st.Dropped[DropUnreachable])
			assert.GreaterOrEqual(t, st.Dials, uint64(2))
			assert.Zero(t, e.Queued(workerAddr))
		})
	}
}

// Many unreachable peers must not keep a reachable one from being dialed.
func TestDialsAreBounded(t *testing.T) {
	t.Parallel()
	const limit = 4
	var running, excess atomic.Int32
	ln, good := listen(t)
	s := serve(t, func(c *Config) {
		c.Limits.MaxDials, c.Limits.Dial = limit, 50*time.Millisecond
		c.Limits.DialMin, c.Limits.DialMax = time.Millisecond, time.Millisecond
	})
	plain := s.cfg.Dial
	s.cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if running.Add(1) > limit {
			excess.Add(1)
		}
		defer running.Add(-1)
		if addr == good.String() {
			return plain(ctx, network, addr)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for i := range 40 {
		s.Send(frame.Address{Host: "10.0.0.1", Port: int32(1000 + i)}, "Worker", sparkmsg.WireB,
			&sparkmsg.KillDriver{DriverID: "d"})
	}
	s.Send(good, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "good"})
	p := newScript(t, accept(t, ln), good)
	_, _, msg := p.nextMessage()
	assert.Equal(t, "good", msg.(*sparkmsg.KillDriver).DriverID)
	assert.Zero(t, excess.Load(), "dials exceeded the limit of %d", limit)
}

func TestUnconfirmedMessageIsDropped(t *testing.T) {
	result := make(chan bool)
	s := serve(t, func(c *Config) {
		c.Confirm = func() bool { return <-result }
		c.NeedsConfirmation = func(m sparkmsg.Message) bool { return m.MessageName() == "KillDriver" }
	})
	p := dialScript(t, s.addr, workerAddr)
	p.register(s)
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "stale"})
	result <- false
	eventually(t, "the drop", func() bool { return s.Stats().Dropped[DropGate] == 1 })

	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.ApplicationFinished{ID: "a"})
	_, _, msg := p.nextMessage()
	assert.Equal(t, "ApplicationFinished", msg.MessageName(),
		"got %#v, want the message that needs no confirmation", msg)
	s.Send(workerAddr, "Worker", sparkmsg.WireB, &sparkmsg.KillDriver{DriverID: "fresh"})
	result <- true
	_, _, msg = p.nextMessage()
	assert.Equal(t, "fresh", msg.(*sparkmsg.KillDriver).DriverID)
}

// When TCP gives up on a machine that has left the network, Linux reports the last ICMP error in place of a timeout.
func TestVanishedMachineIsNoProtocolError(t *testing.T) {
	for _, cause := range []error{syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH} {
		assert.True(t, isDisconnect(&net.OpError{Op: "read", Err: cause}), "%v", cause)
	}
}
