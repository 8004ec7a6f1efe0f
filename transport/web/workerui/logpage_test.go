package workerui

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/internal/uibase"
)

const stderrOfApp1 = "appId=app-1&executorId=0&logType=stderr"

func gzipped(t testing.TB, text string) string {
	t.Helper()
	var b bytes.Buffer
	zw := gzip.NewWriter(&b)
	_, err := zw.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, zw.Close())
	return b.String()
}

// /log/ matches responses recorded from Spark 3.5 and 4.3 for the same files. The exceptions are the list of log types,
// which differs between releases, and a request without identifiers, where Spark responds with 500.
func TestLogEqualsRecordedWorkers(t *testing.T) {
	for _, release := range releases {
		f := newFixture(t)
		f.write("app-1/0/stderr--2026-11-30--10-00", "old line\n")
		f.write("app-1/0/stderr--2026-11-30--11-00.gz", gzipped(t, "gz line\n"))
		f.write("app-1/0/stderr_extra", "x")
		f.write("app-1/0/stderr", "now \xff<b>é\n")
		f.write("driver-1/stdout", "d")
		data, err := os.Open("testdata/spark-" + release + "_log.jsonl")
		require.NoError(t, err)
		lines := 0
		for in := bufio.NewScanner(data); in.Scan(); lines++ {
			var s struct {
				Query, Type, Body string
				Status            int
			}
			require.NoError(t, json.Unmarshal(in.Bytes(), &s))
			w := f.get("/log/?" + s.Query)
			if s.Status != http.StatusOK {
				assert.Equal(t, http.StatusBadRequest, w.Code, "%s %s", release, s.Query)
				continue
			}
			want := strings.ReplaceAll(strings.TrimSuffix(s.Body, ", out"), "WORK", f.work)
			got := strings.ToValidUTF8(w.Body.String(), "\uFFFD")
			assert.Equal(t, s.Status, w.Code, "%s %s", release, s.Query)
			assert.Equal(t, want, got, "%s %s", release, s.Query)
			assert.Equal(t, s.Type, w.Header().Get("Content-Type"), "%s %s", release, s.Query)
		}
		assert.Equal(t, 20, lines, "recorded responses")
		assert.NoError(t, data.Close())
	}
}

// A part has at most 1 MiB, and the header line shows the actual range.
func TestLogIsBounded(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", strings.Repeat("x", 3<<20))
	for query, want := range map[string]string{
		"&byteLength=2000000000":           fmt.Sprintf("==== Bytes %d-%d of %d of ", 2<<20, 3<<20, 3<<20),
		"&byteLength=9223372036854775807":  fmt.Sprintf("==== Bytes %d-%d of %d of ", 2<<20, 3<<20, 3<<20),
		"&byteLength=2000000000&offset=10": fmt.Sprintf("==== Bytes 10-%d of %d of ", 10+1<<20, 3<<20),
		"&offset=9223372036854775807":      fmt.Sprintf("==== Bytes %d-%d of %d of ", 3<<20, 3<<20, 3<<20),
		"&offset=-9223372036854775808":     fmt.Sprintf("==== Bytes 0-%d of %d of ", 100<<10, 3<<20),
		"":                                 fmt.Sprintf("==== Bytes %d-%d of %d of ", 3<<20-100<<10, 3<<20, 3<<20),
	} {
		if head, _ := f.logOf(stderrOfApp1 + query); !strings.HasPrefix(head, want) {
			t.Errorf("%q: %s, want %s", query, head, want)
		}
	}
	for _, bad := range []string{"&byteLength=-1", "&byteLength=99999999999999999999", "&offset=1.5",
		"&offset=99999999999999999999"} {
		assert.Equal(t, http.StatusBadRequest, f.get("/log/?"+stderrOfApp1+bad).Code, bad)
	}
}

