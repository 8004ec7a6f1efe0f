package wait

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestMapRunsConcurrentlyAndKeepsOrder(t *testing.T) {
	var started sync.WaitGroup
	started.Add(3)
	got := Map([]int{3, 1, 2}, func(n int) int {
		started.Done()
		started.Wait()
		return 2 * n
	})
	assert.Equal(t, []int{6, 2, 4}, got, "Map")
}

func TestUntil(t *testing.T) {
	calls := 0
	assert.True(t, Until(t.Context(), time.Hour, 0, func() bool { calls++; return calls == 3 }), "Until gave up")
	assert.Equal(t, 3, calls)
	never := func() bool { return false }
	assert.False(t, Until(t.Context(), time.Millisecond, 0, never), "Until returned true after its limit")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.False(t, Until(ctx, time.Hour, time.Hour, never), "Until returned true after cancellation")
}
