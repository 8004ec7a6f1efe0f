package peerui

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/web/uiproxy"
)

// The headers of worker pages as served by Spark 3.5.9 and 4.3.0 (ui/UIUtils.scala).
const (
	page359 = `<div class="col-12">
              <h3 style="vertical-align: middle; display: inline-block;">
                <a style="text-decoration: none" href="/">
                  <img src="/static/spark-logo-77x50px-hd.png"/>
                  <span class="version" style="margin-right: 15px;">3.5.9</span>
                </a>
                Spark Worker at 127.0.0.1:35277`
	page430 = `<div class="col-12">
              <h3 class="align-middle d-inline-block">
                <a class="text-decoration-none" href="/">
                  <img class="spark-logo" src="/static/spark-logo.svg" alt="Spark Logo" height="36"/>
                  <span class="version me-3">4.3.0</span>
                </a>
                Spark Worker at 127.0.0.1:37323`
)

// newTestPages returns a Reader that calls its callbacks directly, and checks for leaked goroutines when the test
// finishes.
func newTestPages(t *testing.T) (*Reader, context.CancelFunc) {
	t.Helper()
	before := goleak.IgnoreCurrent()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() {
		cancel()
		goleak.VerifyNone(t, before)
	})
	pages := NewReader(ctx, func(fn func()) { fn() }, &uiproxy.Client{
		OnLoopback: true, Masters: func() []string { return nil },
		AddPageTokens: func(http.Header, string) error { return nil },
	}, hclog.NewNullLogger())
	pages.timeout = time.Hour
	return pages, cancel
}

// localUI describes a peer on this machine that has registered url.
func localUI(url string) leader.WebUI {
	return leader.WebUI{URL: url, Address: fsm.Address{Host: "127.0.0.1", Port: 7078}, Source: "127.0.0.1"}
}

func fetchRelease(t *testing.T, fetch func(leader.WebUI, func(string)), url string) string {
	t.Helper()
	got := make(chan string, 1)
	fetch(localUI(url), func(release string) { got <- release })
	select {
	case release := <-got:
		return release
	case <-time.After(time.Minute):
		t.Fatal("the callback was not called")
		return ""
	}
}

// appLookup gives r.Application the signature of r.Worker.
func appLookup(r *Reader) func(leader.WebUI, func(string)) {
	return func(ui leader.WebUI, done func(string)) {
		r.Application(ui, func(release string, _ bool) { done(release) })
	}
}

// serve runs a web server that is closed before the leak check.
func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func TestWorkerRelease(t *testing.T) {
	for name, c := range map[string]struct{ page, want string }{
		"3.5.9":              {page359, "3.5.9"},
		"4.3.0":              {page430, "4.3.0"},
		"snapshot":           {`<span class="version"> 4.1.0-SNAPSHOT </span>`, "4.1.0-SNAPSHOT"},
		"no span":            {`<html>4.3.0</html>`, ""},
		"another class":      {`<span class="subversion">4.3.0</span>`, ""},
		"no release":         {`<span class="version">latest</span>`, ""},
		"markup in the span": {`<span class="version">4.3.0<script>x</script></span>`, ""},
		"empty page":         {"", ""},
		"beyond the limit":   {strings.Repeat(" ", maxPageHead) + page430, ""},
		"large page":         {page430 + strings.Repeat("x", 4*maxPageHead), "4.3.0"},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newTestPages(t)
			url := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, c.page) })
			assert.Equal(t, c.want, fetchRelease(t, r.Worker, url))
		})
	}
}

// An endless page is read only up to the limit.
func TestOversizedPageIsTruncated(t *testing.T) {
	r, _ := newTestPages(t)
	var written atomic.Int64
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		chunk := []byte(strings.Repeat("x", 64<<10))
		for written.Load() < 1<<30 {
			n, err := w.Write(chunk)
			written.Add(int64(n))
			if err != nil {
				return
			}
		}
	})
	assert.Empty(t, fetchRelease(t, r.Worker, url))
	assert.Less(t, written.Load(), int64(1<<30), "bytes read of an endless page")
}

