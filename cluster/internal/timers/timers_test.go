package timers

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTimersRunByDeadlineThenCreationOrder(t *testing.T) {
	var q Queue
	var ran []string
	base := time.Unix(1000, 0)
	note := func(s string) func() { return func() { ran = append(ran, s) } }
	q.Add(base.Add(2*time.Second), note("c"))
	q.Add(base.Add(time.Second), note("a"))
	q.Add(base.Add(time.Second), note("b"))
	q.Add(base.Add(time.Second), note("stopped")).Stop()
	q.Add(base.Add(3*time.Second), note("later"))
	q.Add(base.Add(time.Second), func() { q.Add(base.Add(time.Second), note("added meanwhile")) })
	q.Run(base)
	require.Empty(t, ran, "ran too early")
	q.Run(base.Add(2 * time.Second))
	assert.Equal(t, []string{"a", "b", "added meanwhile", "c"}, ran)
	at, ok := q.Next()
	require.True(t, ok, "no timer is next")
	assert.WithinDuration(t, base.Add(3*time.Second), at, 0)
}

func TestShiftPostponesTimers(t *testing.T) {
	var q Queue
	ran := 0
	base := time.Unix(1000, 0)
	q.Add(base, func() { ran++ })
	q.Shift(time.Minute)
	q.Run(base.Add(59 * time.Second))
	assert.Zero(t, ran, "timer ran before its shifted deadline")
	q.Run(base.Add(time.Minute))
	assert.Equal(t, 1, ran, "timer did not run at its shifted deadline")
}

func TestStoppedAndClearedTimersNeverRun(t *testing.T) {
	var q Queue
	var none *Timer
	none.Stop()
	base := time.Unix(1000, 0)
	stopped := q.Add(base, func() { t.Error("a stopped timer ran") })
	stopped.Stop()
	stopped.Stop()
	assert.Zero(t, q.Len())
	assert.Equal(t, 1, q.Held())
	at, ok := q.Next()
	require.False(t, ok, "a stopped timer is next, at %v", at)
	assert.Zero(t, q.Held())
	q.Add(base, func() { t.Error("a cleared timer ran") })
	q.Clear()
	q.Run(base.Add(time.Hour))
}
