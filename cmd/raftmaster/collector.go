package main

import (
	"runtime/metrics"
	"sync"
	"time"
)

// What the garbage collector costs grows with the rate of allocation, and falls with the room that the heap is given between
// two collections. A master is quiet nearly all day, so that it can do with half the usual room; under a load that
// fills its processor this would cost a tenth of its speed, and it gets the usual one (docs/PERFORMANCE.md, "What was tried").
const (
	quietGCPercent = 50
	busyGCPercent  = 100
	// busyBytes allocated within one second are those of about a thousand replaced executors.
	busyBytes = 48 << 20
)

// steerCollector sets the collector's percentage by what was allocated in the second before, until stop is called, which
// restores it. allocated counts bytes since any moment; set is debug.SetGCPercent, and called for changes only, because it
// stops the world.
func steerCollector(allocated func() uint64, set func(percent int) (old int)) (stop func()) {
	original := set(quietGCPercent)
	percent, before := quietGCPercent, allocated()
	quit := make(chan struct{})
	var steering sync.WaitGroup
	steering.Go(func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-quit:
				return
			case <-tick:
			}
			want, now := quietGCPercent, allocated()
			if now-before >= busyBytes {
				want = busyGCPercent
			}
			if want != percent {
				set(want)
			}
			percent, before = want, now
		}
	})
	return func() {
		close(quit)
		steering.Wait()
		set(original)
	}
}

// allocatedBytes is what this process has allocated since its start.
func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
