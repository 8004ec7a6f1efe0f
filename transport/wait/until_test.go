package wait

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestMapRunsConcurrentlyAndKeepsOrder(t *testing.T) {
	var started sync.WaitGroup
	started.Add(3)
	got := Map([]int{3, 1, 2}, func(n int) int {
		started.Done()
		started.Wait()
		return 2 * n
	})
	if !slices.Equal(got, []int{6, 2, 4}) {
		t.Errorf("Map returned %v", got)
	}
}

func TestUntil(t *testing.T) {
	calls := 0
	if !Until(t.Context(), time.Hour, 0, func() bool { calls++; return calls == 3 }) || calls != 3 {
		t.Errorf("Until returned false or made %d calls, want true after 3", calls)
	}
	never := func() bool { return false }
	if Until(t.Context(), time.Millisecond, 0, never) {
		t.Error("Until returned true after its limit")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if Until(ctx, time.Hour, time.Hour, never) {
		t.Error("Until returned true after cancellation")
	}
}
