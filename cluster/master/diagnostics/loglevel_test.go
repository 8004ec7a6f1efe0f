package diagnostics

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"raftmaster/transport/adminapi"

	"github.com/hashicorp/go-hclog"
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
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		child := log.Named("child")
		v := set("debug", 10*time.Minute)
		if v.Before != "info" || v.RevertsTo != "info" || v.UntilMillis != time.Now().Add(10*time.Minute).UnixMilli() ||
			!child.IsDebug() {
			t.Errorf("after setting debug: %+v", v)
		}
		time.Sleep(9 * time.Minute)
		set("trace", 10*time.Minute) // counts from now and still returns to info
		time.Sleep(9 * time.Minute)
		if v := l.LogLevel(); v.Level != "trace" {
			t.Errorf("after 9 minutes: %+v", v)
		}
		time.Sleep(2 * time.Minute)
		if v := l.LogLevel(); v.Level != "info" || v.UntilMillis != 0 || v.RevertsTo != "" || len(events) != 1 ||
			(<-events).Kind != "log-level" {
			t.Errorf("after expiry: %+v", v)
		}
		set("debug", time.Minute)
		set("warn", 0)
		time.Sleep(time.Hour)
		if v := l.LogLevel(); v.Level != "warn" || v.Configured != "info" || len(events) != 0 {
			t.Errorf("after a permanent change: %+v, %d events", v, len(events))
		}
		for _, bad := range []adminapi.LogLevelRequest{
			{}, {Level: "off"}, {Level: "info", ForMillis: -1},
			{Level: "info", ForMillis: adminapi.MaxLogLevelMillis + 1},
		} {
			if _, err := l.SetLogLevel(t.Context(), bad); err == nil {
				t.Errorf("%+v was accepted", bad)
			}
		}
		set("trace", time.Hour)
		l.Close()
		if _, err := l.SetLogLevel(t.Context(), adminapi.LogLevelRequest{Level: "info"}); err == nil ||
			log.GetLevel() != hclog.Warn {
			t.Errorf("after close: level %v, error %v", log.GetLevel(), err)
		}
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
	if !ok || !strings.Contains(text, "dev.master1.raft: own line: k=v") || strings.Count(text, "\n") != 2 ||
		len(text) > 2*maxRingLine {
		t.Errorf("retained %d bytes: %.300q", len(text), text)
	}
	if _, ok := NewLogRing(hclog.NewNullLogger()).text(); ok {
		t.Error("a logger without sinks is reported as retained")
	}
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
		if got.First != first || got.Start != c.start || got.End != c.end || got.Size != size ||
			int64(len(got.Text)) != c.end-c.start {
			t.Errorf("%+v: %d-%d of %d-%d", c, got.Start, got.End, got.First, got.Size)
		}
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
	if len(text) > logRingBytes || len(text) < logRingBytes-maxRingLine || r.bytes != len(text) {
		t.Errorf("%d bytes retained, %d counted", len(text), r.bytes)
	}
	if lines := strings.Split(text, "\n"); !strings.HasPrefix(lines[len(lines)-2], fmt.Sprintf("line %d ", n-1)) {
		t.Errorf("the last line is %q", lines[len(lines)-2])
	}
	if moves > n/500 {
		t.Errorf("the lines were copied %d times for %d lines", moves, n)
	}
	if cap(r.lines) > 8*len(r.lines) {
		t.Errorf("capacity for %d lines, %d retained", cap(r.lines), len(r.lines))
	}
}
