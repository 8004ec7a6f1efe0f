package webauth

import (
	"crypto/sha256"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"raftmaster/transport/limit"
)

const (
	// One client may present authBurst invalid tokens at once, and then one per authInterval.
	authBurst    = 10
	authInterval = 6 * time.Second
	// maxRecentTokens is how many invalid tokens are remembered per client. Repeating one is not a new guess: it comes
	// from a program that still has an old token.
	maxRecentTokens = 4
	maxAuthClients  = 4096
)

// authRateLimiter limits how fast a client can guess tokens.
type authRateLimiter struct {
	now func() time.Time
	log limit.Throttle

	mu      sync.Mutex
	clients map[string]*authClient
}

type authClient struct {
	*rate.Limiter
	recent [][sha256.Size]byte
}

func newAuthRateLimiter(now func() time.Time) *authRateLimiter {
	return &authRateLimiter{now: now, log: limit.Throttle{Now: now}, clients: map[string]*authClient{}}
}

// blocked reports whether the client's tokens, valid or not, must be rejected without being checked.
func (l *authRateLimiter) blocked(client string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.clients[client]
	return c != nil && c.TokensAt(l.now()) < 1
}

// failed records an invalid token. A recent one is not a new guess.
func (l *authRateLimiter) failed(client, secret string) {
	now := l.now()
	sum := sha256.Sum256([]byte(secret))
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.clients[client]
	if c == nil {
		if len(l.clients) >= maxAuthClients {
			l.evict(now)
		}
		c = &authClient{Limiter: rate.NewLimiter(rate.Every(authInterval), authBurst)}
		l.clients[client] = c
	}
	if slices.Contains(c.recent, sum) {
		return
	}
	c.ReserveN(now, 1) // unlike AllowN, this also charges guesses that passed blocked concurrently
	c.recent = append(c.recent[max(0, len(c.recent)-maxRecentTokens+1):], sum)
}

// evict removes the clients whose allowance has recovered, or else an arbitrary one. The caller holds mu.
func (l *authRateLimiter) evict(now time.Time) {
	maps.DeleteFunc(l.clients, func(_ string, c *authClient) bool { return c.TokensAt(now) >= authBurst })
	for client := range l.clients {
		if len(l.clients) < maxAuthClients {
			return
		}
		delete(l.clients, client)
	}
}

// clientKey identifies a client by its IPv4 address or its IPv6 /64, since one host usually controls a whole /64.
func clientKey(ip string) string {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return ip
	}
	addr = addr.Unmap()
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return addr.String()
}
