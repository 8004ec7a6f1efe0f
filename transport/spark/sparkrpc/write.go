package sparkrpc

import (
	"errors"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// A batch is written once it reaches either limit.
const (
	maxBatchBytes    = 64 << 10
	maxBatchMessages = 128
)

// batch is the head of an outbox, encoded for one write.
type batch struct {
	items []batchItem
	buf   []byte
	ends  []int // the end offset of each frame in buf
}

type batchItem struct {
	envelope
	start, end int   // the frame's offsets in buf; equal if the message was skipped
	requestID  int64 // 0 for a one-way message
	err        error // the encoding error, if any
}

func (it *batchItem) encoded() bool { return it.end > it.start }

var batches = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) release() {
	clear(b.items)
	b.items = b.items[:0]
	b.buf = b.buf[:0]
	b.ends = b.ends[:0]
	if cap(b.buf) <= 4*maxBatchBytes {
		batches.Put(b)
	}
}

// startWriterLocked starts the connection's writer goroutine if there is data to write and none is running.
func (c *Conn) startWriterLocked() {
	if !c.writing && !c.e.closed && (len(c.direct) > 0 || c.canWriteOutboxLocked()) {
		c.writing = true
		c.e.wg.Go(func() {
			for c.writeNext() {
			}
		})
	}
}

func (c *Conn) canWriteOutboxLocked() bool {
	p := c.peer
	return p != nil && p.writer == nil && len(p.outbox) > 0 && p.activeConn() == c
}

// writeNext writes the pending direct frames or else one batch from the outbox. It returns false if there is neither.
func (c *Conn) writeNext() bool {
	c.e.mu.Lock()
	direct := c.direct
	c.direct = nil
	switch {
	case len(direct) > 0:
		c.e.mu.Unlock()
		c.writeDirect(direct)
		c.unsent.Shrink(len(direct))
	case c.canWriteOutboxLocked():
		p, b := c.peer, batches.Get().(*batch)
		defer b.release()
		p.writer = c
		p.held = min(len(p.outbox), maxBatchMessages)
		for _, m := range p.outbox[:p.held] {
			b.items = append(b.items, batchItem{envelope: m})
		}
		epoch := p.epoch.Load()
		c.e.mu.Unlock()
		c.writeBatch(b, p, epoch)
	default:
		c.writing = false
		c.e.mu.Unlock()
		return false
	}
	return true
}

func (c *Conn) writeDirect(buf []byte) {
	for chunk := range slices.Chunk(buf, maxBatchBytes) {
		err := c.sock.SetWriteDeadline(time.Now().Add(c.e.limits.Write))
		if err == nil {
			_, err = c.sock.Write(chunk)
		}
		if err != nil {
			c.closeAfter(err)
			return
		}
	}
}

// writeBatch encodes and writes the messages that c holds, unless the gate closes or the outbox is dropped first.
func (c *Conn) writeBatch(b *batch, p *peer, epoch uint64) {
	e := c.e
	c.encodeBatch(b, p)
	confirmed := e.confirm(b)
	e.mu.Lock()
	c.beforeWriteLocked(b, p)
	e.mu.Unlock()

	n, err := 0, c.sock.SetWriteDeadline(time.Now().Add(e.limits.Write))
	if err == nil {
		n, err = c.sock.writeGated(b.buf, b.ends, func() bool {
			return confirmed && p.epoch.Load() == epoch && e.cfg.Gate()
		})
	}
	gateClosed := errors.Is(err, errGateClosed)
	if err != nil && (!gateClosed || errors.Is(err, errCutOff)) {
		c.closeAfter(err)
	}

	e.mu.Lock()
	done := c.afterWriteLocked(b, p, n)
	switch {
	case p.epoch.Load() != epoch:
		e.dropHeldLocked(p)
	case gateClosed:
		p.held = 0
		e.failLaterLocked(ErrDropped, e.dropLocked(p, DropGate)...)
	}
	p.writer, p.held = nil, 0
	e.advanceLocked(p)
	e.mu.Unlock()

	for _, it := range b.items[:done] {
		if it.err != nil {
			e.reportEncodeError(it.envelope, it.err)
			failAll(asksOf(it.envelope), it.err)
		}
	}
}