// The page shows the tail by default, links to the adjacent parts, and escapes the text.
func TestLogPage(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", strings.Repeat("-", 100)+"<script>alert('x')</script>\x1b[31m\xff\x00end\r\n")
	body := f.get("/logPage/?" + stderrOfApp1 + "&byteLength=45").Body.String()
	const link = `href="?appId=app-1&amp;`
	mustContain(t, body, "<!DOCTYPE html>", "<title>stderr log page for app-1/0</title>",
		"&lt;script&gt;alert(&#39;x&#39;)&lt;/script&gt;", "␛[31m\uFFFD␀end\n", "data-follow",
		link+`before=94&amp;byteLength=45&amp;executorId=0&amp;logType=stderr"`,
		link+`byteLength=45&amp;executorId=0&amp;logType=stdout"`, `src="../static/console.js?`,
		`href="../download/?appId=app-1&amp;`, `href="http://localhost:22380"`)
	mustNotContain(t, body, "<script>alert", "\x1b", "\x00", "\r", "Later lines")
	body = f.get("/logPage/?" + stderrOfApp1 + "&offset=10&byteLength=45").Body.String()
	mustContain(t, body, link+"before=10&", `logType=stderr&amp;offset=55"`)
	mustNotContain(t, body, "data-follow")
	mustNotContain(t, f.get("/logPage/?"+stderrOfApp1).Body.String(), "Earlier lines")
	// Request parameters are escaped.
	for _, q := range []string{"appId=<b>&executorId=%3Cscript%3E&logType=%22%3E",
		"driverId=%22%3E%3Cimg+src=x%3E&logType=<i>"} {
		body := f.get("/logPage/?" + q).Body.String()
		mustContain(t, body, "Error: ")
		mustNotContain(t, body, "<b>&", "<script>%", "<img", "<i>", `">"`)
	}
	body = f.get("/log/?driverId=a%0a====+Bytes&logType=stdout").Body.String()
	assert.Equal(t, 1, strings.Count(body, "\n"), "a forged line: %q", body)
}

// The worker's own log is available at any path. Spark's page works only inside the work directory.
func TestG75_OwnLog(t *testing.T) {
	f := newFixture(t)
	other := t.TempDir() + "/worker.out"
	require.NoError(t, os.WriteFile(other, []byte("hello\n"), 0o600))
	f.opts.LogFiles = func() map[string]string { return map[string]string{"out": other} }
	head, body := f.logOf("self&logType=out")
	assert.Equal(t, "hello\n", body)
	assert.Equal(t, "==== Bytes 0-6 of 6 of "+other+" ====", head)
	mustContain(t, f.get("/").Body.String(), `href="./logPage/?logType=out&amp;self="`)
	mustContain(t, f.get("/logPage/?logType=out&self=").Body.String(), "hello\n", "out log page for worker")
	_, body = f.logOf("self&logType=stderr")
	mustContain(t, body, "Error: the worker's stderr is not a file")
	_, body = f.logOf("self&logType=../x")
	mustContain(t, body, "Error: Log type must be one of stderr, stdout, out")
	_, body = f.logOf("appId=app-1&executorId=0&logType=out")
	mustContain(t, body, "Error: Log type must be one of stderr, stdout")
	f.opts.LogFiles = func() map[string]string {
		return map[string]string{"out": "/dev/null", "stdout": other + ".gone"}
	}
	for _, logType := range []string{"out", "stdout"} {
		_, body = f.logOf("self&logType=" + logType)
		mustContain(t, body, "Error getting logs")
	}
}

func TestDownload(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stdout--1", "first\n")
	f.write("app-1/0/stdout--2.gz", gzipped(t, "second\n"))
	f.write("app-1/0/stdout", "third\n")
	target := "/download/?appId=app-1&executorId=0&logType=stdout"
	const whole = "first\nsecond\nthird\n"
	w := f.get(target)
	assert.Equal(t, http.StatusOK, w.Code)
	assert.Equal(t, whole, w.Body.String())
	assert.Equal(t, fmt.Sprint(len(whole)), w.Header().Get("Content-Length"))
	assert.Equal(t, `attachment; filename="app-1-0-stdout.txt"`, w.Header().Get("Content-Disposition"))
	assert.Equal(t, uibase.PlainText, w.Header().Get("Content-Type"))
	for ranges, want := range map[string]string{
		"bytes=4-8": whole[4:9], "bytes=-7": whole[len(whole)-7:], "bytes=10-": whole[10:], "bytes=0-0": "f",
	} {
		w := f.do(http.MethodGet, target, "Range", ranges)
		assert.Equal(t, http.StatusPartialContent, w.Code, ranges)
		assert.Equal(t, want, w.Body.String(), ranges)
	}
	assert.Equal(t, http.StatusRequestedRangeNotSatisfiable, f.do(http.MethodGet, target, "Range", "bytes=1000-").Code,
		"beyond the end")
	w = f.do(http.MethodGet, target, "Range", "bytes=0-1,11-12")
	assert.Equal(t, http.StatusPartialContent, w.Code, "two ranges")
	assert.Contains(t, w.Body.String(), "\r\n\r\nfi\r\n")
	w = f.do(http.MethodHead, target)
	assert.Equal(t, http.StatusOK, w.Code, "HEAD")
	assert.Zero(t, w.Body.Len())
	assert.Equal(t, fmt.Sprint(len(whole)), w.Header().Get("Content-Length"))
	for query, want := range map[string]int{"appId=app-2&executorId=0&logType=stdout": 404,
		"appId=..&executorId=..&logType=stdout":   404,
		"appId=app-1&executorId=0&logType=passwd": 404, "logType=stdout": 400} {
		w := f.get("/download/?" + query)
		assert.Equal(t, want, w.Code, query)
		assert.Empty(t, w.Header().Get("Content-Disposition"), query)
	}
	name := url.QueryEscape("a\"b\r\nX: y/é")
	f.write("x/stdout", "")
	assert.Equal(t, http.StatusNotFound, f.get("/download/?driverId="+name+"&logType=stdout").Code)
}

// Hundreds of unordered ranges would decompress the log hundreds of times, so the whole log is sent instead.
func TestManyRangesAreNotServed(t *testing.T) {
	f := newFixture(t)
	whole := strings.Repeat("0123456789abcdef", 64<<10)
	f.write("app-1/0/stdout--1.gz", gzipped(t, whole))
	target := "/download/?appId=app-1&executorId=0&logType=stdout"
	var ranges []string
	for i := range 400 {
		at := len(whole) - 1 - i%2*1000
		ranges = append(ranges, fmt.Sprintf("%d-%d", at, at))
	}
	w := f.do(http.MethodGet, target, "Range", "bytes="+strings.Join(ranges, ","))
	assert.Equal(t, http.StatusOK, w.Code, "too many ranges")
	assert.Empty(t, cmp.Diff(whole, w.Body.String()), "the whole log (-want +got)")
	w = f.do(http.MethodGet, target, "Range",
		"bytes="+strings.Join(ranges[:maxRanges], ","))
	assert.Equal(t, http.StatusPartialContent, w.Code, "a few ranges")
}

// The masters take the restarts of a supervised driver from this header.
func TestLogOfRunningDriverTellsItsStarts(t *testing.T) {
	f := newFixture(t)
	for id, want := range map[string]string{"driver-20261130121300-0000": "2", "driver-20261130121000-0009": ""} {
		assert.Equal(t, want, f.get("/log/?logType=stderr&driverId="+id).Header().Get("Raftmaster-Driver-Starts"),
			"%s: the header", id)
	}
}
