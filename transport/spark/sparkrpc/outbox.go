package sparkrpc

import (
	"time"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// envelope is an outbound message with its addressing.
type envelope struct {
	seq      uint64
	endpoint string
	msg      sparkmsg.Message
	ask      *ask // nil for a one-way message
	size     int  // estimated bytes
	version  sparkmsg.WireVersion
}

// appendFrame appends the message as a request with the given ID, or as a one-way frame if id is 0. On error it
// returns dst unchanged.
func (m envelope) appendFrame(dst []byte, id int64, from, to *frame.Address) ([]byte, error) {
	typ := frame.RPCRequest
	if id == 0 {
		typ = frame.OneWayMessage
	}
	buf := frame.BeginRequest(dst, typ, id, frame.Request{Sender: from, Receiver: to, Endpoint: m.endpoint})
	buf, err := sparkmsg.Append(buf, m.msg, m.version)
	if err != nil {
		return dst, err
	}
	frame.EndRequest(buf, len(dst))
	return buf, nil
}

// reportEncodeError counts and logs a message that could not be encoded: a bug in the caller or an oversized payload.
func (e *Endpoint) reportEncodeError(m envelope, err error) {
	e.cfg.Metrics.dropped(DropEncode, 1)
	e.throttled("encode", m.msg.MessageName()).Error("failed to encode message, dropping it",
		"message", m.msg.MessageName(), "wire_version", m.version, "error", err)
}

// Send queues a one-way message in the peer's outbox and returns its sequence number, which increases with every Send
// and Ask on this Endpoint. It never blocks. msg is encoded when it is written and must not be modified.
func (e *Endpoint) Send(to frame.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.enqueueLocked(to, envelope{endpoint: endpoint, version: version, msg: msg})
}

// Ask queues a request like Send. The timeout starts now. done is called exactly once, and never from within Ask, Send
// or DropOutboxes. A response is delivered on the connection's reader goroutine, in order with the messages around it.
//
// A response with a nil error is a receipt: the peer has received every message queued since the previous ask.
func (e *Endpoint) Ask(
	to frame.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
	done func(sparkmsg.Message, error),
) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := e.newAskLocked(timeout, done)
	return e.enqueueLocked(to, envelope{endpoint: endpoint, version: version, msg: msg, ask: a})
}

func (e *Endpoint) enqueueLocked(to frame.Address, m envelope) uint64 {
	e.lastSeq++
	m.seq = e.lastSeq
	m.size = estimateSize(m.msg)
	if e.closed {
		e.failLaterLocked(ErrClosed, asksOf(m)...)
		e.cfg.Metrics.dropped(DropClosed, 1)
		return m.seq
	}
	p := e.peerLocked(to)
	e.recordWireVersionLocked(to, m.version)
	if m.ask != nil {
		m.ask.peer = p
		if int(p.pendingAsks.Add(1)) > e.limits.MaxAsks {
			e.failLaterLocked(ErrTooManyAsks, m.ask)
			return m.seq
		}
	}
	p.outbox = append(p.outbox, m)
	p.outboxBytes += m.size
	p.outboxHeap += m.heap()
	e.queuedHeap += m.heap()
	if len(p.outbox) > e.limits.MaxQueue || p.outboxBytes > e.limits.MaxQueueBytes {
		e.overflowLocked(p)
	} else {
		e.advanceLocked(p)
	}
	if e.queuedHeap > e.limits.MaxQueuedHeap {
		for _, other := range e.peers {
			if other.outboxHeap > p.outboxHeap {
				p = other
			}
		}
		e.overflowLocked(p)
	}
	return m.seq
}

// heap estimates the memory that a queued message holds by itself. Descriptions are shared with the state, and most
// other texts between the messages to all peers.
func (m envelope) heap() int {
	const envelopeHeap = 96
	if _, ok := m.msg.(*sparkmsg.ExecutorUpdated); ok {
		return envelopeHeap + m.size - baseSize
	}
	return envelopeHeap
}

