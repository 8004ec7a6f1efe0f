package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/web/masterui"
)

func TestUsageCountsBookedResources(t *testing.T) {
	s := newScene(t)
	s.worker("a", 8, 4096, "0", "1")
	s.worker("b", 4, 2048)
	s.app(2, 1024, maxCores(2), gpus(1))
	want := masterui.Sample{
		TimeMillis: s.now, Cores: masterui.Amount{Booked: 2, Total: 12},
		MemoryMB: masterui.Amount{Booked: 1024, Total: 6144}, GPUs: masterui.Amount{Booked: 1, Total: 2},
	}
	assert.Equal(t, want, NewUsage(s.b).Current())
}

func TestUsageIsBounded(t *testing.T) {
	s := newScene(t)
	u := NewUsage(s.b)
	for range 26 * 360 {
		s.now += 10_000
		u.record()
	}
	for span, want := range map[time.Duration]int{time.Hour: 360, 24 * time.Hour: 1440} {
		samples, interval := u.Samples(span)
		n := len(samples)
		require.GreaterOrEqual(t, n, want, "%v: samples every %v", span, interval)
		assert.LessOrEqual(t, n, want+1, "%v: samples every %v", span, interval)
		assert.Equal(t, want, int(span/interval), "%v: samples every %v", span, interval)
		assert.Equal(t, s.now, samples[n-1].TimeMillis, "%v: samples every %v", span, interval)
	}
}

func TestUsageHasGapWithoutLeader(t *testing.T) {
	s := newScene(t)
	s.n.set(following(""))
	u := NewUsage(s.b)
	u.record()
	samples, _ := u.Samples(time.Hour)
	assert.Empty(t, samples, "samples without a leader")
}