// The URL is untrusted, so a redirect must not be followed.
func TestRedirectIsNotFollowed(t *testing.T) {
	r, _ := newTestPages(t)
	var elsewhere atomic.Int64
	target := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		elsewhere.Add(1)
		fmt.Fprint(w, page430)
	})
	url := serve(t, func(w http.ResponseWriter, req *http.Request) { http.Redirect(w, req, target, http.StatusFound) })
	assert.Empty(t, fetchRelease(t, r.Worker, url))
	assert.Zero(t, elsewhere.Load(), "requests to the target of the redirect")
}

func TestErrorPageIsNotRead(t *testing.T) {
	r, _ := newTestPages(t)
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, page430)
	})
	assert.Empty(t, fetchRelease(t, r.Worker, url))
}

func TestInvalidURLsAreNotFetched(t *testing.T) {
	r, _ := newTestPages(t)
	for _, url := range []string{"", "not a url", "file:///etc/hostname", "ftp://host/", "http://", "://",
		"http://%zz/", "gopher://host:70/"} {
		assert.Empty(t, fetchRelease(t, r.Worker, url), "%q", url)
	}
}

func TestApplicationRelease(t *testing.T) {
	r, _ := newTestPages(t)
	var path atomic.Value
	url := serve(t, func(w http.ResponseWriter, req *http.Request) {
		path.Store(req.URL.Path)
		fmt.Fprint(w, `{"spark" : "4.3.0"}`)
	})
	for _, address := range []string{url, url + "/", url + "/other?a=", url + "/other#"} {
		assert.Equal(t, "4.3.0", fetchRelease(t, appLookup(r), address), address)
		assert.Equal(t, "/api/v1/version", path.Load(), address)
	}
}

