package eventloop

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/internal/timers"
)

type machine struct{ timers.Queue }

func (m *machine) NextDeadline() (time.Time, bool) { return m.Next() }

func (m *machine) Tick() { m.Run(time.Now()) }

func TestEventsRunBeforeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		var order []string
		record := func(s string) func() { return func() { order = append(order, s) } }
		l.Submit(Message{Handle: func() { record("message 1")(); l.Post(record("event 3")) }})
		l.Submit(Message{Handle: record("message 2")})
		l.Post(func() { record("event 1")(); l.Post(record("event 2")) })
		go l.Run(t.Context(), &machine{})
		synctest.Wait()
		assert.Equal(t, []string{"event 1", "event 2", "message 1", "event 3", "message 2"}, order, "order")
	})
}

func TestTimerFiresAtDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m, start := New(), &machine{}, time.Now()
		go l.Run(t.Context(), m)
		fired := make(chan time.Duration)
		l.Submit(Message{Handle: func() { m.Add(start.Add(time.Minute), func() { fired <- time.Since(start) }) }})
		assert.Equal(t, time.Minute, <-fired)
	})
}

func TestMessagesDoNotStarveTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := New(), &machine{}
		handled, firedAfter := 0, 0
		l.Submit(Message{Handle: func() { m.Add(time.Now(), func() { firedAfter = handled }) }})
		for range 3 * maxBatch {
			l.Submit(Message{Handle: func() { handled++ }})
		}
		go l.Run(t.Context(), m)
		synctest.Wait()
		assert.Equal(t, 3*maxBatch, handled)
		assert.NotZero(t, firedAfter)
		assert.LessOrEqual(t, firedAfter, maxBatch)
	})
}

// Another event is always queued, as when clients submit faster than the loop can work.
func TestEventsStarveNeitherMessagesNorTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flood = 100
		l, m := New(), &machine{}
		events, handledAfter, firedAfter := 0, flood, flood
		var event func()
		event = func() {
			events++
			if events < flood {
				l.Post(event)
			}
		}
		l.Post(event)
		l.Submit(Message{Handle: func() { handledAfter = events }})
		m.Add(time.Now(), func() { firedAfter = events })
		go l.Run(t.Context(), m)
		synctest.Wait()
		assert.Equal(t, 1, firedAfter, "events before the timer")
		assert.Equal(t, 2, handledAfter, "events before the message")
		assert.Equal(t, flood, events, "events")
	})
}

// busyMachine has an event queued after each Tick, as when a pass of the scheduler takes longer than a commit.
type busyMachine struct {
	machine
	loop          *Loop
	ticks, events int
}

func (m *busyMachine) Tick() {
	m.ticks++
	if m.ticks < 100 {
		m.loop.Post(func() { m.events++ })
	}
}

func TestSlowTicksDoNotStarveMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		m := &busyMachine{loop: l}
		var ticks, events int
		l.Submit(Message{Handle: func() { ticks, events = m.ticks, m.events }})
		go l.Run(t.Context(), m)
		synctest.Wait()
		assert.Equal(t, 1, ticks, "ticks before the message")
		assert.Equal(t, 1, events, "events before the message")
	})
}

func TestSubmitBlocksWhileQueueIsFull(t *testing.T) {
	for name, tc := range map[string]struct{ size, fit int }{
		"small":     {0, QueueLength},
		"large":     {QueueBytes / 4 / largeFactor, 4},
		"oversized": {2 * QueueBytes, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New()
				queued, handled := 0, 0
				go func() {
					for range 3 * tc.fit {
						l.Submit(Message{Size: tc.size, Handle: func() { handled++ }})
						queued++
					}
				}()
				synctest.Wait()
				assert.Equal(t, tc.fit, queued)
				go l.Run(t.Context(), &machine{})
				synctest.Wait()
				assert.Equal(t, 3*tc.fit, handled)
			})
		})
	}
}

func TestStopRejectsMessagesAndRunsEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		var rejected atomic.Int64
		m := Message{Size: QueueBytes / 2, Handle: func() { t.Error("message handled after stop") },
			Reject: func() { rejected.Add(1) }}
		for range 5 { // Two are queued and three block.
			go l.Submit(m)
		}
		ran := false
		l.Post(func() { ran = true })
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		l.Run(ctx, &machine{})
		<-l.Done()
		l.Submit(m)
		l.Submit(Message{}) // Reject is optional.
		l.Post(func() { t.Error("event ran after stop") })
		synctest.Wait()
		require.True(t, ran, "the queued event did not run")
		assert.EqualValues(t, 6, rejected.Load())
	})
}

func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		answer := func() int { return 42 }
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := Call(short, l, answer)
		assert.ErrorIs(t, err, context.DeadlineExceeded, "before Run")
		ctx, stop := context.WithCancel(t.Context())
		go l.Run(ctx, &machine{})
		got, err := Call(t.Context(), l, answer)
		require.NoError(t, err)
		assert.Equal(t, 42, got, "Call")
		stop()
		<-l.Done()
		_, err = Call(t.Context(), l, answer)
		assert.ErrorIs(t, err, ErrStopped, "after stop")
	})
}

func TestOnlyALoopThatStandsStillIsStuck(t *testing.T) {
	const limit = 5 * time.Second
	synctest.Test(t, func(t *testing.T) {
		l := New()
		go l.Run(t.Context(), &machine{})
		go l.Watch(t.Context(), limit)
		work := func() { time.Sleep(limit * 8 / 10) }
		for range 10 {
			l.Post(work)
			l.Submit(Message{Handle: work})
		}
		for i := range 1000 { // a backlog of events, one of messages, and then nothing
			time.Sleep(limit / 40)
			require.False(t, l.Stuck(), "stuck at check %d", i)
		}

		release := make(chan struct{})
		l.Submit(Message{Handle: func() { <-release }})
		time.Sleep(limit * 12 / 10)
		require.True(t, l.Stuck(), "stuck while a callback blocks")
		close(release)
		time.Sleep(limit / 10)
		require.False(t, l.Stuck(), "stuck after the callback has returned")
	})
}

// A shutdown waits for the readers of the connections.
func TestStuckLoopReleasesSendersWhenCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go l.Run(ctx, &machine{})
		l.Submit(Message{Size: QueueBytes, Handle: func() { <-t.Context().Done() }})
		rejected := false
		l.Submit(Message{Reject: func() { rejected = true }})
		require.True(t, rejected, "the message is rejected")
	})
}
