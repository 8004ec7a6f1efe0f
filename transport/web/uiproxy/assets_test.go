package uiproxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWorkerPagesLoadTheWorkersAssets(t *testing.T) {
	rest := `<a href="/">master</a><a href="?q=/static/">` + strings.Repeat("x", maxPageHead)
	page := `<html><link href="/static/webui.css"><script src="https://gateway/spark/static/log-view.js">` + rest
	relinked := `<html><link href="/spark/proxy/w/static/webui.css"><script src="/spark/proxy/w/static/log-view.js">` +
		rest
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, page)
	}))
	defer peer.Close()
	p := newProxy(map[string]string{"w": peer.URL})
	p.opts.Root = rootAt("/spark")
	for path, want := range map[string]string{"/": relinked, "/logPage/?appId=a": relinked, "/jobs/": page} {
		if diff := cmp.Diff(want, get(p, "/proxy/w"+path, nil).Body.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}
