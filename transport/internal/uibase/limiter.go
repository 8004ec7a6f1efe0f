package uibase

import (
	"context"
	"net"
	"net/http"
	"time"

	"raftmaster/transport/limit"
)

// Limits on concurrent requests for the metrics that need no credential, for each kind of caller. They share no slots
// with other routes.
const (
	MaxOpenRequests      = 8
	MaxOpenRequestsPerIP = 4
)

// ConcurrencyLimiter limits the requests that are served at once, in total and per remote address. A client that has
// used up its quota waits in its own queue and does not delay others. It is safe for concurrent use.
type ConcurrencyLimiter struct{ slots *limit.Semaphore }

// NewConcurrencyLimiter returns a limiter with the given numbers of slots.
func NewConcurrencyLimiter(total, perIP int64) *ConcurrencyLimiter {
	return &ConcurrencyLimiter{limit.NewSemaphore(total, perIP)}
}

// Acquire takes a slot for ip, waiting for at most wait. If it returns true, the caller must call Release.
func (l *ConcurrencyLimiter) Acquire(ctx context.Context, ip string, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return l.slots.Acquire(ctx, ip, 1)
}

// Release frees a slot that was acquired for ip.
func (l *ConcurrencyLimiter) Release(ip string) { l.slots.Release(ip, 1) }

// Wrap returns a handler that calls next with a slot held, or busy if none becomes free within wait.
func (l *ConcurrencyLimiter) Wrap(wait time.Duration, next, busy http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ip := RemoteIP(r)
		if !l.Acquire(r.Context(), ip, wait) {
			w.Header().Set("Retry-After", "1")
			busy(w, r)
			return
		}
		defer l.Release(ip)
		next(w, r)
	}
}

// RemoteIP returns the address of the request's connection. Forwarding headers are ignored: the client controls them.
func RemoteIP(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
