package eventloop

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// QueueBytes bounds the total wire size of queued messages. Decoded, they may take thirty times as much memory, so
	// the bytes of a message beyond ordinarySize count largeFactor times.
	QueueBytes   = 16 << 20
	ordinarySize = 8 << 10
	largeFactor  = 16
	// QueueLength bounds the number of queued messages.
	QueueLength = 4096
	// maxBatch is the number of messages after which the loop checks the timers again.
	maxBatch = 128
	// stuckChecks is the number of checks in a row that must find no progress before the loop counts as stuck.
	stuckChecks = 20
)

// ErrStopped is returned by Call when the loop has stopped.
var ErrStopped = errors.New("event loop stopped")

// Timers is the part of a state machine that the loop drives.
type Timers interface {
	// Tick runs the timers that are due.
	Tick()
	// NextDeadline returns when the next timer is due by the system clock, or false if no timer is set.
	NextDeadline() (time.Time, bool)
}

// Message is a message from a peer. Exactly one of Handle and Reject is called.
type Message struct {
	// Size is the length of the message on the wire, in bytes. It may be 0.
	Size int
	// Handle runs on the loop's goroutine.
	Handle func()
	// Reject runs, on any goroutine, if the loop stops before it handles the message. It may be nil.
	Reject func()
}

// weight returns the message's part of QueueBytes. The minimum enforces QueueLength, and the maximum lets an
// oversized message pass alone.
func (m Message) weight() int64 {
	size := m.Size + (largeFactor-1)*max(m.Size-ordinarySize, 0)
	return int64(min(max(size, QueueBytes/QueueLength), QueueBytes))
}

func (m Message) reject() {
	if m.Reject != nil {
		m.Reject()
	}
}

// Loop is an event loop. Its methods are safe for concurrent use. Work that is queued before Run waits for it.
type Loop struct {
	capacity *semaphore.Weighted
	wake     chan struct{}
	done     chan struct{}
	// stopping ends with the context of Run, even if the loop is stuck.
	stopping  context.Context
	beginStop context.CancelFunc

	progressed atomic.Bool // an event has run since Watch last checked
	stuck      atomic.Bool

	mu       sync.Mutex
	events   []func()
	messages []Message
	stopped  bool
}

// New returns a loop that is ready to Run.
func New() *Loop {
	l := &Loop{capacity: semaphore.NewWeighted(QueueBytes), wake: make(chan struct{}, 1), done: make(chan struct{})}
	l.stopping, l.beginStop = context.WithCancel(context.Background())
	return l
}

// Post queues an internal event and never blocks. After the loop has stopped, fn is dropped.
func (l *Loop) Post(fn func()) {
	l.enqueue(func() { l.events = append(l.events, fn) })
}

// Submit queues a message from a peer. It blocks while the queue is full.
func (l *Loop) Submit(m Message) {
	if err := l.capacity.Acquire(l.stopping, m.weight()); err != nil {
		m.reject()
		return
	}
	if !l.enqueue(func() { l.messages = append(l.messages, m) }) {
		l.capacity.Release(m.weight())
		m.reject()
	}
}

// enqueue runs add under the lock and wakes the loop. It returns false if the loop has stopped.
func (l *Loop) enqueue(add func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return false
	}
	add()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return true
}

// Call runs fn on the loop's goroutine and returns its result. It fails with ErrStopped, or with the context's error;
// in the latter case fn may still run later.
func Call[T any](ctx context.Context, l *Loop, fn func() T) (result T, err error) {
	out := make(chan T, 1)
	if !l.enqueue(func() { l.events = append(l.events, func() { out <- fn() }) }) {
		return result, ErrStopped
	}
	select {
	case result = <-out:
		return result, nil
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

// Run processes events, messages and timers until ctx is canceled. It then runs the events that are still queued and
// rejects the remaining messages. Run must be called once. When it has returned, the caller owns the state machine.
func (l *Loop) Run(ctx context.Context, timers Timers) {
	context.AfterFunc(ctx, l.beginStop)
	defer l.stop()
	idle := time.NewTimer(0)
	defer idle.Stop()
	for ctx.Err() == nil {
		l.runEvents()
		timers.Tick()
		if l.runMessages(ctx) > 0 {
			continue
		}
		idle.Stop()
		if at, ok := timers.NextDeadline(); ok {
			idle.Reset(time.Until(at))
		}
		select {
		case <-ctx.Done():
		case <-l.wake:
		case <-idle.C:
		}
	}
}

// Watch keeps Stuck up to date until ctx is canceled. The loop is stuck while a single callback has been running for
// longer than limit. A backlog does not count, however long it is. Neither does a pause of the whole process, because
// Watch counts its own checks instead of reading the clock.
func (l *Loop) Watch(ctx context.Context, limit time.Duration) {
	missed := 0
	for {
		if missed == 0 {
			l.Post(func() {}) // so that an idle loop makes progress too
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(limit / stuckChecks):
		}
		missed++
		if l.progressed.Swap(false) {
			missed = 0
		}
		l.stuck.Store(missed >= stuckChecks)
	}
}

// Stuck reports whether Watch has found that the loop stands still.
func (l *Loop) Stuck() bool { return l.stuck.Load() }

// Done returns a channel that is closed when Run returns.
func (l *Loop) Done() <-chan struct{} { return l.done }

// runEvents runs the events that are queued now. Those that arrive meanwhile wait for the next call, or a steady stream
// of them would keep the loop here.
func (l *Loop) runEvents() {
	l.mu.Lock()
	batch := l.events
	l.events = nil
	l.mu.Unlock()
	for _, fn := range batch {
		fn()
		l.progressed.Store(true)
	}
}

// runMessages handles up to maxBatch messages, and returns their number. Each comes after the events that were queued
// when its turn came, which include all that were posted before it arrived.
func (l *Loop) runMessages(ctx context.Context) int {
	for handled := range maxBatch {
		l.mu.Lock()
		if len(l.messages) == 0 || ctx.Err() != nil {
			l.mu.Unlock()
			return handled
		}
		m := l.messages[0]
		l.messages[0] = Message{}
		l.messages = l.messages[1:]
		l.mu.Unlock()

		l.runEvents()
		m.Handle()
		l.capacity.Release(m.weight())
	}
	return maxBatch
}

func (l *Loop) stop() {
	l.mu.Lock()
	l.stopped = true
	rest := l.messages
	l.messages = nil
	l.mu.Unlock()

	l.runEvents()
	for _, m := range rest {
		l.capacity.Release(m.weight())
		m.reject()
	}
	close(l.done)
}