// confirm calls Config.Confirm if the batch needs it, and reports whether the batch may be written.
func (e *Endpoint) confirm(b *batch) bool {
	needs := func(it batchItem) bool { return e.cfg.NeedsConfirmation(it.msg) }
	return e.cfg.Confirm == nil || !slices.ContainsFunc(b.items, needs) || e.cfg.Confirm()
}

// encodeBatch encodes items until the batch is full and cuts off the rest. It skips asks that have timed out.
func (c *Conn) encodeBatch(b *batch, p *peer) {
	for i := range b.items {
		if len(b.buf) >= maxBatchBytes {
			b.items = slices.Delete(b.items, i, len(b.items))
			return
		}
		it := &b.items[i]
		if it.ask != nil {
			if it.ask.finished.Load() {
				continue
			}
			it.requestID = newRequestID()
		}
		it.start = len(b.buf)
		// A large packed description is decoded for this, so it waits like an inbound message.
		packed := int64(sparkmsg.PackedSize(it.msg))
		limited := packed > maxBatchBytes && c.e.decoding.Acquire(c.e.ctx, "", packed)
		b.buf, it.err = it.appendFrame(b.buf, it.requestID, &c.e.cfg.Self, &p.addr)
		if limited {
			c.e.decoding.Release("", packed)
		}
		it.end = len(b.buf)
		if it.encoded() {
			b.ends = append(b.ends, it.end)
		}
	}
}

// beforeWriteLocked registers the batch's asks and extends the Outbox range as if the write had succeeded, because a
// response can arrive before the write returns. afterWriteLocked undoes this for messages that were not written.
func (c *Conn) beforeWriteLocked(b *batch, p *peer) {
	receipt := p.receipt
	for _, it := range b.items {
		switch {
		case it.err != nil:
			receipt.invalid = true
			p.lastConn = nil
		case it.encoded():
			moved := receipt.Record(c.id, it.ask != nil)
			if it.ask != nil {
				it.ask.moved = moved
				c.registerLocked(it.ask, it.requestID)
			}
			if p.lastConn != c || c.firstSeq == 0 {
				p.lastConn = c
				c.firstSeq = it.seq
			}
			c.lastSeq = it.seq
		}
	}
}

// afterWriteLocked removes from the outbox the messages that a write of n bytes consumed, and returns their number. A
// partly written message counts as consumed, so it is never sent twice.
func (c *Conn) afterWriteLocked(b *batch, p *peer, n int) (done int) {
	e := c.e
	for _, it := range b.items {
		if it.encoded() {
			if it.start >= n {
				break
			}
			p.receipt.Record(c.id, it.ask != nil)
		} else if it.err != nil {
			e.invalidateReceiptLocked(p)
		}
		done++
	}
	for i, it := range b.items {
		if a := it.ask; a != nil && a.conn == c && (i >= done || c.detached) {
			a.unregisterLocked()
			if i < done {
				e.failLaterLocked(ErrConnClosed, a) // registered after detach failed the pending asks
			}
		}
	}
	if c.detached && p.receipt.Uses(c.id) {
		e.invalidateReceiptLocked(p)
	}
	if done < len(b.items) {
		c.lastSeq = min(c.lastSeq, b.items[done].seq-1)
		if c.lastSeq < c.firstSeq {
			c.firstSeq, c.lastSeq = 0, 0
		}
	}
	e.removeLocked(p, 0, done)
	p.held -= done
	return done
}

// dropHeldLocked drops the unwritten messages that a writer held while the rest of the outbox was dropped.
func (e *Endpoint) dropHeldLocked(p *peer) {
	if p.held > 0 {
		e.markGapLocked(p)
		e.cfg.Metrics.dropped(DropStepDown, p.held)
		e.failLaterLocked(ErrDropped, e.removeLocked(p, 0, p.held)...)
	}
}
