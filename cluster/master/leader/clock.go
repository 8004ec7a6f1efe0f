package leader

import (
	"time"

	"raftmaster/cluster/internal/timers"
)

// termClock tells the time and holds the timers of one term.
type termClock struct {
	clock     Clock
	timers    timers.Queue
	electedAt time.Time
	// lead is how far the local clock is ahead of the previous leader's, or 0 if it is not.
	lead time.Duration
	// pausedAfter is the latest reading that scanner.detectPause does not take for a pause of the process.
	pausedAfter time.Time
}

func newTermClock(clock Clock, offset time.Duration) *termClock {
	return &termClock{clock: clock, electedAt: clock.Now(), lead: max(offset, 0)}
}

func (c *termClock) now() time.Time { return c.clock.Now() }

func (c *termClock) since(t time.Time) time.Duration { return c.now().Sub(t) }

func (c *termClock) sinceElection() time.Duration { return c.since(c.electedAt) }

// after runs fn when d has passed, unless the term ends first.
func (c *termClock) after(d time.Duration, fn func()) *timers.Timer {
	start := earlier(c.now(), c.pausedAfter) // The next Tick adds any pause, which must not count twice.
	return c.timers.Add(start.Add(d), fn)
}

// millisAgo returns the Unix time d ago, for comparison with timestamps that the previous leader wrote. It uses the
// slower of the two masters' clocks. After the replay of an old log the result is too early, which only causes harmless
// messages to be repeated.
func (c *termClock) millisAgo(d time.Duration) int64 { return c.now().Add(-c.lead - d).UnixMilli() }
