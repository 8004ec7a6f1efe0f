package sparkrpc

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// ask is an outbound request that awaits its outcome.
type ask struct {
	done     func(sparkmsg.Message, error)
	timer    *time.Timer
	finished atomic.Bool
	peer     *peer // nil for Conn.Ask

	// Guarded by Endpoint.mu.
	conn    *Conn // the connection that it was written on
	id      int64 // its request ID on conn
	moved   bool  // the response is not a receipt; see ErrMoved
	expired bool
}

// newRequestID returns a random positive ID, as Spark does. With 62 bits, collisions on a connection are negligible.
func newRequestID() int64 { return rand.Int64N(1<<62) + 1 }

// newAskLocked starts an ask's timeout. The lock keeps the timer from firing before the ask is fully set up.
func (e *Endpoint) newAskLocked(timeout time.Duration, done func(sparkmsg.Message, error)) *ask {
	a := &ask{done: done}
	a.timer = time.AfterFunc(timeout, func() {
		e.mu.Lock()
		a.unregisterLocked()
		a.expired = true
		e.mu.Unlock()
		a.finish(nil, ErrTimeout)
	})
	return a
}

// registerLocked records an ask that is about to be written, so that its response can be matched.
func (c *Conn) registerLocked(a *ask, id int64) {
	if a.expired {
		return
	}
	if c.asks == nil {
		c.asks = map[int64]*ask{}
	}
	c.asks[id] = a
	a.conn = c
	a.id = id
}

func (a *ask) unregisterLocked() {
	if a.conn != nil {
		delete(a.conn.asks, a.id)
		a.conn = nil
	}
}

// finish reports the outcome. Only the first call has an effect.
func (a *ask) finish(msg sparkmsg.Message, err error) {
	if a.finished.Swap(true) {
		return
	}
	a.timer.Stop()
	if a.peer != nil {
		a.peer.pendingAsks.Add(-1)
	}
	a.done(msg, err)
}

func failAll(asks []*ask, err error) {
	for _, a := range asks {
		a.finish(nil, err)
	}
}

// failLaterLocked fails asks on a new goroutine, so that no callback runs under the lock or inside its caller's call.
func (e *Endpoint) failLaterLocked(err error, asks ...*ask) {
	if len(asks) > 0 {
		e.goLocked(func() { failAll(asks, err) })
	}
}
