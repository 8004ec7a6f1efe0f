package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/spark/units"
)

// invalid reports an invalid value. allowed completes the sentence "must be ...".
func invalid(key string, value any, allowed string) error {
	return fmt.Errorf("%s=%v: must be %s", key, value, allowed)
}

// format defines the valid values of a setting.
type format[T any] struct {
	allowed string // as for invalid; empty if every value is valid
	parse   func(string) (T, bool)
}

// read parses the value of the named setting into dst.
func (f format[T]) read(key, value string, dst *T) error {
	v, ok := f.parse(value)
	if !ok {
		return invalid(key, value, f.allowed)
	}
	*dst = v
	return nil
}

var (
	text = format[string]{"", func(v string) (string, bool) { return v, true }}
	list = format[[]string]{"", func(v string) ([]string, bool) { return splitList(v, ","), true }}

	boolean = format[bool]{"true or false", func(v string) (bool, bool) {
		on := strings.EqualFold(v, "true")
		return on, on || strings.EqualFold(v, "false")
	}}

	anyInt      = intRange(math.MinInt32, math.MaxInt32, "an integer")
	nonNegative = intRange(0, math.MaxInt32, "an integer of at least 0")
	positive    = intRange(1, math.MaxInt32, "an integer of at least 1")
	portNumber  = intRange(0, math.MaxUint16, "a port number from 0 to 65535")
	fixedPort   = intRange(1, math.MaxUint16, "a port number from 1 to 65535")
	portCount   = intRange(0, math.MaxUint16, "an integer from 0 to 65535")

	// wholeSeconds is for properties that Spark declares as a plain number of seconds.
	wholeSeconds = format[time.Duration]{"a number of seconds, at least 1, without a unit",
		func(v string) (time.Duration, bool) {
			n, ok := positive.parse(v)
			return time.Duration(n) * time.Second, ok
		}}
	timeout = durationRange(time.Second, 1, math.MaxInt64, "a positive duration such as 60s")

	byteSize = format[int64]{"a positive size such as 512k", func(v string) (int64, bool) {
		n, ok := units.Bytes(v)
		return n, ok && n > 0
	}}
	// messageSize is spark.rpc.message.maxSize, in MiB within Spark's bounds (util/RpcUtils.scala).
	messageSize = format[int]{"an integer from 1 to 2047", func(v string) (int, bool) {
		n, err := strconv.Atoi(v)
		return n << 20, err == nil && n >= 1 && n <= 2047
	}}
)

func intRange(low, high int, allowed string) format[int] {
	return format[int]{allowed, func(v string) (int, bool) {
		n, err := strconv.Atoi(v)
		return n, err == nil && n >= low && n <= high
	}}
}

// durationRange accepts Spark's time strings from low to high. bare is the unit of a number without one.
func durationRange(bare, low, high time.Duration, allowed string) format[time.Duration] {
	return format[time.Duration]{allowed, func(v string) (time.Duration, bool) {
		d, ok := units.Duration(v, bare)
		return d, ok && d >= low && d <= high
	}}
}

// oneOf accepts the given names in any case, and returns them as given.
func oneOf(names ...string) format[string] {
	return format[string]{"one of " + strings.Join(names, ", "), func(v string) (string, bool) {
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, v) })
		return names[max(i, 0)], i >= 0
	}}
}

// textWhere accepts the strings for which valid returns true.
func textWhere(allowed string, valid func(string) bool) format[string] {
	return format[string]{allowed, func(v string) (string, bool) { return v, valid(v) }}
}

// splitList splits v at sep, trims the elements and drops empty ones.
func splitList(v, sep string) []string {
	var out []string
	for e := range strings.SplitSeq(v, sep) {
		e = strings.TrimSpace(e)
		if e != "" {
			out = append(out, e)
		}
	}
	return out
}
