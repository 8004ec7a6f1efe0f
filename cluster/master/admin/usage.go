package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
	"raftmaster/transport/web/masterui"
)

// gpuResource is the name that Spark's documentation and discovery scripts use for GPUs.
const gpuResource = "gpu"

// Usage implements masterui.Usage. It keeps 1,800 samples in memory, about 100 KiB, and loses them at a restart.
type Usage struct {
	backend *Backend

	mu        sync.Mutex
	hour, day series
}

// series holds the samples of one span, oldest first and at most one per interval.
type series struct {
	span, interval time.Duration
	samples        []masterui.Sample
}

func (s *series) add(sample masterui.Sample) {
	interval := s.interval.Milliseconds()
	oldest := sample.TimeMillis - s.span.Milliseconds()
	s.samples = slices.DeleteFunc(s.samples, func(old masterui.Sample) bool {
		// A sample from the future remains after the clock was set back.
		return old.TimeMillis <= oldest || old.TimeMillis/interval >= sample.TimeMillis/interval
	})
	s.samples = append(s.samples, sample)
}

// NewUsage returns a Usage without samples.
func NewUsage(backend *Backend) *Usage {
	return &Usage{
		backend: backend,
		hour:    series{span: time.Hour, interval: 10 * time.Second},
		day:     series{span: 24 * time.Hour, interval: time.Minute},
	}
}

// Run takes samples until ctx is done.
func (u *Usage) Run(ctx context.Context) {
	for wait.Sleep(ctx, u.hour.interval) {
		u.record()
	}
}

// record leaves a gap while this master's state may be outdated.
func (u *Usage) record() {
	ns := u.backend.cfg.Node.Status() // Brief would make a leader send heartbeats, and wait for the responses
	st := adminapi.Status{CommitIndex: ns.CommitIndex, Replaying: ns.Replaying}
	if ns.Leader.NodeID == "" || !st.StateKnown() {
		return
	}
	sample := u.Current()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.hour.add(sample)
	u.day.add(sample)
}

// Current implements masterui.Usage.
func (u *Usage) Current() masterui.Sample {
	view := u.backend.view()
	totals := view.Totals()
	s := masterui.Sample{
		TimeMillis: u.backend.cfg.Now().UnixMilli(),
		Cores:      masterui.Amount{Booked: totals.CoresUsed, Total: totals.Cores},
		MemoryMB:   masterui.Amount{Booked: totals.MemoryUsedMB, Total: totals.MemoryMB},
	}
	for w := range view.Workers {
		if w.State == fsm.WorkerAlive {
			s.GPUs.Booked += countGPUs(w.ResourcesUsed)
			s.GPUs.Total += countGPUs(w.Resources)
		}
	}
	return s
}

func countGPUs(resources []fsm.Resource) int {
	for _, r := range resources {
		if r.Name == gpuResource {
			return len(r.Addresses)
		}
	}
	return 0
}

// Samples implements masterui.Usage.
func (u *Usage) Samples(span time.Duration) ([]masterui.Sample, time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.day
	if span <= u.hour.span {
		s = u.hour
	}
	return slices.Clone(s.samples), s.interval
}
