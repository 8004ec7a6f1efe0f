package admin

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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
	if n := events(1000, same); n != 1 || r.Recent(now)[0].Count != 1000 {
		t.Errorf("repetitions: %d events, entries %+v", n, r.Recent(now))
	}
	assert.Equal(t, 8, events(1000, func(i int) (string, string) { return "10.0.0.2", strconv.Itoa(i) }),
		"one source with many reasons: events")
	assert.Equal(t, maxRefusals-9, events(1000, func(i int) (string, string) { return strconv.Itoa(i), "x" }),
		"many sources: events")
	now = now.Add(refusalInterval)
	assert.Equal(t, 1, events(2, same), "after a minute")
	assert.True(t, r.Add("10.0.0.3", "new", now), "after a minute: r.Add(\"10.0.0.3\", \"new\", now)")
	assert.Len(t, r.Recent(now), maxRefusals)
	assert.Empty(t, r.Recent(now.Add(refusalRetention)), "after an hour")
}
