package admin

import (
	"testing"
	"time"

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
	if got := NewUsage(s.b).Current(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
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
		if n := len(samples); n < want || n > want+1 || int(span/interval) != want || samples[n-1].TimeMillis != s.now {
			t.Errorf("%v: %d samples every %v, want %d that end now", span, n, interval, want)
		}
	}
}

func TestUsageHasGapWithoutLeader(t *testing.T) {
	s := newScene(t)
	s.n.set(following(""))
	u := NewUsage(s.b)
	u.record()
	if samples, _ := u.Samples(time.Hour); len(samples) != 0 {
		t.Errorf("samples without a leader: %v", samples)
	}
}
