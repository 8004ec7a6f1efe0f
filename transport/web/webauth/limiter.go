package webauth

import (
	"net/http"
	"time"

	"raftmaster/transport/internal/uibase"
)

// Limiter limits concurrent requests. Callers with and without a credential have separate slots, so that an outsider
// cannot delay the others.
type Limiter struct {
	Authenticated, Anonymous *uibase.ConcurrencyLimiter
}

// NewLimiter returns a Limiter with the given numbers of slots for each kind of caller.
func NewLimiter(total, perIP int64) Limiter {
	return Limiter{
		Authenticated: uibase.NewConcurrencyLimiter(total, perIP),
		Anonymous:     uibase.NewConcurrencyLimiter(total, perIP),
	}
}

// For returns the slots of a request's caller.
func (l Limiter) For(r *http.Request) *uibase.ConcurrencyLimiter {
	if Authenticated(r) {
		return l.Authenticated
	}
	return l.Anonymous
}

// Wrap is uibase.ConcurrencyLimiter.Wrap with the slots of each caller.
func (l Limiter) Wrap(wait time.Duration, next, busy http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { l.For(r).Wrap(wait, next, busy)(w, r) }
}