// overflowLocked drops the outbox of a peer that is not reading its messages and closes its connection.
func (e *Endpoint) overflowLocked(p *peer) {
	messages, bytes := len(p.outbox), p.outboxBytes
	e.failLaterLocked(ErrDropped, e.dropLocked(p, DropOverflow)...)
	slow := p.writer
	if slow == nil {
		slow = p.activeConn()
	}
	closeSocket := slow != nil && !slow.closed.Swap(true) // from here on no message is written to it
	e.goLocked(func() {
		e.throttled("overflow", p.addr.String()).Error("outbox full, dropping it and closing the connection",
			"peer", p.addr, "messages", messages, "bytes", bytes)
		if closeSocket {
			_ = slow.sock.Close()
		}
	})
}

// DropOutboxes drops the queued messages of all peers and keeps their connections. A leader calls it on stepping down.
func (e *Endpoint) DropOutboxes() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failLaterLocked(ErrDropped, e.dropAllLocked(DropStepDown)...)
}

func (e *Endpoint) dropAllLocked(reason string) []*ask {
	var asks []*ask
	for _, p := range e.peers {
		asks = append(asks, e.dropLocked(p, reason)...)
		e.advanceLocked(p)
	}
	return asks
}

// dropLocked drops a peer's outbox and returns the asks in it. Messages that a writer holds stay for now; the writer
// notices the new epoch and drops them itself.
func (e *Endpoint) dropLocked(p *peer, reason string) []*ask {
	p.epoch.Add(1)
	if len(p.outbox) == 0 {
		return nil
	}
	e.markGapLocked(p)
	e.cfg.Metrics.dropped(reason, len(p.outbox)-p.held)
	return e.removeLocked(p, p.held, len(p.outbox))
}

// removeLocked deletes p.outbox[from:to], which must be a prefix or a suffix, and returns the asks in it.
func (e *Endpoint) removeLocked(p *peer, from, to int) []*ask {
	removed := p.outbox[from:to]
	asks := asksOf(removed...)
	for _, m := range removed {
		p.outboxBytes -= m.size
		p.outboxHeap -= m.heap()
		e.queuedHeap -= m.heap()
	}
	clear(removed)
	switch {
	case len(removed) == len(p.outbox):
		p.outbox = nil
	case from == 0:
		p.outbox = p.outbox[to:]
	default:
		p.outbox = p.outbox[:from]
	}
	return asks
}

func asksOf(messages ...envelope) []*ask {
	var asks []*ask
	for _, m := range messages {
		if m.ask != nil {
			asks = append(asks, m.ask)
		}
	}
	return asks
}

// Approximate encoded sizes in bytes, without the parts of unbounded length.
const (
	baseSize   = 1 << 10
	launchSize = 4 << 10
)

// estimateSize approximates the encoded size of a message without encoding it.
func estimateSize(msg sparkmsg.Message) int {
	if n := sparkmsg.PackedSize(msg); n > 0 {
		return baseSize + n
	}
	switch m := msg.(type) {
	case *sparkmsg.LaunchExecutor:
		if m.AppDesc != nil {
			return launchSize + commandSize(&m.AppDesc.Command)
		}
	case *sparkmsg.LaunchDriver:
		if m.DriverDesc != nil {
			return launchSize + len(m.DriverDesc.JarURL) + commandSize(&m.DriverDesc.Command)
		}
	case *sparkmsg.RegisterApplication:
		if m.AppDescription != nil {
			return launchSize + commandSize(&m.AppDescription.Command)
		}
	case *sparkmsg.ExecutorUpdated:
		if m.Message != nil {
			return baseSize + len(*m.Message)
		}
	case *sparkmsg.WorkerRemoved:
		return baseSize + len(m.Message)
	case *sparkmsg.ApplicationRemoved:
		return baseSize + len(m.Message)
	}
	return baseSize
}

func commandSize(c *sparkmsg.Command) int {
	n := len(c.MainClass)
	for _, list := range [][]string{c.Arguments, c.ClassPathEntries, c.LibraryPathEntries, c.JavaOpts} {
		for _, s := range list {
			n += len(s)
		}
	}
	for _, v := range c.Environment {
		n += len(v.Name) + len(v.Value)
	}
	return n
}
