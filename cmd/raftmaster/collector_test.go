package main

import (
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheHeapGetsMoreRoomOnlyWhileMuchIsAllocated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type change struct{ second, percent int }
		const original = 77
		var allocated atomic.Uint64
		allocated.Store(10 * busyBytes) // before the start
		var got []change
		began := time.Now()
		stop := steerCollector(allocated.Load, func(percent int) int {
			got = append(got, change{int(time.Since(began).Seconds()), percent})
			return original
		})
		for _, bytes := range []uint64{busyBytes - 1, busyBytes - 1, busyBytes, 3 * busyBytes, 1, 0} {
			allocated.Add(bytes)
			time.Sleep(time.Second)
			synctest.Wait()
		}
		stop()
		if want := []change{{0, quietGCPercent}, {3, busyGCPercent}, {5, quietGCPercent}, {6, original}}; !slices.Equal(got, want) {
			t.Errorf("changes %v, want %v", got, want)
		}
	})
}

func TestTheRuntimeCountsAllocatedBytes(t *testing.T) {
	const size = 1 << 20
	before := allocatedBytes()
	runtime.KeepAlive(make([]byte, size))
	if grown := allocatedBytes() - before; grown < size {
		t.Errorf("%d bytes were counted of %d", grown, size)
	}
}
