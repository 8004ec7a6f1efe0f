package diagnostics

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// A temporary level expires, a later one replaces it, and the last permanent level stays.
func TestTemporaryLogLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: io.Discard})
		events := make(chan adminapi.Event, 10)
		l := NewLogLevels(log, "a:7077", func(e adminapi.Event) { events <- e })
		set := func(level string, duration time.Duration) adminapi.LogLevel {
			t.Helper()
			v, err := l.SetLogLevel(t.Context(),
				adminapi.LogLevelRequest{Level: level, ForMillis: duration.Milliseconds()})
			require.NoError(t, err)
			return v
		}
		child := log.Named("child")
		v := set("debug", 10*time.Minute)
		assert.Equal(t, "info", v.Before, "after setting debug")
		assert.Equal(t, "info", v.RevertsTo)
		assert.Equal(t, time.Now().Add(10*time.Minute).UnixMilli(), v.UntilMillis)
		assert.True(t, child.IsDebug(), "the level did not reach a child logger")
		time.Sleep(9 * time.Minute)
		set("trace", 10*time.Minute) // counts from now and still returns to info
		time.Sleep(9 * time.Minute)
		assert.Equal(t, "trace", l.LogLevel().Level, "after 9 minutes")
		time.Sleep(2 * time.Minute)
		v = l.LogLevel()
		assert.Equal(t, "info", v.Level, "after expiry")
		assert.Zero(t, v.UntilMillis)
		assert.Empty(t, v.RevertsTo)
		require.Len(t, events, 1)
		assert.Equal(t, "log-level", (<-events).Kind)
		set("debug", time.Minute)
		set("warn", 0)
		time.Sleep(time.Hour)
		v = l.LogLevel()
		assert.Equal(t, "warn", v.Level, "after a permanent change")
		assert.Equal(t, "info", v.Configured)
		assert.Empty(t, events)
		for _, bad := range []adminapi.LogLevelRequest{
			{}, {Level: "off"}, {Level: "info", ForMillis: -1},
			{Level: "info", ForMillis: adminapi.MaxLogLevelMillis + 1},
		} {
			_, err := l.SetLogLevel(t.Context(), bad)
			assert.Error(t, err, "%+v was accepted", bad)
		}
		set("trace", time.Hour)
		l.Close()
		_, err := l.SetLogLevel(t.Context(), adminapi.LogLevelRequest{Level: "info"})
		require.Error(t, err, "after close")
		assert.Equal(t, hclog.Warn, log.GetLevel())
	})
}

// The ring keeps only its own master's lines, at the logger's level, and truncates long ones.
func TestLogRing(t *testing.T) {
	root := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "dev", Level: hclog.Info, Output: io.Discard})
	ring := NewLogRing(root.Named("master1"))
	defer ring.Close()
	root.Named("master1").Named("raft").Info("own line", "k", "v")
	root.Named("master2").Warn("other master")
	root.Named("master1").Debug("below the level")
	root.Named("master1").Info(strings.Repeat("x", 10*maxRingLine))
	text, ok := ring.text()
	require.True(t, ok, "the log is not retained")
	assert.Contains(t, text, "dev.master1.raft: own line: k=v")
	assert.Equal(t, 2, strings.Count(text, "\n"))
	assert.LessOrEqual(t, len(text), 2*maxRingLine)
	_, ok = NewLogRing(hclog.NewNullLogger()).text()
	assert.False(t, ok, "a logger without sinks is reported as retained")
}

func TestLogRingOffsetsOutliveDroppedLines(t *testing.T) {
	r, line := NewLogRing(hclog.NewNullLogger()), strings.Repeat("x", 1023)+"\n"
	for range logRingBytes/len(line) + 2 {
		fmt.Fprint(r, line)
	}
	const first, size = 2048, logRingBytes + 2048
	for _, c := range []struct{ offset, length, start, end int64 }{
		{0, 10, first, first + 1024}, {first + 1030, 1024, first + 1024, first + 3072}, {-1, 1, size - 1024, size},
		{-1, 1 << 20, first, size}, {size, 10, size, size}, {1<<63 - 1, 10, size, size},
	} {
		got := r.read(c.offset, c.length)
		assert.EqualValues(t, first, got.First, "%+v", c)
		assert.Equal(t, c.start, got.Start, "%+v", c)
		assert.Equal(t, c.end, got.End, "%+v", c)
		assert.EqualValues(t, size, got.Size, "%+v", c)
		assert.Equal(t, c.end-c.start, int64(len(got.Text)), "%+v", c)
	}
}

// A master logs several lines per executor launch, so appending a line must not copy the whole ring.
func TestLogRingIsBoundedAndCheap(t *testing.T) {
	r := NewLogRing(hclog.NewNullLogger())
	const n = 200_000
	moves, at := 0, (*string)(nil)
	for i := range n {
		fmt.Fprintf(r, "line %d %s\n", i, strings.Repeat("x", i%97))
		if last := &r.lines[:cap(r.lines)][cap(r.lines)-1]; last != at {
			moves, at = moves+1, last
		}
	}
	text := strings.Join(r.lines, "")
	require.LessOrEqual(t, len(text), logRingBytes)
	require.GreaterOrEqual(t, len(text), logRingBytes-maxRingLine)
	assert.Equal(t, len(text), r.bytes)
	lines := strings.Split(text, "\n")
	assert.Regexp(t, fmt.Sprintf("^line %d ", n-1), lines[len(lines)-2], "the last line")
	assert.LessOrEqual(t, moves, n/500, "copies for %d lines", n)
	assert.LessOrEqual(t, cap(r.lines), 8*len(r.lines), "capacity for %d lines", len(r.lines))
}
