package uibase

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func viewOf(t testing.TB, text, query string) (v LogView, shown string) {
	q, _ := url.ParseQuery(strings.TrimPrefix(query, "?"))
	v = ViewLog(q, func(offset, length int64) (adminapi.Log, error) {
		size := int64(len(text))
		require.GreaterOrEqual(t, length, int64(0), query)
		require.LessOrEqual(t, length, int64(adminapi.MaxLogBytes), query)
		if offset < 0 {
			offset = max(0, size-length)
		}
		start := min(offset, size)
		end := min(start+length, size)
		return adminapi.Log{Start: start, End: end, Size: size, Text: text[start:end]}, nil
	})
	var b strings.Builder
	for _, e := range v.Entries {
		b.WriteString(e.Text)
	}
	return v, b.String()
}

var logEntries = []string{
	0: "Spark Executor Command: \"java\" \"-Dlevel=ERROR\"\n",
	1: "========\n",
	2: "26/12/01 10:00:00 INFO Executor: no ERROR so far\n",
	3: "26/12/01 10:00:01 WARN TaskSetManager: Lost task\nTraceback (most recent call last):\n  File \"a.py\"\n",
	4: "26/12/01 10:00:02 ERROR Executor: failed\njava.io.IOException: INFO\n\tat a.B.c(B.java:1)\nCaused by: Disk\n",
	5: `{"ts":"2026-12-01T10:00:03.000Z","level":"DEBUG","msg":"ERROR","logger":"Executor"}` + "\n",
	6: "Exception in thread \"main\" java.net.UnknownHostException: d\n\tat a.B.c(B.java:2)\n",
	7: `{"ts":"2026-12-01T10:00:04.000Z","level":"WARN","msg":"slow disk","logger":"Executor"}` + "\n",
	8: "2026-12-01T10:00:05.000+0100 [INFO]  master: elected\n",
	9: "WARNING: Using incubator modules",
}

func TestLogFilters(t *testing.T) {
	for query, indexes := range map[string][]int{
		"": {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, "level=INFO": {2, 3, 4, 6, 7, 8, 9}, "level=WARN": {3, 4, 6, 7, 9},
		"level=ERROR": {4, 6}, "q=DISK": {4, 7}, "q=disk&level=ERROR": {4}, "q=command": {0}, "q=a.py": {3}, "q=.*": {},
	} {
		want := ""
		for _, i := range indexes {
			want += logEntries[i]
		}
		_, got := viewOf(t, strings.Join(logEntries, ""), query)
		assert.Equal(t, want, got, query)
	}
}

// Following the links in either direction shows every matching line once, in pages of a bounded size.
func TestLogPartsAdjoin(t *testing.T) {
	var all, warnings strings.Builder
	for i := range 30_000 {
		level := [...]string{"INFO", "WARN", "INFO"}[i%3]
		line := fmt.Sprintf("26/12/01 10:00:00 %s line %d %s\n", level, i, strings.Repeat("x", i%31))
		if all.WriteString(line); level == "WARN" {
			warnings.WriteString(line)
		}
	}
	for filter, want := range map[string]string{"": all.String(), "level=WARN": warnings.String()} {
		v, got := viewOf(t, all.String(), filter)
		for v.Start > 0 {
			var part string
			v, part = viewOf(t, all.String(), v.Link("before", v.Start))
			require.LessOrEqual(t, len(part), adminapi.DefaultLogBytes+100)
			got = part + got
		}
		assert.Equal(t, want, got, "%q backward", filter)
		v, got = viewOf(t, all.String(), v.Link("offset", 0))
		for v.End < v.Size {
			var part string
			v, part = viewOf(t, all.String(), v.Link("offset", v.End))
			got += part
		}
		assert.Equal(t, want, got, "%q forward", filter)
	}
}

func FuzzViewLog(f *testing.F) {
	f.Add(strings.Join(logEntries, ""), "level=WARN&byteLength=9&before=200")
	f.Add("a\n\xff\n", "offset=1&q=%ff&byteLength=0")
	f.Fuzz(func(t *testing.T, text, query string) {
		v, shown := viewOf(t, text, query)
		assert.LessOrEqual(t, v.Start, v.End)
		assert.LessOrEqual(t, v.End, v.Size)
		assert.LessOrEqual(t, len(shown), len(text))
	})
}
