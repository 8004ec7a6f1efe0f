package workerui

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/web/uiproxy"
)

// running starts a server and returns it with a client that does not follow redirects.
func (f *fixture) running() (*Server, *http.Client) {
	f.t.Helper()
	f.opts.Address.Host = "127.0.0.1"
	s, err := NewServer(f.opts, f.backend)
	require.NoError(f.t, err)
	s.Serve()
	client := &http.Client{Transport: &http.Transport{}, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
	f.t.Cleanup(func() {
		client.CloseIdleConnections()
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		assert.NoError(f.t, s.Close(ctx))
	})
	return s, client
}

func fetch(t *testing.T, c *http.Client, url string) (*http.Response, string) {
	t.Helper()
	resp, err := c.Get(url)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	assert.NoError(t, resp.Body.Close())
	require.NoError(t, err)
	return resp, string(body)
}

// As in Spark, the next port is tried if one is in use. The port is known before Serve.
func TestPortInUseIsSkipped(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = busy.Close() }()
	f := newFixture(t)
	f.opts.Address.Host, f.opts.Address.Port, f.opts.Address.MaxRetries = "127.0.0.1", busy.Addr().(*net.TCPAddr).Port, 16
	s, err := NewServer(f.opts, f.backend)
	require.NoError(t, err)
	assert.NotEqual(t, f.opts.Address.Port, s.Port(), "the busy port")
	assert.NotZero(t, s.Port())
	assert.Regexp(t, ":"+strconv.Itoa(s.Port())+"$", s.Addr().String())
	assert.NoError(t, s.Close(context.Background()))
	f.opts.Address.MaxRetries = 0
	_, err = NewServer(f.opts, f.backend)
	assert.ErrorContains(t, err, "WorkerUI")
	_, err = NewServer(Options{Log: hclog.NewNullLogger()}, f.backend)
	assert.Error(t, err, "NewServer succeeded without a work directory")
}

// Pages, links, redirects and logs work through the master's /proxy/<id>/ (spark.ui.reverseProxy).
func TestThroughTheMaster(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr", "through the proxy")
	s, client := f.running()
	id := f.backend.view.ID
	proxy := uiproxy.New(uiproxy.Options{
		Root: func(*http.Request) string { return "" },
		Lookup: func(given string) (uiproxy.Peer, bool) {
			return uiproxy.Peer{URL: "http://" + s.Addr().String(), Host: "127.0.0.1", Source: "127.0.0.1"}, given == id
		},
		Client: &uiproxy.Client{OnLoopback: true, Masters: func() []string { return nil }},
		WriteError: func(w http.ResponseWriter, _ *http.Request, status int, _, text string) {
			http.Error(w, text, status)
		},
		Log: hclog.NewNullLogger(),
	})
	master := httptest.NewServer(proxy)
	defer master.Close()
	base := master.URL + "/proxy/" + id
	resp, body := fetch(t, client, base+"/")
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	assert.NotEmpty(t, resp.Header.Get("Content-Security-Policy"))
	mustContain(t, body, `href="/proxy/`+id+`/logPage/?appId=`)
	resp, _ = fetch(t, client, base+"/json")
	to, err := resp.Location()
	require.NoError(t, err)
	assert.Equal(t, base+"/json/", to.String())
	_, body = fetch(t, client, base+"/logPage/?"+stderrOfApp1)
	mustContain(t, body, "through the proxy", `src="/proxy/`+id+`/static/console.js?`)
	resp, body = fetch(t, client, base+"/static/console.js")
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	assert.Regexp(t, `^text/javascript`, resp.Header.Get("Content-Type"))
	mustContain(t, body, "data-follow")
	_, body = fetch(t, client, base+"/log/?"+stderrOfApp1)
	mustContain(t, body, "==== Bytes 0-17 of 17 of ", "through the proxy")
	_, body = fetch(t, client, base+"/download/?"+stderrOfApp1)
	assert.Equal(t, "through the proxy", body)
}

// A long download does not delay the worker's shutdown.
func TestCloseEndsDownloads(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, os.Truncate(f.write("app-1/0/stderr", ""), 1<<40))
	f.opts.Address.Host = "127.0.0.1"
	s, err := NewServer(f.opts, f.backend)
	require.NoError(t, err)
	s.Serve()
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://" + s.Addr().String() + "/download/?" + stderrOfApp1)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	_, err = io.CopyN(io.Discard, resp.Body, 1<<20)
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { _, err := io.Copy(io.Discard, resp.Body); ended <- err }()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	assert.NoError(t, s.Close(ctx))
	assert.Error(t, <-ended, "the aborted download looks complete")
}

// If a log shrinks during a download, the client sees an error.
func TestTruncatedDownloadIsBroken(t *testing.T) {
	f := newFixture(t)
	path := f.write("app-1/0/stderr", "")
	require.NoError(t, os.Truncate(path, 1<<30))
	s, client := f.running()
	resp, err := client.Get("http://" + s.Addr().String() + "/download/?" + stderrOfApp1)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	require.NoError(t, os.Truncate(path, 1<<20))
	n, err := io.Copy(io.Discard, resp.Body)
	require.Error(t, err)
	assert.Less(t, n, int64(1<<30))
}

// The download limit per address results in 503 and does not affect pages.
func TestDownloadLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.write("app-1/0/stderr", "x")
	h := f.handler()
	for range maxDownloadsPerIP {
		// the address of httptest's requests
		require.True(t, h.downloads.Anonymous.Acquire(context.Background(), "192.0.2.1", 0),
			"Acquire failed below the limit")
	}
	w := serve(h, http.MethodGet, "/download/?"+stderrOfApp1)
	assert.Equal(t, http.StatusServiceUnavailable, w.Code)
	assert.Equal(t, "1", w.Header().Get("Retry-After"))
	assert.Equal(t, http.StatusOK, serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Code, "pages wait for downloads")
	mustContain(t, serve(h, http.MethodGet, "/metrics").Body.String(), "raftmaster_worker_http_busy_total 1")
}