func TestHangingWorkerPagesDoNotDelayOtherLookups(t *testing.T) {
	r, _ := newTestPages(t)
	var hanging atomic.Int64
	workerURL := serve(t, func(_ http.ResponseWriter, req *http.Request) {
		hanging.Add(1)
		select {
		case <-req.Context().Done():
		case <-t.Context().Done():
		}
	})
	for range maxPageFetches {
		r.Worker(localUI(workerURL), func(string) {})
	}
	eventually.True(t, "all lookups to hang", func() bool { return hanging.Load() == maxPageFetches })
	appURL := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"spark":"4.3.0"}`) })
	assert.Equal(t, "4.3.0", fetchRelease(t, appLookup(r), appURL))
}

func TestVersionJSON(t *testing.T) {
	for _, body := range []string{"", "{", `[]`, `{}`, `{"spark":4}`, `{"spark":""}`, `{"other":"4.3.0"}`,
		`{"spark":"` + strings.Repeat("4", 65) + `"}`, "<html>"} {
		assert.Empty(t, parseVersionJSON([]byte(body)), "%.20q", body)
	}
	assert.Equal(t, "3.5.9", parseVersionJSON([]byte(`{"spark":"3.5.9"}`)))
}

// The leader repeats a lookup, because only it knows whether its term and the application still last.
func TestApplicationLookupIsOneRequest(t *testing.T) {
	for status, want := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
		r, _ := newTestPages(t)
		var requests atomic.Int64
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(status)
			fmt.Fprint(w, "starting")
		})
		readable := make(chan bool)
		r.Application(localUI(url), func(_ string, ok bool) { readable <- ok })
		assert.Equal(t, want, <-readable, "status %d: readable", status)
		assert.EqualValues(t, 1, requests.Load(), "status %d: requests", status)
	}
}

// Cancelling the context ends all requests, including queued ones, without calling their callbacks.
func TestCancelEndsAllFetches(t *testing.T) {
	var arrived, reported atomic.Int64
	t.Cleanup(func() { // runs last, after the leak check
		assert.Zero(t, reported.Load(), "callbacks were called")
	})
	r, cancel := newTestPages(t)
	release := make(chan struct{})
	url := serve(t, func(_ http.ResponseWriter, req *http.Request) {
		arrived.Add(1)
		select {
		case <-release:
		case <-req.Context().Done():
		}
	})
	defer close(release)
	for range 3 * maxPageFetches {
		r.Application(localUI(url), func(string, bool) { reported.Add(1) })
	}
	eventually.True(t, "the requests to arrive", func() bool { return arrived.Load() >= maxPageFetches })
	assert.LessOrEqual(t, arrived.Load(), int64(maxPageFetches), "concurrent requests")
	cancel()
}

// Whatever a peer serves, the parsers return a plain release or a final driver state, or nothing.
func FuzzPeerPages(f *testing.F) {
	for _, page := range []string{page359, page430, `{"spark":"4.3.0"}`, `[{"id":"app-1"}]`,
		"<tr><td>d-1</td><td>Main</td><td>FINISHED</td><td>note</td></tr>", "<tr><td>d-1</td></tr>"} {
		f.Add([]byte(page))
	}
	f.Fuzz(func(t *testing.T, page []byte) {
		release := parseWorkerPage(page)
		assert.False(t, strings.ContainsAny(release, "<>\n"), "release %q contains markup", release)
		assert.LessOrEqual(t, len(parseVersionJSON(page)), 64)
		if id := parseAppID(page); id != "" && !json.Valid(page) {
			t.Errorf("ID %q from invalid JSON", id)
		}
		for _, outcome := range parseDriverTables(string(page) + "</html>").Finished {
			assert.True(t, outcome.State.Finished(), "outcome %+v is not final", outcome)
		}
	})
}

func TestLookupAsksForNoCompression(t *testing.T) {
	pages, _ := newTestPages(t)
	encodings := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		encodings <- r.Header.Get("Accept-Encoding")
	}))
	defer server.Close()
	fetchRelease(t, pages.Worker, server.URL)
	assert.Equal(t, "identity", <-encodings, "Accept-Encoding")
}

func TestLookupWaitsForDriverBehindFilter(t *testing.T) {
	r, _ := newTestPages(t)
	r.client.AddPageTokens = func(header http.Header, _ string) error {
		header.Set("Authorization", "Bearer token")
		return nil
	}
	var started, apiLoaded atomic.Bool
	url := serve(t, func(w http.ResponseWriter, req *http.Request) {
		switch {
		case started.Load() && req.URL.Path == "/api":
			w.WriteHeader(http.StatusMovedPermanently)
		case req.Header.Get("Authorization") == "":
			w.WriteHeader(http.StatusForbidden)
		case started.Load() && !apiLoaded.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case started.Load():
			fmt.Fprint(w, `{"spark":"4.3.0"}`)
		default:
			t.Error("the starting driver has received a token")
		}
	})
	readable := make(chan bool)
	for i, step := range []*atomic.Bool{&started, &apiLoaded} {
		r.Application(localUI(url), func(_ string, ok bool) { readable <- ok })
		assert.True(t, <-readable, "before step %d, the driver counts as unreadable, so the leader would give up", i)
		step.Store(true)
	}
	assert.Equal(t, "4.3.0", fetchRelease(t, appLookup(r), url), "release")
}

func TestReleaseOfAnotherProcessIsIgnored(t *testing.T) {
	const workerID = "worker-20260301123045-10.0.0.1-7078"
	r, _ := newTestPages(t)
	pages := map[string]string{
		"/":                    page430 + "<li><strong>ID:</strong> " + workerID + "</li>",
		"/api/v1/version":      `{"spark": "4.3.0"}`,
		"/api/v1/applications": `[{"id": "app-1", "name": "Pi"}]`,
	}
	url := serve(t, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, pages[req.URL.Path]) })
	releaseOf := func(id string, lookup func(leader.WebUI, func(string))) string {
		return fetchRelease(t, func(ui leader.WebUI, done func(string)) {
			ui.ID = id
			lookup(ui, done)
		}, url)
	}
	require.Equal(t, "4.3.0", releaseOf("app-1", appLookup(r)))
	require.Empty(t, releaseOf("app-2", appLookup(r)))
	require.Equal(t, "4.3.0", releaseOf(workerID, r.Worker))
	require.Empty(t, releaseOf("worker-20260301123045-10.0.0.2-7078", r.Worker))
}
