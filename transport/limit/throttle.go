package limit

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"
)

// Peers choose the keys of a Throttle, so their number and length are bounded.
const (
	maxKeys   = 1024
	maxKeyLen = 1024
	// sweepInterval keeps a flood of new keys from causing a scan of all keys for each of them.
	sweepInterval = time.Second
)

// Throttle limits log lines that a peer can trigger at will to one per key and interval. It tracks up to 1024 keys;
// further keys share one allowance until older ones expire.
//
// The zero value is ready to use. A Throttle is safe for concurrent use.
type Throttle struct {
	// Interval is the minimum time between two lines with the same key. Zero means one minute.
	Interval time.Duration
	// Now returns the current time. Nil means time.Now.
	Now func() time.Time

	mu        sync.Mutex
	buckets   map[string]*bucket
	lastSweep time.Time
}

type bucket struct {
	limiter    *rate.Limiter
	suppressed int
}

// Allow reports whether a line with this key may be logged now and, if so, how many were suppressed since the last.
func (t *Throttle) Allow(key string) (suppressed int, ok bool) {
	now := time.Now
	if t.Now != nil {
		now = t.Now
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	at := now()
	b := t.bucket(at, key[:min(len(key), maxKeyLen)])
	if !b.limiter.AllowN(at, 1) {
		b.suppressed++
		return 0, false
	}
	suppressed, b.suppressed = b.suppressed, 0
	return suppressed, true
}

// Logger returns the logger for one line with this key: a null logger if the line is to be suppressed, and otherwise
// log, with a "suppressed" field if earlier lines were.
//
//	throttle.Logger(log, host).Warn("connection rejected", "remote", host)
func (t *Throttle) Logger(log hclog.Logger, key string) hclog.Logger {
	suppressed, ok := t.Allow(key)
	switch {
	case !ok:
		return hclog.NewNullLogger()
	case suppressed > 0:
		return log.With("suppressed", suppressed)
	}
	return log
}

func (t *Throttle) bucket(now time.Time, key string) *bucket {
	if t.buckets[key] == nil && len(t.buckets) >= maxKeys {
		if now.Sub(t.lastSweep) >= sweepInterval {
			t.lastSweep = now
			maps.DeleteFunc(t.buckets, func(_ string, b *bucket) bool { return b.limiter.TokensAt(now) >= 1 })
		}
		if len(t.buckets) >= maxKeys {
			key = "" // the shared allowance
		}
	}
	b := t.buckets[key]
	if b == nil {
		if t.buckets == nil {
			t.buckets = make(map[string]*bucket)
		}
		interval := t.Interval
		if interval == 0 {
			interval = time.Minute
		}
		b = &bucket{limiter: rate.NewLimiter(rate.Every(interval), 1)}
		t.buckets[strings.Clone(key)] = b // the key may be a slice of a large message
	}
	return b
}
