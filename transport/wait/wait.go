// Package wait waits for a time, for a condition, or for concurrent calls.
package wait

import (
	"context"
	"sync"
	"time"
)

// Sleep waits for d or until ctx is done, and reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Until calls done, at least once, until it returns true. It returns false after limit or when ctx is done.
func Until(ctx context.Context, limit, interval time.Duration, done func() bool) bool {
	deadline := time.Now().Add(limit)
	for !done() {
		if time.Now().After(deadline) || !Sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// Each calls f for all items concurrently, and waits for the calls.
func Each[T any](items []T, f func(i int, item T)) {
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { f(i, item) })
	}
	wg.Wait()
}

// Map is like Each, and returns the results in the order of items.
func Map[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	Each(items, func(i int, item T) { results[i] = f(item) })
	return results
}

// FinishesWithin runs fn on a new goroutine and reports whether it returned in time. If not, the goroutine keeps
// running.
func FinishesWithin(timeout time.Duration, fn func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	select {
	case <-done:
		return true
	case <-time.After(timeout):
		return false
	}
}
