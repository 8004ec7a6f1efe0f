package workerui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/web/logmask"
)

func TestNoRouteOrRangeRevealsASecret(t *testing.T) {
	const secret = "Zq7-Xv9_Kw3+Jy5Q"
	const text = "a=" + secret + "\nb=" + secret + "\nc=" + secret + "\n"
	want := strings.ReplaceAll(text, secret, strings.Repeat("*", len(secret)))
	f := newFixture(t)
	f.opts.Mask = func() logmask.Mask { return logmask.New(secret) }
	// The log was rolled inside the first two secrets.
	f.write("app-1/0/stderr--2026-11-30--10-00", text[:4])
	f.write("app-1/0/stderr--2026-11-30--11-00.gz", gzipped(t, text[4:35]))
	f.write("app-1/0/stderr", text[35:])
	own := f.write("worker.out", text)
	f.opts.LogFiles = func() map[string]string { return map[string]string{"out": own} }
	h := f.handler()

	for _, log := range []string{stderrOfApp1, "self&logType=out"} {
		for start := range len(text) {
			for _, end := range []int{start + 1, len(text)} {
				body := serve(h, http.MethodGet, fmt.Sprintf("/log/?%s&offset=%d&byteLength=%d", log, start, end-start))
				_, part, _ := strings.Cut(body.Body.String(), "\n")
				download := serve(h, http.MethodGet, "/download/?"+log, "Range", fmt.Sprintf("bytes=%d-%d", start, end-1))
				require.Equal(t, want[start:end], part, "%s, bytes %d-%d", log, start, end)
				require.Equal(t, want[start:end], download.Body.String(), "%s, bytes %d-%d", log, start, end)
			}
		}
		mustNotContain(t, serve(h, http.MethodGet, "/download/?"+log, "Range", "bytes=30-33,2-5").Body.String(), "Zq7")
		mustNotContain(t, serve(h, http.MethodGet, "/logPage/?"+log).Body.String(), "Xv9")
		// A search must not confirm a guess.
		mustNotContain(t, serve(h, http.MethodGet, "/logPage/?q=Zq7&"+log).Body.String(), "b=*", "b=Z")
	}
}
