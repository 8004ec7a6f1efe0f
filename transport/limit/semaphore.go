package limit

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// Semaphore divides a quantity among keys for work that ends by itself, so that waiting is better than eviction. A key
// that has used up its quota waits in its own queue and does not delay others. It is safe for concurrent use.
type Semaphore struct {
	total  *semaphore.Weighted
	perKey int64

	mu     sync.Mutex
	quotas map[string]*quota
}

// quota is the semaphore of one key. It exists only while a caller holds or awaits it.
type quota struct {
	*semaphore.Weighted
	refs int
}

// NewSemaphore returns a Semaphore of the given size, of which one key may hold perKey.
func NewSemaphore(total, perKey int64) *Semaphore {
	return &Semaphore{total: semaphore.NewWeighted(total), perKey: perKey, quotas: map[string]*quota{}}
}

// Acquire takes n for key, or the key's whole quota if n is larger. It returns false if ctx is done while it waits.
// Otherwise the caller must call Release with the same arguments.
func (s *Semaphore) Acquire(ctx context.Context, key string, n int64) bool {
	n = min(n, s.perKey)
	// Weighted.Acquire fails on an expired context even if there is room.
	acquire := func(w *semaphore.Weighted) bool { return w.TryAcquire(n) || w.Acquire(ctx, n) == nil }
	if own := s.addRef(key, 1); acquire(own) {
		if acquire(s.total) {
			return true
		}
		own.Release(n)
	}
	s.addRef(key, -1)
	return false
}

// Release undoes Acquire.
func (s *Semaphore) Release(key string, n int64) {
	n = min(n, s.perKey)
	s.total.Release(n)
	s.addRef(key, -1).Release(n)
}

func (s *Semaphore) addRef(key string, delta int) *semaphore.Weighted {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.quotas[key]
	if own == nil {
		own = &quota{Weighted: semaphore.NewWeighted(s.perKey)}
		s.quotas[key] = own
	}
	own.refs += delta
	if own.refs == 0 {
		delete(s.quotas, key)
	}
	return own.Weighted
}
