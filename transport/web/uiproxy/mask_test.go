package uiproxy

import (
	"compress/gzip"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/logmask"
)

const (
	secret     = "Zq7-Xv9&Kw3+Jy5Q"
	secretLog  = "a=" + secret + "\n\xff\xe2\x82 <é>" + secret + "\xff\n"
	sparksPage = `<html><span id="log-data">
        Showing %d Bytes: %d - %d of %d
      </span><div class="log-content"><pre>%s</pre></div></html>`
)

// sparkText decodes bytes of a log as a JVM does, roughly.
func sparkText(log string) string { return strings.ToValidUTF8(log, "\uFFFD") }

// maskedLog returns bytes of secretLog as the master should serve them.
func maskedLog(start, end int) string {
	return sparkText(strings.ReplaceAll(secretLog, secret, strings.Repeat("*", len(secret)))[start:end])
}

// serveSparksLog serves secretLog like Spark's worker, which masks nothing.
func serveSparksLog(w http.ResponseWriter, r *http.Request) {
	start, _ := strconv.Atoi(r.FormValue("offset"))
	length, _ := strconv.Atoi(r.FormValue("byteLength"))
	if other := r.FormValue("off'set"); other != "" { // Spark removes such characters from names
		start, _ = strconv.Atoi(other)
	}
	end := min(start+length, len(secretLog))
	text := sparkText(secretLog[start:end])
	var out io.Writer = w
	if r.Header.Get("Accept-Encoding") == "gzip" {
		w.Header().Set("Content-Encoding", "gzip")
		zipped := gzip.NewWriter(w)
		defer zipped.Close()
		out = zipped
	}
	switch r.URL.Path {
	case "/logPage/":
		w.Header().Set("Content-Type", "text/html;charset=utf-8")
		fmt.Fprintf(out, sparksPage, end-start, start, end, len(secretLog), html.EscapeString(text))
	case "/download/":
		if r.Header.Get("Range") != "" {
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(secretLog))
			return
		}
		fmt.Fprint(out, sparkText(secretLog))
	default:
		fmt.Fprintf(out, "==== Bytes %d-%d of %d of /w ====\n%s", start, end, len(secretLog), text)
	}
}

func startSparksWorker(t *testing.T) (*Proxy, Peer) {
	worker := httptest.NewServer(http.HandlerFunc(serveSparksLog))
	t.Cleanup(worker.Close)
	p := newProxy(map[string]string{"w": worker.URL})
	p.opts.Client.Mask = func() logmask.Mask { return logmask.New(secret) }
	peer, _ := p.opts.Lookup("w")
	return p, peer
}

func TestNoRangeRevealsASecret(t *testing.T) {
	p, peer := startSparksWorker(t)
	gzipped := map[string]string{"Accept-Encoding": "gzip"}
	for start := range len(secretLog) {
		for _, end := range []int{start + 1, len(secretLog)} {
			want := maskedLog(start, end)
			var log adminapi.Log
			err := p.opts.Client.ReadLog(t.Context(), false, peer, &log, int64(start), int64(end-start))
			require.NoError(t, err, "ReadLog %d-%d", start, end)
			assert.Equal(t, want, log.Text, "ReadLog %d-%d", start, end)
			assert.Equal(t, int64(start), log.Start, "ReadLog %d-%d", start, end)
			assert.Equal(t, int64(end), log.End, "ReadLog %d-%d", start, end)
			query := fmt.Sprintf("?logType=stderr&offset=%d&byteLength=%d", start, end-start)
			for path, want := range map[string]string{
				"log/":     fmt.Sprintf("==== Bytes %d-%d of %d of /w ====\n%s", start, end, len(secretLog), want),
				"logPage/": fmt.Sprintf(sparksPage, end-start, start, end, len(secretLog), html.EscapeString(want)),
			} {
				assert.Equal(t, want, get(p, "/proxy/w/"+path+query, gzipped).Body.String(), "%s%s", path, query)
			}
		}
		if t.Failed() {
			return
		}
	}
}

func TestProxyLeavesNoWayAroundTheMask(t *testing.T) {
	p, _ := startSparksWorker(t)
	w := get(p, "/proxy/w/download/", map[string]string{"Range": "bytes=3-8"})
	assert.Equal(t, http.StatusOK, w.Code, "download")
	assert.Equal(t, maskedLog(0, len(secretLog)), w.Body.String())
	for _, target := range []string{"log/?off'set=6&byteLength=3", "%6cog/x?offset=6&byteLength=3"} {
		assert.NotContains(t, get(p, "/proxy/w/"+target, nil).Body.String(), "Xv9", target)
	}
}

func FuzzParseLogPage(f *testing.F) {
	f.Add(fmt.Sprintf(sparksPage, 3, 1, 4, 9, "a&amp;b"))
	f.Add(`<span id="log-data">Showing 1 Bytes: 9 - 1 of 99999999999999999999</pre><pre>`)
	f.Fuzz(func(t *testing.T, page string) {
		log, start, end, err := parseLogPage(page)
		if err == nil {
			assert.GreaterOrEqual(t, log.Start, int64(0))
			assert.GreaterOrEqual(t, log.End, log.Start)
			assert.Equal(t, html.UnescapeString(page[start:end]), log.Text)
		}
	})
}
