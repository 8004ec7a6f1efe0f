package admin

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRefusalsAreBoundedAndRateLimited(t *testing.T) {
	var r Refusals
	now := time.UnixMilli(1000)
	events := func(n int, refusal func(i int) (source, reason string)) (count int) {
		for i := range n {
			if source, reason := refusal(i); r.Add(source, reason, now) {
				count++
			}
		}
		return count
	}
	same := func(int) (string, string) { return "10.0.0.1", "too large" }
	require.Equal(t, 1, events(1000, same), "events for repetitions")
	assert.EqualValues(t, 1000, r.Recent(now)[0].Count)
	assert.Equal(t, 8, events(1000, func(i int) (string, string) { return "10.0.0.2", strconv.Itoa(i) }),
		"one source with many reasons: events")
	assert.Equal(t, maxRefusals-9, events(1000, func(i int) (string, string) { return strconv.Itoa(i), "x" }),
		"many sources: events")
	now = now.Add(refusalInterval)
	assert.Equal(t, 1, events(2, same), "after a minute")
	assert.True(t, r.Add("10.0.0.3", "new", now), "a new source gives no event after a minute")
	assert.Len(t, r.Recent(now), maxRefusals)
	assert.Empty(t, r.Recent(now.Add(refusalRetention)), "after an hour")
}
