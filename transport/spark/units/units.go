// Package units parses Spark's size and time strings, such as 512m and 30s.
package units

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Bytes parses a size. A number without a unit counts bytes. ok is false if v is invalid, negative or too large.
func Bytes(v string) (n int64, ok bool) { return parseScaled(v, 1, byteUnits) }

// Duration is like Bytes for a time. bare is the unit of a number without one.
func Duration(v string, bare time.Duration) (time.Duration, bool) {
	return parseScaled(v, bare, timeUnits)
}

// The suffixes of Spark's time and size strings (network/util/JavaUtils.java).
var (
	timeUnits = map[string]time.Duration{
		"us": time.Microsecond, "ms": time.Millisecond, "s": time.Second, "m": time.Minute, "min": time.Minute,
		"h": time.Hour, "d": 24 * time.Hour,
	}
	byteUnits = map[string]int64{
		"b": 1, "k": 1 << 10, "kb": 1 << 10, "m": 1 << 20, "mb": 1 << 20, "g": 1 << 30, "gb": 1 << 30,
		"t": 1 << 40, "tb": 1 << 40, "p": 1 << 50, "pb": 1 << 50,
	}
)

// parseScaled parses a non-negative integer with an optional unit suffix. bare is the unit if there is no suffix.
func parseScaled[T ~int64](v string, bare T, suffixes map[string]T) (T, bool) {
	v = strings.ToLower(strings.TrimSpace(v))
	digits := strings.TrimRight(v, "abcdefghijklmnopqrstuvwxyz")
	unit := bare
	if digits != v {
		unit = suffixes[v[len(digits):]]
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return T(n) * unit, err == nil && unit != 0 && n >= 0 && T(n) <= math.MaxInt64/unit
}
