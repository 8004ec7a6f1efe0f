package limit

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestThrottleLogsOneLinePerKeyAndInterval(t *testing.T) {
	var out strings.Builder
	log := hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})
	now := time.Unix(1000, 0)
	throttle := Throttle{Now: func() time.Time { return now }}
	for range 4 {
		throttle.Logger(log, "a").Warn("a")
		now = now.Add(15 * time.Second)
	}
	throttle.Logger(log, "b").Warn("b")
	throttle.Logger(log, "a").Warn("a")
	assert.Equal(t, "[WARN]  a\n[WARN]  b\n[WARN]  a: suppressed=3\n", out.String())
}

func TestThrottleBoundsKeys(t *testing.T) {
	now := time.Unix(1000, 0)
	throttle := Throttle{Interval: 10 * time.Second, Now: func() time.Time { return now }}
	allowed := 0
	for i := range 3 * maxKeys {
		if _, ok := throttle.Allow(strconv.Itoa(i)); ok {
			allowed++
		}
	}
	want := maxKeys + 1
	assert.Equal(t, want, allowed)
	assert.Len(t, throttle.buckets, want)

	now = now.Add(11 * time.Second)
	long := strings.Repeat("x", maxKeyLen)
	_, ok := throttle.Allow(long + "1")
	require.True(t, ok, "still throttled after the interval")
	assert.Len(t, throttle.buckets, 1)
	_, ok = throttle.Allow(long + "2")
	assert.False(t, ok, "keys were not truncated")
}
