package fsm

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A back-off never exceeds its maximum, even if the leader's clock is set back after it began.
func TestBackoffEndsWhenClockIsSetBack(t *testing.T) {
	const hour, now = 3_600_000, int64(10 * 3_600_000)
	for _, c := range []struct {
		name      string
		notBefore int64
		delay     int64
		app, job  bool
	}{
		{"none", 0, 0, false, false},
		{"over", now, 0, false, false},
		{"in effect", now + maxLoopDelayMillis, 0, true, true},
		{"began before the clock was set back", now + maxLoopDelayMillis + hour, 0, false, false},
		{"relaunch delay of two hours", now + hour, 2 * hour, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, d := &Application{NotBeforeMillis: c.notBefore}, &Driver{NotBeforeMillis: c.notBefore}
			assert.Equal(t, c.app, a.Paused(now), "application paused")
			assert.Equal(t, c.job, d.Hold(0, 0, c.delay, now) == HeldByBackoff, "driver held")
		})
	}
}
